"""List and export the evidence of misbehaviour in a node's or coordinator's record log."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from msgspec.structs import asdict, replace

from cluster.admin.control.replies import EvidenceFile, EvidenceList
from cluster.admin.control.request_fields import Json
from cluster.admin.control.requests import GetEvidence
from cluster.admin.control.status_replies import EvidenceShown
from cluster.errors import StateError, UsageError
from cluster.protocol.evidence.collecting import Archive, Caught
from cluster.protocol.evidence.everybody import all_time_roster, with_distinct_names
from cluster.protocol.evidence.file import AnyEvidence, write_evidence
from cluster.protocol.evidence.oracles import OracleEvidence, oracle_name
from cluster.protocol.evidence.proof import FORKED, MAX_INDEX, Evidence
from cluster.protocol.members.copies import has_changed_nodes, verified_history, with_history
from cluster.protocol.members.history import History
from cluster.protocol.messages.codec import encode, header_of, open_inner
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.records.journal import ComplaintRecord, RequestRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.heads import PeerDoubted
from cluster.protocol.records.signer.oracles import ORACLE_CONFLICT, OracleConflict
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.backup import Backup
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash

__all__ = ["EvidenceHandler", "WalletWithBackup"]

_EVIDENCE_CODES = {Kind.ORDER: "order-false", Kind.FINAL: "final-false"}
"""The evidence code for a proven complaint about each kind of coordinator message."""

_Found = ComplaintRecord | Caught | OracleConflict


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
        archive = Archive(self._roster.first, self._records())
        everybody = with_distinct_names(all_time_roster(archive.history))
        found = [*self._stored(), *archive.lies()]
        if not prefix:
            return EvidenceList([_facts(one, everybody) for one in found])
        matches = [one for one in found if _id(one).startswith(prefix)]
        if len(matches) != 1:
            raise UsageError(
                f"{len(matches)} pieces of evidence have an id that starts with {prefix}; see `assent evidence list`",
                code="ambiguous-id" if matches else "unknown-id",
            )
        [item] = matches
        facts = _facts(item, everybody)
        match item:
            case Caught():
                evidence: AnyEvidence = archive.evidence(item)
            case OracleConflict():
                evidence = OracleEvidence(item.key, item.first, item.second)
            case ComplaintRecord():
                evidence = self._evidence(item, archive.history)
        return EvidenceFile(**asdict(facts), file=write_evidence(evidence, facts.about).decode())

    def _stored(self) -> Iterator[_Found]:
        for record in self._records():
            entry = read(record) if record.kind in {"complaint", "peer-doubted", "oracle-conflict"} else None
            if isinstance(entry, OracleConflict) or (isinstance(entry, ComplaintRecord) and entry.evidence):
                yield entry
            elif isinstance(entry, PeerDoubted):
                yield ComplaintRecord(entry.at_ms, entry.node, FORKED, (entry.older, entry.newer))

    def _evidence(self, complaint: ComplaintRecord, history: History) -> Evidence:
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
        if has_changed_nodes(history):
            backup = _with_all_epochs(backup, history, with_backup.wallet.wallet_id)
        elif not all(history.first.role_of(header_of(signed.letter).sender) for signed in messages):
            backup = with_history(backup, history)
        return Evidence(_kind(complaint), backup, receive, change, messages)

    def _request(self, request_id: bytes) -> tuple[SignedMessage, ...]:
        """Return the client's signed request with this id, or an empty tuple if it is not stored."""
        for record in self._records():
            if record.kind == "request":
                entry = read(record)
                assert isinstance(entry, RequestRecord)
                if open_inner(entry.request, Kind.REQUEST).header.request_id == request_id:
                    return (entry.request,)
        return ()


def _with_all_epochs(backup: Backup, history: History, wallet_id: bytes) -> Backup:
    """Return a backup with the links to each share epoch of its wallet, since a session may be of one that lost."""
    chains = (chain for chain in history.shares.values() if chain.origin.wallet_id == wallet_id)
    every = (*history.links.values(), *(link for chain in chains for link in chain.links.values()))
    links = tuple(replace(link, acknowledgements=()) for link in every)
    return backup.with_links(links, verified_history(history.first, links).current.number)


def _facts(found: _Found, roster: Roster) -> EvidenceShown:
    if isinstance(found, OracleConflict):
        return EvidenceShown(_id(found), oracle_name(found.key), "oracle", ORACLE_CONFLICT, found.at_ms)
    about, code = (
        (found.lie.liar, found.lie.what.code) if isinstance(found, Caught) else (found.about, _kind(found))
    )
    return EvidenceShown(
        id=_id(found), about=roster.name_of(about), role=roster.role_of(about), code=code, at_ms=found.at_ms
    )


def _kind(complaint: ComplaintRecord) -> str:
    """Return the code that names the type of misbehaviour in an exported evidence file."""
    if complaint.code == FORKED:
        return FORKED
    return _EVIDENCE_CODES.get(open_inner(complaint.evidence[-1], *Kind).header.kind, complaint.code)


def _id(found: _Found) -> str:
    if not isinstance(found, Caught):
        return tagged_hash("assent/evidence", encode(found)).hex()[:16]
    lie, epochs = found.lie, (epoch.id for epoch in found.epochs)
    parts = (lie.liar, *map(encode, lie.proof), *epochs, lie.what.code.encode())
    return tagged_hash("assent/evidence/lie", *parts).hex()[:16]
