"""The connections to peers, and what each has said about each channel. A new connection starts from nothing."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.features.channels.host.ports import (
    Connected,
    Disconnect,
    Disconnected,
    PeerAction,
    PeerEvent,
    Received,
    Send,
    Unreachable,
)
from cluster.features.channels.host.troubles import Trouble, quoted
from lightning.log.mutual import CloseSession
from lightning.log.state import Stage, State, Update
from lightning.log.steps import Revoked
from lightning.values import MAX_CHANNELS, Refusal, encode
from lightning.wire import messages as wire
from lightning.wire.features import SIMPLE_CLOSE, SIMPLE_TAPROOT, Features, offers
from lightning.wire.fields import Message
from lightning.wire.gossip import NodeAnnouncement

MAX_STRANGERS = 16
STRANGER_MS = 900_000
STRANGER_MESSAGES = 8
"""A peer without a channel may hold one of a few connections, for a few messages.

The time lets a person open a channel. lnd also waits ever longer to reconnect after less than ten minutes.
"""

QUIET_MS, PONG_MS = 5_000, 3_000
"""After how long without a message a peer must answer a ping before we rely on it, and when it counts as silent."""

MAX_UNREAD, MAX_UNREAD_BYTES = 512, 8_192
"""The most messages of one connection that wait for the members, and the size of each. A full commitment has half."""

_MAX_TALKS = 4 * MAX_CHANNELS

WAIT_MS = 2_000

BATCH = 8
"""Fewer HTLCs than this are not worth waiting for."""

_UPDATES = wire.UpdateAddHtlc | wire.UpdateFulfillHtlc | wire.UpdateFailHtlc | wire.UpdateFailMalformedHtlc


# Holds our next commitment back for a moment while a batch of HTLCs is under way.
#
# Members sign every HTLC again in each commitment. A peer spreads a batch over several of its own, and an answer to
# each would double their work, and split the channel's 30 places into ever smaller batches.


@dataclass(slots=True)
class Pacing:
    """The two reasons to wait on one connection, each with the time at which it ends."""

    _batch: range = range(0)
    _batch_until_ms: int = 0
    _peer_until_ms: int = 0

    def note_added(self, ids: range, now_ms: int) -> None:
        """Take the ids of the HTLCs that our new commitment adds."""
        if len(ids) >= BATCH:
            self._batch, self._batch_until_ms = ids, now_ms + WAIT_MS

    def note_taken(self, unread: Iterable[Message], now_ms: int) -> None:
        """Take the messages behind a commitment of the peer. If it will sign more, wait for that, but only once."""
        has_more = sum(isinstance(message, _UPDATES) for message in unread) >= BATCH
        self._peer_until_ms = now_ms + WAIT_MS if has_more and now_ms >= self._peer_until_ms else 0

    def waits(self, open_ids: Iterable[int], now_ms: int, *, is_answering: bool = False) -> bool:
        """Return True if our commitment should wait. `open_ids` are those of our open HTLCs.

        A peer that `is_answering` has sent updates that the log has yet to take, and gets twice the time.
        """
        if now_ms < self._peer_until_ms:
            return True
        until_ms = self._batch_until_ms + is_answering * WAIT_MS
        return now_ms < until_ms and sum(each in self._batch for each in open_ids) >= BATCH


@dataclass(frozen=True, slots=True)
class SignerNonces:
    """The public nonces of some signers, by signer in ascending order, and then by what they sign."""

    ids: tuple[int, ...]
    nonces: tuple[tuple[bytes, ...], ...]
    sums: bytes
    """The sums of their first nonces, which are for the funding key."""


@dataclass(slots=True)
class CloseTalk:
    """What was said about a mutual close. Each side's closee nonce signs the other's next offer."""

    has_sent_shutdown: bool = False
    our_nonces: SignerNonces | None = None
    their_script: bytes | None = None
    their_nonce: bytes = b""
    offer: tuple[tuple[CloseSession, bytes], ...] = ()
    """The versions of our unanswered offer, each with our partial signature."""
    asked_at_ms: int = 0
    """When we last sent `shutdown` or an offer."""
    fee_sats: int = 0
    retry_at_ms: int | None = None
    added_at_ms: int | None = None
    """When the peer last added an HTLC although the channel was ending."""
    lacks_nonce: bool = False
    """The peer has made an offer, and we had no closee nonce to sign it."""


@dataclass(slots=True)
class Talk:
    """What one connection has said about one channel id.

    The peer expects our signature for `next_commitment`, and our secret of `next_revocation`. Both are known only
    if `is_live`. `trouble` is set once nothing more is said about the channel on this connection.
    """

    connection: Connection
    channel_id: bytes
    inbox: deque[Message] = field(default_factory=deque)
    has_greeted: bool = False
    was_greeted: bool = False
    has_sent_ready: bool = False
    is_live: bool = False
    next_commitment: int = 1
    next_revocation: int = 0
    our_nonce: bytes = b""
    their_nonce: bytes = b""
    updates: list[Update] = field(default_factory=list)
    """The peer's updates that it has not yet signed."""
    adds: list[wire.UpdateAddHtlc] = field(default_factory=list)
    revoked: Revoked | None = None
    """The peer's revocation, until it is in the log."""
    enter_revoked_at_ms: int = 0
    pacing: Pacing = field(default_factory=Pacing)
    close: CloseTalk = field(default_factory=CloseTalk)
    trouble: Refusal | None = None
    warning: Refusal | None = None
    stall: tuple[tuple[int, int], int] | None = None
    """The numbers of the commitments at which the channel waits for the peer, and since when."""

    def send(self, message: Message) -> None:
        """Send a message on this talk's connection, if that still exists."""
        self.connection.send(message)

    def refuse(self, violation: Refusal) -> None:
        """Warn the peer that it has broken a rule, and say nothing more until it reconnects."""
        # An `error` would make the peer close by force, and one that has lost its state would be punished for it.
        if self.trouble is None:
            self.send(wire.Warn(self.channel_id, f"the channel cannot continue ({violation.tag})".encode()))
        self.halt(violation)

    def halt(self, trouble: Refusal) -> None:
        """Ignore whatever else the connection says about this channel."""
        self.trouble = trouble
        self.inbox.clear()


@dataclass(slots=True)
class Connection:
    """One connection. `offers` holds the peer's `open_channel` messages that nobody has looked at yet."""

    number: int
    peer: bytes
    features: Features
    actions: list[PeerAction]
    needed_at_ms: int
    heard_at_ms: int = 0
    is_direct: bool = False
    pinged_at_ms: int | None = None
    """When a ping was sent, if nothing has arrived since."""
    has_sent: bool = False
    is_open: bool = True
    unasked: int = 0
    """The number of messages since the peer last had a channel."""
    talks: dict[bytes, Talk] = field(default_factory=dict)
    offers: deque[wire.OpenChannel] = field(default_factory=lambda: deque(maxlen=2))

    def talk(self, channel_id: bytes) -> Talk:
        """Return what was said about a channel id, which may be nothing."""
        if channel_id not in self.talks:
            self.talks[channel_id] = Talk(self, channel_id)
        return self.talks[channel_id]

    def send(self, message: Message) -> None:
        """Queue a message, unless the connection has ended."""
        if self.is_open:
            self.has_sent = True
            self.actions.append(Send(self.number, message))

    def ping_if_quiet(self, now_ms: int) -> bool:
        """Return True if the peer must first show that it is still there, and ask it once (BOLT 2)."""
        if self.pinged_at_ms is None and now_ms - self.heard_at_ms > QUIET_MS:
            self.pinged_at_ms = now_ms
            self.send(wire.Ping(1))
        return self.pinged_at_ms is not None

    def is_silent(self, now_ms: int) -> bool:
        """Return True while the answer to a ping is overdue. The process ends the connection if that lasts."""
        return self.pinged_at_ms is not None and now_ms - self.pinged_at_ms >= PONG_MS

    def hang_up(self, *, call_back: bool = False) -> None:
        """End the connection. The process connects again if the peer is wanted, and with `call_back` at once."""
        if self.is_open:
            self.is_open = False
            self.actions.append(Disconnect(self.number, call_back))

    def check_features(self) -> None:
        """Raise Refusal unless the peer can open and close our kind of channel."""
        if not offers(self.features, SIMPLE_TAPROOT):
            raise Refusal(
                Trouble.PEER_FEATURES,
                "the peer does not offer simple Taproot channels (feature bit 81)",
                "lnd 0.21 or later does if it is started with --protocol.simple-taproot-chans",
            )
        if not offers(self.features, SIMPLE_CLOSE):
            raise Refusal(
                Trouble.PEER_FEATURES,
                "the peer does not offer option_simple_close (feature bit 61), so only a forced close would work",
            )


class Peers:
    """At most one connection for each peer. `failures` says why a needed peer has none."""

    def __init__(self) -> None:
        self.actions: list[PeerAction] = []
        self.failures: dict[bytes, str] = {}
        self.preimages: list[bytes] = []
        """The unread preimages. They count even if their connection ends, or their channel has a trouble."""
        self.channel_updates: list[tuple[bytes, wire.ChannelUpdate]] = []
        self.announcements: list[tuple[bytes, NodeAnnouncement]] = []
        self.greetings: list[tuple[bytes, wire.ChannelReestablish]] = []
        """They count in the same way, since a peer that finds us behind may send `error` and disconnect at once."""
        self.heard: set[bytes] = set()
        """The peers that have spoken, come or gone since the host last looked."""
        self._by_peer: dict[bytes, Connection] = {}

    def connection(self, peer: bytes) -> Connection | None:
        """Return the open connection to a peer, or None."""
        connection = self._by_peer.get(peer)
        return connection if connection is not None and connection.is_open else None

    def connections(self) -> list[Connection]:
        """Return the open connections, oldest first."""
        return [connection for connection in self._by_peer.values() if connection.is_open]

    def handle(self, event: PeerEvent, now_ms: int) -> None:
        """Take note of what the process reports."""
        match event:
            case Connected(connection=number, peer=peer, features=features):
                if older := self._by_peer.pop(peer, None):
                    older.hang_up()
                self._by_peer[peer] = Connection(
                    number, peer, features, self.actions, now_ms, now_ms, event.is_direct
                )
                self.failures.pop(peer, None)
                self.heard.add(peer)
            case Unreachable(peer=peer, reason=reason):
                self.failures[peer] = reason
            case Disconnected(connection=number, reason=reason) if connection := self._numbered(number):
                connection.is_open, self.failures[connection.peer] = False, reason
                self.heard.add(connection.peer)
            case Received(connection=number, message=message) if connection := self._numbered(number):
                connection.heard_at_ms, connection.pinged_at_ms = now_ms, None
                self.heard.add(connection.peer)
                _file(connection, message)
                if isinstance(message, wire.UpdateFulfillHtlc):
                    self.preimages.append(message.preimage)
                elif isinstance(message, wire.ChannelUpdate):
                    self.channel_updates.append((connection.peer, message))
                elif isinstance(message, NodeAnnouncement):
                    self.announcements.append((connection.peer, message))
                elif isinstance(message, wire.ChannelReestablish):
                    self.greetings.append((connection.peer, message))

    def prune(self, needed: Collection[bytes], named: Callable[[], Collection[bytes]], now_ms: int) -> None:
        """Forget ended connections, and bound what peers other than the `needed` ones can cost.

        Those that the policies have `named` may stay as long as they like, and no stranger displaces them.
        """
        strangers, welcome = [], () if all(peer in needed for peer in self._by_peer) else named()
        for connection in self.connections():
            if connection.peer in needed:
                connection.needed_at_ms, connection.unasked = now_ms, 0
            elif connection.peer in welcome and connection.unasked <= STRANGER_MESSAGES:
                connection.needed_at_ms = now_ms
            elif now_ms - connection.needed_at_ms > STRANGER_MS or connection.unasked > STRANGER_MESSAGES:
                connection.hang_up()
            else:
                strangers.append(connection)
        for connection in strangers[:-MAX_STRANGERS]:
            connection.hang_up()
        self._by_peer = {connection.peer: connection for connection in self.connections()}
        self.failures = {peer: reason for peer, reason in self.failures.items() if peer in needed}

    def _numbered(self, number: int) -> Connection | None:
        return next((connection for connection in self.connections() if connection.number == number), None)


def partners_in(states: Iterable[State]) -> set[bytes]:
    """Return the peers whose gossip we take. Anybody could offer a channel that it never funds, and fill the graph."""
    return {
        channel.proposal.peer
        for state in states
        for channel in state.channels
        if channel.proposal.we_fund or channel.stage is Stage.FUNDED
    }


def _file(connection: Connection, message: Message) -> None:
    """Put a message where the channel that it names will find it."""
    connection.unasked += 1
    channel_id = getattr(message, "channel_id", None)
    if channel_id is None:
        return
    if isinstance(message, wire.OpenChannel):
        connection.offers.append(message)
    elif isinstance(message, wire.Error | wire.Warn):
        is_general = channel_id == wire.ALL_CHANNELS
        for talk in list(connection.talks.values()) if is_general else [connection.talk(channel_id)]:
            _complain(talk, message)
    elif (talk := connection.talk(channel_id)).trouble is None:
        talk.inbox.append(message := _trimmed(message))
        if len(encode(message)) > MAX_UNREAD_BYTES:
            connection.hang_up()
    talks = connection.talks.values()
    if len(talks) > _MAX_TALKS or sum(len(talk.inbox) for talk in talks) > MAX_UNREAD:
        connection.hang_up()


def _trimmed(message: Message) -> Message:
    """Drop what we never read, and a reason that is too long. A distant node may have written that, not the peer."""
    if isinstance(message, wire.UpdateFailHtlc) and len(message.reason) > MAX_UNREAD_BYTES // 2:
        message = replace(message, reason=b"")
    return replace(message, extra=()) if message.extra else message


def _complain(talk: Talk, message: wire.Error | wire.Warn) -> None:
    # BOLT 1 would have us close by force on an error. That costs fees and a long wait, so the owner decides.
    if isinstance(message, wire.Warn):
        talk.warning = Refusal(Trouble.PEER_ERROR, f"the peer warns: {quoted(message.text)}")
    elif talk.trouble is None:
        talk.halt(Refusal(Trouble.PEER_ERROR, f"the peer says: {quoted(message.text)}"))
