"""Finds the wallet service that a device's request is meant for, on this machine or another, and calls it."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from functools import partial
from queue import Empty, SimpleQueue

from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.remote_services import RemoteService
from cluster.errors import ClusterError, StateError, Waiting
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.clock import system_clock
from cluster.process.control_socket import control_call
from cluster.process.party import own_identity_beside
from cluster.process.service_replies import client_beside
from cluster.protocol.machine.pacing import transfer_ms
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES, WalletRelayReply
from cluster.protocol.requests.service.phone_requests import answering_keys, is_harmless, unknown_device

__all__ = ["ServiceRouter"]

ACKNOWLEDGE_S = 5.0
ANSWER_S = 50

OFFER_LOOKS, _LOOK_EVERY_S = 20, 0.1
"""How long a call waits for a service that is still connecting, as it is after each change of members."""


class ServiceRouter:
    """Calls wallet services for a coordinator. `call` blocks, so it runs in the thread of a device's request."""

    def __init__(
        self, coordinator: Coordinator, datadir: DataDir, in_loop: Callable[[Callable[[Turn], None]], None]
    ) -> None:
        """`in_loop` has the coordinator's event loop run a function."""
        self._roster = coordinator.roster
        self._remote = coordinator.remote_services
        self._datadir = datadir
        self._in_loop = in_loop

    def call(self, request: bytes) -> bytes:
        """Pass a device's signed request to the client that it names, and return the signed answer."""
        if len(request) > MAX_RELAYED_BYTES:
            raise unknown_device()
        clients = answering_keys(request, self._roster)
        try:
            return self._call(clients, request)
        except ClusterError as error:
            error.facts = {"service_host": next(filter(None, map(self._remote.hosts.get, clients)), "")}
            raise

    def _call(self, clients: list[bytes], request: bytes) -> bytes:
        failure: ClusterError = _not_running()
        for service in self._awaited_services(clients):
            try:
                return service(request)
            except Waiting:
                raise Waiting(
                    "the wallet is busy, syncing with the chain or waiting for its state store; try again later",
                    code="syncing",
                ) from None
            except StateError:
                pass
            except ClusterError as error:
                failure = error
            # The service may have stored a payment, which a second one would refuse as an unknown draft.
            if not is_harmless(request):
                break
        raise failure

    def _awaited_services(self, clients: list[bytes]) -> list[Callable[[bytes], bytes]]:
        for _ in range(OFFER_LOOKS):
            if services := list(self._services(clients)):
                return services
            time.sleep(_LOOK_EVERY_S)
        return []

    def _services(self, clients: list[bytes]) -> Iterator[Callable[[bytes], bytes]]:
        """Yield the services to try. One that runs elsewhere has taken over, which the local one may not know yet."""
        local = client_beside(self._datadir)
        identity = own_identity_beside(local.database)
        for client in clients:
            for service in self._remote.offered(client, system_clock().monotonic_ms):
                yield partial(self._call_remote, service)
            if client == identity:
                yield partial(self._call_beside, client, local)
        # The sandbox hides the files of a client that has no node. Its service refuses another client's calls itself.
        if not identity and exists(local.control_socket):
            yield partial(_call_local, local)

    def _call_beside(self, client: bytes, local: DataDir, request: bytes) -> bytes:
        answer = _call_local(local, request)
        self._remote.hosts.pop(client, None)  # it has taken the client back
        return answer

    def _call_remote(self, service: RemoteService, request: bytes) -> bytes:
        call_id = os.urandom(32)
        replies = SimpleQueue[WalletRelayReply]()
        self._in_loop(partial(self._remote.send, service, call_id, request, replies.put))
        reply = WalletRelayReply("no-service")
        try:
            reply = replies.get(timeout=ACKNOWLEDGE_S + transfer_ms(len(request)) / 1000)
            if reply.state == "forwarded":
                reply = replies.get(timeout=ANSWER_S)
        except Empty:
            self._in_loop(lambda turn: self._remote.give_up(call_id))
        match reply.state:
            case "answered":
                return reply.answer
            case "unreadable":
                raise unknown_device()
            case "no-service":
                raise _not_running()
            case _:
                raise Waiting("the wallet service is busy; try again", code="syncing")


def _call_local(client: DataDir, request: bytes) -> bytes:
    reply = control_call(client.control_socket, {"errand": request.hex()}, ANSWER_S)
    return bytes.fromhex(str(reply["answer"]))


def _not_running() -> StateError:
    return StateError(
        "the wallet service is not running; run `assent run` on its computer, "
        "or `assent client take-over` on a standby",
        code="not-running",
    )
