"""List and export the evidence of misbehaviour in a node's or coordinator's record log."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from msgspec.structs import asdict

from cluster.admin.replies import EvidenceFile, EvidenceList, EvidenceShown
from cluster.admin.request_fields import Json
from cluster.admin.requests import GetEvidence
from cluster.errors import StateError, UsageError
from cluster.evidence.file import write_evidence
from cluster.evidence.proof import FORKED, MAX_INDEX, Evidence
from cluster.members.board import Board
from cluster.members.copies import all_time_roster, verified_history, with_history
from cluster.members.history import History
from cluster.messages.codec import encode, header_of, open_inner
from cluster.messages.kinds import NO_ID, Kind, SignedMessage
from cluster.records.heads import PeerDoubted
from cluster.records.journal import ComplaintRecord, RequestRecord, read
from cluster.records.log import Record
from cluster.roster.roster import Roster
from cluster.wallets.backup import Backup
from cluster.wallets.wallet import Wallet
from curve import tagged_hash

__all__ = ["EvidenceHandler", "WalletWithBackup"]

_EVIDENCE_CODES = {Kind.ORDER: "order-false", Kind.FINAL: "final-false"}
"""The evidence code for a proven complaint about each kind of coordinator message."""


@dataclass(frozen=True, slots=True)
class WalletWithBackup:
    """A wallet with its backup data, which an evidence file includes so that others can verify the evidence."""

    wallet: Wallet
    backup: Backup


class EvidenceHandler:
    """Lists and exports signed proof that a peer misbehaved. An exported file has everything needed to verify it."""

    def __init__(
        self,
        records: Callable[[], Iterable[Record]],
        roster: Roster,
        held: Callable[[bytes], WalletWithBackup | None],
    ) -> None:
        """Create the handler. `held` looks up a wallet and its backup by id. An all-zero id selects any wallet."""
        self._records = records
        self._roster = roster
        self._held = held

    def handle(self, request: Json) -> EvidenceList | EvidenceFile:
        """Return the evidence whose id starts with the request's `id`, or the whole list if `id` is empty."""
        prefix = GetEvidence.from_json(request).id
        complaints = [complaint for complaint in self._complaints() if complaint.evidence]
        board = Board.of(self._records(), NO_ID)
        history = verified_history(self._roster.first) if board is None else board.history
        everybody = all_time_roster(history)
        if not prefix:
            return EvidenceList([_facts(complaint, everybody) for complaint in complaints])
        matches = [complaint for complaint in complaints if _id(complaint).startswith(prefix)]
        if len(matches) != 1:
            raise UsageError(
                f"{len(matches)} pieces of evidence have an id that starts with {prefix}; see `assent evidence list`",
                code="ambiguous-id" if matches else "unknown-id",
            )
        file = self._file(matches[0], history)
        return EvidenceFile(**asdict(_facts(matches[0], everybody)), file=file.decode())

    def _complaints(self) -> list[ComplaintRecord]:
        complaints: list[ComplaintRecord] = []
        for record in self._records():
            entry = read(record) if record.kind in {"complaint", "peer-doubted"} else None
            if isinstance(entry, ComplaintRecord):
                complaints.append(entry)
            elif isinstance(entry, PeerDoubted):
                messages = (entry.older, entry.newer)
                complaints.append(ComplaintRecord(entry.at_ms, entry.node, FORKED, messages))
        return complaints

    def _file(self, complaint: ComplaintRecord, history: History) -> bytes:
        header = open_inner(complaint.evidence[-1], *Kind).header
        with_backup, messages = self._held(header.wallet_id), tuple(dict.fromkeys(complaint.evidence))
        if complaint.code != FORKED:
            messages = (*self._request(header.request_id), *messages)
        if with_backup is None:
            raise StateError(
                "cannot export the evidence: the wallet that it concerns no longer exists in this data directory",
                code="unknown-wallet",
            )
        receive, change = (min(index, MAX_INDEX) for index in with_backup.wallet.next_indexes)
        backup = with_backup.backup
        if not all(history.first.role_of(header_of(signed.letter).sender) for signed in messages):
            backup = with_history(backup, history)
        evidence = Evidence(_kind(complaint), backup, receive, change, messages)
        return write_evidence(evidence, self._roster.name_of(complaint.about))

    def _request(self, request_id: bytes) -> tuple[SignedMessage, ...]:
        """Return the client's signed request with this id, or an empty tuple if it is not stored."""
        for record in self._records():
            if record.kind == "request":
                entry = read(record)
                assert isinstance(entry, RequestRecord)
                if open_inner(entry.request, Kind.REQUEST).header.request_id == request_id:
                    return (entry.request,)
        return ()


def _facts(complaint: ComplaintRecord, roster: Roster) -> EvidenceShown:
    return EvidenceShown(
        id=_id(complaint),
        about=roster.name_of(complaint.about),
        role=roster.role_of(complaint.about),
        code=_kind(complaint),
        at_ms=complaint.at_ms,
    )


def _kind(complaint: ComplaintRecord) -> str:
    """Return the code that names the type of misbehaviour in an exported evidence file."""
    if complaint.code == FORKED:
        return FORKED
    return _EVIDENCE_CODES.get(open_inner(complaint.evidence[-1], *Kind).header.kind, complaint.code)


def _id(complaint: ComplaintRecord) -> str:
    return tagged_hash("assent/evidence", encode(complaint)).hex()[:16]
