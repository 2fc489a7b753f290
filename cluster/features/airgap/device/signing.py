"""Signing on an air-gapped signer: verify the payment, apply the policy, ask the owner, and sign for each quorum."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from cluster.admin.end_words import end_date
from cluster.errors import NonceError, Refused, UsageError, one_line
from cluster.features.airgap.device.held_nonces import HeldNonces
from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import OfflineRun
from cluster.features.airgap.device.verified_quorum import VerifiedQuorum, verify_quorums
from cluster.features.airgap.protocol.bundles import seat_of, share_epoch
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import Decision, Kind, Nonces, PartialSignatures, Verdict
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.messages.spending.offline import HeldOffline, SignedOffline
from cluster.protocol.messages.statements import statement_of
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.rejections import RejectionEnded
from cluster.protocol.requests.precedents import BINDS_MS
from cluster.protocol.wallets.scheme import Signer
from cluster.signer.node.owner_commands import NothingToAnswer
from cluster.signer.node.requests.ticket import State, Ticket
from curve import tagged_hash
from policy.judging import tags
from policy.profile.wording import duration, elapsed
from policy.quorum import RoleWait

_HELD = tagged_hash("assent/held/session")
"""The session id of held nonces, which tells them from an online node's."""


def sign(run: OfflineRun, owner: Owner, held: HeldNonces | None) -> None:
    """Sign the imported payment if this air-gapped signer's policy and owner approve. Leave the results in `run`.

    If another air-gapped signer must sign first, put new nonces into `held` instead. Any other answer wipes those.
    """
    ticket, roster = _ticket(run), run.node.roster
    run.do(run.node.rejections.end_by_date)
    brought = run.brought
    quorums = verify_quorums(
        brought.bundle, brought.reserved, ticket.subject, roster, _own_index(run, ticket)
    )
    approving = {roster.name_of(item.identity) for quorum in quorums for item in quorum.approvals}
    verdicts = tuple(item.entry.verdict for item in brought.reserved.values() if item.entry is not None)
    run.do(
        partial(run.node.signing.receive_votes, ActivityEntry(ticket.request_id, None, verdicts, (), None))
    )
    owner.shown(ticket, sorted(approving))
    _show_statements(run, ticket, owner)
    review_rejections(run, ticket, owner)
    if ticket.judgement.role_wait is not None:
        owner.tell(_age_text(ticket.judgement.role_wait))
    decision = ticket.judgement.decision
    lacks_chain = decision is Decision.WAIT and tags.CHAIN_QUORUM in ticket.judgement.codes
    if (decision is not Decision.REFUSE and not lacks_chain) or ticket.is_rejected:
        _ask(run, ticket, owner, held)
    if ticket.live and ticket.judgement.approves:
        chosen = run.do(partial(_acceptable_quorums, run, ticket, quorums))
        ready = [quorum for quorum in chosen if _can_sign(ticket, quorum, held)]
        if not ready:
            if any(quorum.own for quorum in chosen):
                owner.tell(
                    "This device no longer has the nonces of its first answer, so the signers start again."
                )
            run.held = run.do(partial(_hold_nonces, run, ticket, chosen, held))
            return
        run.signed = _sign_quorums(run, ticket, _without_larger(ready), held)
    elif ticket.is_rejected:
        owner.tell("Not signed, because you rejected it.")
    else:
        owner.tell("Not signed. This device's policy says:")
        for reason in ticket.judgement.reasons or ticket.judgement.codes:
            owner.tell(f"  {one_line(reason)}")
    if held is not None:
        held.wipe()
    run.verdict = run.do(lambda turn: turn.write(ticket, Kind.VERDICT, run.maker, ticket.verdict(turn)))


def check_shares(run: OfflineRun) -> None:
    """Raise unless this device still signs for the wallet of the bundle's payment, with the shares that it names."""
    header, node = run.brought.header, run.node
    wallet = node.keygen.wallets.get(header.wallet_id)
    if wallet is None:
        return  # the node refuses the request
    if not node.roster.standing(node.me, wallet.wallet_id).may_act:
        raise Refused(
            f"this device is no longer a member of wallet {wallet.charter.name}, and signs none of its payments",
            code="signer-removed",
        )
    if header.session_id != share_epoch(wallet):
        raise NonceError(
            f"this bundle is for other shares of wallet {wallet.charter.name} than those that count here, so nothing "
            "was signed; make a round trip without an ID, and then export the payment again",
            code="other-shares",
        )


def _show_statements(run: OfflineRun, ticket: Ticket, owner: Owner) -> None:
    profile = run.premises.judge.profiles.profile_for(ticket.wallet_id)
    if profile is not None and profile.oracles is not None and ticket.subject.proof is None:
        from cluster.features.airgap.device.statements import screen_lines

        for line in screen_lines(run.stated(ticket.subject), profile.oracles, ticket.subject):
            owner.tell(line)


def _age_text(wait: RoleWait) -> str:
    roles = " and ".join(wait.roles)
    return (
        f"The other devices report that this has waited {elapsed(wait.age_ms)} of {duration(wait.delay_ms)} for "
        f"{roles}. This device has no clock to check that. Approve only if you know why {roles} do not sign together."
    )


def _ticket(run: OfflineRun) -> Ticket:
    header = run.brought.header
    ticket = run.node.ticket(header.request_id)
    if (
        ticket is not None
        and ticket.wallet_id == header.wallet_id
        and ticket.expires_at_ms >= run.now.wall_ms
    ):
        return ticket
    replies = (message.body for message in run.said if message.header.request_id == header.request_id)
    codes = [code for body in replies if isinstance(body, Verdict) for code in body.codes]
    why = ", ".join(dict.fromkeys(codes)) or "it has expired, or does not match the bundle"
    raise Refused(f"this device rejects the request ({why}); see `assent pages air-gapped-signer`")


def _own_index(run: OfflineRun, ticket: Ticket) -> int:
    me = ticket.wallet.charter.participant(run.node.me)
    assert me is not None  # a node is a member of every wallet that it holds
    return me


def _ask(run: OfflineRun, ticket: Ticket, owner: Owner, held: HeldNonces | None) -> None:
    """Ask the owner to confirm. An air-gapped signer always asks, even if its policy would approve automatically."""
    answer = owner.confirms(ticket)
    if not answer.yes and held is not None:
        held.wipe()
    if ticket.state is State.MAY_BE_SIGNED:
        if not answer.yes:
            raise Refused(
                "nothing more was signed; any earlier answer from this device remains valid",
                code="offline-refused",
            )
        return
    try:
        run.apply_owner_command(answer)
    except NothingToAnswer as why:
        raise Refused(f"nothing was signed: {why}") from None


def _acceptable_quorums(
    run: OfflineRun, ticket: Ticket, quorums: Sequence[VerifiedQuorum], turn: Turn
) -> list[VerifiedQuorum]:
    """Return the quorums that this node's policy accepts. Raise BadMessage if there is none."""
    node, judgement = run.node, ticket.judgement
    mine = seat_of(node.roster, node.me, judgement.policy_digest)
    chosen: list[VerifiedQuorum] = []
    faults: list[str] = []
    for quorum in quorums:
        rolled_back = node.beats.approved((approval.verdict_message for approval in quorum.approvals), turn)
        lacks = quorum.lacks(judgement.conditions, mine, ticket.subject.route)
        lacks += (
            [f"the records of {node.roster.name_of(rolled_back)} were rolled back"] if rolled_back else []
        )
        lacks += _distrusted(run, ticket, quorum)
        faults += lacks
        if not lacks:
            chosen.append(quorum)
    if not chosen:
        raise BadMessage("bundle-quorum", f"this device accepts none of its quorums ({faults[0]})")
    return chosen


def _distrusted(run: OfflineRun, ticket: Ticket, quorum: VerifiedQuorum) -> list[str]:
    """Name each signer that is suspended here or removed. A removed node is in the charter until its shares change."""
    members, suspensions = ticket.wallet.charter.members, run.premises.judge.suspensions
    keys = (members[participant].identity for participant in sorted(quorum.signers))
    barred = (key for key in keys if suspensions.fault(key, ticket.wallet_id))
    return [f"{run.node.roster.name_of(key)} is suspended here, or has left the cluster" for key in barred]


def _without_larger(quorums: Sequence[VerifiedQuorum]) -> list[VerifiedQuorum]:
    """Leave out each quorum that contains an earlier one."""
    kept: list[VerifiedQuorum] = []
    for quorum in quorums:
        if not any(smaller.signers <= quorum.signers for smaller in kept):
            kept.append(quorum)
    return kept


def _can_sign(ticket: Ticket, quorum: VerifiedQuorum, held: HeldNonces | None) -> bool:
    if not quorum.is_complete:
        return False
    if quorum.own is None or _stored_signature(ticket, quorum) is not None:
        return True
    # The records show a use that a restored memory snapshot has forgotten.
    is_used = any(record.pubnonces == quorum.own for record in ticket.signed.values())
    return held is not None and held.has(_purpose(ticket), quorum.own) and not is_used


def _purpose(ticket: Ticket) -> bytes:
    return ticket.request_id + share_epoch(ticket.wallet)


def _hold_nonces(
    run: OfflineRun, ticket: Ticket, quorums: Sequence[VerifiedQuorum], held: HeldNonces | None, turn: Turn
) -> list[HeldOffline]:
    """Replace the held nonces with new ones for each quorum, and return their public parts."""
    if held is None:
        raise UsageError(
            "another air-gapped signer must sign too, so this one must wait between two bundles; "
            "read the bundle with `assent offline sign` at a terminal",
            code="no-terminal",
        )
    held.begin(_purpose(ticket), ticket.expires_at_ms - turn.now.wall_ms)
    derive = partial(run.premises.vault.held_pubnonces, ticket.subject)
    parts = []
    for quorum in quorums:
        pubnonces = held.add(tagged_hash("assent/held/random", turn.random(), turn.head.hash), derive)
        body = Nonces(pubnonces, ticket.expires_at_ms)
        nonces = turn.write(ticket, Kind.NONCES, run.maker, body, session_id=_HELD)
        parts.append(HeldOffline(tuple(sorted(quorum.signers)), nonces))
    return parts


def _stored_signature(ticket: Ticket, quorum: VerifiedQuorum) -> SignedRecord | None:
    return next((record for record in ticket.signed.values() if record.order_digest == quorum.digest), None)


def _sign_quorums(
    run: OfflineRun, ticket: Ticket, chosen: Sequence[VerifiedQuorum], held: HeldNonces | None
) -> list[SignedOffline]:
    """Make partial signatures for each quorum in `chosen`, skipping any that fails. Raise BadMessage if all fail."""
    parts, faults = [], []
    for quorum in chosen:
        try:
            parts.append(run.do(partial(_answer_for, run, ticket, quorum, held)))
        except BadMessage as bad:
            faults.append(bad)
    if not parts:
        raise faults[0]
    return parts


def _answer_for(
    run: OfflineRun, ticket: Ticket, quorum: VerifiedQuorum, held: HeldNonces | None, turn: Turn
) -> SignedOffline:
    record = _stored_signature(ticket, quorum) or _sign_and_store(run, ticket, quorum, held, turn)
    write = partial(turn.write, ticket, addressee=run.maker, session_id=record.session_id)
    return SignedOffline(
        tuple(sorted(quorum.signers)),
        write(Kind.NONCES, body=Nonces(record.pubnonces, ticket.expires_at_ms)),
        write(Kind.PARTIAL_SIGNATURES, body=PartialSignatures(record.psigs, record.policy_digest)),
    )


def _sign_and_store(
    run: OfflineRun, ticket: Ticket, quorum: VerifiedQuorum, held: HeldNonces | None, turn: Turn
) -> SignedRecord:
    node, vault, subject, me = run.node, run.premises.vault, ticket.subject, _own_index(run, ticket)
    node.signing.verdicts.judge_again(ticket, turn)
    if not ticket.judgement.approves:
        raise BadMessage("policy-changed", "this device's policy no longer approves the request")
    tasks = subject.tasks(quorum.signers)
    try:
        if quorum.own is None:
            part = vault.sign_last(
                subject.wallet, subject.route.name, me, quorum.others, tasks, turn.random()
            )
        else:
            assert held is not None  # `_can_sign` has checked it
            part = vault.sign_held(subject, me, quorum.others, tasks, held.take(_purpose(ticket), quorum.own))
    except ValueError as error:
        raise BadMessage("order-nonces", str(error)) from None
    session_id = subject.session_id((*quorum.others, Signer(me, part[0])))
    node.beats.keep(
        filter(None, (statement_of(approval.verdict_message) for approval in quorum.approvals)), turn
    )
    record = node.signing.orders.keep(ticket, session_id, quorum.digest, part, turn)
    node.signing.tickets.note_paid(ticket, turn)  # this device never sees the finished transaction
    return record


# Shows the dates of the rejections that bind a payment's payees, and lets the signer's owner end those that are over.
#
# The signer has no clock, and the coordinator could falsify a bundle's date. So that date only decides whether to ask.


def review_rejections(run: OfflineRun, ticket: Ticket, owner: Owner) -> None:
    """Go through the rejections of other payments to these payees. A rejected transaction itself stays rejected."""
    precedents = run.node.signing.tickets.precedents
    if not ticket.live or precedents.is_refused(ticket.subject):
        return
    refusals = {(it.said_at_ms, it.identity) for it in precedents.refusals_of(ticket.subject)}
    for said_at_ms, key in sorted(refusals):
        person = run.node.roster.person(key)
        if person is None or key in run.premises.judge.suspensions.keys:
            continue
        until_ms = said_at_ms + BINDS_MS
        owner.tell(
            f"{person.name} rejected a payment to a payee of this one on {end_date(said_at_ms)}. "
            f"Its payees need {person.name}'s approval until {end_date(until_ms)}, but this device has no clock."
        )
        if run.now.wall_ms >= until_ms and owner.ends_rejection(person.name, until_ms):
            run.do(partial(_end, run, ticket, RejectionEnded(run.now.wall_ms, key, said_at_ms)))


def _end(run: OfflineRun, ticket: Ticket, ended: RejectionEnded, turn: Turn) -> None:
    turn.store(ended)
    run.node.signing.verdicts.judge_again(ticket, turn)
