"""The bytes that cross releases: a freeze, its receipt and relays, and the phones' gateway. They may never change."""

from unittest.mock import Mock

import pytest
from worlds.phones import COORDINATOR, PHONE, open_gateway, until
from worlds.waiting import PATIENCE_S

from cluster.errors import PeerError
from cluster.features.phone.gateway.address import GatewayAddress
from cluster.features.phone.gateway.phones import Phones
from cluster.protocol.messages.changes.freezes import (
    FreezeReceipt,
    FreezeRelay,
    FreezeRequest,
    RunningFreezes,
)
from cluster.protocol.messages.codec import MessageSigner, open_message
from cluster.protocol.messages.kinds import KINDS, Kind, SignedMessage


def binary(content):
    return f"c4{len(content):02x}{content.hex()}"


ID, ISSUER, WALLET, INNER = b"i" * 32, b"a" * 32, b"w" * 32, SignedMessage(b"message", b"s" * 64)
INNER_HEX = f"92 {binary(b'message')} {binary(b's' * 64)}"
BODIES = [
    (Kind.FREEZE, 80, 1024, FreezeRequest(ID, 1000), f"92 {binary(ID)} cd03e8"),
    (Kind.FREEZE_RELAY, 81, 5120, FreezeRelay(80, INNER), f"92 50 {INNER_HEX}"),
    (
        Kind.FREEZE_RECEIPT,
        82,
        4096,
        FreezeReceipt(ID, ISSUER, "frozen", 1000, ((WALLET, "freeze-spent", 0),)),
        f"95 {binary(ID)} {binary(ISSUER)} a6{b'frozen'.hex()} cd03e8 "
        f"91 93 {binary(WALLET)} ac{b'freeze-spent'.hex()} 00",
    ),
    (
        Kind.FREEZE_RECEIPT,
        82,
        4096,
        FreezeReceipt(ID, ISSUER, "frozen", 1),
        f"95 {binary(ID)} {binary(ISSUER)} a6{b'frozen'.hex()} 01 90",
    ),
    (Kind.RUNNING_FREEZES, 89, 294_912, RunningFreezes((INNER,)), f"91 91 {INNER_HEX}"),
]


@pytest.mark.parametrize(
    ("kind", "number", "cap", "body", "body_hex"), BODIES, ids=[row[0].name for row in BODIES]
)
def test_the_messages_of_a_freeze_keep_their_bytes(kind, number, cap, body, body_hex):
    ids = b"C" * 32, WALLET, bytes(32), bytes(32), PHONE.public, COORDINATOR, b"b" * 16
    expected = bytes.fromhex(f"92 9b 01 {number:02x} {''.join(map(binary, ids))} 01 cd07d0 {body_hex}")
    signature = PHONE.sign(b"assent/letter/v1\x00" + expected)
    signer = MessageSigner(PHONE, b"C" * 32, b"b" * 16)
    signed = signer.send(kind, COORDINATOR, body, wallet_id=WALLET, expires_at_ms=2000)
    assert (signed, KINDS[kind].cap) == (SignedMessage(expected, signature), cap)
    assert open_message(expected, signature, PHONE.public).body == body


def test_the_gateway_keeps_its_paths_its_handshake_and_its_framing():
    def refuse(phone, request):
        raise PeerError("upgrade phone")

    def enter(path):
        connection = open_gateway(int(gateway.urls[0].rstrip("/").rpartition(":")[2]), path)
        challenge = connection.recv(timeout=PATIENCE_S)
        assert len(challenge) == 32
        connection.send(PHONE.public + PHONE.sign(b"assent/door/v1\x00" + challenge + COORDINATOR))
        return connection

    address, names = GatewayAddress("127.0.0.1", 0), {PHONE.public: "phone"}
    with Phones([address], COORDINATOR, names, Mock(), Mock(), Mock(), refuse, Mock(), Mock()) as gateway:
        with enter("/letters") as connection:
            connection.send(b"s" * 64 + b"message")
            [arrived] = until(gateway.receive)
            assert (arrived.letter, arrived.signature) == (b"message", b"s" * 64)
            gateway.send(PHONE.public, b"reply", b"t" * 64)
            assert connection.recv(timeout=PATIENCE_S) == b"t" * 64 + b"reply"
        with enter("/wallet") as connection:
            connection.send(b"request")
            assert connection.recv(timeout=PATIENCE_S) == b"\x01upgrade phone"
