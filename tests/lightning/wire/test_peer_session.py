"""A session with a peer: `init`, pings, deadlines and bounds."""

import pytest
from worlds.bolt_peers import INIT, RawPeer, key_of, samples

from lightning.wire.codec import WireError
from lightning.wire.features import OUR_FEATURES, SIMPLE_TAPROOT, chain_hash, feature_vector, offers
from lightning.wire.messages import Error, Init, Ping, Pong, UpdateFee, decode_message, encode_message
from lightning.wire.session import HANDSHAKE_S, PING_AFTER_S, SILENCE_S, Session

FEE = UpdateFee(bytes(32), 253)


def test_two_sessions_meet_and_talk_one_byte_at_a_time():
    caller = Session("signet", key_of("peer"), key_of("first"), key_of("host").point(), 0)
    called = Session("signet", key_of("host"), key_of("second"), None, 0)

    def exchange():
        arrived = []
        while caller.outgoing or called.outgoing:
            source, target = (caller, called) if caller.outgoing else (called, caller)
            arrived += target.receive(bytes([source.outgoing.pop(0)]), 0)
        return arrived

    assert (caller.peer, exchange()) == (None, [])
    assert (caller.peer, called.peer) == (
        key_of("host").point().to_bytes(),
        key_of("peer").point().to_bytes(),
    )
    assert caller.features == called.features == OUR_FEATURES
    caller.send(FEE)
    assert exchange() == [FEE]


def test_the_init_of_lnd_is_accepted_and_its_gossip_is_passed_on():
    peer = RawPeer(samples()["lnd 16"])
    assert offers(peer.session.features, SIMPLE_TAPROOT)
    counts = [len(peer.send(samples()[f"lnd {number}"])) for number in (256, 257, 258, 263, 265)]
    assert counts == [1, 1, 1, 1, 1]


def test_the_largest_message_arrives():
    largest = Error(bytes(32), bytes(65_499))
    assert RawPeer().send(encode_message(largest)) == [largest]


@pytest.mark.parametrize(
    ("first", "reason"),
    [
        (FEE, "not init"),
        (Ping(0), "not init"),
        (Init(b"", feature_vector({100})), "requires feature 100"),
        (Init(feature_vector({2}), b""), "requires feature 2"),
        (Init(b"", b"", (chain_hash("mainnet"),)), "not on regtest"),
        (Init(b"", b"\xaa" * 9000), "more than 8192 bytes"),
    ],
)
def test_a_peer_that_does_not_fit_is_refused_at_its_first_message(first, reason):
    peer = RawPeer(None)
    with pytest.raises(WireError, match=reason):
        peer.send(encode_message(first))
    assert peer.session.features is None


def test_a_second_init_is_refused():
    with pytest.raises(WireError, match="twice"):
        RawPeer().send(INIT)


def test_pings_are_answered_as_bolt_1_says():
    peer = RawPeer()
    for message in (Ping(3), Ping(65_532), Pong(), Ping(65_531)):
        assert peer.send(encode_message(message)) == []
    assert list(map(decode_message, peer.heard())) == [Pong(bytes(3)), Pong(bytes(65_531))]
    assert peer.send(encode_message(Pong(b"x"))) == [Pong(b"x")]


def test_a_peer_that_asks_for_pongs_and_reads_none_is_dropped():
    peer = RawPeer()
    with pytest.raises(WireError, match="unread"):
        peer.session.receive(b"".join(peer.cipher.write(encode_message(Ping(65_000))) for _ in range(100)), 0)
    assert len(peer.session.outgoing) < 1_200_000


def test_a_quiet_peer_is_pinged_once_and_a_silent_one_is_dropped():
    peer = RawPeer()
    for now_s in (PING_AFTER_S, PING_AFTER_S + 1, PING_AFTER_S + 2):
        peer.session.tick(now_s)
    assert peer.heard() == [encode_message(Ping(0))]
    peer.send(encode_message(Pong()), 100)
    peer.session.receive(peer.cipher.write(bytes(100))[:-1], 200)  # an unfinished message does not count
    peer.session.tick(100 + SILENCE_S)
    with pytest.raises(WireError, match="no message"):
        peer.session.tick(101 + SILENCE_S)


def test_a_peer_that_sends_no_init_is_dropped():
    with pytest.raises(WireError, match="no handshake"):
        RawPeer(None).session.tick(HANDSHAKE_S + 1)
