"""What a running node and a running coordinator have in common: how they begin, answer their owner, and go on."""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import to_builtins

from cluster.errors import ConfigError, StateError
from cluster.process.control_socket import ControlServer, Reply
from cluster.process.driver import Driver, NoTranscript, Transcript, system_clock
from cluster.process.party import Party
from cluster.requests.request_store import HasQuota
from cluster.storage.transcript_file import TranscriptFile
from cluster.wallets.wallet import Wallet
from taproot import BackendMissing, require_c_backend

if TYPE_CHECKING:
    from cluster.admin.node_handler import Handler

__all__ = [
    "Ready",
    "Serving",
    "answers",
    "check_backend",
    "first_of",
    "looking_ahead",
    "run_until_stopped",
    "sensible_records",
    "set_quota",
    "transcript_at",
]

ADDRESSES_AT_ONCE = 20
"""How many addresses are derived between two looks at the connections: about a millisecond's work."""

GC_THRESHOLD = 20_000
"""How many more objects there may be before the garbage collector looks at the young ones."""


@dataclass(frozen=True, slots=True)
class Ready:
    """Everything is up: who this is, and where it listens or whom it dials."""

    role: str
    name: str
    network: str
    where: tuple[str, ...]
    has_policy: bool = False


Serving = Callable[[Ready], None]
"""Called once, when everything is up."""


def check_backend() -> None:
    """Raises ConfigError unless the Bitcoin library runs on its C back end: nothing is signed without."""
    try:
        require_c_backend()
    except BackendMissing as missing:
        raise ConfigError(str(missing)) from None


def run_until_stopped(driver: Driver, control: ControlServer, up: Callable[[], None]) -> int:
    """Say that everything is up, and go on until a signal: its number, or 0; the owner's commands come by `control`."""
    signal.signal(signal.SIGTERM, driver.on_signal)  # it may come as soon as `up` has spoken
    with closing(control):
        up()
        _settle()
        number = driver.run(control)
        # Both `assent stop` and `assent run` say it, and the second must not kill a process that is tidying up.
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        return number


def answers(
    driver: Driver,
    handler: Handler,
    links: Callable[[], dict[str, object]],
    others: Mapping[str, Callable[[Mapping[str, object]], Reply]],
) -> Callable[[Mapping[str, object]], Reply]:
    """What the control socket calls: the desk answers, and its step goes the way of all steps before the reply."""

    def handle(request: Mapping[str, object]) -> Reply:
        other = others.get(str(request.get("do")))
        if other is not None:
            return other(request)
        reply, step = handler.handle(request, system_clock(), os.urandom(32))
        if step is not None:
            done = step
            driver.do(lambda now, entropy: done)
        return {**to_builtins(reply), **links()} if request.get("do") == "status" else reply

    return handle


@contextmanager
def sensible_records(party: Party) -> Iterator[None]:
    """While a machine reads its records: what makes no sense there becomes one line that names the database."""
    try:
        yield
    except ValueError as error:
        raise StateError(f"{party.datadir.database}: a record makes no sense ({error})") from None


def set_quota(request_store: HasQuota, party: Party) -> None:
    """What its owner lets one client have open, if that is said."""
    if party.config.open_requests:
        request_store.quota = replace(request_store.quota, open=party.config.open_requests)


def transcript_at(path: Path | None, me: bytes, stack: ExitStack) -> Transcript:
    """Where the letters go, if anywhere."""
    if path is None:
        return NoTranscript()
    file = TranscriptFile(path, me)
    stack.callback(file.close)
    return file


def _settle() -> None:
    """Let the garbage collector pass over what stays to the end: modules, tables, records read at the start."""
    gc.freeze()
    gc.set_threshold(GC_THRESHOLD)


def looking_ahead(wallets: Mapping[bytes, Wallet]) -> Callable[[], bool]:
    """Derives addresses a few at a time, so that no request waits until all of them are."""

    def look() -> bool:
        return any(
            wallet.public.look_ahead(
                ADDRESSES_AT_ONCE, next_receive=wallet.next_receive, next_change=wallet.next_change
            )
            for wallet in wallets.values()
        )

    return look


def first_of(*acts: Callable[[], bool]) -> Callable[[], bool]:
    """Does the first of these that has anything to do."""
    return lambda: any(act() for act in acts)
