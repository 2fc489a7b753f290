"""Heartbeats, with which nodes detect a peer that is hidden by a coordinator, rolled back or cloned.

A peer's heartbeat is fresh only if it echoes one that this node sent in the last minute, so delayed or replayed
messages cannot make a peer seem alive. Signing never waits for heartbeats.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass

from cluster.protocol.machine.clock_skew import ClockSkew, PeerClocks, diagnose_skew
from cluster.protocol.machine.step import Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, open_inner
from cluster.protocol.messages.heads import MAX_WALLETS, TAG_BYTES
from cluster.protocol.messages.kinds import Beats, Heartbeat, Kind, SignedMessage, WalletBeat
from cluster.protocol.messages.statements import Statement, read_statement, statement_of
from cluster.protocol.messages.types import MESSAGE_LIFE_MS
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.heads import PeerDoubted, PeerHead, PeerHeads, PeerTrusted
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.peers.lives import ROLLED_BACK, Doubt, Lives
from curve import tagged_hash

PEER_HIDDEN = "peer-hidden"
"""The alarm code for a peer whose heartbeats have stopped while a coordinator is still reachable."""

CLOCK_WRONG = "clock-wrong"
"""The alarm code for a local clock that is so far off that messages are rejected."""

HIDDEN_AFTER_MS = 60_000
"""How long a peer must go without a fresh heartbeat before an alarm is raised."""

LOOK_EVERY_MS = 1_000
"""How often alarms are checked, instead of at every message."""

LINK_LOST_MS = 15_000
"""After this long without any coordinator, the local connection is assumed to be down and no peer is blamed."""

KEEP_EVERY_MS = 30_000
"""The shortest interval for storing peers' log heads, except when signing."""

KEEP_BYTES = 1024
"""The bytes stored per peer per `KEEP_EVERY_MS`. A peer with larger heartbeats is stored less often in proportion."""

MAX_SENT_BEATS = 64
"""The number of its own recent heartbeats that this node recognises when a peer's heartbeat refers to one."""

MAX_SETTLED = 8
"""The most times per run that a rolled-back peer is trusted again automatically. Each time writes a record to disk."""


@dataclass(slots=True)
class Peer:
    """The state of another node: its latest heartbeat, when it was last alive, and any proof of a clone or rollback."""

    lives: Lives
    beat: Heartbeat | None = None
    tag: bytes = b""
    boot_id: bytes = b""
    sequence: int = 0
    fresh_ms: int | None = None
    hidden: bool = False
    doubt: PeerDoubted | None = None
    kept: PeerHead | None = None
    trusted: PeerHead | None = None
    rests_until_ms: int = 0
    settled: int = 0


class BeatHandler:
    """Sends this node's heartbeats, checks its peers', and tracks which peers must not be signed with."""

    def __init__(self, roster: Roster, me: bytes, judge: Judge, wallets: Mapping[bytes, Wallet]) -> None:
        self._roster = roster
        self._me = me
        self._judge = judge
        self._wallets = wallets
        self.peers = {entry.identity: Peer(Lives()) for entry in roster.nodes if entry.identity != me}
        self._sent: dict[bytes, tuple[int, int]] = {}
        self._beats = 0
        self.clocks = PeerClocks()
        self._clock_alarm_raised = False
        self._looked_at_ms: int | None = None
        self._linked_ms: int | None = None
        self._last_contact_ms: int | None = None
        self._stored_at_ms: int | None = None
        self.started_ms: int | None = None

    # Records.

    def apply(self, entry: Body) -> None:
        """Update, from a log record, how far each peer's log has got and whether the peer is trusted."""
        match entry:
            case PeerHeads(heads=heads):
                for head in heads:
                    self._update_head(head)
            case PeerDoubted():
                peer = self.peers.get(entry.node)
                if peer is not None:
                    peer.doubt = entry
            case PeerTrusted(node=node):
                self._trust(node)
            case _:
                pass

    def needs(self, entry: PeerHeads) -> bool:
        """Return True if this record of peers' log positions must not be archived.

        Start-up needs each peer's latest position, and its position when it was last cleared of suspicion.
        """
        peers = ((self.peers.get(head.node), head) for head in entry.heads)
        return any(peer is not None and head in {peer.kept, peer.trusted} for peer, head in peers)

    def _replay_statement(self, peer: Peer, message: SignedMessage) -> None:
        peer.lives.take(read_statement(message, self._roster.cluster_id), beat=0)

    def settle(self) -> None:
        """Finish start-up by loading each peer's last known log position, against which rollbacks are detected."""
        for peer in self.peers.values():
            messages = [] if peer.kept is None else [peer.kept.letter]
            doubted = () if peer.doubt is None else (peer.doubt.newer, peer.doubt.older)
            for message in (*messages, *doubted):
                self._replay_statement(peer, message)

    def _update_head(self, head: PeerHead) -> None:
        peer = self.peers.get(head.node)
        if peer is not None and (
            peer.kept is None or (peer.kept.lineage, peer.kept.height) < (head.lineage, head.height)
        ):
            peer.kept = head

    def tips(self, wallet: Wallet | None = None) -> list[int]:
        """Return the block height in the latest heartbeat of each other node, or of each other member of `wallet`."""
        members = self.peers if wallet is None else {member.identity for member in wallet.charter.members}
        return [peer.beat.tip_height for key, peer in self.peers.items() if peer.beat and key in members]

    # Sending.

    def send(self, deeds: int, turn: Turn, tip: tuple[int, bytes] = (0, bytes(32))) -> None:
        """Send a heartbeat to each coordinator, and periodically store the peers' log heads.

        `tip` is the height and hash of the latest block that this node knows.
        """
        self._store_changed_heads(turn)
        self._beats += 1
        beat = Heartbeat(
            lineage=turn.lineage,
            chain_height=turn.head.height,
            chain_head=turn.head.hash,
            deeds=deeds,
            clock_ms=turn.now.wall_ms,
            tip_height=tip[0],
            tip_hash=tip[1],
            wallets=tuple(self._of_wallet(wallet_id) for wallet_id in self._wallets)[:MAX_WALLETS],
            echoes=tuple(self._echo(entry.identity) for entry in self._roster.nodes),
        )
        for coordinator in turn.coordinators:
            outgoing = turn.send(Kind.HEARTBEAT, coordinator, beat)
            self._sent[_tag(outgoing.signature)] = (self._beats, turn.now.monotonic_ms)
        while len(self._sent) > MAX_SENT_BEATS:
            self._sent.pop(next(iter(self._sent)))

    def _of_wallet(self, wallet_id: bytes) -> WalletBeat:
        frozen = bool(self._judge.frozen(wallet_id))
        return WalletBeat(wallet_id, self._judge.digest_for(wallet_id), frozen)

    def _echo(self, node: bytes) -> bytes:
        peer = self.peers.get(node)
        return b"" if peer is None else peer.tag

    def _store_changed_heads(self, turn: Turn) -> None:
        """Save how far each peer's log has grown, so that a later rollback of that peer can be detected.

        Growth from such saves is ignored, or two nodes would record each other's growth for ever. Larger
        heartbeats are saved less often, so that padding cannot fill the disk.
        """
        now_ms = turn.now.monotonic_ms
        if self._stored_at_ms is not None and now_ms - self._stored_at_ms < KEEP_EVERY_MS:
            return
        self._stored_at_ms = now_ms
        changed = []
        for peer in self.peers.values():
            furthest = next(iter(peer.lives.statements), None)
            stored_deeds = None if peer.kept is None else peer.kept.deeds
            if (
                furthest is not None
                and furthest.deeds not in {None, stored_deeds}
                and peer.rests_until_ms <= now_ms
            ):
                changed.append(furthest)
                peer.rests_until_ms = now_ms + KEEP_EVERY_MS * -(-len(furthest.letter.letter) // KEEP_BYTES)
        self._store_heads(changed, turn)

    def keep(self, cosigners: Iterable[Statement], turn: Turn) -> None:
        """Save each co-signer's log position with this node's signature, to detect a later rollback of that peer."""
        best = []
        for statement in cosigners:
            peer = self.peers.get(statement.node)
            if peer is not None:
                best.append(max((statement, *peer.lives.statements), key=lambda known: known.place))
        self._store_heads(best, turn)

    def _store_heads(self, statements: Iterable[Statement], turn: Turn) -> None:
        heads = []
        for statement in statements:
            head = PeerHead(
                statement.node, statement.lineage, statement.height, statement.deeds or 0, statement.letter
            )
            stored = self.peers[statement.node].kept
            if stored is None or (stored.lineage, stored.height) < (head.lineage, head.height):
                heads.append(head)
        if heads:
            turn.store(PeerHeads(turn.now.wall_ms, tuple(heads)))

    # Receiving.

    def note_coordinator_contact(self, turn: Turn) -> None:
        """Note a message from a coordinator, which shows that the local connection is up."""
        now_ms = turn.now.monotonic_ms
        if self._last_contact_ms is None or now_ms - self._last_contact_ms > LINK_LOST_MS:
            self._linked_ms = now_ms
        self._last_contact_ms = now_ms

    def receive(self, beats: Beats, turn: Turn) -> None:
        """Handle relayed heartbeats of other nodes. Raises BadMessage if one is invalid."""
        strangers = []
        for signed in beats.beats:
            message = open_inner(signed, Kind.HEARTBEAT)
            if message.header.cluster_id != self._roster.cluster_id:
                raise BadMessage("letter-cluster", "the heartbeat belongs to another cluster")
            peer = self.peers.get(message.header.sender)
            if peer is None:  # it may be a node of another roster epoch, which must not hide the others
                strangers.append(message.header.sender)
            else:
                self._beat(peer, message, turn)
        if strangers:
            raise WrongParty(
                "beat-stranger", "the heartbeat is not from another node in the roster", strangers[0]
            )

    def _beat(self, peer: Peer, message: Message, turn: Turn) -> None:
        header, body = message.header, message.body
        assert isinstance(body, Heartbeat)
        if header.boot_id == peer.boot_id and header.sequence <= peer.sequence:
            return
        echo, echoed_ms = self._echoed(body)
        # Only the peer's current run can echo our latest heartbeat. Its log is also the longest, since each
        # start adds a record.
        fresher = echo > 0 and (peer.fresh_ms is None or echoed_ms > peer.fresh_ms)
        further = peer.beat is None or _position(body) > _position(peer.beat)
        self._check_statement(message, echo, turn)
        if header.boot_id != peer.boot_id and not (fresher or further):
            return  # a delayed heartbeat from an earlier run
        peer.beat, peer.boot_id, peer.sequence = body, header.boot_id, header.sequence
        peer.tag = _tag(message.signed.signature)
        if echo:
            peer.fresh_ms = max(peer.fresh_ms or 0, echoed_ms)
            self.clocks.receive(header.sender, body.clock_ms, turn.now)

    def _echoed(self, beat: Heartbeat) -> tuple[int, int]:
        """Find which of this node's heartbeats a peer's `beat` acknowledges. Return (number, send time) or (0, 0)."""
        # The echoes are in the order of the peer's roster, which can differ from this node's.
        return max((self._sent[tag] for tag in beat.echoes if tag in self._sent), default=(0, 0))

    def approved(self, messages: Iterable[Message], turn: Turn, offline: Container[bytes] = ()) -> bytes:
        """Return the identity key of the first co-signer that may be cloned or rolled back, or b"" if there is
        none.

        `messages` are the co-signers' verdicts. A verdict is also suspect if another process of its sender has
        reported a log at least as long. The sender then either restarted and lost its nonces, or was rolled
        back, and a coordinator can hide which by withholding heartbeats. Air-gapped nodes (`offline`) skip this
        test, because each of their answers comes from a new process and they arrive in any order.
        """
        for message in messages:
            node = message.header.sender
            peer, statement = self.peers.get(node), statement_of(message)
            if peer is None or statement is None:
                continue
            self._check_statement(message, 0, turn)
            if peer.doubt is not None or (node not in offline and peer.lives.outdone(statement)):
                return node
        return b""

    def _check_statement(self, message: Message, echo: int, turn: Turn) -> None:
        statement = statement_of(message)
        peer = self.peers[message.header.sender]
        assert statement is not None  # heartbeats and verdicts always contain one
        doubt = peer.lives.take(statement, beat=self._beats, echo=echo)
        settles = echo and peer.settled < MAX_SETTLED
        old = peer.doubt
        if settles and old is not None and old.code == ROLLED_BACK and statement.lineage > old.lineage:
            peer.settled += 1
            turn.store(PeerTrusted(turn.now.wall_ms, statement.node))
        elif doubt is not None:
            self._doubt(peer, doubt, turn)

    # Untrusted peers.

    def _doubt(self, peer: Peer, doubt: Doubt, turn: Turn) -> None:
        if peer.doubt is not None and peer.doubt.code in {doubt.code, "peer-two-lives"}:
            return
        node, name = doubt.newer.node, self._roster.name_of(doubt.newer.node)
        older, newer = doubt.older, doubt.newer
        turn.store(PeerDoubted(turn.now.wall_ms, node, doubt.code, older.lineage, newer.letter, older.letter))
        finding = (
            f"{name} was rolled back (its log is at record {doubt.newer.height}, but was at {doubt.older.height})"
            if doubt.code == ROLLED_BACK
            else f"two instances of {name} are running at the same time"
        )
        turn.notify(Notice(node, "", f"{finding}; this node will not sign with it", doubt.code))

    def _trust(self, node: bytes) -> None:
        """Clear a peer of being cloned or rolled back. The old evidence is dropped, so a restart does not revive it."""
        peer = self.peers.get(node)
        if peer is not None:
            if peer.kept is not None:
                self._replay_statement(peer, peer.kept.letter)
            peer.doubt, peer.trusted = None, peer.kept
            peer.lives.settle(self._beats)

    def trust(self, node: bytes, turn: Turn) -> None:
        """Trust a peer again at the owner's command. Raises ValueError if it is already trusted."""
        peer = self.peers.get(node)
        if peer is None or peer.doubt is None:
            raise ValueError("that node is not marked as untrusted")
        turn.store(PeerTrusted(turn.now.wall_ms, node))

    def clocks_apart(self, now: Now) -> ClockSkew:
        """Diagnose which clocks are wrong, from the times in coordinators' greetings and fresh heartbeats."""
        ahead_ms = self.clocks.ahead_ms(now)
        for node, peer in self.peers.items():
            # A peer that rejects our messages echoes nothing. But a time in the future cannot be due to delay,
            # so it counts.
            if peer.beat is not None and peer.beat.clock_ms - now.wall_ms > MESSAGE_LIFE_MS:
                ahead_ms.setdefault(node, peer.beat.clock_ms - now.wall_ms)
        return diagnose_skew({self._roster.name_of(who): ms for who, ms in ahead_ms.items()})

    def tick(self, turn: Turn) -> None:
        """Raise an alarm for a wrong local clock or a silent peer, once per occurrence."""
        now_ms = turn.now.monotonic_ms
        if self._looked_at_ms is not None and now_ms - self._looked_at_ms < LOOK_EVERY_MS:
            return
        self._looked_at_ms = now_ms
        self.started_ms = now_ms if self.started_ms is None else self.started_ms
        skew = self.clocks_apart(turn.now)
        if skew.own_ms and not self._clock_alarm_raised:
            turn.notify(Notice(self._me, "", f"{skew}; nothing is signed until then", CLOCK_WRONG))
        self._clock_alarm_raised = bool(skew.own_ms)
        contact_ms, linked_ms = self._last_contact_ms, self._linked_ms
        if contact_ms is None or linked_ms is None or now_ms - contact_ms > LINK_LOST_MS:
            return
        for node, peer in self.peers.items():
            if peer.fresh_ms is None:
                continue
            silent_ms = now_ms - max(peer.fresh_ms, linked_ms)
            if silent_ms > HIDDEN_AFTER_MS and not peer.hidden:
                name = self._roster.name_of(node)
                text = f"no heartbeat from {name} for {silent_ms // 1000} s; it is down, disconnected or being hidden"
                turn.notify(Notice(node, "", text, PEER_HIDDEN))
            peer.hidden = silent_ms > HIDDEN_AFTER_MS


def _position(beat: Heartbeat) -> tuple[int, int]:
    return beat.lineage, beat.chain_height


def _tag(signature: bytes) -> bytes:
    return tagged_hash("assent/heartbeat", signature)[:TAG_BYTES]
