# tier: quick
"""What a peer sends takes little memory and time while it waits to be read."""

import pytest
from worlds.graphs import node

from cluster.features.channels.host.peers import Peers
from cluster.features.channels.host.ports import Connected, Received
from lightning.wire import messages as wire
from lightning.wire.codec import MAX_RECORDS, WireError
from lightning.wire.features import OUR_FEATURES

CHANNEL = b"c" * 32


def unread(message):
    """Return what is kept of a message, or None if it ends the connection."""
    peers = Peers()
    peers.handle(Connected(1, node("peer"), OUR_FEATURES), 0)
    peers.handle(Received(1, wire.decode_message(wire.encode_message(message))), 0)
    connection = peers.connection(node("peer"))
    return connection and connection.talk(CHANNEL).inbox[0]


def with_records(count, value=b""):
    return wire.UpdateFee(CHANNEL, 253, extra=tuple((2 * number + 1, value) for number in range(count)))


def test_unknown_records_are_few_and_are_not_kept():
    assert unread(with_records(MAX_RECORDS, bytes(1_000))) == with_records(0)
    with pytest.raises(WireError):
        unread(with_records(MAX_RECORDS + 1))


def test_a_message_longer_than_any_valid_one_ends_the_connection():
    full = wire.CommitmentSigned(CHANNEL, bytes(64), (bytes(64),) * 60, (bytes(32), node("a") * 2))
    assert unread(full) == full
    assert unread(wire.CommitmentSigned(CHANNEL, htlc_signatures=(bytes(64),) * 1_000)) is None


@pytest.mark.parametrize(("size", "kept"), [(4_096, 4_096), (60_000, 0)])
def test_a_distant_nodes_long_reason_does_not_end_the_connection(size, kept):
    assert unread(wire.UpdateFailHtlc(CHANNEL, 0, bytes(size))).reason == bytes(kept)


@pytest.mark.parametrize("number", [2, 80])
def test_a_splice_is_refused_by_name(number):
    with pytest.raises(WireError, match="splic"):
        wire.decode_message(number.to_bytes(2) + CHANNEL)
