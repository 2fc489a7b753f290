"""A fuzzer that floods a working cluster with messages from a compromised coordinator.

The attacker holds the coordinator's identity key and sees every message. It replays, delays and redirects
messages, splices their bodies and headers, builds orders from any verdicts and nonces, and sends garbage. The
real coordinator and the client keep working in between.
"""

from __future__ import annotations

import copy
import gc
import sys
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from types import FunctionType, ModuleType
from typing import Any

import msgspec
from worlds.chaos import NODES, Chaos
from worlds.evil import deliver_greeted
from worlds.hostile import NASTY
from worlds.wire import Envelope
from worlds.world import ScriptedJudge, World

from cluster.devices.client_views import SigningView
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.requests.subject import Subject

KEPT = 3_000
"""The number of recent messages that the attacker keeps."""

HEADER_IDS = (3, 4, 5)
"""The positions of the wallet, request and session ids in a header."""


def allowed(subject: Subject) -> bool:
    """Return True for the requests that this world's policies approve, which is about half."""
    return subject.request_id[0] % 2 == 0


@dataclass
class Storm(Chaos):
    """An honest world and the attacker's actions on it."""

    seed: int = 1
    late: deque[Envelope] = field(default_factory=deque)
    letters: int = 0
    kinds: dict[str, int] = field(default_factory=dict)
    asked: int = 0

    def __post_init__(self) -> None:
        self.random = Random(self.seed)
        self.kept: deque[Envelope] = deque(maxlen=KEPT)
        super().__post_init__()
        self.identity = self.world.seats["coord"].identity

    def make_world(self) -> World:
        return World(judges=self.judge, seed=self.seed, hook=self.keep)

    def judge(self, name: str) -> ScriptedJudge:
        return ScriptedJudge(
            name, lambda subject, _: Decision.APPROVE if allowed(subject) else Decision.REFUSE
        )

    def keep(self, envelope: Envelope) -> list[Envelope]:
        self.kept.append(envelope)
        return [envelope]

    def blow(self) -> None:
        """Run one random attack. Periodically advance the clock and start a new request."""
        if self.letters % 200 == 0:
            self.ask_anew()
        if self.letters % 7 == 0:
            self.world.run(ms=self.random.choice((1, 6, 11, 16, 60)))
        if self.letters % 2_500 == 2_499:
            self.world.run(ms=65_000)
        ways: tuple[Callable[[], None], ...] = (
            self.replay_one, self.to_another, self.hold_back, self.let_out, self.other_header,
            self.other_parts, self.other_parts, self.other_parts, self.equivocate, self.rubbish,
        )  # fmt: skip
        way = self.random.choice(ways)
        self.kinds[way.__name__] = self.kinds.get(way.__name__, 0) + 1
        self.letters += 1
        way()

    def ask_anew(self) -> None:
        """Start a new request, and discard old ones to bound memory."""
        self.asked += 1
        self.request(self.asked)
        del self.views[:-6]
        client = self.world.client.signing
        wanted = {view.subject.request_id for view in self.views}
        for request_id in [one for one in client if one not in wanted]:
            del client[request_id]
        for seat in self.world.seats.values():
            seat.said.clear()

    # Attacks.

    def replay_one(self) -> None:
        """Replay a message unchanged."""
        self.hand(self.any_message())

    def to_another(self) -> None:
        """Send any party's message to a random node."""
        envelope = self.any_message()
        self.hand(Envelope("coord", self.any_node(), envelope.letter, envelope.signature))

    def hold_back(self) -> None:
        """Keep a message for later delivery."""
        self.late.append(self.any_message())

    def let_out(self) -> None:
        """Deliver held messages in a burst, newest first."""
        while self.late and self.random.random() < 0.8:
            self.hand(self.late.pop())

    def other_header(self) -> None:
        """Send a validly signed coordinator message with header fields taken from other messages."""
        tree = self.tree_of(self.any_message("coord"))
        header = tree[0]
        for _ in range(self.random.randint(1, 2)):
            at = self.random.choice((1, *HEADER_IDS, *HEADER_IDS, 7, 8, 9, 10))
            header[at] = self.tree_of(self.any_message())[0][at]
        self.send(tree)

    def other_parts(self) -> None:
        """Send a validly signed coordinator message with parts of its body replaced, dropped or duplicated."""
        tree = self.tree_of(self.any_message("coord"))
        donor = self.tree_of(self.any_message())
        body = list(tree[1:])
        for _ in range(self.random.randint(1, 3)):
            self.exchange(body, donor[1:])
        self.send([tree[0], *body])

    def equivocate(self) -> None:
        """Send different orders, built from any approvals and nonces, to different nodes."""
        self.sent = [self.any_message() for _ in range(150)]
        signers = tuple(sorted(self.random.sample(range(3), self.random.choice((2, 2, 3)))))
        for node in NODES:
            self.evil_order(node, signers, self.random.randrange(6), self.random.randrange(6))

    def rubbish(self) -> None:
        """Send malformed bytes, or a message with one bit flipped."""
        if self.random.random() < 0.2:
            message = self.random.choice(NASTY)[:100_000]
            signature = self.identity.sign(SIGNATURE_DOMAIN + message)
        else:
            envelope = self.any_message("coord")
            at = self.random.randrange(len(envelope.letter))
            changed = envelope.letter[at] ^ (1 << self.random.randrange(8))
            message = envelope.letter[:at] + bytes([changed]) + envelope.letter[at + 1 :]
            signature = (
                envelope.signature
                if self.random.random() < 0.3
                else self.identity.sign(SIGNATURE_DOMAIN + message)
            )
        self.hand(Envelope("coord", self.any_node(), message, signature))

    # Helpers.

    def any_node(self) -> str:
        return self.random.choice(NODES)

    def any_message(self, sender: str = "") -> Envelope:
        """Return a random past message, from `sender` if given. Recent messages are more likely."""
        while True:
            at = int(len(self.kept) * self.random.random() ** 0.5)
            if self.kept[at].sender == (sender or self.kept[at].sender):
                return self.kept[at]

    @staticmethod
    def tree_of(envelope: Envelope) -> list[Any]:
        tree = msgspec.msgpack.decode(envelope.letter)
        assert isinstance(tree, list)
        return tree

    def exchange(self, tree: list[Any], donor: Any) -> None:
        """Mutate one random element of the tree in place."""
        if not tree:
            tree.append(self.part_of(donor))
            return
        at = self.random.randrange(len(tree))
        if isinstance(tree[at], list) and tree[at] and self.random.random() < 0.8:
            self.exchange(tree[at], donor)
            return
        how = self.random.random()
        if how < 0.15:
            del tree[at]
        elif how < 0.3:
            tree.insert(at, copy.deepcopy(tree[at]))
        elif how < 0.45 and isinstance(tree[at], bytes) and tree[at]:
            changed = bytearray(tree[at])
            changed[self.random.randrange(len(changed))] ^= 1 << self.random.randrange(8)
            tree[at] = bytes(changed)
        elif how < 0.55:
            tree[at] = self.random.choice((0, 1, 2**53, -1, b"", bytes(32), "", None, True, [], 1.5))
        else:
            tree[at] = self.part_of(donor)

    def part_of(self, value: Any) -> Any:
        """Return a copy of a random subtree."""
        while isinstance(value, list) and value and self.random.random() < 0.75:
            value = self.random.choice(value)
        return copy.deepcopy(value)

    def send(self, tree: list[Any]) -> None:
        """Sign a message as the coordinator and send it to a random node, usually with a matching header."""
        node = self.any_node()
        tree[0][6] = self.identity.public
        if self.random.random() < 0.9:
            tree[0][7] = self.world.seats[node].identity.public
            tree[0][8] = b"evil" * 4
            tree[0][9] = self.letters + 1
            tree[0][10] = self.world.now.wall_ms + 60_000
        message = msgspec.msgpack.encode(tree)
        self.hand(Envelope("coord", node, message, self.identity.sign(SIGNATURE_DOMAIN + message)))

    def hand(self, envelope: Envelope) -> None:
        """Deliver a message to its addressee if that is a node, and otherwise to a random node."""
        node = envelope.addressee if envelope.addressee in NODES else self.any_node()
        deliver_greeted(self.world, Envelope("coord", node, envelope.letter, envelope.signature))


def held_bytes(machine: object, *without: type) -> int:
    """Return the size of all objects reachable from a machine, except classes, functions, modules and `without`."""
    seen, waiting, total = {id(machine)}, [machine], 0
    while waiting:
        one = waiting.pop()
        total += sys.getsizeof(one)
        for other in gc.get_referents(one):
            if id(other) not in seen and not isinstance(other, (type, ModuleType, FunctionType, *without)):
                seen.add(id(other))
                waiting.append(other)
    return total


def ended_well(views: list[SigningView]) -> bool:
    """Return True if exactly the allowed requests among `views` are signed."""
    return all((view.final is not None) == allowed(view.subject) for view in views)
