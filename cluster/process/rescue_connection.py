"""A recovery-only coordinator at work: it listens where the nodes dial, until the rescue is signed or time is over."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from types import TracebackType
from typing import Self

from cluster.coordinator.job import State
from cluster.coordinator.rescue import RescueCoordinator
from cluster.devices.client_views import NodeView, SigningView
from cluster.keys.seed import Keys
from cluster.messages.kinds import NO_ID
from cluster.process.driver import Driver, system_clock
from cluster.records.log import Record
from cluster.requests.subject import Subject
from cluster.roster.roster import Roster, digest
from cluster.transport import CoordinatorEndpoint, CoordinatorLinks
from cluster.wallets.wallet import Wallet

__all__ = ["RescueConnection"]

AFTERWARDS_S = 4.0
"""How long it stays once the rescue is signed, so that everyone who said yes hears of it."""


class _NoMemory:
    """What it would remember, it can ask for again."""

    def append(self, records: Sequence[Record]) -> None:
        del records


class RescueConnection:
    """One rescue, and the nodes and people who dial in."""

    def __init__(self, roster_exact: bytes, roster: Roster, wallet: Wallet, keys: Keys, listen: str) -> None:
        """Begin to listen; ConfigError or PeerError when that cannot be."""
        self.machine = RescueCoordinator(
            roster=roster,
            roster_digest=digest(roster_exact),
            identity=keys.identity(),
            boot_id=os.urandom(16),
            wallet=wallet,
        )
        self._roster = roster
        connecting = (*roster.nodes, *roster.people)
        self._endpoint = CoordinatorEndpoint(
            listen, keys.transport().secret, {one.transport: one.name for one in connecting}
        )
        links = CoordinatorLinks(self._endpoint, {one.identity: one.transport for one in connecting})
        self._driver = Driver(self.machine, _NoMemory(), links)
        self.nodes: dict[bytes, NodeView] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._endpoint.close()

    @property
    def where(self) -> str:
        """Where it listens."""
        return self._endpoint.address

    def ask(self, psbt: bytes, life_ms: int) -> Subject:
        """Ask for the rescue; BadRequest when the PSBT makes no sense."""
        subject, step = self.machine.ask(psbt, system_clock(), os.urandom(32), life_ms=life_ms)
        self._driver.do(lambda now, entropy: step)
        return subject

    def wait(self, look: Callable[[], None], timeout_s: float) -> bool:
        """Gather until the rescue has ended, or the time is over; whether it has. `look` is called after each turn."""
        started = time.monotonic()

        def over() -> bool:
            self._see()
            look()
            return self.state != State.OPEN or time.monotonic() - started > timeout_s

        if self._driver.run(until=over):
            raise KeyboardInterrupt
        if self.state == State.FINAL and self.machine.people.busy:
            leaves_at = time.monotonic() + AFTERWARDS_S
            self._driver.run(until=lambda: time.monotonic() > leaves_at)
        return self.state != State.OPEN

    def tell(self, view: SigningView) -> None:
        """Tell the asker how it ended; the asker verifies what was signed as a client does."""
        job, view.state = self.machine.job, self.state
        if job is not None and job.parts:
            view.receive_parts(job.parts)
        if job is not None and job.final is not None:
            view.receive_final(job.final)

    @property
    def state(self) -> str:
        """How it stands: `open`, `cosigning`, `final`, `refused`, `expired` or `closed`."""
        job = self.machine.job
        return State.OPEN if job is None else job.state

    def _see(self) -> None:
        job = self.machine.signing.jobs.whole.get(self.machine.request_id)
        if self.machine.request_id == NO_ID or job is None:
            return
        for node in job.nodes:
            said = job.verdicts.get(node)
            reach = "misbehaved" if node in job.culprits else self.machine.reach(node, system_clock())
            self.nodes[node] = NodeView(reach, *(said if said is not None else (None, None)))
