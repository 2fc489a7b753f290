"""Carries the messages between the members of a channel wallet, which pass through no coordinator.

A payload is a list of tagged values. Each feature registers the types that it reads, and an unknown tag is ignored.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from typing import Annotated, Any, NamedTuple

import msgspec

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import KINDS, Kind
from cluster.protocol.roster.roster import Roster
from lightning.values import Value, decode, encode

MAX_ITEMS = 128
MAX_PAYLOAD_BYTES = KINDS[Kind.CHANNEL_FELLOW].cap - 4 * 1024

HEARD_MS = 360_000
"""How long a fellow counts as connected after its last message."""

BYTES_PER_S, LEAST_BYTES, BURST_S = 2**20, 8 * 1024, 20
"""A fellow's allowance of bytes, the least that a message counts as, and for how long allowances can be saved."""

_Items = Annotated[tuple[msgspec.Raw, ...], msgspec.Meta(max_length=MAX_ITEMS)]


class Fellow(NamedTuple):
    """Another node, as a member of one wallet."""

    wallet_id: bytes
    identity: bytes


class _Tagged(msgspec.Struct):
    type: str


@dataclass(frozen=True, slots=True)
class _Reader:
    kind: type[Value]
    handle: Callable[[Fellow, Any, Turn], None]
    per_s: int
    from_guests: bool


class Fellows:
    """One node's connections to its fellows. `members_of` returns the members of a wallet, or none for another id."""

    def __init__(self, roster: Roster, me: bytes, members_of: Callable[[bytes], Collection[bytes]]) -> None:
        self._nodes = frozenset(node.identity for node in roster.nodes) - {me}
        self._members_of = members_of
        self.guests_of: Callable[[bytes], Collection[bytes]] = lambda wallet_id: ()
        """Returns the nodes that are members of a wallet in another epoch."""
        self.on_link: list[Callable[[bytes], None]] = []
        """Each is called with the identity of a node to which a connection is new."""
        self.dropped: Counter[bytes] = Counter()
        """By sender, the messages and items beyond an allowance, or about a wallet that the two do not share."""
        self._readers: dict[object, _Reader] = {}
        self._linked: set[bytes] = set()
        self._heard: dict[bytes, tuple[int, bytes]] = {}
        self._paid_until_ms: dict[tuple[bytes, object], float] = {}

    def on[V: Value](
        self,
        kind: type[V],
        handle: Callable[[Fellow, V, Turn], None],
        *,
        per_s: int = 5,
        from_guests: bool = False,
    ) -> None:
        """Pass items of a tagged type to `handle`, at most `per_s` a second of each fellow. It may raise BadMessage."""
        self._readers[kind.__struct_config__.tag] = _Reader(kind, handle, per_s, from_guests)

    # Connections.

    def link(self, identity: bytes) -> None:
        """Note that this node has a connection to another, or dials it. Call it again when that is renewed."""
        self._linked.add(identity)
        for listener in self.on_link:
            listener(identity)

    def unlink(self, identity: bytes) -> None:
        """Send nothing more to a node until it is linked or heard again."""
        self._linked.discard(identity)
        self._heard.pop(identity, None)

    def heard_ms(self, identity: bytes) -> int | None:
        """Return the monotonic time of a node's last valid message in this run, or None."""
        return self._heard[identity][0] if identity in self._heard else None

    def of(self, wallet_id: bytes) -> list[Fellow]:
        """Return the wallet's other members that are in the roster."""
        return [Fellow(wallet_id, key) for key in self._members_of(wallet_id) if key in self._nodes]

    def connected(self, wallet_id: bytes, now_ms: int) -> list[Fellow]:
        """Return the fellows that are linked or were heard lately."""
        recent = {key for key, (at_ms, _) in self._heard.items() if now_ms - at_ms <= HEARD_MS}
        return [fellow for fellow in self.of(wallet_id) if fellow.identity in self._linked | recent]

    # Messages.

    def send(self, to: Fellow, turn: Turn, *items: Value) -> None:
        """Send items in order, in as few messages as hold them. Raise ValueError if one alone is too large."""
        for payload in _payloads(items):
            turn.send(Kind.CHANNEL_FELLOW, to.identity, ChannelPayload(payload), wallet_id=to.wallet_id)

    def admits(self, sender: bytes, size: int, now_ms: int) -> bool:
        """Charge a message before it is verified. Return False if its sender has used up its allowance."""
        return self._charge(sender, "", max(size, LEAST_BYTES) / BYTES_PER_S, now_ms)

    def is_node(self, sender: bytes) -> bool:
        """Return True for another node of the roster."""
        return sender in self._nodes

    def receive(self, message: Message, turn: Turn) -> None:
        """Pass on the items of a message with a checked header. Raise BadMessage if it is malformed."""
        header, now_ms = message.header, turn.now.monotonic_ms
        if header.kind is not Kind.CHANNEL_FELLOW or not isinstance(message.body, ChannelPayload):
            raise BadMessage("letter-role", f"a node may not send a {header.kind.name} to another node")
        sender = Fellow(header.wallet_id, header.sender)
        is_member = sender in self.of(sender.wallet_id)
        if not is_member and sender.identity not in self.guests_of(sender.wallet_id):
            self.dropped[sender.identity] += 1  # an honest node may know of another epoch
            return
        before, self._heard[sender.identity] = self._heard.get(sender.identity), (now_ms, header.boot_id)
        if before is None or before[1] != header.boot_id or now_ms - before[0] > HEARD_MS:
            for listener in self.on_link:
                listener(sender.identity)
        for raw in _parsed(message.body.payload, _Items):
            tag = _parsed(raw, _Tagged).type
            reader = self._readers.get(tag)
            is_read = reader is not None and (is_member or reader.from_guests)
            if reader and is_read and self._charge(sender.identity, (sender, tag), 1 / reader.per_s, now_ms):
                reader.handle(sender, _parsed(raw, reader.kind), turn)

    def _charge(self, sender: bytes, what: object, cost_s: float, now_ms: int) -> bool:
        paid_until_ms = max(self._paid_until_ms.get((sender, what), now_ms), now_ms) + 1_000 * cost_s
        if paid_until_ms - now_ms > 1_000 * BURST_S:
            self.dropped[sender] += 1
            return False
        self._paid_until_ms[sender, what] = paid_until_ms
        return True


def _parsed(data: Any, kind: Any) -> Any:
    try:
        return decode(data, kind)
    except ValueError:
        raise BadMessage("letter-form", "malformed message of a fellow member") from None


def _payloads(items: Collection[Value]) -> Iterator[bytes]:
    batch: list[msgspec.Raw] = []
    size = 0
    for data in map(encode, items):
        if batch and (len(batch) == MAX_ITEMS or size + len(data) > MAX_PAYLOAD_BYTES):
            yield encode(batch)
            batch, size = [], 0
        batch.append(msgspec.Raw(data))
        size += len(data)
    if batch:
        yield encode(batch)
