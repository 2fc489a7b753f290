"""The coordinator, an untrusted relay between clients, approvers and nodes that assembles signing quorums.

It is a state machine without I/O. Its entry points, such as `receive`, `submit` and `tick`, each return one
`Step`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import nullcontext

from cluster.coordinator.catch_up import CatchUpHandler
from cluster.coordinator.dismissed import Dismissed
from cluster.coordinator.freeze_bridge import FreezeBridge
from cluster.coordinator.gathering import Gathering
from cluster.coordinator.mailbox import Mailbox
from cluster.coordinator.payments import PaymentDesk
from cluster.coordinator.postponed import Postponed
from cluster.coordinator.presence import Presence
from cluster.coordinator.queries import QueryHandler
from cluster.coordinator.rebuilding import RebuildingHandler
from cluster.coordinator.relays import (
    ClockForwarder,
    DryRunForwarder,
    FreezeForwarder,
    HeadForwarder,
    SwapForwarder,
)
from cluster.coordinator.remote_services import RemoteServices
from cluster.coordinator.running_freezes import FreezeKeeper
from cluster.coordinator.signing.activity import MISSED_HELLO_MS, ActivityHandler
from cluster.coordinator.signing.people import PeopleHandler
from cluster.coordinator.signing.request_stops import RequestStops
from cluster.coordinator.signing.signing import SigningHandler
from cluster.coordinator.signing.stop_gate import StopGate
from cluster.coordinator.wallet_relay import WalletForwarder
from cluster.coordinator.wallets.dealers import DealerChooser
from cluster.coordinator.wallets.drills import DrillHolder
from cluster.coordinator.wallets.held_wallets import HeldWallets
from cluster.coordinator.wallets.keygen import KeygenHandler
from cluster.protocol.board.board import Board
from cluster.protocol.board.notes import Notes
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.sync import BoardSync
from cluster.protocol.machine.complaints import Complaints
from cluster.protocol.machine.lie_watch import LieWatch
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.parts import Feature, Guard, Pace, Parts
from cluster.protocol.machine.release_gate import NotAdmitted
from cluster.protocol.machine.restoring import replaying
from cluster.protocol.machine.scheduler import SIGNING, HandlerScheduler
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.quorum import proof_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.device_notes import Device
from cluster.protocol.messages.changes.members import MAX_REFUSED, OtherRelease, WalletProof
from cluster.protocol.messages.codec import (
    BadMessage,
    Identity,
    Message,
    MessageSigner,
    MessageVerifier,
    open_message,
)
from cluster.protocol.messages.hello import GREET_BACK, RELEASE_ID
from cluster.protocol.messages.kinds import (
    DRILL_KINDS,
    KEYGEN_KINDS,
    KINDS,
    NO_ID,
    OPTIONAL_KINDS,
    PROTOCOL_VERSION,
    Cosigned,
    Hello,
    Kind,
)
from cluster.protocol.messages.wallet_relay import WalletRelayReply
from cluster.protocol.records.log import Body, Head
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.signer.clocks import BootRecord
from cluster.protocol.records.standing import snapshot_of
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.scheme_table import SCHEMES

_HELD_KINDS = [kind for kind in Kind if Kind.HELD_LIST <= kind <= Kind.HELD_FINAL]
_SESSION_KINDS = (
    Kind.VERDICT, Kind.NONCES, Kind.PARTIAL_SIGNATURES, Kind.GONE, Kind.BUSY, Kind.WITHDRAW, Kind.EARLIER_REQUEST,
)  # fmt: skip

_SERVICE_KINDS = (Kind.SERVICE_OFFER, Kind.SERVICE_REPLY)
"""A wallet service sends these beside its client's commands, so their boot id must not count as a restart."""

_USUALLY_OFF = (Device.PHONE, Device.AIR_GAPPED)

_LATE = (Kind.HELLO, Kind.HEARTBEAT)
"""Message kinds accepted even when expired, so that a peer with a slow clock learns our time and can be reported."""


class Coordinator:
    """The state machine of one coordinator, restored from its record log."""

    def __init__(
        self,
        *,
        roster: Roster,
        roster_digest: bytes,
        identity: Identity,
        boot_id: bytes,
        records: RecordLog,
        features: Iterable[Feature[Coordinator]],
        guard: Guard = nullcontext,
    ) -> None:
        """Replay the record log. Raise ValueError if a record is invalid. `features` are loaded under `guard`."""
        self.roster, self.me, self.log = roster, identity.public, records
        self._roster_digest = roster_digest
        self._message_signer = MessageSigner(identity, roster.cluster_id, boot_id)
        coordinators = [entry.identity for entry in roster.coordinators]
        self._verifier = MessageVerifier.of(roster.cluster_id, identity.public, coordinators, _LATE)
        self.roster_store = RosterStore(roster.first, identity.public)
        self.members = MemberSync(self.roster_store, with_statements=self.roster_store.hears)
        self.board = Board(self.me, lambda: roster, role="coordinator")
        self.board_sync = BoardSync(self.board, boot_id, self.members.gate.admitted.__contains__)
        self._postponed = Postponed(self.members.gate, identity.public)
        self.presence = Presence(SCHEMES, roster, self.members)
        self.keygen = KeygenHandler(roster, self.presence)
        self.signing = SigningHandler(roster, self.presence, self.keygen.wallets, records)
        self.air_gapped = self.presence.air_gapped
        """The nodes that are known to answer by files, and so take days."""
        mailbox = Mailbox()
        self._freezes = FreezeForwarder(roster, mailbox, self.keygen.wallets)
        self.running_freezes = FreezeKeeper(roster, self.members)
        self._freeze_bridge = FreezeBridge(self._freezes, self.running_freezes)
        self.heads = HeadForwarder(roster)
        self.wallet_requests = WalletForwarder()
        self.remote_services = RemoteServices()
        self._drills = DrillHolder(roster, self.presence, self.keygen.wallets)
        self.people = PeopleHandler(
            roster, self.presence, self.signing.jobs, self.keygen.kept, mailbox, self.board
        )
        self._rebuilding = RebuildingHandler(HeldWallets(roster, self.keygen.kept), self.signing, self.people)
        self._queries = QueryHandler(
            roster,
            self.presence,
            self.keygen,
            self.signing,
            self.people,
            self.heads,
            self._rebuilding,
            self.running_freezes,
        )
        self._dealers = DealerChooser(self.roster_store, identity)
        self._lies = LieWatch(self.roster_store)
        self._activity = ActivityHandler(self.presence, self.signing.jobs, self.people)
        self.complaints = Complaints(roster)
        self.head = Head()
        self._rest = HandlerScheduler()
        self._known_wallets = 0
        self.parts: Parts[Coordinator] = Parts(self, features, guard)
        self.payees = PayeeBook(self.board)
        self.parts.add(self.board_sync)
        self.notes = self.parts.add(Notes(roster))
        self._stops = self.parts.add(RequestStops(self.board, self.signing))
        self.desk = PaymentDesk(self.keygen.wallets, self.signing, self._stops, self.heads, records)
        self._catch_up = self._catching_up()
        self._route()
        self._replay()
        self.dismissed = Dismissed(self.roster_store)

    def _replay(self) -> None:
        self.parts.load_needed()
        for record, head in self.log.standing():
            with replaying(record, head.height - 1):
                self._apply(read(record), record.wallet_id)
                self.head = head

    def _catching_up(self) -> CatchUpHandler:
        """Make the nodes' queries and their orders wait for the stops."""
        presence, sync = self.presence, self.board_sync
        gathering = Gathering(self.roster, presence, sync, self.members, self._is_usually_off)
        self.signing.choice.gate = StopGate(presence, sync, gathering)
        return CatchUpHandler(presence, gathering, sync, self._backlogs(), self._resend)

    def _backlogs(self) -> tuple[Callable[[bytes], bool], ...]:
        """Return, for each kind of cancellation, a function that says whether a node has yet to read some."""
        return (
            self.running_freezes.has_backlog,
            self.members.has_backlog,
        )

    def _is_usually_off(self, node: bytes) -> bool:
        noted = self.notes.by_node.get(node)
        return node in self.air_gapped or (noted is not None and noted.note.device in _USUALLY_OFF)

    def _resend(self, node: bytes, turn: Turn) -> None:
        self.people.reconnected(node)

    def _route(self) -> None:
        """Give each kind of message that the core reads its handler."""
        route, roster = self.parts.route, self.roster
        route([Kind.HELLO], self._hello)
        route([Kind.REQUEST], self._request_signature)
        route([Kind.COSIGNED], self._cosigned)
        route(_SESSION_KINDS, self.signing.answers.receive)
        route([Kind.KEYGEN_REQUEST], self.keygen.request)
        route(KEYGEN_KINDS - {Kind.KEYGEN_REQUEST, Kind.RECOVERY_ACK}, self.keygen.receive)
        route([Kind.RECOVERY_ACK], self._acknowledged)
        route(_HELD_KINDS, self._rebuilding.receive)
        route([Kind.STATUS_QUERY], self._query)
        route([Kind.PERSON_SAYS], self.people.says)
        route([Kind.PERSON_RECEIPT], self.people.receipt)
        route(DRILL_KINDS, self._drills.receive)
        route([Kind.WALLET_RELAY], self.wallet_requests.carry)
        route([Kind.FREEZE, Kind.FREEZE_RECEIPT], self._freezes.carry)
        route([Kind.RUNNING_FREEZES], self.running_freezes.receive)
        route([Kind.CLOCK_ASK, Kind.CLOCK_SAID], ClockForwarder(roster).carry)
        route([Kind.SWAPS_ASK, Kind.SWAPS_SAID], SwapForwarder(roster).carry)
        route([Kind.TRIAL, Kind.TRIAL_SAID], DryRunForwarder(roster, self.signing.jobs).carry)
        route([Kind.HEARTBEAT, Kind.HEAD_ASK, Kind.HEAD_SAID], self.heads.carry)
        route([Kind.ACTIVITY_QUERY], self._activity.carry)
        route([Kind.MEMBERS], self.members.carry)

    @property
    def next_roster(self) -> Roster | None:
        """The roster with which this machine must be rebuilt from its records, or None while its own is current."""
        roster = self.roster_store.roster
        return None if roster is self.roster or roster == self.roster else roster

    def start(self, now: Now, entropy: bytes) -> Step:
        """Record that the coordinator has started, and resend the messages of open requests and key generations."""
        turn = self._turn(now, entropy)
        turn.store(BootRecord(now.wall_ms, self._message_signer.boot_id))
        for node in self.roster.nodes:
            self._greet(node.identity, turn, GREET_BACK)
        return self._end(turn)

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """Handle a message from the identity key `sender`. An invalid message is recorded as a complaint."""
        return self.members.gate.deliver(self._receive_one, sender, message, signature, now, entropy)

    def _receive_one(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        turn = self._turn(now, entropy)
        if self.next_roster is not None:  # the handlers would obey removed parties
            return self._end(turn)
        try:
            self._receive(sender, message, signature, turn)
        except NotAdmitted:
            pass  # nobody's fault
        except BadMessage as bad:
            self.complaints.reject(sender, bad, turn)
        return self._end(turn)

    def answer_wallet_request(
        self, request: Message, reply: WalletRelayReply, now: Now, entropy: bytes
    ) -> Step:
        """Send a node the wallet service's reply to a `request` that was taken from `wallet_requests`."""
        turn = self._turn(now, entropy)
        self.wallet_requests.finish(request, reply, turn)
        return self._end(turn)

    def visited(self, act: Callable[[Turn], None], now: Now, entropy: bytes) -> Step:
        """Call `act` and return the messages that it produced."""
        turn = self._turn(now, entropy)
        act(turn)
        return self._end(turn)

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Run the timers: resend messages, skip silent nodes and expire requests."""
        return self._end(self._turn(now, entropy))

    def snapshot(self, now: Now, entropy: bytes) -> Step:
        """Checkpoint the record log, so that old finished requests leave memory and are not replayed at start-up."""
        turn, jobs = self._turn(now, entropy), self.signing.jobs
        self.board.prune(now)
        jobs.choose(now.wall_ms)
        if not turn.stored:  # a snapshot may cover only records that are already on disk
            turn.store(
                snapshot_of(
                    self.log.standing(),
                    turn.head,
                    lambda entry, wallet_id: (
                        jobs.needs(entry)
                        and self.board.needs(entry)
                        and self.roster_store.needs(entry)
                        and self.desk.records.needs(entry, wallet_id)
                        and self.parts.needs(entry, wallet_id)
                    ),
                    at_ms=now.wall_ms,
                    ended=jobs.archived_counts(),
                )
            )
        return self._end(turn)

    # Internals.

    def _apply(self, entry: Body, wallet_id: bytes) -> None:
        """Pass a new or replayed log record to the handlers. Nothing else may change their durable state."""
        self.board.apply(entry)
        self.keygen.kept.apply(entry, wallet_id)
        self._activity.apply(entry)
        self.signing.jobs.apply(entry, wallet_id)
        self.people.apply(entry)
        self.roster_store.apply(entry)
        self._lies.apply(entry)
        self.desk.records.apply(entry, wallet_id)
        if len(self.keygen.wallets) != self._known_wallets:
            self._known_wallets = len(self.keygen.wallets)
            self.parts.load_needed(self.keygen.wallets)
        self.parts.apply(entry, wallet_id)

    def _turn(self, now: Now, entropy: bytes) -> Turn:
        turn = Turn(now, entropy, self.head, self._message_signer, apply=self._apply)
        self._catch_up.see_clock(now)
        self.signing.read(turn)
        return turn

    def _end(self, turn: Turn) -> Step:
        ticks = (
            self._rest.tick(self._wake_handlers, turn),
            self.signing.tick(turn),
            self.people.tick(turn),
            *self.parts.tick(Pace.EARLY, turn),
            self._activity.tick(turn),
            *self.parts.tick(Pace.LATE, turn),
        )
        wakes = [wake for wake in ticks if wake is not None]
        self.head = turn.head
        return self._postponed.keep(turn.step(min(wakes, default=None)), turn.now.monotonic_ms)

    def _wake_handlers(self, turn: Turn) -> tuple[int | None, ...]:
        self.members.assemble(self._wallet_proofs, turn)
        dealers_due = self._dealers.tick(turn)
        self._lies.tick(turn)
        self.running_freezes.tick(turn)
        self.members.send(turn, self._other_releases(), self._unnoted_signers())
        for node, query_id in self._catch_up.answers(turn):
            self._greet(node, turn, query_id)
        if self.signing.choice.gate.take_holding():
            self.signing.look_again()
        return (
            self._catch_up.due_ms(turn.now.monotonic_ms),
            dealers_due,
            self.keygen.tick(turn),
            self._rebuilding.tick(turn),
            self._drills.tick(turn),
            self.heads.tick(turn),
            *self.parts.tick(Pace.DUE, turn),
        )

    def _other_releases(self) -> tuple[OtherRelease, ...]:
        refused = self.members.gate.refused.items()
        listed = (OtherRelease(key, release) for key, release in refused if key not in self.dismissed.members)
        return tuple(listed)[:MAX_REFUSED]

    def _unnoted_signers(self) -> tuple[bytes, ...]:
        return tuple(sorted(filter(self.roster.node, self.air_gapped - self.notes.by_node.keys())))

    def _wallet_proofs(self) -> Iterator[WalletProof]:
        for wallet_id in self.keygen.kept.listed(whole=True):
            yield proof_of(self.keygen.wallets[wallet_id], self.keygen.kept.shown(wallet_id).acks)

    def _receive(self, sender: bytes, message: bytes, signature: bytes, turn: Turn) -> None:
        role = self.roster.role_of(sender)
        if sender in self.dismissed.members:
            self._admit(sender, message, signature, turn)
            self._receive_dismissed(open_message(message, signature, sender), turn)
            return
        if not self.roster.standing(sender).may_connect:
            raise BadMessage("letter-stranger", "the sender is not in the roster")
        if role == "coordinator":  # they would answer each other's Hello forever
            raise BadMessage("letter-role", "a coordinator may not send to a coordinator")
        is_freeze_only = bool(role) and self.members.gate.is_freeze_only(sender, message)
        if not is_freeze_only:
            self._admit(sender, message, signature, turn)
        opened = open_message(message, signature, sender)
        if not role:
            self._receive_leaving(opened, turn)
            return
        if role not in KINDS[opened.header.kind].senders:
            raise BadMessage(
                "letter-role", f"a {role} may not send {opened.header.kind.name} to a coordinator"
            )
        self._verifier.check(opened.header, turn.now.wall_ms, is_ordered=not is_freeze_only)
        if is_freeze_only:
            self._rest.disturb()
            self._freeze_bridge.carry(opened, turn)
        elif opened.header.kind in _SERVICE_KINDS:
            self.remote_services.receive(opened, turn)
        else:
            self._receive_verified(opened, role, turn)

    def _receive_verified(self, opened: Message, role: str, turn: Turn) -> None:
        sender = opened.header.sender
        self.members.heard(opened.header, turn.now.monotonic_ms)
        self.board_sync.heard(opened.header, turn.now.monotonic_ms)
        was_away = self.presence.silent_ms(sender, turn.now.monotonic_ms) >= MISSED_HELLO_MS
        was_offline = not self.presence.online(sender, turn.now.monotonic_ms)
        started = self.presence.heard(sender, opened.header.boot_id, turn.now.monotonic_ms)
        if started and role == "node":
            self._greet(sender, turn)  # it reads nothing before that
            self._rest.disturb()
            self._freezes.greeted(sender, turn)
            self.keygen.greeted(sender, turn)
            self.signing.greeted(sender, turn)
            self.people.greeted(sender)
        elif was_away and role == "node":
            self.signing.reconnected(sender, turn, was_offline=was_offline)
            self.people.reconnected(sender)
            self.keygen.reconnected(sender)
        if (started or was_away) and role == "node":
            self.running_freezes.greeted(sender)
        self.presence.receive_clock(opened, turn.now.wall_ms)
        self.dispatch(opened, turn)
        if opened.header.kind is Kind.MEMBERS and self.roster.shares:
            self.signing.look_again()  # the sender may have caught up, and so complete a quorum

    def _admit(self, sender: bytes, message: bytes, signature: bytes, turn: Turn) -> None:
        """Raise NotAdmitted unless the sender has greeted with this release. It learns this one's all the same."""
        try:
            self.members.admit(sender, message, signature, turn)
        except NotAdmitted as refusal:
            self._rest.disturb()
            self._greet(sender, turn, NO_ID if refusal.is_greeting else GREET_BACK)
            if refusal.is_greeting and self.roster.node(sender):
                self._freeze_bridge.greeted(sender, turn)
            raise
        self._postponed.send(sender, turn)

    def _receive_dismissed(self, message: Message, turn: Turn) -> None:
        """Serve a removed client or viewer with the links that prove its removal, and take nothing from it."""
        self._verifier.check(message.header, turn.now.wall_ms)
        if message.header.kind is Kind.HELLO:
            self._greet(message.header.sender, turn)
        self.dismissed.answer(message, turn)

    def _receive_leaving(self, message: Message, turn: Turn) -> None:
        """Serve a removed node that a resharing still needs with links, statements and freezes, and nothing else."""
        header = message.header
        self._verifier.check(header, turn.now.wall_ms)
        self.members.heard(header, turn.now.monotonic_ms)
        self._rest.disturb()
        # Any message may be its first after a sleep, and it deals as soon as it gets the links that it lacks.
        self.running_freezes.send_to(header.sender, turn)
        if header.kind is Kind.HELLO:
            query_id = self._catch_up.greeted_by_leaving(header, self.members, turn.now.monotonic_ms)
            self._greet(header.sender, turn, query_id)
        elif header.kind is Kind.MEMBERS:
            self.members.carry(message, turn)

    def dispatch(self, message: Message, turn: Turn) -> None:
        """Pass a verified message to its handler. Unlike `receive`, this does not mark the sender as online."""
        kind = message.header.kind
        self.signing.calls.observe(message.header, turn.now.monotonic_ms)
        self._activity.observe(message, turn)
        if kind not in SIGNING and kind not in self.parts.quiet:
            self._rest.disturb()
        if (receive := self.parts.receivers.get(kind)) is not None:
            receive(message, turn)
        elif kind not in OPTIONAL_KINDS or kind is Kind.CHANNEL_FELLOW:
            raise BadMessage("letter-kind", f"unexpected {kind.name} message at the coordinator")

    def _request_signature(self, message: Message, turn: Turn) -> None:
        self.people.send_replies(message.header.request_id, message.header.sender, turn)
        self.signing.request(message, turn, is_withdrawn=self._stops.is_withdrawn(message))

    def _cosigned(self, message: Message, turn: Turn) -> None:
        assert isinstance(message.body, Cosigned)
        self.signing.cosigned(message, message.body, turn)

    def _acknowledged(self, message: Message, turn: Turn) -> None:
        is_new = message.header.request_id in self.keygen.makings
        (self.keygen if is_new else self._rebuilding).receive(message, turn)

    def _query(self, message: Message, turn: Turn) -> None:
        self._queries.answer(message, self.roster.role_of(message.header.sender), turn)

    def _hello(self, message: Message, turn: Turn) -> None:
        sender, hello = message.header.sender, message.body
        assert isinstance(hello, Hello)
        was_greeted = self.presence.hello(sender) is not None
        mismatch = self.presence.greeted(sender, hello)
        self.signing.heard(sender)
        query_id = self._catch_up.greeted(message.header, turn) if self.roster.node(sender) else NO_ID
        self._greet(sender, turn, query_id)
        self.keygen.receive_stages(sender, hello.wallets, turn)
        if mismatch:
            raise BadMessage("version-mismatch", mismatch)
        if hello.roster_digest != self._roster_digest:
            raise BadMessage("roster-mismatch", "the sender uses a different roster")
        if was_greeted and self.roster.role_of(sender) == "node":
            self._rebuilding.remind(sender, hello, turn)

    def _greet(self, peer: bytes, turn: Turn, request_id: bytes = NO_ID) -> None:
        hello = Hello(
            protocol=PROTOCOL_VERSION,
            schemes=SCHEMES,
            roster_digest=self._roster_digest,
            chain_height=turn.head.height,
            chain_head=turn.head.hash,
            clock_ms=turn.now.wall_ms,
            wallets=(),
        )
        turn.send(Kind.HELLO, peer, hello, request_id=request_id, session_id=RELEASE_ID)

    def reach(self, node: bytes, now: Now) -> str:
        """Return a node's status: `online`, `unreachable` or `version-mismatch`."""
        return self.presence.reach(node, now.monotonic_ms)
