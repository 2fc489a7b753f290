"""Where nobody names a node: no seed alone chooses the two that watch each other."""

from __future__ import annotations

import socket

import pytest

from chain.seeds import found
from taproot import Network


def test_the_first_nodes_come_from_different_seeds(monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str] = []

    def resolver(name: str, port: int, **more: object) -> list[tuple[object, ...]]:
        """One seed is not there; the others name forty nodes each. Nobody is dialled."""
        asked.append(name)
        if len(asked) == 1:
            raise socket.gaierror
        return [(0, 0, 0, "", (f"192.0.2.{len(asked)}-{number}", port)) for number in range(40)]

    monkeypatch.setattr("chain.seeds.socket.getaddrinfo", resolver)
    places = found(Network.MAINNET)
    assert len(places) == 8
    assert len({host.partition("-")[0] for host, _ in places[:3]}) == 3
    assert found(Network.REGTEST) == []
