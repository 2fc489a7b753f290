from __future__ import annotations

import os

import pytest
from websockets.exceptions import ConnectionClosed
from worlds.pairings import fresh_invitation, meet, seat, table, three
from worlds.phones import open_gateway
from worlds.waiting import PATIENCE_S

from cluster.features.pairing.protocol.gateway import NOT_KNOWN, PairingSeal
from cluster.features.pairing.protocol.participant import read_server_reply
from cluster.features.pairing.protocol.releases import PROBE
from cluster.features.phone.gateway.pairing import PairingEndpoint
from cluster.features.phone.gateway.server import GatewayServer


def code_after(line, said: bytes | str) -> int:
    line.send(said)
    with pytest.raises(ConnectionClosed) as closed:
        line.recv(timeout=PATIENCE_S)
    assert closed.value.rcvd is not None
    return closed.value.rcvd.code


def test_a_phone_sits_with_ordinary_devices() -> None:
    invitation = fresh_invitation()
    home, offline, phone = three(invitation)
    at = table(invitation, home)
    seal = PairingSeal(invitation.secret)
    talk = PairingEndpoint.of_invitation(invitation.secret, lambda message: at.receive(message, 0))
    with (
        GatewayServer("127.0.0.1", 0, handlers={"/table": talk}) as gateway,
        open_gateway(gateway.port, "/table") as line,
    ):

        def ask(message: bytes) -> bytes:
            line.send(seal.question(message, os.urandom(24)))
            answer = seal.read_answer(line.recv(timeout=PATIENCE_S))
            assert answer is not None
            return answer

        assert read_server_reply(ask(PROBE)).wanted == 3
        for _ in range(4):
            meet(at, home, offline, rounds=1)
            phone.receive(ask(phone.send()))
        assert phone.words is not None
        assert phone.words.common == home.words.common == offline.words.common


def test_without_the_invitation_nobody_is_heard() -> None:
    heard: list[bytes] = []
    talk = PairingEndpoint.of_invitation(b"s" * 16, lambda message: heard.append(message) or b"")
    sealed = PairingSeal(b"t" * 16).question(b"hello", os.urandom(24))
    own = PairingSeal(b"s" * 16).answer(b"hello", os.urandom(24))
    with GatewayServer("127.0.0.1", 0, handlers={"/table": talk}) as gateway:
        for said in (sealed, own, b"", b"x" * 100, "text"):
            with open_gateway(gateway.port, "/table") as line:
                assert code_after(line, said) == NOT_KNOWN
        with open_gateway(gateway.port, "/table") as line:
            assert code_after(line, bytes(70_000)) == 1009
    assert heard == []


def test_a_seat_says_less_than_a_stranger_may() -> None:
    invitation = fresh_invitation()
    assert len(seat(invitation, "phone").send()) < 8 * 1024
