"""Runs a standalone oracle: the attester's thread, the public socket and the control socket."""

from __future__ import annotations

import os
import select
import signal
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial

import zmq
from msgspec import Struct

from cluster.errors import UsageError
from cluster.features.oracles.process.attest_thread import AttestThread, backend_tags
from cluster.features.oracles.process.attester import Attester
from cluster.features.oracles.process.server import OracleServer
from cluster.features.oracles.process.settings import OracleSettings, store_settings
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.process.control_socket import ControlServer, Request
from cluster.process.driver import system_clock
from curve import SecretScalar, blind

_POLL_MS = 250


class StandaloneStatus(Struct, frozen=True):
    """The state of a standalone oracle.

    `silent` is why it attests nothing, or "". `first` and `height` are its oldest and newest block, and `answered`
    counts the queries that it has answered since it started.
    """

    role: str
    network: str
    key: str
    listen: str
    silent: str
    first: int | None
    height: int | None
    answered: int


def serve_oracle(
    datadir: DataDir,
    settings: OracleSettings,
    secret: SecretScalar,
    on_ready: Callable[[str], None],
    report: Callable[[str], None],
) -> int:
    """Run the oracle until SIGTERM or SIGINT, and return that signal's number.

    The caller holds the lock of `datadir`. `on_ready` gets the address at which the oracle listens, and `report`
    gets lines for the log, from any thread.
    """
    blind(os.urandom(32))
    network, signals = datadir.network, list[int]()
    attester = Attester(
        datadir.oracle_file, network, secret, settings.first, backend_tags(settings.chain, network)
    )
    connect = partial(connect_backends, datadir.headers_file, network, settings.chain, settings.socks)
    with ExitStack() as stack:
        for number in (signal.SIGTERM, signal.SIGINT):
            previous = signal.signal(number, lambda number, frame: signals.append(number))
            stack.callback(signal.signal, number, previous)
        # Closed last, because `assent stop` takes that for the end of the process.
        control = ControlServer(
            datadir.control_socket, lambda request: _status(request, network, attester, server)
        )
        stack.callback(control.close)
        server = stack.enter_context(closing(OracleServer(settings.listen, attester, system_clock)))
        on_ready(server.address)
        stack.callback(AttestThread(attester, connect, report).close)
        while not signals:
            _wait(server, control)
            server.serve()
            control.service()
            if settings.first is None and attester.heights:  # so that it outlasts a deleted database
                settings = replace(settings, first=attester.heights.start)
                store_settings(datadir, settings)
    return signals[0]


def _wait(server: OracleServer, control: ControlServer) -> None:
    poller = zmq.Poller()
    poller.register(server.socket, zmq.POLLIN)
    for descriptor, flags in control.pollables():
        poller.register(descriptor, zmq.POLLIN if flags == select.POLLIN else zmq.POLLOUT)
    poller.poll(_POLL_MS)


def _status(request: Request, network: str, attester: Attester, server: OracleServer) -> StandaloneStatus:
    if request.get("do") != "status":
        raise UsageError("this is an oracle, which has no wallet", code="wrong-role")
    heights = attester.heights
    return StandaloneStatus(
        "oracle",
        network,
        attester.key.hex(),
        server.address,
        attester.silence(system_clock()),
        heights[0] if heights else None,
        heights[-1] if heights else None,
        server.answered,
    )
