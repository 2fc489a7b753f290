"""BIP 324's handshake and packets, against its vectors and against a peer on loopback that may misbehave."""

import csv
from contextlib import closing
from itertools import chain, repeat

import pytest
from btclib.p2p import GetHeaders, Headers, Version, bip324, magic_from_network
from worlds.damage import altered
from worlds.outside import outside_data
from worlds.paper_peer import PaperPeer, a_chain
from worlds.peer_line import MAGIC

from chain.connection import HandshakeFailed, PeerConnection
from chain.encrypted import MAX_CONTENTS_BYTES, EncryptedTransport
from chain.transport import ClearTransport
from taproot import Network

BLOCKS = a_chain([b"\x51"] * 3)
MAINNET = magic_from_network("mainnet")


@pytest.fixture
def peer():
    with PaperPeer(BLOCKS) as made:
        yield made


def connect(peer, transport=None, wait_s=10.0):
    transport = transport or EncryptedTransport.fresh(MAGIC)
    return closing(PeerConnection(*peer.place, Network.REGTEST, transport, wait_s=wait_s))


def count_headers(connection):
    return len(connection.ask(GetHeaders(70016, [bytes(32)]), "headers", Headers.parse).headers)


def vectors():
    with outside_data("bip324/packet_encoding_test_vectors.csv").open(newline="") as file:
        return list(csv.DictReader(file))


def keys_of(row):
    return [bytes.fromhex(row[name]) for name in ("in_priv_ours", "in_ellswift_ours", "in_ellswift_theirs")]


def test_the_locked_cipher_gives_the_packets_of_the_vectors():
    rows = vectors()
    assert len(rows) == 7
    for row in rows:
        cipher = bip324.Cipher(*keys_of(row), row["in_initiating"] == "1", MAINNET)
        for _ in range(int(row["in_idx"])):
            cipher.encrypt(b"")
        contents = bytes.fromhex(row["in_contents"]) * int(row["in_multiply"])
        packet = cipher.encrypt(contents, bytes.fromhex(row["in_aad"]), ignore=row["in_ignore"] == "1")
        assert packet.endswith(bytes.fromhex(row["out_ciphertext"] or row["out_ciphertext_endswith"]))
        assert cipher.session_id.hex() == row["out_session_id"]


def test_our_handshake_ends_its_garbage_as_the_vectors_do():
    rows = [row for row in vectors() if row["in_initiating"] == "1"]
    assert rows
    for row in rows:
        seckey, ours, theirs = keys_of(row)
        transport = EncryptedTransport(MAINNET, seckey, ours, b"garbage")
        assert transport.greeting() == ours + b"garbage"
        assert transport.answer(bytearray(theirs[:-1])) is None
        assert transport.answer(bytearray(theirs))[:16].hex() == row["mid_send_garbage_terminator"]


def test_each_connection_has_its_own_key():
    assert len({EncryptedTransport.fresh(MAGIC).greeting()[:64] for _ in range(5)}) == 5


@pytest.mark.parametrize("garbage_bytes", [0, 1, 4095])
def test_garbage_and_decoys_are_skipped_and_the_keys_change_in_step(peer, garbage_bytes):
    def prelude(cipher, aad):
        return cipher.encrypt(b"decoy", aad, ignore=True), cipher.encrypt(b"\x12 a later extension")

    peer.transport = {"garbage": bytes(garbage_bytes), "decoys": 1, "prelude": prelude}
    with connect(peer) as connection:
        assert {count_headers(connection) for _ in range(bip324.REKEY_INTERVAL + 1)} == {3}
    assert peer.in_clear == []


@pytest.mark.parametrize("contents", [b"", b"\xfe later", b"\x1d", b"\x00short", b"\x00" + b"\xff" * 12])
def test_a_message_of_an_unknown_type_is_ignored(peer, contents):
    peer.transport = {"prelude": lambda cipher, aad: [cipher.encrypt(b"", aad), cipher.encrypt(contents)]}
    with connect(peer) as connection:
        assert count_headers(connection) == 3


def test_a_stream_may_be_cut_anywhere():
    transport = EncryptedTransport.fresh(MAGIC)
    other = EncryptedTransport.fresh(MAGIC)
    key = other.greeting()[:64]
    cipher = bip324.Cipher(other._seckey, key, transport.greeting()[:64], False, MAGIC)
    transport.answer(bytearray(key))
    stream = (
        b"junk" + cipher.send_garbage_terminator + cipher.encrypt(b"", b"junk") + cipher.encrypt(b"\x12nonce")
    )
    received, messages = bytearray(), []
    for byte in stream:
        received.append(byte)
        messages.append(transport.decode(received))
    assert [(it.command, it.payload) for it in messages if it] == [("", b""), ("ping", b"nonce")]


def endless_decoys(cipher, aad):
    return (cipher.encrypt(b"", each, ignore=True) for each in chain([aad], repeat(b"")))


def only_a_length(cipher, aad):
    return [cipher.encrypt(bytes(MAX_CONTENTS_BYTES + 1), aad, ignore=True)[:3]]


def damaged(cipher, aad):
    packet = cipher.encrypt(b"", aad)
    return [altered(packet, -1)]


@pytest.mark.parametrize(
    ("transport", "reason"),
    [
        ({"garbage": bytes(4096)}, "more than 4095 bytes of garbage"),
        ({"prelude": only_a_length}, "the limit is 4000013"),
        ({"prelude": damaged}, "authentication failed"),
        ({"prelude": lambda cipher, aad: [cipher.encrypt(b"", altered(aad, 0))]}, "authentication failed"),
        ({"speaks_v2": False}, "closed the connection|connection lost"),
    ],
    ids=["garbage", "oversized", "damaged", "other garbage", "v1"],
)
def test_a_bad_handshake_is_refused(peer, transport, reason):
    peer.transport = transport
    with pytest.raises(HandshakeFailed, match=reason):
        connect(peer)


def test_endless_decoys_end_at_the_deadline(peer):
    peer.transport = {"prelude": endless_decoys}
    with pytest.raises(HandshakeFailed, match="no answer in time"):
        connect(peer, wait_s=0.3)


@pytest.mark.parametrize("transport", [EncryptedTransport.fresh, ClearTransport])
def test_our_version_names_neither_the_program_nor_the_machine(peer, transport):
    heard = []
    peer.answers["version"] = lambda payload: heard.append(Version.parse(payload)) or peer._version(payload)
    with connect(peer, transport(MAGIC)):
        [ours] = heard
    assert ours == Version(services=8, nonce=ours.nonce, user_agent=b"/pynode:0.0.1/", relay=False)
