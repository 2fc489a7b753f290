"""The part of audit rule N6 that concerns changes of members.

Each node's log is replayed, so that a record is judged by the epoch and the suspensions at its place in that log.
A node that had not yet learnt of a removal breaks no rule by signing for the removed party.
"""

from __future__ import annotations

from itertools import takewhile

from cluster.features.audit.dealing import Steps, check_dealing, is_loss
from cluster.features.audit.loosenings import Loosenings
from cluster.features.audit.payees import AddedPayees
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.features.audit.standing import Standing
from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.history import id_of
from cluster.protocol.members.inherited import inherited_changes
from cluster.protocol.members.statements import link_id
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import BadMessage, header_of
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.members import (
    LinkRecord,
    LinkSigned,
    NodeJoined,
    ProposalAnswered,
    ProposalSeen,
)


class _Known(Standing):
    """What one node knew and had decided at a place in its log."""

    def __init__(self, run: Run, node: bytes) -> None:
        super().__init__(run, node)
        self.approved: set[bytes] = set()
        self.inherited: frozenset[bytes] = frozenset()


def check_members(run: Run, result: Result) -> None:
    """Add to `result` what the logs show about links and dealing, and about signatures for parties that had left."""
    for chain in run.chains:
        for entry, record in chain.of(LinkRecord):
            result.checked += 1
            if fault := run.false_links.get(record.link):
                text = f"stored an invalid change of members: {fault}"
                result.findings.append(Finding(chain.name, chain.file, text, entry.height))
    for identity in dict.fromkeys(chain.identity for chain in run.of_role("node")):
        _check_node(run, identity, result)
    _check_forks(run, result)
    check_dealing(run, result)


def _check_node(run: Run, identity: bytes, result: Result) -> None:
    """Replay each log of a node. What it decided before a recovery may be in any of them."""
    inherited, decided, taken_back = set[bytes](), set[bytes](), set[bytes]()
    for chain in run.chains_of(identity):
        known = _Known(run, identity)
        steps, payees, policies = Steps(), AddedPayees(identity, known.roster_store), Loosenings(run, known)
        for entry in chain.entries:
            fault = policies.fault(entry, payees.applied)
            fault = payees.fault(entry, known.suspended) or fault
            if fault := steps.fault(entry, known.roster_store) or _fault(run, entry, known) or fault:
                request_id = entry.body.request_id if isinstance(entry.body, SignedRecord) else b""
                result.findings.append(Finding(chain.name, chain.file, fault, entry.height, request_id))
            _apply(entry, known)
        inherited |= known.inherited
        decided |= payees.decided
        taken_back |= payees.taken_back
    for chain in run.chains_of(identity):
        _check_own_signatures(run, chain, inherited, result)
    if taken_back - decided:
        name = run.roster.name_of(identity)
        result.gaps.append(
            f"{name}: it reports a payee as added before a recovery, and no database shows that"
        )


def _apply(entry: Entry, known: _Known) -> None:
    known.apply(entry)
    match entry.body:
        case NodeJoined():
            known.inherited = inherited_changes(
                known.roster_store.history, known.roster_store.me, known.approved
            )
        case ProposalAnswered(proposal_id=proposal_id, yes=True):
            known.approved.add(proposal_id)
        case ProposalAnswered(proposal_id=proposal_id) | ProposalSeen(proposal_id=proposal_id):
            known.approved.discard(proposal_id)
        case _:
            pass


def _fault(run: Run, entry: Entry, known: _Known) -> str:
    if isinstance(entry.body, SignedRecord):
        return _signature_fault(run, entry.body, entry.wallet_id, known)
    return _link_fault(entry.body, known) if isinstance(entry.body, LinkSigned) else ""


def _signature_fault(run: Run, record: SignedRecord, wallet_id: bytes, known: _Known) -> str:
    subject, roster = run.subject(record.request_id), known.roster_store.roster
    if isinstance(subject, str):
        return ""  # reported with the request
    name = run.roster.name_of(subject.client)
    if not roster.standing(subject.client, wallet_id).may_act:
        return f"signed for {name}, which was not a member of this wallet in its epoch {roster.epoch}"
    if subject.client in known.suspended:
        return f"signed for {name}, which its owner had suspended"
    partners = sorted(map(run.roster.name_of, known.suspended & _signers(run, record)))
    return f"signed together with {partners[0]}, which its owner had suspended" if partners else ""


def _signers(run: Run, record: SignedRecord) -> set[bytes]:
    """Return the nodes in the signing order that a record cites, or none if that order is missing or invalid."""
    order = run.letters.orders.get(record.order_digest)
    try:
        return set() if order is None else {header_of(e.verdict.letter).sender for e in order[0].entries}
    except BadMessage:
        return set()


def _link_fault(signed: LinkSigned, known: _Known) -> str:
    if signed.proposal_id not in known.approved:
        return "signed a change of members that its owner had not approved"
    history = known.roster_store.history
    parent = history.epochs.get(signed.parent)
    is_late = known.roster_store.linked(signed.proposal_id) == _id_of_signed(signed)
    if parent is not None and not parent.follows(history.final) and not is_late:
        return f"signed a change of members that forks behind epoch {history.final.number}, which it knew to be final"
    return ""


def _check_own_signatures(run: Run, chain: RecordLog, inherited: set[bytes], result: Result) -> None:
    """Report each link with this node's signature for which its log shows no decision to sign."""
    # Only a loss before a link was stored can have taken the decision with it.
    before_loss = takewhile(lambda entry: not is_loss(entry), chain.entries)
    own = (entry.body.link for entry in before_loss if isinstance(entry.body, LinkRecord))
    stored = {id_of(link) for link in own if chain.identity in _nodes(link) and link not in run.false_links}
    has_restored = chain.restored_at is not None
    # A node that lost a disk has several logs, and its decision may be in any of them.
    decisions = (signed for log in run.chains_of(chain.identity) for _, signed in log.of(LinkSigned))
    decided = set(map(_id_of_signed, decisions))
    for key, link in run.history.links.items():
        is_inherited = run.history.epochs[key].proposal_id in inherited
        if key in decided or is_inherited or chain.identity not in _nodes(link):
            continue
        text = f"signed the link to epoch {link.number}, but its log has no record of its owner's approval"
        if key in stored and not has_restored:
            result.findings.append(Finding(chain.name, chain.file, text))
        else:
            result.gaps.append(f"{chain.name}: {text}; that record may be lost, or newer than {chain.file}")


def _check_forks(run: Run, result: Result) -> None:
    """Note the links that lost to a rival. One that outranks a final epoch cannot come from honest nodes."""
    history = run.history
    line = {epoch.id for epoch in history.current.line()}
    for key, link in history.links.items():
        epoch = history.epochs[key]
        if key in line:
            continue
        names = sorted(map(run.roster.name_of, _nodes(link)))
        if epoch.follows(history.final) or epoch.rank < history.final.rank:
            result.notes.append(
                f"a link to epoch {epoch.number}, signed by {', '.join(names)}, lost to a rival; its removals stand"
            )
            continue
        text = (
            f"signed a link to epoch {epoch.number} that forks behind the final epoch {history.final.number}"
        )
        result.findings += [Finding(name, _file_with(run, epoch), text) for name in names]


def _id_of_signed(signed: LinkSigned) -> bytes:
    return link_id(signed.parent, signed.number, signed.proposal_id)


def _nodes(link: Link) -> set[bytes]:
    return {signed.node for signed in link.signatures}


def _file_with(run: Run, epoch: Epoch) -> str:
    return next(
        chain.file
        for chain in run.chains
        for _, record in chain.of(LinkRecord)
        if id_of(record.link) == epoch.id
    )
