"""The input to an audit: the record logs and their owners, the messages, the wallets and the requests."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from msgspec import structs

from cluster.features.audit.messages import Messages, Stated
from cluster.features.audit.record_logs import ChainFile, Entry, RecordLog, entries_of, heads_of
from cluster.features.audit.recoveries import Recoveries, lineage_of
from cluster.features.audit.sharings import Sharings
from cluster.features.audit.sources import (
    check_attributed,
    evidence_in,
    first_roster,
    linked_history,
    note_boot,
    owner_of,
)
from cluster.features.audit.wallets import complete_wallets
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.evidence.everybody import all_time_roster, with_distinct_names
from cluster.protocol.members.copies import verified_history
from cluster.protocol.members.history import History
from cluster.protocol.members.statements import Body as StatementBody
from cluster.protocol.members.statements import read_statement
from cluster.protocol.messages.changes.members import Link, Statement
from cluster.protocol.messages.codec import BadMessage, header_of, open_inner
from cluster.protocol.messages.kinds import Heartbeat, Kind, SignedMessage
from cluster.protocol.messages.transcripts import Transcript
from cluster.protocol.records.journal import (
    FinalRecord,
    PolicyListsRecord,
    PolicyRecord,
    RequestRecord,
    SignedRecord,
    UsedRecord,
)
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.records.signer.heads import PeerHeads
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.profile import Profile

Session = dict[bytes, tuple[RecordLog, Entry]]
"""Where each node has recorded its signature in one session, by identity key."""

ReadTexts = Callable[[str, str], Profile]
"""Parses a profile's text and its base's text (empty for no base). Raises ValueError if they are invalid."""

Steps = Callable[[str, int, int], None]
"""Receives what is being checked, how many items are done, and how many there are."""

EVERY = 2_000
"""The number of items between two reports, so a short history has none."""


# Reports how far the long steps of an audit have come.


def unwatched(what: str, done: int, total: int) -> None:
    """Ignore progress."""


def paced[T](what: str, items: Sequence[T], steps: Steps) -> Iterator[T]:
    """Yield the items, and report after every `EVERY` of them."""
    for done, item in enumerate(items, 1):
        yield item
        if done % EVERY == 0:
            steps(what, done, len(items))


@dataclass(frozen=True, slots=True)
class SpokenFile:
    """A transcript (a recording of the messages that a machine exchanged) and the path of its file."""

    file: str
    transcript: Transcript


@dataclass
class Run:
    """All the data that the audit rules examine.

    `roster` has everybody who was ever a member, and `wallets` each wallet as it was made. `false_links` says what
    is wrong with each invalid link.
    """

    roster: Roster
    chains: tuple[RecordLog, ...]
    letters: Messages
    wallets: dict[bytes, Wallet]
    transcripts: int
    read_texts: ReadTexts
    false_links: dict[Link, str] = field(default_factory=dict)
    _history: History | None = None
    steps: Steps = field(default=unwatched, kw_only=True)
    final_faults: dict[tuple[object, ...], str] = field(default_factory=dict, kw_only=True)
    _recoveries: dict[bytes, Recoveries] = field(default_factory=dict)
    _messages_of: dict[bytes, list[SignedMessage]] = field(default_factory=dict)
    _subjects: dict[bytes, Subject | str] = field(default_factory=dict)
    _used: dict[bytes, tuple[int, int]] = field(default_factory=dict)
    _profiles: dict[tuple[str, str, bytes], Profile | None] = field(default_factory=dict)
    _statements: dict[Statement, StatementBody | None] = field(default_factory=dict)

    @property
    def history(self) -> History:
        """The valid links of all logs."""
        return self._history or verified_history(self.roster.first)

    @cached_property
    def sharings(self) -> Sharings:
        """The wallets in their share epochs."""
        return Sharings(self.history, self.wallets, self.false_links)

    @cached_property
    def sightings(self) -> Sightings:
        """The log heads that nodes have stored of each other."""
        return Sightings(self.of_role("node"), self.letters.heads)

    @cached_property
    def sessions(self) -> dict[bytes, dict[bytes, Session]]:
        """The recorded signatures, by spend id and session id."""
        sessions: dict[bytes, dict[bytes, Session]] = {}
        for log in self.of_role("node"):
            for entry, record in log.of(SignedRecord):
                session = sessions.setdefault(record.spend_id, {}).setdefault(record.session_id, {})
                session[log.identity] = log, entry
        return sessions

    def paced[T](self, what: str, items: Sequence[T]) -> Iterator[T]:
        """Yield the items, and report progress if there are many."""
        return paced(what, items, self.steps)

    def profile(self, kept: PolicyRecord) -> Profile | None:
        """Return the parsed profile of a record, or None if it no longer parses."""
        key = (kept.text, kept.base, kept.digest)
        if key not in self._profiles:
            try:
                self._profiles[key] = (
                    profile_of_texts(kept.text, kept.base, kept.payees)
                    if isinstance(kept, PolicyListsRecord)
                    else self.read_texts(kept.text, kept.base)
                )
            except ValueError:
                self._profiles[key] = None
        return self._profiles[key]

    def statement(self, statement: Statement) -> StatementBody | None:
        """Return the body of a stored statement, or None if it is malformed or its author did not sign it."""
        if statement not in self._statements:
            try:
                is_authentic = self.history.signatures.is_authentic(statement)
                self._statements[statement] = read_statement(statement) if is_authentic else None
            except ValueError:
                self._statements[statement] = None
        return self._statements[statement]

    @classmethod
    def of(
        cls,
        chains: Iterable[ChainFile],
        transcripts: Iterable[SpokenFile],
        read_texts: ReadTexts,
        steps: Steps = unwatched,
    ) -> Run:
        """Build the audit's input from databases and transcripts. Raise Unreadable if they do not belong together."""
        sources = sorted({source.file: source for source in chains}.values(), key=lambda source: source.file)
        spoken = tuple(transcripts)
        entries = {source.file: entries_of(source) for source in sources}
        bodies = [(file, e.body) for file, (valid, _) in entries.items() for e in valid]
        history, false_links = linked_history(
            first_roster(bodies), [b.link for _, b in bodies if isinstance(b, LinkRecord)]
        )
        roster = with_distinct_names(all_time_roster(history))
        messages = Messages(roster)
        for transcript in spoken:
            messages.receive(
                transcript.file, paced(f"messages in {transcript.file}", transcript.transcript.frames, steps)
            )
        boots = dict(messages.boots)
        for file, (valid, _) in entries.items():
            for entry in paced(f"records of {file}", valid, steps):
                for signed in evidence_in(entry.body):
                    messages.take(signed, f"{file} record {entry.height}")
                    note_boot(signed, boots)
        owned = []
        for source in sources:
            valid, invalid = entries[source.file]
            identity = owner_of(source, [e.body for e in valid], boots, roster)
            role, name = roster.role_of(identity), roster.name_of(identity)
            owned.append(RecordLog(source, identity, name, role, valid, heads_of(source), invalid))
        check_attributed(owned, boots)
        owned.sort(key=lambda log: (log.name, lineage_of(log), log.last_ms))
        wallets = complete_wallets(owned, messages)
        run = cls(
            roster,
            tuple(owned),
            messages,
            wallets,
            len(spoken),
            read_texts,
            false_links,
            history,
            steps=steps,
        )
        run._note_requests()
        return run

    # Machines.

    def of_role(self, *roles: str) -> Iterator[RecordLog]:
        """Yield the record logs of the machines with these roles, skipping older copies of the same log."""
        return (chain for chain in self._newest if chain.role in roles)

    @cached_property
    def _newest(self) -> list[RecordLog]:
        kept: list[RecordLog] = []
        for chain in sorted(self.chains, key=lambda log: -len(log.entries)):
            if not any(other.identity == chain.identity and chain.begins(other) for other in kept):
                kept.append(chain)
        return [chain for chain in self.chains if chain in kept]

    def chains_of(self, identity: bytes) -> tuple[RecordLog, ...]:
        """Return the record logs of one machine. There is more than one only after a fork or rebuild."""
        return tuple(chain for chain in self.of_role("node", "coordinator") if chain.identity == identity)

    def recoveries(self, identity: bytes) -> Recoveries:
        """Return a node's recoveries. Any other machine has none."""
        if identity not in self._recoveries:
            logs = [log for log in self.of_role("node") if log.identity == identity]
            heads = [head for head in self.letters.heads if head.sender == identity]
            boots = [boot_id for sender, boot_id in self.letters.boot_messages if sender == identity]
            self._recoveries[identity] = Recoveries(logs, heads, boots)
        return self._recoveries[identity]

    def missing(self, role: str) -> tuple[str, ...]:
        """Return the names of the nodes or coordinators whose database was not given."""
        here = {chain.identity for chain in self.chains}
        entries = self.roster.nodes if role == "node" else self.roster.coordinators
        return tuple(entry.name for entry in entries if entry.identity not in here)

    @property
    def rebuilt(self) -> bool:
        """True if a coordinator was rebuilt after losing its database, so that its earlier records may be missing."""
        return any(chain.rebuilt_at is not None for chain in self.chains)

    # Requests.

    def subject(self, request_id: bytes) -> Subject | str:
        """Parse a request from its client's signed message. Return an error text if it is missing or invalid."""
        signed = self._messages_of.get(request_id)
        if signed is None:
            return "the request is in none of these databases"
        if request_id not in self._subjects:
            used = self._used.get(header_of(signed[0].letter).wallet_id, (0, 0))
            self._subjects[request_id] = self._read(signed, used)
        return self._subjects[request_id]

    @staticmethod
    def as_judged(subject: Subject, record: SignedRecord) -> Subject:
        """Return a request as its signer saw it, who may have taken any wallet address for change or a payee's."""
        paid = {payee for payee, _ in record.payments}
        outputs = tuple(
            structs.replace(output, path=None if output.payee in paid else output.path or output.distant_path)
            for output in subject.spend.outputs
        )
        return replace(subject, spend=structs.replace(subject.spend, outputs=outputs))

    def lacks_wallet(self, request_id: bytes) -> bool:
        """Return True if a request cannot be checked because its wallet may be in a database that the audit lacks."""
        signed = self._messages_of.get(request_id)
        if signed is None or header_of(signed[0].letter).wallet_id in self.wallets:
            return False
        return bool(self.missing("node") or self.missing("coordinator") or self.rebuilt)

    def _read(self, messages: list[SignedMessage], used: tuple[int, int]) -> Subject | str:
        why = ""
        for signed in messages:
            try:
                message = open_inner(signed, Kind.REQUEST)
                wallet = self.wallets.get(message.header.wallet_id)
                # a node may request a rescue
                if self.roster.role_of(message.header.sender) not in {"client", "node"}:
                    why = "the sender is neither a client nor a node in the roster"
                elif wallet is None:
                    why = "its wallet cannot be verified from these databases and transcripts"
                else:
                    return parse_request(wallet.with_used(*used), message)
            except (BadMessage, BadRequest) as bad:
                why = str(bad)
        return why

    def _note_requests(self) -> None:
        for chain in self.chains:
            for _, record in chain.of(RequestRecord):
                try:
                    request_id = header_of(record.request.letter).request_id
                except BadMessage:
                    continue
                known = self._messages_of.setdefault(request_id, [])
                if record.request not in known:
                    known.append(record.request)
            for entry in chain.entries:
                if isinstance(entry.body, FinalRecord | SignedRecord | UsedRecord):
                    receive, change = self._used.get(entry.wallet_id, (0, 0))
                    body = entry.body
                    self._used[entry.wallet_id] = (
                        max(receive, body.next_receive),
                        max(change, body.next_change),
                    )


# What nodes have stored of each other's log heads. That orders a node's records without trusting its dates.


class Sightings:
    """The validly signed heads in each log, by the node that signed them."""

    def __init__(self, logs: Iterable[RecordLog], heads: Iterable[Stated]) -> None:
        by_message = {head.letter.signed: head for head in heads}
        self._seen: dict[bytes, dict[str, list[tuple[Entry, Stated]]]] = {}
        for log in logs:
            for entry, record in log.of(PeerHeads):
                for head in filter(None, (by_message.get(kept.letter) for kept in record.heads)):
                    self._seen.setdefault(head.sender, {}).setdefault(log.file, []).append((entry, head))

    def lineage(self, node: bytes, log: RecordLog, height: int) -> int:
        """Return the lineage in which `log` had last seen a node when it wrote the record at `height`."""
        seen = self._seen.get(node, {}).get(log.file, [])
        count = bisect_right(seen, height, key=lambda sighting: sighting[0].height)
        return seen[count - 1][1].lineage if count else 0

    def last_ms(self, node: bytes, before_lineage: int) -> int:
        """Return the latest time at which a node ran in an earlier lineage, by both its own clock and a peer's."""
        times = (
            min(head.letter.body.clock_ms, entry.body.at_ms)
            for seen in self._seen.get(node, {}).values()
            for entry, head in seen
            if head.lineage < before_lineage and isinstance(head.letter.body, Heartbeat)
        )
        return max(times, default=0)
