"""Keeps an attester up to date with the chain backends of a config.yaml, in a background thread."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import urlsplit

from chain.connection import parse_peer_address
from chain.source import ChainFault, Source
from cluster.errors import ClusterError
from cluster.features.oracles.process.attester import Attester
from cluster.io.state_store.config import is_loopback
from cluster.io.walletdb.backend_config import BackendConfig, CoreBackend, ElectrumBackend
from cluster.process.driver import system_clock
from cluster.protocol.oracles.statements import backend_tag
from taproot import Network

POLL_INTERVAL_S = 2.0

_RETRY_S = 5.0
_PROGRESS_EVERY_S = 10.0

NO_BLOCKS = (
    "an Electrum server serves no whole blocks; add Bitcoin Core or a P2P node to `chain` in config.yaml"
)
"""Why an oracle whose backends are all Electrum servers attests nothing."""


def serves_blocks(backends: Sequence[BackendConfig]) -> bool:
    """Return True if any of the backends serves whole blocks."""
    return not all(isinstance(backend, ElectrumBackend) for backend in backends)


def backend_tags(backends: Sequence[BackendConfig], network: str) -> tuple[bytes, ...]:
    """Return a tag for each host among the backends. Loopback stands for this machine, not for every machine."""
    hosts = (_host(backend, Network(network)).lower().rstrip(".") for backend in backends)
    return tuple(dict.fromkeys(backend_tag(_this_machine() if is_loopback(host) else host) for host in hosts))


def _host(backend: BackendConfig, network: Network) -> str:
    if isinstance(backend, ElectrumBackend):
        return backend.host
    if isinstance(backend, CoreBackend):
        return urlsplit(backend.url).hostname or ""
    with suppress(ValueError):  # connecting reports a malformed address
        return parse_peer_address(backend.where, network)[0]
    return backend.where


def _this_machine() -> str:
    """Return a name that other machines do not have. The host name alone is often a default."""
    try:
        return f"{socket.gethostname()}/{Path('/etc/machine-id').read_bytes().hex()}"
    except OSError:
        return socket.gethostname()


class AttestThread:
    """Calls `Attester.follow` until `close`, and reconnects after a fault.

    `since_s` returns the time of the oldest coin to cover, if any. `report` gets a line for the log, from this
    thread: the progress of a long catching up, and each change between attesting and silence.
    """

    def __init__(
        self,
        attester: Attester,
        connect: Callable[[], Source],
        report: Callable[[str], None],
        since_s: Callable[[], int | None] = lambda: None,
    ) -> None:
        self._attester, self._connect, self._report, self._since_s = attester, connect, report, since_s
        self._reported = ""
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._run, name="attester", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stop the thread. Safe to call twice."""
        self._closing.set()
        self._thread.join(2)

    def _run(self) -> None:
        while not self._closing.is_set():
            try:
                with closing(self._connect()) as source:
                    while not self._closing.is_set():
                        self._follow(source)
                        self._closing.wait(POLL_INTERVAL_S)
            except Exception as fault:  # if the thread died, the oracle would be silent until a restart
                is_known = isinstance(fault, ChainFault | ClusterError)
                unexpected = f"unexpected error while reading the chain ({type(fault).__name__})"
                self._attester.fail(str(fault) if is_known else unexpected)
                self._report_state()
                self._closing.wait(_RETRY_S)

    def _follow(self, source: Source) -> None:
        due_s = time.monotonic() + _PROGRESS_EVERY_S
        with closing(self._attester.follow(source, system_clock(), self._since_s())) as steps:
            for height, tip in steps:
                if self._closing.is_set():
                    return
                if time.monotonic() >= due_s:
                    due_s = time.monotonic() + _PROGRESS_EVERY_S
                    self._say(f"catching up: at block {height} of {tip}")
        self._report_state()

    def _report_state(self) -> None:
        first, silence = self._attester.heights.start, self._attester.silence(system_clock())
        attesting = f"attesting blocks from {first} on; it cannot prove coins that are older"
        self._say(f"attesting nothing: {silence}" if silence else attesting)

    def _say(self, line: str) -> None:
        if line != self._reported and not self._closing.is_set():
            self._reported = line
            self._report(line)
