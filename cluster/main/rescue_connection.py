"""Runs a temporary coordinator for one rescue (emergency sweep of all funds), until it is signed or times out."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Self

from cluster.coordinator.awaited import peer_verdicts
from cluster.coordinator.rescue import RescueCoordinator
from cluster.coordinator.signing.job import State
from cluster.devices.client_views import NodeView, SigningView
from cluster.io.transport import BothLinks, CoordinatorEndpoint, CoordinatorLinks, Links
from cluster.main.coordinator_features import COORDINATOR_FEATURES
from cluster.process.driver import Driver, system_clock
from cluster.protocol.keys.seed import Keys
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.log import Record
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.backup import Backup
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:
    from cluster.features.phone.gateway.address import GatewayAddress
    from cluster.features.phone.gateway.rescue import RescueGateway

__all__ = ["RescueConnection"]

RESCUE_LINGER_S = 4.0
"""How long to keep running after the emergency sweep is signed, so that every approver and phone learns the outcome."""


class _NoMemory:
    """A store that discards records. After a restart, a temporary coordinator simply requests the signatures again."""

    def append(self, records: Sequence[Record]) -> None:
        del records


class RescueConnection:
    """A temporary coordinator for one rescue (emergency sweep of all funds), to which nodes and approvers connect."""

    def __init__(self, backup: Backup, roster: Roster, wallet: Wallet, keys: Keys, listen: str) -> None:
        """Start listening at `listen`. Raise ConfigError or PeerError on failure."""
        self.machine = RescueCoordinator(
            roster=roster,
            roster_digest=digest(backup.roster),
            identity=keys.identity(),
            boot_id=os.urandom(16),
            wallet=wallet,
            features=COORDINATOR_FEATURES,
            links=backup.links,
        )
        connecting = (*roster.nodes, *roster.people)
        self._endpoint = CoordinatorEndpoint(
            listen, keys.transport().secret, {peer.transport: peer.name for peer in connecting}
        )
        self._gateway: RescueGateway | None = None
        self._rescuer = keys.identity().public
        self._driver = self._new_driver()
        self.nodes: dict[bytes, NodeView] = {}
        self.subject: Subject | None = None
        """The request, for the shares that sign it."""

    def open_gateway(self, addresses: Sequence[GatewayAddress]) -> None:
        """Let phones connect too. Call this before `ask`. Raise ConfigError if the gateway cannot listen."""
        from cluster.features.phone.gateway.rescue import RescueGateway

        self._gateway = RescueGateway(
            addresses, self._rescuer, self.machine.roster, self.machine.roster_store.history
        )
        self._driver = self._new_driver()

    def _new_driver(self) -> Driver:
        connecting = (*self.machine.roster.nodes, *self.machine.roster.people)
        links: Links = CoordinatorLinks(
            self._endpoint, {peer.identity: peer.transport for peer in connecting}
        )
        if self._gateway is not None:
            links = BothLinks(self._gateway.connections, links)
        return Driver(self.machine, _NoMemory(), links)

    def _go_on_with(self, successor: RescueCoordinator) -> None:
        """Admit the nodes of a later epoch, and ask them for the same sweep."""
        old, new = ({*machine.roster.nodes, *machine.roster.people} for machine in (self.machine, successor))
        for peer in old - new:
            self._endpoint.revoke(peer.transport)
        for peer in new - old:
            self._endpoint.allow(peer.transport, peer.name)
        if self._gateway is not None:
            self._gateway.admit(successor.roster, successor.roster_store.history)
        self.machine = successor
        self._driver = self._new_driver()
        self.nodes.clear()
        self.subject, step = successor.ask_again(system_clock(), os.urandom(32))
        self._driver.do(lambda now, entropy: step)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._endpoint.close()
        if self._gateway is not None:
            self._gateway.close()

    @property
    def where(self) -> str:
        """The address at which this coordinator listens."""
        return self._endpoint.address

    def ask(self, psbt: bytes, life_ms: int) -> Subject:
        """Request signatures for the emergency sweep's PSBT. Raise BadRequest if the PSBT is invalid."""
        subject, step = self.machine.ask(psbt, system_clock(), os.urandom(32), life_ms=life_ms)
        self._driver.do(lambda now, entropy: step)
        self.subject = subject
        return subject

    def wait(self, look: Callable[[], None], timeout_s: float) -> bool:
        """Wait for the sweep's signing to end, calling `look` repeatedly. Return False after `timeout_s` seconds."""
        started = time.monotonic()
        successor: RescueCoordinator | None = None

        def over() -> bool:
            nonlocal successor
            self._update_nodes()
            self._show_verdicts()
            look()
            if time.monotonic() - started > timeout_s or self.state == State.FINAL:
                return True
            successor = self.machine.successor(os.urandom(16))
            return successor is not None or self.state != State.OPEN

        while True:
            if self._driver.run(until=over):
                raise KeyboardInterrupt
            if successor is None:
                break
            self._go_on_with(successor)
            successor = None
        has_phones = self._gateway is not None and self._gateway.connections.present()
        if self.state == State.FINAL and (self.machine.people.busy or has_phones):
            leaves_at = time.monotonic() + RESCUE_LINGER_S
            self._driver.run(until=lambda: time.monotonic() > leaves_at)
        return self.state != State.OPEN

    def tell(self, view: SigningView) -> None:
        """Pass the emergency sweep's status and signatures to `view`, which verifies the signatures."""
        job, view.state = self.machine.job, self.state
        if job is not None and job.parts:
            view.receive_parts(job.parts)
        if job is not None and job.final is not None:
            view.receive_final(job.final)

    @property
    def state(self) -> str:
        """The state of the sweep's signing request: `open`, `cosigning`, `final`, `refused`, `expired` or `closed`."""
        job = self.machine.job
        return State.OPEN if job is None else job.state

    def _show_verdicts(self) -> None:
        if self._gateway is not None:
            for phone in self._gateway.connections.present():
                self._gateway.connections.show(phone, peer_verdicts(self.machine, phone))

    def _update_nodes(self) -> None:
        job = self.machine.signing.jobs.whole.get(self.machine.request_id)
        if self.machine.request_id == NO_ID or job is None:
            return
        for node in job.nodes:
            verdict = job.verdicts.get(node)
            reach = "misbehaved" if node in job.culprits else self.machine.reach(node, system_clock())
            self.nodes[node] = NodeView(reach, *(verdict if verdict is not None else (None, None)))
