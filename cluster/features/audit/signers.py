"""The part of audit rule N2 that needs no transcript: a quorum has recorded signing each stored transaction.

No signature covers a FROST transaction's list of signers, and honest machines store whatever list they are given. So
a list that the records contradict is reported against the wallet. A node is named only if no other can have signed in
its place, or if all who recorded the session stored its log head as that of a co-signer.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice

from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.report import UNVERIFIED_WALLET, Finding, Result
from cluster.features.audit.run import Run, Session
from cluster.protocol.messages.codec import BadMessage, header_of
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.journal import FinalRecord, JudgedRecord, SignedRecord
from cluster.protocol.records.signer.heads import LineageRecord, PeerHead, PeerHeads
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Signed, Subject
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.wallet import Wallet

_SAME_STEP = 2
"""A node stores its co-signers' heads at most this many records after its signature."""


# Shows from a co-signer's log that a node went on signing after a request was complete. No date is used.


class Sequences:
    """The order of requests in each log, computed when it is first needed."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._finals: dict[str, dict[bytes, int]] = {}
        self._last_judged: dict[tuple[bytes, int, str], int] = {}

    def signed_after(self, node: bytes, lineage: int, request_id: bytes, witness: RecordLog) -> bool:
        """Return True if a node has recorded, by `lineage`, a signature that it made after a request was complete.

        That holds if a co-signer first judged the later request after it had stored the earlier one's transaction.
        """
        if witness.file not in self._finals:
            finals = reversed(list(witness.of(FinalRecord)))
            self._finals[witness.file] = {record.request_id: entry.height for entry, record in finals}
        key = node, lineage, witness.file
        if key not in self._last_judged:
            shared = self._signed_with(node, lineage, witness.identity)
            verdicts = reversed(list(witness.of(JudgedRecord)))
            first = {record.request_id: entry.height for entry, record in verdicts}
            self._last_judged[key] = max((first[it] for it in shared if it in first), default=-1)
        height = self._finals[witness.file].get(request_id)
        return height is not None and height < self._last_judged[key]

    def _signed_with(self, node: bytes, lineage: int, cosigner: bytes) -> set[bytes]:
        requests = set()
        sessions = self._run.sessions
        for log in self._run.chains_of(node):
            for body in (entry.body for entry in log.entries):
                if isinstance(body, LineageRecord) and body.lineage > lineage:
                    break
                if isinstance(body, SignedRecord) and cosigner in sessions[body.spend_id][body.session_id]:
                    requests.add(body.request_id)
        return requests


def check_signers(run: Run, result: Result) -> None:
    """Check each transaction that any log has, once for each list of signers."""
    seen: set[tuple[bytes, tuple[int, ...], bytes]] = set()
    sequences, here = Sequences(run), frozenset(log.identity for log in run.chains)
    for log in run.chains:
        for entry, record in run.paced(f"N2, transactions of {log.name}", list(log.of(FinalRecord))):
            key = record.request_id, record.signers, record.transaction
            subject = run.subject(record.request_id)
            if run.lacks_wallet(record.request_id):
                result.gaps.append(UNVERIFIED_WALLET)
            elif key not in seen and not isinstance(subject, str) and not final_fault(run, record):
                seen.add(key)
                _Transaction(run, sequences, here, subject, record).check(log.file, entry.height, result)


def lost_signatures(name: str) -> str:
    """Return the gap for a node whose signatures are known, but whose records of them a recovery can have lost."""
    return f"{name}: some of its signatures are in none of its databases, and a recovery may have lost them"


def missing_quorum(run: Run) -> tuple[str, ...]:
    """Return the names of nodes without a database that can sign on their own, or () if there are none."""
    here = {log.identity for log in run.chains}
    if not any(run.of_role("node")):
        return run.missing("node")
    for wallet in (it for wallet_id in run.wallets for it in run.sharings.ever(wallet_id)):
        route, members = wallet.routes[""], wallet.charter.members
        absent = {i for i in route.nodes if members[i].identity not in here}
        quorums = [quorum & route.nodes for quorum in route.quorums or ()]
        if any(it and it <= absent for it in quorums) if quorums else len(absent) >= route.least:
            return tuple(run.roster.name_of(members[i].identity) for i in sorted(absent))
    return ()


@dataclass(frozen=True, slots=True)
class _Transaction:
    """A valid transaction or proof, with one list of its signers. `here` has the machines whose logs are given."""

    run: Run
    sequences: Sequences
    here: frozenset[bytes]
    subject: Subject
    record: FinalRecord

    def check(self, file: str, height: int, result: Result) -> None:
        """Report the nodes that signed without a record, or else a list that the records contradict."""

        def broken(party: str, text: str) -> None:
            result.findings.append(Finding(party, file, text, height, self.record.request_id))

        run, readings = self.run, list(self._readings())
        result.checked += max(len(self._listed(wallet) & self.here) for wallet, _ in readings)
        is_recorded = any(len(session) >= self._route(wallet).approvals for wallet, session in readings)
        suspects = set() if is_recorded else set.intersection(*(self._suspects(*it) for it in readings))
        names = sorted(map(run.roster.name_of, suspects))
        if suspects and all(self._is_certain(*it) for it in readings):
            for name in names:
                broken(name, "is a signer of a stored transaction, but has no record of signing it")
            return
        for name in names:
            result.gaps.append(f"{name}: it may have signed without a record; add the missing databases")
        losses = [lost for it in readings if (lost := self._lost(*it)) is not None]
        if losses:
            result.gaps += sorted(lost_signatures(run.roster.name_of(node)) for node in min(losses, key=len))
        elif not suspects:
            text = (
                "a stored transaction lists other signers than those that recorded signing it"
                if is_recorded
                else "fewer nodes than can sign have recorded a stored transaction"
            )
            broken(f"wallet {self.subject.wallet.charter.name}", f"{text}; the files do not show who lied")

    def _readings(self) -> Iterator[tuple[Wallet, Session]]:
        """Yield each session that can have made the signature, with the wallet in each share epoch that fits it."""
        sharings, wallet_id = self.run.sharings, self.subject.wallet.wallet_id
        sessions = self.run.sessions.get(self.subject.spend_id, {}).values()
        for wallet in sharings.ever(wallet_id):
            holders = self._holders(wallet)
            for session in sessions:
                if any(wallet in sharings.at(*place, wallet_id) for place in session.values()):
                    yield wallet, {node: place for node, place in session.items() if node in holders}
            if not sessions or len(self._unheard(wallet, {})) >= self._route(wallet).approvals:
                yield wallet, {}

    def _route(self, wallet: Wallet) -> Route:
        return wallet.routes[self.subject.route.name]

    def _holders(self, wallet: Wallet) -> set[bytes]:
        return {wallet.charter.members[i].identity for i in self._route(wallet).nodes}

    def _listed(self, wallet: Wallet) -> set[bytes]:
        members = wallet.charter.members
        return {members[i].identity for i in self.record.signers if i < len(members)}

    def _unheard(self, wallet: Wallet, session: Session) -> set[bytes]:
        """Return the nodes whose record of a session can be in a missing or lost database."""
        others = self._holders(wallet) - session.keys()
        return {node for node in others if node not in self.here or self._may_have_lost(node, session)}

    def _may_have_lost(self, node: bytes, session: Session) -> bool:
        recoveries, request_id = self.run.recoveries(node), self.record.request_id
        if not recoveries.all:
            return False
        seen = (self.run.sightings.lineage(node, by, at.height + _SAME_STEP) for by, at in session.values())
        lineage = min(seen, default=0)
        return recoveries.may_have_lost(request_id, lineage) and not any(
            self.sequences.signed_after(node, lineage, request_id, by) for by, _ in session.values()
        )

    def _lost(self, wallet: Wallet, session: Session) -> set[bytes] | None:
        """Return whose records a recovery must have lost if the list is true, or None if it cannot be true."""
        absent = self._listed(wallet) - session.keys()
        if not self._route(wallet).admits(frozenset(self.record.signers)):
            return None
        return absent & self.here if absent <= self._unheard(wallet, session) else None

    def _suspects(self, wallet: Wallet, session: Session) -> set[bytes]:
        """Return the nodes that signed without a record, if this session made the signature."""
        route, listed, holders = self._route(wallet), self._listed(wallet), self._holders(wallet)
        if route.tree:  # each quorum has its own script, so the signatures prove the list
            signers = listed
        elif len(holders) == route.approvals:
            signers = holders
        else:
            heads = [_cosigners(*place) for place in session.values()]
            signers = {
                node
                for node in holders
                if heads
                and all(node in stored for stored in heads)
                and (node in listed or any(self._is_verdict(stored[node]) for stored in heads))
            }
        return signers - session.keys() - self._unheard(wallet, session)

    def _is_certain(self, wallet: Wallet, session: Session) -> bool:
        """Return False if the only witness can have signed with nodes whose records are missing."""
        return len(session) > 1 or len(session) + len(self._unheard(wallet, session)) < (
            self._route(wallet).approvals
        )

    def _is_verdict(self, head: PeerHead) -> bool:
        try:
            header = header_of(head.letter.letter)
        except BadMessage:
            return False
        return (header.kind, header.request_id) == (Kind.VERDICT, self.record.request_id)


def _cosigners(log: RecordLog, signed: Entry) -> dict[bytes, PeerHead]:
    """Return the heads that a node stored together with a signature, by node."""
    for entry in islice(log.after(signed.height + 1), _SAME_STEP):
        if isinstance(entry.body, PeerHeads) and entry.body.at_ms == signed.body.at_ms:
            return {head.node: head for head in entry.body.heads}
    return {}


# The part of audit rule N6 that verifies the stored transactions.


def check_finals(run: Run, result: Result) -> None:
    """Check that each stored transaction is validly signed."""
    for chain in run.chains:
        for entry, record in chain.of(FinalRecord):
            if run.lacks_wallet(record.request_id):
                continue
            result.checked += 1
            if fault := final_fault(run, record):
                result.findings.append(
                    Finding(chain.name, chain.file, fault, entry.height, record.request_id)
                )


def final_fault(run: Run, record: FinalRecord) -> str:
    """Return what is wrong with a stored transaction, or "". Each is verified once, however many logs have it."""
    key = (record.request_id, record.signatures, record.signers, record.transaction)
    if key not in run.final_faults:
        run.final_faults[key] = _fault(run, record)
    return run.final_faults[key]


def _fault(run: Run, record: FinalRecord) -> str:
    subject = run.subject(record.request_id)
    if isinstance(subject, str):
        return f"stored a transaction whose request is missing or invalid: {subject}"
    try:
        transaction = subject.finalise(Signed(record.signatures, record.signers))
    except BadRequest as bad:
        return f"stored a transaction that does not verify: {bad}"
    if transaction != record.transaction:
        return "stored a transaction that does not match the signatures stored with it"
    return ""
