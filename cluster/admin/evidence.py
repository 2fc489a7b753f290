"""What an owner is shown of the evidence in a machine's records, the same at a node and at a coordinator."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass

from msgspec.structs import asdict

from cluster.admin.facts import text_of
from cluster.admin.replies import EvidenceShown
from cluster.errors import StateError, UsageError
from cluster.evidence.file import write_evidence
from cluster.evidence.proof import FORKED, MAX_INDEX, Evidence
from cluster.messages.codec import encode, open_inner
from cluster.messages.kinds import Kind, SignedMessage
from cluster.records.heads import PeerDoubted
from cluster.records.journal import ComplaintRecord, RequestRecord, read
from cluster.records.log import Record
from cluster.roster.roster import Roster
from cluster.wallets.backup import Backup
from cluster.wallets.wallet import Wallet
from curve import tagged_hash

__all__ = ["EvidenceHandler", "Held"]

KINDS_OF = {Kind.ORDER: "order-false", Kind.FINAL: "final-false"}
"""What a complaint about a coordinator's letter is called when it is proven."""


@dataclass(frozen=True, slots=True)
class Held:
    """A wallet of this machine, and its backup."""

    wallet: Wallet
    backup: Backup


class EvidenceHandler:
    """Lists the complaints that hold letters, and writes one out with all that it takes to check it."""

    def __init__(
        self,
        records: Callable[[], Iterable[Record]],
        roster: Roster,
        held: Callable[[bytes], Held | None],
    ) -> None:
        """`held` gives a wallet of this machine by its id; any, for 32 zero bytes."""
        self._records = records
        self._roster = roster
        self._held = held

    def handle(self, request: Mapping[str, object]) -> dict[str, object]:
        """Answer `evidence`, with an `id` for the file of one, without for the list."""
        wanted = text_of(request, "id")
        found = [kept for kept in self._complaints() if kept.evidence]
        if not wanted:
            return {"evidence": [self._facts(kept) for kept in found]}
        fitting = [kept for kept in found if _id(kept).startswith(wanted)]
        if len(fitting) != 1:
            raise UsageError(f"{len(fitting)} pieces of evidence fit {wanted}; see `assent evidence list`")
        return {**asdict(self._facts(fitting[0])), "file": self._file(fitting[0]).decode()}

    def _complaints(self) -> list[ComplaintRecord]:
        found: list[ComplaintRecord] = []
        for record in self._records():
            entry = read(record) if record.kind in {"complaint", "peer-doubted"} else None
            if isinstance(entry, ComplaintRecord):
                found.append(entry)
            elif isinstance(entry, PeerDoubted):
                messages = (entry.older, entry.newer)
                found.append(ComplaintRecord(entry.at_ms, entry.node, FORKED, messages))
        return found

    def _facts(self, kept: ComplaintRecord) -> EvidenceShown:
        return EvidenceShown(
            id=_id(kept),
            about=self._roster.name_of(kept.about),
            role=self._roster.role_of(kept.about),
            code=_kind(kept),
            at_ms=kept.at_ms,
        )

    def _file(self, kept: ComplaintRecord) -> bytes:
        header = open_inner(kept.evidence[-1], *Kind).header
        held, messages = self._held(header.wallet_id), tuple(dict.fromkeys(kept.evidence))
        if kept.code != FORKED:
            messages = (*self._request(header.request_id), *messages)
        if held is None:
            raise StateError("the wallet that it is about is not here any more")
        receive, change = (min(index, MAX_INDEX) for index in held.wallet.next_indexes)
        evidence = Evidence(_kind(kept), held.backup, receive, change, messages)
        return write_evidence(evidence, self._roster.name_of(kept.about))

    def _request(self, request_id: bytes) -> tuple[SignedMessage, ...]:
        """The client's letter that it is about, if it is here."""
        for record in self._records():
            if record.kind == "request":
                entry = read(record)
                assert isinstance(entry, RequestRecord)
                if open_inner(entry.request, Kind.REQUEST).header.request_id == request_id:
                    return (entry.request,)
        return ()


def _kind(kept: ComplaintRecord) -> str:
    """What it would be called as evidence: by the letter, where a machine went by what was wrong with it."""
    if kept.code == FORKED:
        return FORKED
    return KINDS_OF.get(open_inner(kept.evidence[-1], *Kind).header.kind, kept.code)


def _id(kept: ComplaintRecord) -> str:
    return tagged_hash("assent/evidence", encode(kept)).hex()[:16]
