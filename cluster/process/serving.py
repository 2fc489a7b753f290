"""Start-up, control socket handling and idle work shared by a running node and a running coordinator."""

from __future__ import annotations

import gc
import os
import signal
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING

from msgspec import to_builtins

from cluster.errors import ConfigError, StateError
from cluster.process.control_socket import ControlServer, Reply
from cluster.process.driver import Driver, NoTranscript, Transcript, system_clock
from cluster.process.party import Party
from cluster.protocol.requests.request_store import HasQuota
from cluster.protocol.wallets.wallet import Wallet
from taproot import BackendMissing, require_c_backend

if TYPE_CHECKING:
    from cluster.admin.control.verbs import VerbTable
    from cluster.protocol.machine.parts import Guard

__all__ = [
    "Assembled",
    "Ready",
    "Serving",
    "answers",
    "check_backend",
    "first_of",
    "address_lookahead",
    "run_until_stopped",
    "checked_replay",
    "set_quota",
    "transcript_at",
]

ADDRESSES_AT_ONCE = 20
"""The number of addresses derived between two polls of the connections, about a millisecond of work."""

LAST_MESSAGES_S = 0.1
"""How long connections stay open after a change of the roster, since closing them drops unsent messages."""

GC_THRESHOLD = 20_000
"""The number of net allocations that triggers a garbage collection of the youngest generation."""


@dataclass(frozen=True, slots=True)
class Ready:
    """The details of a process that has just started. `where` lists the addresses it listens at or connects to."""

    role: str
    name: str
    network: str
    where: tuple[str, ...]
    has_policy: bool = False


Serving = Callable[[Ready], None]
"""A callback that is called once, when start-up is complete."""


def check_backend() -> None:
    """Raise ConfigError unless the Bitcoin library uses its C backend, which signing requires."""
    try:
        require_c_backend()
    except BackendMissing as missing:
        raise ConfigError(str(missing)) from None


@dataclass(frozen=True, slots=True)
class Assembled:
    """A node or coordinator that is ready to run with one roster. `is_outdated()` turns True when that changes."""

    driver: Driver
    handler: Callable[[Mapping[str, object]], Reply]
    ready: Ready
    is_outdated: Callable[[], bool]


def run_until_stopped(party: Party, assemble: Callable[[ExitStack], Assembled], on_ready: Serving) -> int:
    """Report readiness, then serve peers and the control socket until stopped. Return the signal number, or 0.

    After a change of the roster, the machine and all its connections are closed and assembled again from the
    records, so that nothing of a removed party remains. Only the control socket stays open.
    """
    with ExitStack() as outer:
        stack = outer.enter_context(ExitStack())
        running = assemble(stack)
        signals: list[int] = []

        def on_signal(number: int, frame: FrameType | None) -> None:
            signals.append(number)

        signal.signal(signal.SIGTERM, on_signal)  # SIGTERM may arrive as soon as readiness is reported
        control = ControlServer(party.datadir.control_socket, lambda request: running.handler(request))  # noqa: PLW0108
        outer.callback(control.close)
        on_ready(running.ready)
        _tune_gc()
        while True:
            number = running.driver.run(control, lambda: bool(signals) or running.is_outdated())  # noqa: B023
            if number or signals or not running.is_outdated():
                # Both `assent stop` and `assent run` send SIGTERM, and the second must not interrupt the shutdown.
                signal.signal(signal.SIGTERM, signal.SIG_IGN)
                return number or next(iter(signals), 0)
            time.sleep(LAST_MESSAGES_S)
            stack.close()
            party.load_roster()
            running = assemble(stack)


def answers(
    driver: Driver, verbs: VerbTable, links: Callable[[], dict[str, object]], guard: Guard
) -> Callable[[Mapping[str, object]], Reply]:
    """Build the function that answers control socket requests. It stores any resulting records before replying."""

    def handle(request: Mapping[str, object]) -> Reply:
        with guard():
            reply, step = verbs.handle(request, system_clock(), os.urandom(32))
        if step is not None:
            done = step
            driver.do(lambda now, entropy: done)
        return {**to_builtins(reply), **links()} if request.get("do") == "status" else reply

    return handle


@contextmanager
def checked_replay(party: Party) -> Iterator[None]:
    """Turn a ValueError raised while stored records are replayed into a StateError that names the database."""
    try:
        yield
    except ValueError as error:
        raise StateError(
            f"{party.datadir.database}: invalid record ({error})", code="invalid-record"
        ) from None


def set_quota(request_store: HasQuota, party: Party) -> None:
    """Apply `open_requests` from config.yaml, if set: the most requests that one client may have pending."""
    if party.config.open_requests:
        request_store.quota = replace(request_store.quota, open=party.config.open_requests)


def transcript_at(path: Path | None, me: bytes, stack: ExitStack) -> Transcript:
    """Open the optional file that logs every message sent and received. With no `path`, nothing is logged."""
    if path is None:
        return NoTranscript()
    from cluster.io.storage.transcript_file import TranscriptFile

    file = TranscriptFile(path, me)
    stack.callback(file.close)
    return file


def _tune_gc() -> None:
    """Exclude long-lived objects (modules, replayed records) from garbage collection, and collect less often."""
    gc.freeze()
    gc.set_threshold(GC_THRESHOLD)


def address_lookahead(wallets: Mapping[bytes, Wallet]) -> Callable[[], bool]:
    """Return a function that precomputes a few wallet addresses per call, so that signing need not derive them."""

    def look() -> bool:
        return any(
            wallet.public.look_ahead(
                ADDRESSES_AT_ONCE, next_receive=wallet.next_receive, next_change=wallet.next_change
            )
            for wallet in wallets.values()
        )

    return look


def first_of(*acts: Callable[[], bool]) -> Callable[[], bool]:
    """Combine background tasks into one function, which runs them in order until one returns True (did work)."""
    return lambda: any(act() for act in acts)
