"""Rollback detection: a check at every start that this node's record log was not restored from an old copy.

The log is compared with earlier log heads (number and hash of the newest record). One source is the anchor
file, which is kept apart from the log. Without it, min(t, n-1) peers of each wallet must send back heads that
this node signed, so a malicious peer can withhold evidence but not forge it. The node approves nothing until
the check passes. If a head is missing from the log, the node stops signing until its owner intervenes.

A reply's session id names the peer's roster epoch, or is zeros in the first. So a coordinator cannot pass on the
reply and hide the roster links: a node that lost records resumes only once it knows that epoch.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.protocol.machine.parts import RESTART_NEEDED
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.history import History
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import NO_ID, Decision, HeadAsk, HeadReply, Kind, SignedMessage
from cluster.protocol.messages.statements import read_statement
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.records.channel.channels import ChannelsUnproven
from cluster.protocol.records.journal import KeygenSecond
from cluster.protocol.records.log import NO_ANCHOR, Anchored, Body, Head, Record
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.signer.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.signer.heads import LineageRecord, QuarantineRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS, check_peer, open_relayed
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge, Judgement
from cluster.signer.peers.answer_rate import ReplyLimiter
from cluster.signer.peers.heartbeats import BeatHandler

ROLLBACK = "rollback"
"""The code for a log that was rolled back. The node refuses everything until its owner ends the quarantine."""

ANCHOR_SILENT = "anchor-silent"
"""The alarm code for an anchor file (rollback detection) that is missing, damaged or another node's."""

ASK_EVERY_MS = 5_000
"""How often a starting node repeats its rollback query until enough peers have replied."""

ANSWER_EVERY_MS = 2_500
"""The shortest interval between replies to one run (boot id) of a peer."""

OBJECTION_MS = 2_000
"""How long to wait for peers' evidence of a rollback before trusting the anchor file, which may be old too."""

REBUILT_MS = 10_000
"""How long a node restored from its seed phrase waits for peers to report its earlier log generations."""

_FIRST_SECOND = 1_700_000_000
"""The Unix time from which log generation numbers (lineages) count seconds, so that they fit in 31 bits."""

_LAST_BY_CLOCK = 2_000_000_000
"""The cap on a log generation number derived from the clock (the year 2087), so that later ones still fit."""

_RELAYED_KINDS = frozenset({Kind.HEAD_ASK, Kind.HEAD_SAID})


PEER_HEAD = "peer-head"
"""The record kind for peers' log heads. `deeds` omits it, or two nodes would record each other's heads for ever."""


def lineage_at(wall_ms: int) -> int:
    """Return the lowest generation number for a record log that is restarted after a restore at `wall_ms`.

    The number grows with time. It is never below the Unix time in minutes, which stored generations may be.
    """
    return min(max(wall_ms // 1000 - _FIRST_SECOND, wall_ms // 60_000), _LAST_BY_CLOCK)


@dataclass(slots=True)
class _QueryState:
    """The progress of the rollback query that this node sends to its peers after a start."""

    began_ms: int | None = None
    asked_ms: int | None = None
    attempts: int = 0
    answered: set[bytes] = field(default_factory=set)
    epochs: dict[bytes, bytes] = field(default_factory=dict)
    """The id of the roster epoch that each peer's reply named, unless that is the first."""
    is_told: bool = False
    seen_lineage: int = 0


class HeadHandler:
    """Detects that this node's records were restored from an old copy, and stops signing if so. Helps peers too."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        boot_id: bytes,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        beats: BeatHandler,
        anchored: Anchored,
        chain: RecordLog,
        history: Callable[[], History],
        lacks_code: Callable[[bytes], bool],
    ) -> None:
        self._roster = roster
        self._me = me
        self._boot_id = boot_id
        self._judge = judge
        self._wallets = wallets
        self._beats = beats
        self._anchored = anchored
        self._lacks_code = lacks_code
        """Returns True for a wallet that needs a feature which the node could not load."""
        self._log = chain
        self._history = history
        self._query = _QueryState()
        self._answering = ReplyLimiter(ANSWER_EVERY_MS)
        self._started = False
        self._rebuilt = False
        self._vouched = False
        self._last_status: tuple[bool, int, bool, bool] = (False, 0, False, False)
        self._keygens: set[bytes] = set()
        self._keygens_since_doubt: set[bytes] | None = None
        self.deeds = 0
        self.lineage = 0
        self.quarantine: QuarantineRecord | None = None

    # Records.

    def apply(self, entry: Body) -> None:
        """Note from a log record whether this node was restored, or stopped or resumed signing after a rollback."""
        match entry:
            case QuarantineRecord():
                self.quarantine = entry
            case BootRecord():
                self._started = True
            case RecoveredRecord(confirmed=False) if not self._started:
                # Restored from the seed phrase. After a complete log from a state store, this record affects
                # only budgets.
                self._rebuilt = True
            case SnapshotRecord(deeds=deeds):
                self.deeds = deeds
            case LineageRecord(lineage=lineage):
                self.lineage, self.quarantine, self._rebuilt = lineage, None, False
                self._keygens.clear()
            case KeygenSecond(charter_digest=charter_digest):
                self._keygens.add(charter_digest)
                if self._keygens_since_doubt is not None:
                    self._keygens_since_doubt.add(charter_digest)
            case ChannelsUnproven():
                self._keygens_since_doubt = set()
            case _:
                pass

    def grow(self, records: Iterable[Record]) -> None:
        """Add new records to the count that heartbeats report (`deeds`), except notes of peers' log positions."""
        self.deeds += sum(record.kind != PEER_HEAD for record in records)

    def _contains(self, head: Head) -> bool:
        """Return True if this node's log has a record with the number and hash given in `head`."""
        return self._log.hash_at(head.height) == head.hash

    def start(self, turn: Turn) -> None:
        """Check at start-up that the log is not an old backup, using the separately kept hash of its newest
        record.

        Call this before any message is sent.
        """
        head, lineage, fault = self._anchored.head, self._anchored.lineage, self._anchored.fault
        if fault and fault != NO_ANCHOR.fault:
            text = f"the guard file cannot confirm this node's record log ({fault}), so its peers must"
            turn.notify(Notice(self._me, "", text, ANCHOR_SILENT))
        if head is None or lineage < self.lineage:
            # the anchor is absent or from an ended lineage
            self._anchored = replace(self._anchored, head=None)
            # The anchor is soon rewritten, and would then prove a start to a channel wallet that comes later.
            if fault != NO_ANCHOR.fault and self._keygens_since_doubt != set():
                turn.store(ChannelsUnproven(turn.now.wall_ms))
        elif self.quarantine is None and (lineage > self.lineage or not self._contains(head)):
            self._start_quarantine(lineage, head.height, NO_ID, None, turn)

    def take_over(self, previous: HeadHandler) -> None:
        """Keep the result of the check by the machine that this process ran before, on the same open log."""
        self._vouched = self._vouched or previous.settled

    # Effects on signing.

    def held(self, wallet_id: bytes) -> Judgement | None:
        """Return a "wait" or "refuse" judgement while this node must not sign for a wallet, and otherwise None."""
        if self.quarantine is not None:
            return Judgement.refusal((ROLLBACK,), NO_ID)
        if self._lacks_code(wallet_id):
            return Judgement(Decision.WAIT, (RESTART_NEEDED,), NO_ID)
        if self._rebuilt or not self._proven([self._wallets[wallet_id]]):
            return Judgement(Decision.WAIT, (UNPROVEN,), NO_ID)
        return None

    @property
    def settled(self) -> bool:
        """True once the log is known not to be an old backup, so that its position may be saved for the next check."""
        return self.quarantine is None and not self._rebuilt and self._proven(list(self._wallets.values()))

    @property
    def anchor_fault(self) -> str:
        """The problem with the anchor file (which detects restored backups) at start-up, or "" if there was none."""
        return self._anchored.fault

    @property
    def is_anchored(self) -> bool:
        """True if the anchor file had a head of this lineage at start-up. A log without it is in quarantine."""
        return self._anchored.head is not None

    def remembers(self, charter_digest: bytes) -> bool:
        """Return False if this node was restored, or accepted a rollback, after it helped to make a wallet's key."""
        return not self._rebuilt and (self.lineage == 0 or charter_digest in self._keygens)

    def may_have_held(self, charter_digest: bytes) -> bool:
        """Return True if a wallet that this node gets now may be one that it has had, and lost with its records."""
        return self._keygens_since_doubt is not None and charter_digest not in self._keygens_since_doubt

    @property
    def speaks(self) -> bool:
        """True if this node may report its log position to peers. False while a restore from seed is unfinished."""
        return not self._rebuilt

    def moved(self) -> bool:
        """Return True if the progress or result of the rollback check has changed since the last call."""
        status = (self.quarantine is not None, len(self._counted()), self._vouched, self._rebuilt)
        moved, self._last_status = status != self._last_status, status
        return moved

    def missing(self) -> int:
        """Return how many more peers must reply to the rollback check before every wallet can sign."""
        if not self._wallets:
            return 0 if self._counted() or len(self._roster.nodes) == 1 else 1
        return max(self._replies_needed(wallet) for wallet in self._wallets.values())

    def silent(self) -> tuple[bytes, ...]:
        """Return the peers that have not answered this node's rollback check since it started."""
        members = {member.identity for wallet in self._wallets.values() for member in wallet.charter.members}
        asked = members or {node.identity for node in self._roster.nodes}
        return tuple(sorted(asked - {self._me} - self._counted()))

    def _ahead(self) -> set[bytes]:
        """Return the peers that report an epoch unknown here. Suspending a peer that lies about it ends the wait."""
        ahead = {peer for peer, epoch in self._query.epochs.items() if epoch not in self._history().epochs}
        return ahead and ahead - self._judge.suspensions.keys

    def _counted(self) -> set[bytes]:
        return self._query.answered - self._ahead()

    def _behind_text(self) -> str:
        names = " and ".join(sorted(map(self._roster.name_of, self._ahead())))
        return (
            f"this node lacks a change of members reported by {names}; if the coordinator does not pass it on, use "
            "`assent member export` there and `assent member import` here, or suspend a node whose report is false"
        )

    def _proven(self, wallets: list[Wallet]) -> bool:
        if self._vouched:
            return True
        if not wallets:
            return self.missing() <= 0
        return all(self._replies_needed(wallet) <= 0 for wallet in wallets)

    def _replies_needed(self, wallet: Wallet) -> int:
        members = [member.identity for member in wallet.charter.members]
        needed = min(wallet.charter.t, len(members) - 1)
        return needed - len(self._counted().intersection(members))

    # Messages.

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a peer's query or reply in the start-up check that a node's log was not restored from a backup."""
        inner = open_relayed(message.body, _RELAYED_KINDS, "about a head")
        check_peer(inner, self._me, self._roster, "head-stranger")
        if isinstance(inner.body, HeadReply):
            self._receive(inner.header.sender, inner.body, inner.header.session_id, turn)
        elif isinstance(inner.body, HeadAsk):
            expired = inner.header.expires_at_ms + CLOCK_SKEW_MS < turn.now.wall_ms
            if not expired and self._answering.due(inner, inner.body.attempt, turn.now.monotonic_ms):
                self._answer(inner.header.sender, inner.header.boot_id, turn)

    def _answer(self, asker: bytes, boot_id: bytes, turn: Turn) -> None:
        statements = self._beats.peers[asker].lives.statements
        reply = HeadReply(asker, boot_id, tuple(statement.letter for statement in statements))
        history = self._history()
        epoch = history.current.id if history.links else NO_ID
        for coordinator in turn.coordinators:
            turn.send(Kind.HEAD_SAID, coordinator, reply, session_id=epoch)

    def _receive(self, peer: bytes, reply: HeadReply, epoch: bytes, turn: Turn) -> None:
        """Check this node's log against the past positions that a peer recalls. Ignore replies to other queries."""
        if (reply.asker, reply.asker_boot_id) != (self._me, self._boot_id):
            return
        for signed in reply.statements:
            self.check_own_statement(peer, signed, turn)
        self._query.answered.add(peer)
        if epoch != NO_ID:
            self._query.epochs[peer] = epoch

    def check_own_statement(self, peer: bytes, signed: SignedMessage, turn: Turn) -> None:
        """Stop signing if this node's log lacks a record that it once reported, as `peer` proves with `signed`."""
        statement = read_statement(signed, self._roster.cluster_id)
        if statement.node != self._me:
            raise BadMessage("head-stranger", "the log head that a peer returned is not signed by this node")
        self._compare(peer, statement.lineage, Head(statement.height, statement.head), signed, turn)

    def confirm_offline(self, turn: Turn) -> None:
        """On an air-gapped signer, end the check for a restored backup without waiting for replies from peers."""
        if self._rebuilt:
            self._start_lineage(turn)
        elif self.quarantine is None and self._anchored.fault in {"", NO_ANCHOR.fault}:
            self._vouched = True

    def _compare(self, peer: bytes, lineage: int, head: Head, signed: SignedMessage, turn: Turn) -> None:
        """Stop signing if `head`, a log position that this node once signed, shows that records have been lost."""
        self._query.seen_lineage = max(self._query.seen_lineage, lineage)
        if self._rebuilt or self.quarantine is not None or lineage < self.lineage:
            return
        if lineage > self.lineage or not self._contains(head):
            self._start_quarantine(lineage, head.height, peer, signed, turn)

    def _start_quarantine(
        self, lineage: int, height: int, by: bytes, signed: SignedMessage | None, turn: Turn
    ) -> None:
        """Store a quarantine record and alert the owner."""
        own_height = self.committed_height(turn)
        turn.store(QuarantineRecord(turn.now.wall_ms, self.lineage, own_height, lineage, height, by, signed))
        who = "its guard file" if by == NO_ID else self._roster.name_of(by)
        text = (
            f"rollback detected: this node's log ends at record {own_height}, but {who} has seen record {height}; "
            "signing is stopped"
        )
        turn.notify(Notice(self._me, "", text, ROLLBACK))

    def damaged(self, description: str, turn: Turn) -> None:
        """Stop signing (quarantine) and alert the owner, because an archived record was found to be altered."""
        if self.quarantine is None:
            own_height = self.committed_height(turn)
            turn.store(
                QuarantineRecord(
                    turn.now.wall_ms, self.lineage, own_height, self.lineage, own_height, self._me, None
                )
            )
        turn.notify(Notice(self._me, "", f"{description}; signing is stopped", ROLLBACK))

    @staticmethod
    def committed_height(turn: Turn) -> int:
        """Return the number of records already committed to the log, excluding those still queued in `turn`."""
        return turn.head.height - len(turn.stored)

    # Timers and owner commands.

    def tick(self, turn: Turn) -> None:
        """Advance the start-up check that this node's log is not an old backup, asking peers until enough
        reply.

        If no peer objects within `OBJECTION_MS`, the log's separately kept hash (the anchor file) suffices.
        """
        query, now_ms = self._query, turn.now.monotonic_ms
        if query.began_ms is None:
            query.began_ms = now_ms
        waited_ms = now_ms - query.began_ms
        if self._rebuilt and not self._ahead() and (self._enough() or waited_ms >= REBUILT_MS):
            self._start_lineage(turn)
        if waited_ms >= REBUILT_MS and not query.is_told and self._ahead() and not self.settled:
            query.is_told = True
            turn.notify(Notice(self._me, "", self._behind_text(), UNPROVEN))
        if self._anchored.head is not None and self.quarantine is None and waited_ms >= OBJECTION_MS:
            self._vouched = True
        if self._enough() or (query.asked_ms is not None and now_ms - query.asked_ms < ASK_EVERY_MS):
            return
        query.asked_ms = now_ms
        query.attempts += 1
        for coordinator in turn.coordinators:
            turn.send(Kind.HEAD_ASK, coordinator, HeadAsk(query.attempts))

    def _enough(self) -> bool:
        """Return True if enough peers have replied to rule out that this node's log is an old backup."""
        return self.missing() <= 0

    def due(self) -> int | None:
        """Return the next deadline on the monotonic clock, or None."""
        query = self._query
        if query.began_ms is None or query.asked_ms is None:
            return None
        waits = [] if self._enough() else [query.asked_ms + ASK_EVERY_MS]
        if self._anchored.head is not None and not self._vouched and self.quarantine is None:
            waits.append(query.began_ms + OBJECTION_MS)
        if self._rebuilt and not self._ahead():
            waits.append(query.began_ms + REBUILT_MS)
        return min(waits, default=None)

    def end(self, peer: bytes, turn: Turn) -> None:
        """Resume signing at the owner's command, although the log may be an old backup. Budgets count as used
        up.

        If `peer` is given, only trust that peer again. Raises ValueError if there is no suspicion to clear,
        or if a peer has reported a change of members that this node lacks.
        """
        if peer != NO_ID:
            self._beats.trust(peer, turn)
            return
        if self.settled:
            raise ValueError("this node signs already, and its record log is confirmed")
        if self._ahead():
            raise ValueError(self._behind_text())
        self._start_lineage(turn)

    def _exhaust_budgets(self, turn: Turn) -> None:
        """Mark all budgets as used up, since the lost records may include spends."""
        at_ms = max(turn.now.wall_ms, self._judge.budget_time(turn.now))
        entry = RecoveredRecord(at_ms, confirmed=not self._judge.clock_in_doubt)
        turn.store(entry)

    def _start_lineage(self, turn: Turn) -> None:
        """Accept that records may be lost: mark all budgets as used up and start a new generation of the log.

        Peers' evidence about older generations then no longer counts. Budgets are used up even after a restore
        from the seed phrase, because the disk may be an early copy of that restore, with later spends missing.
        """
        self._exhaust_budgets(turn)
        seen = 0 if self.quarantine is None else self.quarantine.seen_lineage
        lineage = max(self.lineage, self._query.seen_lineage, seen) + 1
        # Other lineages may be unknown to this node and the peers that replied, but none of them began in this
        # second.
        lineage = max(lineage, lineage_at(turn.now.wall_ms))
        turn.store(LineageRecord(turn.now.wall_ms, lineage))
        turn.lineage = self.lineage
        self._vouched = True
