"""One line to a Bitcoin node: greeting, questions with their answers, and a deadline for each."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from btclib.exceptions import BTClibException
from btclib.p2p import Message, Payload, Ping, Pong, ServiceFlags, Verack, Version, magic_from_network
from btclib_wallet.fetch import TcpPeerTransport
from btclib_wallet.fetch.fetcher import client_errors

from chain.source import ChainFault
from taproot import Network

PORTS = {Network.MAINNET: 8333, Network.TESTNET4: 48333, Network.SIGNET: 38333, Network.REGTEST: 18444}

_Answer = TypeVar("_Answer")


@contextmanager
def believed(where: str) -> Iterator[None]:
    """Whatever a peer says that makes no sense, or does not say, is a fault of the chain's source."""
    try:
        with client_errors():
            yield
    except (BTClibException, ValueError, OSError) as error:
        text = " ".join(str(error).split())[:160]
        raise ChainFault(text if text.startswith(where) else f"{where}: {text}") from None
    except (LookupError, TypeError, AttributeError, ArithmeticError, RecursionError):
        raise ChainFault(f"{where}: an answer that makes no sense") from None


def place_of(text: str, network: Network) -> tuple[str, int]:
    """HOST or HOST:PORT (an IPv6 address in brackets); ValueError for anything else."""
    host, colon, port = text.rpartition(":")
    if not colon or text.endswith("]"):
        host, port = text, str(PORTS[network])
    host = host.removeprefix("[").removesuffix("]")
    if not host or not port.isdecimal() or not 0 < int(port) < 65536:
        raise ValueError("write HOST:PORT")
    return host, int(port)


class Line:
    """Greeted and ready. `relay`: the node also tells of new transactions."""

    def __init__(self, host: str, port: int, network: Network, *, relay: bool = False, wait_s: float = 10.0):
        self.where = f"{host}:{port}"
        self._magic = magic_from_network(network.value)
        self._wait_s = wait_s
        with believed(self.where):
            self._wire = TcpPeerTransport(host, port)
            self._greet(relay)

    def _greet(self, relay: bool) -> None:
        # Without NODE_WITNESS btcd reads our transactions as ones without witnesses, and drops them.
        hello = Version(
            timestamp=int(time.time()),
            nonce=secrets.randbits(64),
            services=ServiceFlags.NODE_WITNESS,
            user_agent=b"/assent/",
            relay=relay,
        )
        self.say(hello)
        theirs = Version.parse(self.hear("version").payload)
        self.has_filters = bool(theirs.services & ServiceFlags.NODE_COMPACT_FILTERS)
        self.say(Verack())
        self.hear("verack")

    def say(self, payload: Payload) -> None:
        """Send one message."""
        with believed(self.where):
            self._wire.send(payload.to_message(self._magic), self._wait_s)

    def hear(self, *commands: str, wait_s: float | None = None) -> Message:
        """The next message of these kinds; ChainFault when none comes in time."""
        end = time.monotonic() + (self._wait_s if wait_s is None else wait_s)
        while True:
            left_s = end - time.monotonic()
            if left_s <= 0:  # a node that never falls silent is not heard for ever
                raise ChainFault(f"{self.where}: no answer in time")
            with believed(self.where):
                message = self._wire.receive(left_s)
                if message.command == "ping":
                    self.say(Pong(Ping.parse(message.payload).nonce))
            if message.command in commands:
                return message

    def ask(self, payload: Payload, command: str, parse: Callable[[bytes], _Answer]) -> _Answer:
        """One question and its answer."""
        self.say(payload)
        message = self.hear(command)
        with believed(self.where):
            return parse(message.payload)

    def close(self) -> None:
        """Hang up; harmless twice."""
        self._wire.close()
