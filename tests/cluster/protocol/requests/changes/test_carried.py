# tier: quick
"""A relayed message is accepted only if a handler expects its kind and it comes from a peer in this cluster."""

from __future__ import annotations

import pytest
from worlds.world import TestIdentity, World

from cluster.protocol.messages.codec import BadMessage, MessageSigner
from cluster.protocol.messages.kinds import Busy, ClockAsk, ClockRelay, Kind, SignedMessage
from cluster.protocol.requests.approvals import check_peer, open_relayed

CARRIED = frozenset({Kind.CLOCK_ASK, Kind.CLOCK_SAID})
WORLD = World()


def message_signer(name: str = "node1", cluster_id: bytes = WORLD.roster.cluster_id) -> MessageSigner:
    return MessageSigner(TestIdentity(name), cluster_id, bytes(16))


def asked(by: MessageSigner) -> SignedMessage:
    return by.send(Kind.CLOCK_ASK, bytes(32), ClockAsk(1), expires_at_ms=1)


def test_the_message_inside_is_opened() -> None:
    inner = open_relayed(ClockRelay(int(Kind.CLOCK_ASK), asked(message_signer())), CARRIED, "about a clock")
    check_peer(inner, WORLD.seats["node0"].identity.public, WORLD.roster, "clock-stranger")
    assert inner.body == ClockAsk(1)


@pytest.mark.parametrize("kind", [0, 9_999, int(Kind.HELLO), int(Kind.FREEZE), int(Kind.CLOCK_SAID)])
def test_a_relay_that_names_another_kind_carries_nothing(kind: int) -> None:
    with pytest.raises(BadMessage) as bad:
        open_relayed(ClockRelay(kind, asked(message_signer())), CARRIED, "about a clock")
    assert bad.value.code == "letter-kind"


def test_a_message_of_another_kind_carries_nothing_whatever_the_relay_calls_it() -> None:
    busy = message_signer().send(Kind.BUSY, bytes(32), Busy(0), expires_at_ms=1)
    with pytest.raises(BadMessage) as bad:
        open_relayed(ClockRelay(int(Kind.CLOCK_ASK), busy), CARRIED, "about a clock")
    assert bad.value.code == "letter-kind"


def test_what_is_no_relay_carries_nothing() -> None:
    with pytest.raises(BadMessage, match="about a clock"):
        open_relayed(ClockAsk(1), CARRIED, "about a clock")


@pytest.mark.parametrize(
    ("writer", "code"),
    [
        (message_signer("node0"), "clock-stranger"),
        (message_signer("client"), "clock-stranger"),
        (message_signer("coord"), "clock-stranger"),
        (message_signer("nobody"), "clock-stranger"),
        (message_signer("node1", b"\x07" * 32), "letter-cluster"),
    ],
)
def test_only_another_node_of_this_cluster_is_a_peer(writer: MessageSigner, code: str) -> None:
    inner = open_relayed(ClockRelay(int(Kind.CLOCK_ASK), asked(writer)), CARRIED, "about a clock")
    with pytest.raises(BadMessage) as bad:
        check_peer(inner, WORLD.seats["node0"].identity.public, WORLD.roster, "clock-stranger")
    assert bad.value.code == code
