"""The input to an audit: the record logs and their owners, the messages, the wallets and the requests."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.features.audit.messages import Messages
from cluster.features.audit.record_logs import ChainFile, RecordLog, entries_of, heads_of
from cluster.features.audit.sharings import Sharings
from cluster.features.audit.wallets import complete_wallets
from cluster.protocol.members.copies import all_time_roster, verified_history, with_distinct_names
from cluster.protocol.members.history import History
from cluster.protocol.members.statements import Body as StatementBody
from cluster.protocol.members.statements import read_statement
from cluster.protocol.messages.codec import BadMessage, decode, header_of, open_inner
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.members import Link, Statement
from cluster.protocol.messages.transcripts import Transcript
from cluster.protocol.records.clocks import BootRecord
from cluster.protocol.records.heads import PeerDoubted, PeerHeads, QuarantineRecord
from cluster.protocol.records.journal import (
    CharterRecord,
    ComplaintRecord,
    FinalRecord,
    KeygenStarted,
    PolicyRecord,
    RequestRecord,
    RosterRecord,
    SignedRecord,
    UsedRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.protocol.roster.roster import Roster, RosterError
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.profile import Profile

ReadTexts = Callable[[str, str], Profile]
"""Parses a profile's text and its base's text (empty for no base). Raises ValueError if they are invalid."""


class Unreadable(ValueError):
    """The given files cannot be audited together. The error text names the file and says what to do."""


@dataclass(frozen=True, slots=True)
class SpokenFile:
    """A transcript (a recording of the messages that a machine exchanged) and the path of its file."""

    file: str
    transcript: Transcript


@dataclass(slots=True)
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
    _messages_of: dict[bytes, list[SignedMessage]] = field(default_factory=dict)
    _subjects: dict[tuple[bytes, int, int], Subject | str] = field(default_factory=dict)
    _used: dict[bytes, tuple[int, int]] = field(default_factory=dict)
    _sharings: Sharings | None = None
    _profiles: dict[tuple[str, str], Profile | None] = field(default_factory=dict)
    _statements: dict[Statement, StatementBody | None] = field(default_factory=dict)

    @property
    def history(self) -> History:
        """The valid links of all logs."""
        return self._history or verified_history(self.roster.first)

    @property
    def sharings(self) -> Sharings:
        """The wallets in their share epochs."""
        if self._sharings is None:
            self._sharings = Sharings(self.history, self.wallets, self.false_links)
        return self._sharings

    def profile(self, kept: PolicyRecord) -> Profile | None:
        """Return the parsed profile of a record, or None if it no longer parses."""
        key = (kept.text, kept.base)
        if key not in self._profiles:
            try:
                self._profiles[key] = self.read_texts(*key)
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
    def of(cls, chains: Iterable[ChainFile], transcripts: Iterable[SpokenFile], read_texts: ReadTexts) -> Run:
        """Build the audit's input from databases and transcripts. Raise Unreadable if they do not belong together."""
        sources, spoken = tuple(chains), tuple(transcripts)
        entries = {source.file: entries_of(source) for source in sources}
        bodies = [(file, e.body) for file, (valid, _) in entries.items() for e in valid]
        history, false_links = _history(
            _roster(bodies), [b.link for _, b in bodies if isinstance(b, LinkRecord)]
        )
        roster = with_distinct_names(all_time_roster(history))
        messages = Messages(roster)
        for transcript in spoken:
            messages.receive(transcript.file, transcript.transcript.frames)
        boots = dict(messages.boots)
        for file, (valid, _) in entries.items():
            for entry in valid:
                for signed in _evidence(entry.body):
                    messages.take(signed, f"{file} record {entry.height}")
                    _boot_of(signed, boots)
        owned = []
        for source in sources:
            valid, invalid = entries[source.file]
            identity = _owner(source, [e.body for e in valid], boots, roster)
            role, name = roster.role_of(identity), roster.name_of(identity)
            owned.append(RecordLog(source, identity, name, role, valid, heads_of(source), invalid))
        wallets = complete_wallets(owned, messages)
        run = cls(roster, tuple(owned), messages, wallets, len(spoken), read_texts, false_links, history)
        run._note_requests()
        return run

    # Machines.

    def of_role(self, *roles: str) -> Iterator[RecordLog]:
        """Yield the record logs of the machines with these roles, skipping older copies of the same log."""
        for chain in self.chains:
            if chain.role in roles and not any(
                other is not chain and other.identity == chain.identity and self._supersedes(other, chain)
                for other in self.chains
            ):
                yield chain

    def _supersedes(self, other: RecordLog, chain: RecordLog) -> bool:
        longer = len(other.entries) > len(chain.entries)
        return chain.begins(other) and (longer or self.chains.index(other) < self.chains.index(chain))

    def chains_of(self, identity: bytes) -> tuple[RecordLog, ...]:
        """Return the record logs of one machine. There is more than one only after a fork or rebuild."""
        return tuple(chain for chain in self.of_role("node", "coordinator") if chain.identity == identity)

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

    def subject(self, request_id: bytes, used: tuple[int, int] | None = None) -> Subject | str:
        """Parse a request from its client's signed message. Return an error text if it is missing or invalid.

        `used` is the wallet's next unused (receive, change) address indexes, which decide what counts as the
        wallet's own. It defaults to the highest indexes in any audited database.
        """
        signed = self._messages_of.get(request_id)
        if signed is None:
            return "the request is in none of these databases"
        wallet_id = header_of(signed[0].letter).wallet_id
        indexes = self._used.get(wallet_id, (0, 0)) if used is None else used
        key = (request_id, *indexes)
        if key not in self._subjects:
            self._subjects[key] = self._read(signed, indexes)
        return self._subjects[key]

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


def _roster(bodies: list[tuple[str, Body]]) -> Roster:
    """Return the first roster that the databases store, or raise Unreadable unless there is exactly one.

    Only signed links change it. Accepting a second one would let a forger choose the cluster's members.
    """
    rosters: dict[bytes, tuple[str, Roster]] = {}
    for file, body in bodies:
        if isinstance(body, RosterRecord) and body.roster not in rosters:
            try:
                rosters[body.roster] = (file, decode(body.roster, Roster))
            except ValueError as error:
                raise Unreadable(f"{file}: the stored roster is invalid ({error})") from None
    if not rosters:
        raise Unreadable("these databases contain no roster; pass the database of a node or coordinator")
    file, first = next(iter(rosters.values()))
    for other_file, roster in rosters.values():
        if roster.cluster_id != first.cluster_id:
            raise Unreadable(f"{file} and {other_file} belong to two clusters; audit one at a time")
        if roster != first:
            text = "contain different rosters for the same cluster, so at least one is false"
            raise Unreadable(f"{file} and {other_file} {text}; leave out the database with the false one")
    return first


def _history(first: Roster, links: list[Link]) -> tuple[History, dict[Link, str]]:
    """Return the epochs that the valid links lead to, forks included, and the fault of each invalid link."""
    history, faults = verified_history(first), dict[Link, str]()
    for has_acks in (False, True):  # acknowledgements come last, since a final epoch would hide its forks
        for link in dict.fromkeys(links):
            try:
                news = history.verified(link if has_acks else replace(link, acknowledgements=()))
            except RosterError as error:
                faults.setdefault(link, str(error))
                continue
            if news is not None:
                history.add(news)
    return history, faults


def _evidence(body: Body) -> tuple[SignedMessage, ...]:
    """Return the signed messages that a record contains."""
    match body:
        case ComplaintRecord(evidence=evidence):
            return evidence
        case KeygenStarted(consents=consents):
            return consents
        case PeerHeads(heads=heads):
            return tuple(one.letter for one in heads)
        case PeerDoubted(newer=newer, older=older):
            return newer, older
        case QuarantineRecord(letter=message) if message is not None:
            return (message,)
        case RequestRecord(request=request) | CharterRecord(request=request):
            return (request,)
        case _:
            return ()


def _boot_of(signed: SignedMessage, boots: dict[bytes, set[bytes]]) -> None:
    """Note in `boots` which machine used this message's boot id (random id of a process), if validly signed."""
    try:
        header = header_of(signed.letter)
        if header.boot_id not in boots:
            open_inner(signed, header.kind)
            boots[header.boot_id] = {header.sender}
    except BadMessage:
        pass


def _owner(source: ChainFile, bodies: list[Body], boots: dict[bytes, set[bytes]], roster: Roster) -> bytes:
    """Work out which machine a database belongs to, from public.json or signed messages. Return its identity key."""
    shown = {
        identity
        for body in bodies
        if isinstance(body, BootRecord)
        for identity in boots.get(body.boot_id, ())
        if roster.role_of(identity)
    }
    stated = source.identity if roster.role_of(source.identity) else b""
    if stated and (not shown or stated in shown):
        return stated
    if len(shown) == 1 and not stated:
        return shown.pop()
    hint = "keep its public.json beside it, or add a transcript from its machine"
    if shown:
        names = " and ".join(sorted(roster.name_of(identity) for identity in shown))
        raise Unreadable(f"{source.file}: {names} sent messages with this database's boot ids; {hint}")
    raise Unreadable(f"{source.file}: cannot determine whose database this is; {hint}")
