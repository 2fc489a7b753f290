"""A node that receives a bad share identifies the dealer, despite a slow link and repeated messages."""

from __future__ import annotations

from collections.abc import Callable, Iterable

import pytest
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.messages.codec import encode, open_message
from cluster.protocol.messages.kinds import KeygenFault, Kind
from cluster.protocol.roster.roster import digest
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.vault import Vault

FOUND = KeygenFault("keygen-investigated-or-coordinator", (2,))
Line = Callable[[Envelope], Iterable[Envelope]]


def ended(monkeypatch: pytest.MonkeyPatch, line: Line) -> KeygenFault:
    """Have node2 deal a bad share to node0, which uses this link. Return the outcome that the coordinator reports."""
    world = World(2, 3)
    evil, right = world.seats["node2"].vault, Vault.keygen_start

    def start(self: Vault, *args: object) -> bytes:
        message = bytearray(right(self, *args))
        message[-65] ^= self is evil
        return bytes(message)

    monkeypatch.setattr(Vault, "keygen_start", start)
    world.hook = lambda envelope: line(envelope) if envelope.sender == "node0" else [envelope]
    charter = world.charter()
    subject = digest(encode(charter))
    world.propose(charter)
    assert world.run(lambda: all(world.node(name).plan(subject) for name in world.node_names))
    for name in world.node_names:
        world.answer(name, Answer(subject, True))
    making = world.coordinator.keygen.makings[subject]
    assert world.run(lambda: making.stage == "failed", ms=50_000), making.stage
    coordinator = world.seats["coord"]
    said = [
        open_message(one.letter, one.signature, coordinator.identity.public).body for one in coordinator.said
    ]
    [fault] = {body for body in said if isinstance(body, KeygenFault)}
    assert fault.code == making.code
    return fault


@pytest.mark.parametrize("delay_ms", [5, 2_500, 7_000])
def test_a_repeated_message_ends_no_investigation(monkeypatch: pytest.MonkeyPatch, delay_ms: int) -> None:
    """The coordinator repeats its message after two seconds, and a step that failed cannot be taken twice."""

    def slow(envelope: Envelope) -> list[Envelope]:
        envelope.delay_ms = delay_ms
        return [envelope]

    assert ended(monkeypatch, slow) == FOUND


@pytest.mark.parametrize("lost", [1, 2])
def test_what_was_found_is_said_again_when_it_was_lost(monkeypatch: pytest.MonkeyPatch, lost: int) -> None:
    """The first fault report requests an investigation and the second gives its result. Some of them are dropped."""
    faults: list[Envelope] = []

    def losing(envelope: Envelope) -> list[Envelope]:
        if envelope.kind is Kind.KEYGEN_FAULT:
            faults.append(envelope)
            if len(faults) == lost:
                return []
        return [envelope]

    assert ended(monkeypatch, losing) == FOUND
