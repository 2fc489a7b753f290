"""The set-up of a node's message handlers. Every log record is passed to them, when written and at start-up."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING, Any

from cluster.protocol.board.board import Board
from cluster.protocol.board.receipts import sign_receipts
from cluster.protocol.board.sync import BoardSync
from cluster.protocol.machine.complaints import Complaints
from cluster.protocol.machine.courier import Courier
from cluster.protocol.machine.lie_watch import LieWatch
from cluster.protocol.machine.parts import Feature, Guard, Parts
from cluster.protocol.machine.restoring import replaying
from cluster.protocol.machine.scheduler import HandlerScheduler
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.quorum import proof_of
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.changes.members import WalletProof
from cluster.protocol.messages.codec import BadMessage, Identity, Message, MessageSigner, MessageVerifier
from cluster.protocol.messages.kinds import (
    DRILL_KINDS,
    KEYGEN_KINDS,
    PROTOCOL_VERSION,
    Beats,
    HeldAsk,
    Hello,
    Kind,
)
from cluster.protocol.messages.spending.offline import BundleReply
from cluster.protocol.messages.spending.signing import PayeeRemoved
from cluster.protocol.messages.wallet_relay import WalletRelayReply
from cluster.protocol.records.changes import ChangeListsProposed
from cluster.protocol.records.channel.channels import BookingRecord
from cluster.protocol.records.journal import ComplaintRecord, PolicyListsRecord, SignedRecord, WalletRecord
from cluster.protocol.records.log import NO_ANCHOR, Anchored, Head
from cluster.protocol.records.log import Body as Entry
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.signer.clocks import ClockRecord, CutOffRecord
from cluster.protocol.records.signer.heads import PeerHeads
from cluster.protocol.records.signer.sources import ChainFactsRecord, ChainSeen, UnrequestedSpend
from cluster.protocol.records.signer.swaps import SwapLocked, SwapRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import Fitness
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.chain import ChainHandler
from cluster.signer.node.deciding.dry_runs import DryRunHandler
from cluster.signer.node.deciding.intake import PROOFS_FEATURE
from cluster.signer.node.deciding.rescue_gate import RescueGate
from cluster.signer.node.deciding.swaps import SwapHandler
from cluster.signer.node.freezes.freezes import FreezeHandler, FreezePasser
from cluster.signer.node.members.dealing import DealingHandler
from cluster.signer.node.members.members import MemberHandler
from cluster.signer.node.policies.policies import PolicyHandler
from cluster.signer.node.policies.policy_queries import PolicyQueryHandler
from cluster.signer.node.recovery.device_notes import NoteKeeper
from cluster.signer.node.recovery.holds import HoldKeeper
from cluster.signer.node.recovery.kept_settings import SettingsKeeper
from cluster.signer.node.recovery.rebuilding import HoldingHandler
from cluster.signer.node.requests.tickets import Tickets
from cluster.signer.node.signing.rejections import RejectionHandler, is_overruled
from cluster.signer.node.signing.signing import SigningHandler
from cluster.signer.node.vault import Vault
from cluster.signer.node.wallets.drills import DrillHandler
from cluster.signer.node.wallets.keygen import KeygenHandler
from cluster.signer.node.wallets.move_marks import MoveMarks
from cluster.signer.peers.catch_up import CatchUp
from cluster.signer.peers.clocks import ClockHandler
from cluster.signer.peers.heads import HeadHandler
from cluster.signer.peers.heartbeats import BeatHandler

if TYPE_CHECKING:
    from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery
    from cluster.signer.node.wallets.channel_rules import ChannelDuties, FellowMessages

_NEVER_EXPIRE = Kind.BEATS, Kind.CHANNEL_FELLOW
"""Heartbeats prove their freshness by their echoes. Nobody relays a fellow's message, and duties count in blocks."""

_SESSION_KINDS = (
    Kind.NONCE_REQUEST, Kind.ORDER, Kind.FINAL, Kind.PERSON_RELAY, Kind.ACTIVITY, Kind.BUSY,
)  # fmt: skip


class Handlers:
    """The base class of `Node`: it owns the message handlers and their state. `Node` adds the entry points."""

    channel_duties: ChannelDuties | None = None
    fellows: FellowMessages | None = None
    """Both are set once this node is a member of a channel wallet."""

    asks_oracles = True
    """False on an air-gapped signer, which finds the oracles' statements in its bundle."""

    attester: tuple[bytes, Callable[[AttestationsQuery, Now], AttestationsAnswer | None]] | None = None
    """If this node is an oracle that attests blocks: its key, and what answers a fellow member's query."""

    _told_missing = ""
    _hello_at_ms: int | None = None

    def __init__(
        self,
        *,
        roster: Roster,
        roster_digest: bytes,
        identity: Identity,
        boot_id: bytes,
        vault: Vault,
        judge: Judge,
        records: RecordLog,
        features: Iterable[Feature[Any]],
        guard: Guard = nullcontext,
        rescuers: Iterable[bytes] = (),
        anchored: Anchored = NO_ANCHOR,
    ) -> None:
        """Build the handlers and replay the records. Raises ValueError if a record is invalid.

        `rescuers` are roster members that may act as coordinator only for a rescue (a sweep to the rescue
        address). `features` are loaded under `guard`, and get records and time in their order.
        """
        self.roster, self._roster_digest = roster, roster_digest
        self.me, self.identity = identity.public, identity
        coordinators = [entry.identity for entry in roster.coordinators]
        self._rescuers = frozenset(rescuers) - frozenset(coordinators)
        self._coordinators = (*coordinators, *sorted(self._rescuers))
        self._message_signer = MessageSigner(identity, roster.cluster_id, boot_id)
        self._verifier = MessageVerifier.of(roster.cluster_id, identity.public, late=_NEVER_EXPIRE)
        self.vault, self.judge = vault, judge
        self.parts: Parts[Any] = Parts(self, features, guard)
        self.board = Board(self.me, lambda: roster, judge)
        self.board_sync = BoardSync(self.board, boot_id, lambda coordinator: coordinator in self.routers)
        self.catch_up = CatchUp(boot_id, self._serving_coordinators)
        may_ripen = self.catch_up.may_ripen
        self.keygen = KeygenHandler(roster, self.me, boot_id, vault, judge, self._fitness, self._tip_height)
        self.beats = BeatHandler(roster, self.me, judge, self.keygen.wallets)
        wallets, self.log = self.keygen.wallets, records
        self.heads = HeadHandler(
            roster,
            self.me,
            boot_id,
            judge,
            wallets,
            self.beats,
            anchored,
            records,
            lambda: self.members.roster_store.history,
            lacks_code=self.parts.lacks,
        )
        self.clocks = ClockHandler(roster, self.me, boot_id, judge, wallets)
        tickets = Tickets(
            wallets, judge, records, may_ripen, partial(is_overruled, roster, self.board), self._removed_among
        )
        self.signing = SigningHandler(
            roster,
            self.board,
            vault,
            judge,
            wallets,
            self.heads,
            self.beats,
            tickets,
            expects_date=self.clocks.expects_date,
            load_proofs=partial(self.parts.load_now, PROOFS_FEATURE),
        )
        self.chain = ChainHandler(judge, wallets, tickets, roster.network, lacks_code=self.parts.lacks)
        self._trials = DryRunHandler(roster, self.me, judge, wallets, tickets, self.heads)
        self._swaps = SwapHandler(roster, judge, tickets)
        self._rescues = RescueGate(judge, wallets, tickets)
        self.policies = PolicyHandler(roster, self.board, judge, wallets, self.clocks.ages, self.catch_up)
        self.freezes = FreezeHandler(roster, self.me, judge, wallets, is_caught_up=may_ripen)
        self._passer = FreezePasser(roster, self.freezes)
        self._holding = HoldingHandler(roster, self.keygen.plans, wallets, tickets)
        self.drills = DrillHandler(roster, self.me, vault, judge, self.keygen.wallets, self.heads)
        self.members = MemberHandler(
            roster, identity, judge, self.beats, wallets, self._wallet_proofs, self._check_change, may_ripen
        )
        self.dealing = DealingHandler(
            roster, identity, vault, judge, self.members, self.keygen, self.heads, self.freezes.stops_dealing
        )
        self.settings = SettingsKeeper(vault)
        self._lies = LieWatch(self.members.roster_store)
        self.courier = Courier()
        self.wallet_calls: dict[bytes, WalletRelayReply | None] = {}
        """The latest reply to each of the owner's open requests to the wallet service, by session id."""
        self.routers: list[bytes] = []
        """The coordinators that have greeted this node and carry messages for oracles and channels."""
        judge_all = self.signing.verdicts.judge_all
        self.holds = self.parts.add(
            HoldKeeper(self.board, judge, self.members, judge_all, self._amended_before)
        )
        self.moves = self.parts.add(MoveMarks(self.board, self.keygen, judge_all))
        self.notes = self.parts.add(
            NoteKeeper(roster, identity, judge.profiles, self.settings, self.board, self._amended)
        )
        self.rejections = self.parts.add(RejectionHandler(roster, self.board, self.signing))
        self.complaints = Complaints(roster)
        self.head = Head()
        self._last: Now | None = None
        self._rest = HandlerScheduler()
        self._route()
        self._replay()

    # What handlers need of those that are built after them.

    def _tip_height(self) -> int | None:
        return self.chain.tip[0] or None

    def _removed_among(self, subject: Subject) -> PayeeRemoved | None:
        return None if self.policies.payees is None else self.policies.payees.removed_among(subject)

    def _amended(self) -> tuple[bytes, ...]:
        return self.holds.policies.amended

    def _amended_before(self) -> tuple[bytes, ...]:
        return self.notes.amended_before()

    def _fitness(self) -> Fitness:
        return Fitness(
            self.members.counts_delays,
            not self.heads.anchor_fault,
            self.chain.has_backend,
            frozenset(key for key, peer in self.beats.peers.items() if peer.beat and peer.beat.tip_height),
        )

    def _check_change(self, edits: Edits) -> None:
        """Raise ValueError if this node must not approve a change of members."""
        # A missing feature may have rules against it. But nothing may delay the report of a loss or a theft.
        leavers = {key for key in edits.removed if self.roster.node(key)}.difference(edits.lost, edits.stolen)
        if self.parts.failed and (leavers or (edits.wallets and not edits.lost and not edits.stolen)):
            raise ValueError(f"{self.parts.missing_text()}; restart this node before you change nodes")
        self.dealing.check(edits)

    @property
    def next_roster(self) -> Roster | None:
        """The roster with which this node must be rebuilt from its records, or None while its own is current."""
        roster = self.members.roster_store.roster
        return None if roster is self.roster or roster == self.roster else roster

    def take_over(self, previous: Handlers) -> None:
        """Keep what this process had learned before a change of the roster made it rebuild the node.

        Otherwise every change would repeat the rollback check, which needs peers that may be lost, and would let a
        running peer pass for a spare.
        """
        self.heads.take_over(previous.heads)
        self.catch_up.take_over(previous.catch_up)
        for key, peer in self.beats.peers.items():
            if key in previous.beats.peers:
                peer.fresh_ms = previous.beats.peers[key].fresh_ms

    @property
    def has_started(self) -> bool:
        """False while the stored records are replayed."""
        return self._last is not None

    @property
    def wall_ms(self) -> int:
        """The wall time of the latest event, which is some seconds old at most."""
        return 0 if self._last is None else self._last.wall_ms

    def _wallet_proofs(self) -> Iterator[WalletProof]:
        for plan in self.keygen.plans.values():
            if plan.acks:
                yield proof_of(self.keygen.wallets[plan.charter.wallet_id], plan.acks)

    def _is_rescue_only(self, coordinator: bytes) -> bool:
        """Return True for a rescuer, and for a suspended coordinator unless all others are suspended too."""
        suspended = self.judge.suspensions.keys
        if coordinator in suspended and any(
            entry.identity not in suspended for entry in self.roster.coordinators
        ):
            return True
        return coordinator in self._rescuers

    def _serving_coordinators(self) -> list[bytes]:
        return [key for key in self._coordinators if not self._is_rescue_only(key)]

    def _route(self) -> None:
        """Give each kind of message that the core reads its handler."""
        self.parts.add(self.board_sync)
        sign_receipts(self.board)
        route = self.parts.route
        route([Kind.HELLO], self._greeted)
        route([Kind.PROPOSE], self._propose)
        route(_SESSION_KINDS, self.signing.receive)
        route(KEYGEN_KINDS, self.keygen.receive)
        route(DRILL_KINDS, self.drills.receive)
        route([Kind.CLOCK_RELAY], self.clocks.receive)
        route([Kind.HEAD_RELAY], self.heads.receive)
        queries = PolicyQueryHandler(self.roster, self.me, self.judge, self.keygen.wallets)
        route([Kind.POLICY_QUERY_RELAY], queries.receive)
        route([Kind.SWAPS_RELAY], self._swaps.receive)
        route([Kind.TRIAL_RELAY], self._trials.receive)
        route([Kind.MEMBERS], self.members.sync.carry)
        route([Kind.FREEZE_RELAY], self._frozen)
        route([Kind.RUNNING_FREEZES], self._passer.receive)
        route([Kind.HELD_ASK, Kind.BEATS, Kind.BUNDLE_TOLD, Kind.WALLET_RELAY_REPLY], self._take_body)

    def _greeted(self, message: Message, turn: Turn) -> None:
        hello, coordinator = message.body, message.header.sender
        assert isinstance(hello, Hello)
        if hello.protocol != PROTOCOL_VERSION or hello.schemes != SCHEMES:
            raise BadMessage(
                "version-mismatch", "the coordinator uses a different protocol version or signature schemes"
            )
        if not self._is_rescue_only(coordinator):
            self.routers.append(coordinator)
        if self.channel_duties is not None:
            self.channel_duties.greeted(coordinator, message.header.boot_id, turn.now.monotonic_ms)
        self.policies.greeted(message, turn)

    def _propose(self, message: Message, turn: Turn) -> None:
        if self.signing.has_early_final(message) or not self.chain.defers(message, turn):
            self.signing.receive(message, turn)

    def _frozen(self, message: Message, turn: Turn) -> None:
        if self.freezes.receive(message, turn):
            self.signing.verdicts.judge_all(turn)

    def _take_body(self, message: Message, turn: Turn) -> None:
        match body := message.body:
            case HeldAsk():
                self._holding.asked(message, body, turn)
            case Beats():
                self.beats.receive(body, turn)
            case BundleReply():
                self.courier.receive(message, body)
            case WalletRelayReply() if message.header.session_id in self.wallet_calls:
                self.wallet_calls[message.header.session_id] = body

    def _needs(self, entry: Entry, wallet_id: bytes) -> bool:
        """Return True if this log record cannot be archived, because start-up needs it to rebuild the node's state."""
        match entry:
            case ClockRecord() | ComplaintRecord() | SnapshotRecord() | ChainFactsRecord():
                return False
            case ChainSeen() | UnrequestedSpend():
                return self.chain.needs(entry)
            case SwapRecord() | SwapLocked():
                return self.judge.swaps.needs(entry, wallet_id)
            case BookingRecord():
                return self.judge.with_payments().needs(entry, wallet_id, self.signing.tickets.keeps)
            case CutOffRecord():
                return self.catch_up.needs(entry)
            case PeerHeads():
                return self.beats.needs(entry)
            case PolicyListsRecord(version=version):
                is_active = version == self.policies.profiles.kept[wallet_id].version
                is_compared = self.policies.payees is not None and self.policies.payees.needs_policy(entry)
                return is_active or is_compared or self.policies.own.starts_from(entry)
            case ChangeListsProposed():
                return self.policies.own.needs(entry)
            case SignedRecord() if self.judge.needs(entry, wallet_id):
                return True
            case _:
                core = (
                    self.signing.tickets.needs(entry)
                    and self.members.needs(entry)
                    and self.board.needs(entry)
                )
                return core and self.parts.needs(entry, wallet_id)

    def _replay(self) -> None:
        """Rebuild the node's in-memory state from its stored log records."""
        self.parts.load_needed()
        newest_ms = 0
        for record, head in self.log.standing():
            with replaying(record, head.height - 1):
                entry = read(record)
                self._apply(entry, record.wallet_id)
                newest_ms = max(newest_ms, entry.at_ms)
                self.heads.grow([record])
                self.head = head
        self.beats.settle()
        self.policies.profiles.settle()
        self.signing.tickets.settle(newest_ms)
        if any(carries_proof(ticket.letter) for ticket in self.signing.tickets.whole.values()):
            self.parts.load_now(PROOFS_FEATURE)

    def _apply(self, entry: Entry, wallet_id: bytes) -> None:
        """Apply one record to every handler, live or during replay."""
        self.board.apply(entry)
        self.keygen.apply(entry, wallet_id)
        self.signing.tickets.apply(entry, wallet_id)
        if isinstance(entry, SignedRecord):
            self.judge.book(entry, wallet_id)
        self.judge.apply(entry, wallet_id)
        self.policies.apply(entry, wallet_id)
        self.freezes.apply(entry, wallet_id)
        self.beats.apply(entry)
        self.catch_up.apply(entry)
        self.heads.apply(entry)
        self.drills.apply(entry, wallet_id)
        self.chain.apply(entry)
        self.members.apply(entry)
        self.dealing.book.apply(entry)
        self.settings.apply(entry)
        self._lies.apply(entry)
        if isinstance(entry, WalletRecord):
            self.parts.load_needed([wallet_id])
        self.parts.apply(entry, wallet_id)
