"""A payment at an offline node: verify it alone, judge it, ask the owner, and sign last for each quorum."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from cluster.errors import NonceError, Refused, one_line
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage
from cluster.messages.kinds import Decision, Kind, Nonces, PartialSignatures, Verdict
from cluster.messages.offline import SignedOffline
from cluster.messages.statements import statement_of
from cluster.node.owner_commands import NothingToAnswer
from cluster.node.ticket import State, Ticket
from cluster.offline.company import Company, read_companies
from cluster.offline.owner import Owner
from cluster.offline.round_trip import OfflineRun
from cluster.records.journal import SignedRecord
from cluster.requests.bundles import seat_of
from cluster.wallets.scheme import Signer

_NEW_POOL = "make a new one (`assent offline export`, then `assent offline sign --pool 256`)"


def sign(visit: OfflineRun, owner: Owner) -> None:
    """Answer the bundle's request, which the node has heard; a refusal is an answer too."""
    ticket, roster = _ticket(visit), visit.node.roster
    brought = visit.brought
    companies = read_companies(brought.bundle, brought.reserved, ticket.subject, roster, _me(visit, ticket))
    approving = {roster.name_of(one.identity) for company in companies for one in company.approvals}
    owner.shown(ticket, sorted(approving))
    if ticket.judgement.decision is not Decision.REFUSE or ticket.said_no:
        _ask(visit, ticket, owner)
    if ticket.live and ticket.judgement.approves:
        chosen = visit.do(partial(_chosen, visit, ticket, companies))
        if any(one.first is not None and _stored(ticket, one) is None for one in chosen):
            chosen = _within_pool(visit, ticket, chosen, owner)
        visit.signed = _parts(visit, ticket, chosen)
    else:
        owner.tell("Not signed. This device's policy says:")
        for reason in ticket.judgement.reasons or ticket.judgement.codes:
            owner.tell(f"  {one_line(reason)}")
    visit.verdict = visit.do(lambda turn: turn.write(ticket, Kind.VERDICT, visit.maker, ticket.verdict(turn)))


def _ticket(visit: OfflineRun) -> Ticket:
    header = visit.brought.header
    ticket = visit.node.ticket(header.request_id)
    if (
        ticket is not None
        and ticket.wallet_id == header.wallet_id
        and ticket.expires_at_ms >= visit.now.wall_ms
    ):
        return ticket
    about = (one.body for one in visit.said if one.header.request_id == header.request_id)
    codes = [code for body in about if isinstance(body, Verdict) for code in body.codes]
    why = ", ".join(dict.fromkeys(codes)) or "it has expired, or is not the one that the bundle names"
    raise Refused(f"this device does not take the request ({why}): see `assent pages air-gapped-signer`")


def _me(visit: OfflineRun, ticket: Ticket) -> int:
    me = ticket.wallet.charter.participant(visit.node.me)
    assert me is not None  # it has the wallet
    return me


def _ask(visit: OfflineRun, ticket: Ticket, owner: Owner) -> None:
    """Nothing is signed here without the owner, whatever the policy would let pass."""
    answer = owner.confirms(ticket)
    if ticket.state is State.MAY_BE_SIGNED:
        if not answer.yes:
            raise Refused("nothing more was signed; an answer that this device gave before stays good")
        return
    try:
        visit.owner_says(answer)
    except NothingToAnswer as why:
        raise Refused(f"nothing was signed: {why}") from None


def _chosen(visit: OfflineRun, ticket: Ticket, companies: Sequence[Company], turn: Turn) -> list[Company]:
    """Those that this node's policy accepts, and none that holds a smaller one of them."""
    node, judgement = visit.node, ticket.judgement
    mine = seat_of(node.roster, node.me, judgement.policy_digest)
    chosen: list[Company] = []
    faults: list[str] = []
    for company in companies:
        doubted = node.beats.approved((one.verdict_message for one in company.approvals), turn)
        lacks = company.lacks(judgement.conditions, mine, ticket.subject.route)
        lacks += [f"{node.roster.name_of(doubted)} speaks from older records than before"] if doubted else []
        faults += lacks
        if not lacks and not any(smaller.signers <= company.signers for smaller in chosen):
            chosen.append(company)
    if not chosen:
        raise BadMessage("bundle-quorum", f"this device signs with none of its quorums ({faults[0]})")
    return chosen


def _within_pool(visit: OfflineRun, ticket: Ticket, chosen: list[Company], owner: Owner) -> list[Company]:
    """Those for which the pool still has its nonces, once the owner's paper says that it is not an older copy."""
    kept = visit.pools.find(ticket.wallet_id, visit.node.heads.lineage)
    if kept is None or kept.digest != visit.brought.bundle.pool:
        raise NonceError(f"this device does not have the pool that the bundle draws from: {_NEW_POOL}")
    left, used, count = [], kept.used, ticket.subject.count
    for company in chosen:
        if company.first is None or _stored(ticket, company) is not None:
            left.append(company)
        elif used <= company.first <= kept.size - count:
            left.append(company)
            used = company.first + count
    if not left:
        raise NonceError(f"the bundle's nonces from this device's pool are used up: {_NEW_POOL}")
    if used > kept.used and not owner.pool_words(kept.words):
        visit.pools.burn(ticket.wallet_id)
        raise NonceError(f"this disk may be an older copy, so its pool is burned: {_NEW_POOL}")
    return left


def _stored(ticket: Ticket, company: Company) -> SignedRecord | None:
    return next((kept for kept in ticket.signed.values() if kept.order_digest == company.digest), None)


def _parts(visit: OfflineRun, ticket: Ticket, chosen: Sequence[Company]) -> list[SignedOffline]:
    """A signer whose nonces cancel another's spoils only the quorums that it stands in."""
    parts, faults = [], []
    for company in chosen:
        try:
            parts.append(visit.do(partial(_part, visit, ticket, company)))
        except BadMessage as bad:
            faults.append(bad)
    if not parts:
        raise faults[0]
    return parts


def _part(visit: OfflineRun, ticket: Ticket, company: Company, turn: Turn) -> SignedOffline:
    kept = _stored(ticket, company) or _signed(visit, ticket, company, turn)
    write = partial(turn.write, ticket, addressee=visit.maker, session_id=kept.session_id)
    return SignedOffline(
        tuple(sorted(company.signers)),
        write(Kind.NONCES, body=Nonces(kept.pubnonces, ticket.expires_at_ms)),
        write(Kind.PARTIAL_SIGNATURES, body=PartialSignatures(kept.psigs, kept.policy_digest)),
    )


def _signed(visit: OfflineRun, ticket: Ticket, company: Company, turn: Turn) -> SignedRecord:
    node, vault, subject, me = visit.node, visit.premises.vault, ticket.subject, _me(visit, ticket)
    node.signing.verdicts.judge_again(ticket, turn)
    if not ticket.judgement.approves:
        raise BadMessage("policy-changed", "this device's policy no longer approves it")
    tasks = subject.tasks(company.signers)
    try:
        if company.first is None:
            part = vault.sign_last(
                subject.wallet, subject.route.name, me, company.others, tasks, turn.random()
            )
        else:
            sealed = visit.pools.use_up(subject.wallet, company.first, subject.count, turn)
            part = vault.sign_from_pool(subject.wallet, sealed, me, company.others, tasks)
    except ValueError as error:
        raise BadMessage("order-nonces", str(error)) from None
    session_id = subject.session_id((*company.others, Signer(me, part[0])))
    node.beats.keep(filter(None, (statement_of(one.verdict_message) for one in company.approvals)), turn)
    return node.signing.orders.keep(ticket, session_id, company.digest, part, turn)
