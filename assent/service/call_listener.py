"""Keeps the wallet service connected to the coordinators on other machines, so that they can pass it devices' calls.

The connection of `OpenRequests` cannot do that: it is open only during requests, and waits for the client's lock.
"""

from __future__ import annotations

import os
import re
import socket
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from threading import Event, Thread

import zmq

from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import file_stamp
from assent._client.keeping import uses_store
from assent._client.members.known import is_served
from assent._client.members.roster_stores import catch_up, node_beside
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.device_access import coordinator_beside, record_gateway_access
from assent.events import Progress
from cluster.devices.call_taker import CallTaker, TakenCall
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import NodeEndpoint, NodeLinks
from cluster.process.clock import system_clock
from cluster.process.party import Party, opened, own_identity_beside
from cluster.process.service_replies import reply_of
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.messages.wallet_relay import ServiceOffer
from cluster.protocol.roster.roster import CoordinatorEntry, Roster

__all__ = ["CallListener"]

_DIALLING_MS = 500
_RESTING_MS = 5_000
_LONGEST_RETRY_S = 60.0
_CATCH_UP_EVERY_S = 10.0


class CallListener:
    """Takes calls in a thread of its own, until it is closed."""

    def __init__(
        self,
        progress: Progress,
        datadir: DataDir,
        keys: Keys,
        roster: Callable[[], Roster | None],
        submit: Callable[[bytes], Future[bytes]],
    ) -> None:
        """`roster()` is the client's newest roster. `submit` queues a request, and returns its future answer."""
        self._progress, self._datadir, self._keys = progress, datadir, keys
        self._roster, self._submit = roster, submit
        self._taker: CallTaker | None = None
        self._settings: object = None
        self._gateway_settings: object = None
        self._endpoints: dict[bytes, NodeEndpoint] = {}
        self._addresses: dict[bytes, tuple[CoordinatorEntry, str]] = {}
        self._handshakes: dict[bytes, int] = {}
        self._finished = SimpleQueue[tuple[TakenCall, Future[bytes]]]()
        self._reader, self._writer = socket.socketpair()
        self._reader.setblocking(False)
        self._writer.setblocking(False)
        self._closed = Event()
        self._catch_up_at = 0.0
        Thread(target=self._run, name="calls", daemon=True).start()

    def close(self) -> None:
        """Send nothing more, and drop the connections. This does not wait."""
        self._closed.set()
        self._wake()

    def _wake(self) -> None:
        with suppress(OSError):  # it is readable already, or closed
            self._writer.send(b"\0")

    def _run(self) -> None:
        retry = Retry(_LONGEST_RETRY_S)
        while not self._closed.is_set():
            try:
                self._follow_settings()
                if self._taker is not None:
                    self._follow_gateway()
                    self._exchange(self._taker)
                self._wait()
            except Exception as error:
                retry.postpone()
                with suppress(OSError):  # a log that cannot be written must not end the thread
                    retry.report(self._progress, ServiceTrouble.of("devices' calls", error))
                self._closed.wait(retry.due_at - time.monotonic())
        NodeLinks(self._endpoints).close()
        self._reader.close()
        self._writer.close()

    def _follow_settings(self) -> None:
        settings = self._roster(), file_stamp(self._datadir.config_file)
        if settings == self._settings:
            return
        with opened(self._datadir, "client") as party:
            if party.roster is not None and not party.is_viewer:
                self._taker = self._taker or CallTaker(
                    party.roster,
                    party.roster_digest,
                    self._keys.identity(),
                    os.urandom(16),
                    _offer_of(party),
                )
                self._taker.roster = party.roster
                self._connect(party.coordinators, party.config.socks)
                self._taker.keep_only(self._endpoints)
        self._settings = settings

    def _follow_gateway(self) -> None:
        """Store `door.payers` whenever it changes, since a standby has only the log."""
        if (coordinator := coordinator_beside(self._datadir)) is None:
            return
        settings = self._roster(), file_stamp(coordinator.config_file)
        if settings == self._gateway_settings:
            return
        try:
            read_config(coordinator)
        except ClusterError as error:  # devices can still read the wallet
            self._progress(ServiceTrouble.of("the gateway's payers", error))
        else:
            with opened(self._datadir, "client") as party:
                record_gateway_access(party)
        self._gateway_settings = settings

    def _connect(self, entries: tuple[CoordinatorEntry, ...], socks: str) -> None:
        # With a store, the coordinator on this machine needs the offer too, to rank it above an old writer's.
        beside = None if uses_store(self._datadir) else coordinator_beside(self._datadir)
        local = b"" if beside is None else own_identity_beside(beside.database)
        wanted = {entry.identity: (entry, socks) for entry in entries if entry.identity != local}
        for key in [key for key in self._endpoints if wanted.get(key) != self._addresses[key]]:
            self._endpoints.pop(key).close()
        self._addresses = wanted
        secret = self._keys.transport().secret
        for key in wanted.keys() - self._endpoints.keys():
            entry, _ = wanted[key]
            self._endpoints[key] = NodeEndpoint(entry.endpoint, entry.transport, secret, socks=socks)
            self._handshakes[key] = 0

    def _exchange(self, taker: CallTaker) -> None:
        arrived = NodeLinks(self._endpoints).receive()
        for key, endpoint in self._endpoints.items():
            if endpoint.handshakes != self._handshakes[key]:
                self._handshakes[key] = endpoint.handshakes
                taker.connected(key)
        for message in arrived:
            self._do(partial(taker.receive, message.sender, message.letter, message.signature))
        for call in taker.take_new():
            self._submit(call.request).add_done_callback(partial(self._note_finished, call))
        while not self._finished.empty():
            call, future = self._finished.get()
            self._do(partial(taker.finish, call, reply_of(future.result)))
        self._do(taker.tick)
        if taker.may_lack_links and time.monotonic() >= self._catch_up_at:
            taker.may_lack_links = False
            self._catch_up_at = time.monotonic() + _CATCH_UP_EVERY_S
            Thread(target=self._catch_up, daemon=True).start()

    def _note_finished(self, call: TakenCall, future: Future[bytes]) -> None:
        self._finished.put((call, future))
        self._wake()

    def _do(self, act: Callable[[Now, bytes], Step]) -> None:
        """Send a step's messages. None is held for a coordinator that is away, since the device tries another."""
        for outgoing in act(system_clock(), os.urandom(32)).send:
            if not self._closed.is_set() and (endpoint := self._endpoints.get(outgoing.addressee)):
                endpoint.send(outgoing.letter, outgoing.signature)

    def _wait(self) -> None:
        poller = zmq.Poller()
        poller.register(self._reader.fileno(), zmq.POLLIN)
        for pollable in NodeLinks(self._endpoints).pollables():
            poller.register(pollable, zmq.POLLIN)
        endpoints = self._endpoints.items()
        is_whole = all(
            link.connected() and link.handshakes == self._handshakes[key] for key, link in endpoints
        )
        poller.poll(_RESTING_MS if is_whole else _DIALLING_MS)
        with suppress(BlockingIOError):
            self._reader.recv(4096)

    def _catch_up(self) -> None:
        """Fetch the changes of members, unless a node beside the client supplies them."""
        with suppress(ClusterError):  # `MemberFollower` asks again, and reports what fails
            if (node := node_beside(self._datadir)) is None or not is_served(node):
                with opened(self._datadir, "client") as party:
                    catch_up(ClientSession(self._progress, party, self._keys, wallets_of_client(party)))


def _offer_of(party: Party) -> ServiceOffer:
    writers = sum(record.kind == "writer" for record in party.standing)
    node = node_beside(party.datadir)
    host = read_config(node).name if node else re.sub(r"[^A-Za-z0-9._-]", "", socket.gethostname())[:64]
    return ServiceOffer(writers, system_clock().wall_ms, host if node or writers > 1 else "")
