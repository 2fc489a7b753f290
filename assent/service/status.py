"""What the wallet service knows of its own state, for `assent health` and the metrics."""

from __future__ import annotations

import time
from collections.abc import Iterable

from msgspec.structs import replace

from assent._device.monitoring.service_status import FollowedWallet, ServiceStatus
from assent._device.problems import ProblemCode
from assent.events import Event, Progress
from assent.service.events import (
    ChainChecked,
    ChannelsChecked,
    ChannelsFollowed,
    HoldChecked,
    LoopOutsChecked,
)
from cluster.admin.control.channel_replies import ChannelFinding, ChannelHealth

__all__ = ["StatusBoard"]

_LONGEST_START_CHECK_S = 15.0
"""Addresses and channels need no chain backend, so they wait no longer than this for a slow one."""

_CHECKED_FOR_S = 120.0
"""How long figures about channels count. A check that works ends every 20 seconds, also without the host."""

_UNCHECKED = ChannelFinding(
    ProblemCode.CHANNELS_UNCHECKED.value,
    "warning",
    "the wallet service cannot check the channels",
    "run `assent channel list`, and read the service's log",
)


class StatusBoard:
    """Keeps the latest news of each wallet's thread. Only that thread writes its entry, so no lock is needed."""

    def __init__(self, progress: Progress) -> None:
        self._progress = progress
        self._wallets: dict[bytes, FollowedWallet] = {}
        self._channels: dict[str, tuple[float, ChannelHealth | None]] = {}
        self._holds: dict[bytes, HoldChecked] = {}
        self._loops: dict[str, tuple[ChannelFinding, ...]] = {}
        self._is_receiver = False
        self.start_check = StartCheck()

    def report(self, event: Event) -> None:
        """Note the result of a sync or of a check of channels, and pass any other event on."""
        if isinstance(event, ChannelsFollowed):
            self._channels.setdefault(event.wallet, (time.monotonic(), None))
            return
        if isinstance(event, ChannelsChecked):
            self._channels[event.health.wallet] = time.monotonic(), event.health
            self._is_receiver = event.is_receiver
            return
        if isinstance(event, LoopOutsChecked):
            self._loops[event.wallet] = event.findings
            return
        if isinstance(event, HoldChecked):
            self._holds[event.wallet_id] = event
            if event.has_looked:
                self.start_check.note_done(event.wallet_id)
            return
        if not isinstance(event, ChainChecked):
            self._progress(event)
            return
        tip_time = event.tip_time or self._of(event.wallet_id).tip_time
        self._wallets[event.wallet_id] = FollowedWallet(event.tip_time is not None, tip_time)

    def note_failure(self, wallet_id: bytes) -> None:
        """Note that an error ended the work on a wallet. Its next sync clears this."""
        self._wallets[wallet_id] = replace(self._of(wallet_id), is_failing=True)

    def forget(self, wallet_id: bytes) -> None:
        """Drop the news of a wallet that needs no more work."""
        self._wallets.pop(wallet_id, None)
        self._holds.pop(wallet_id, None)
        self.start_check.note_done(wallet_id)

    def status(self, followed: Iterable[bytes], *, has_coordinator: bool | None) -> ServiceStatus:
        """Return the reply to `status`, given the ids of the wallets that have a thread."""
        wallets = {wallet_id.hex(): self._of(wallet_id) for wallet_id in followed}
        holds = list(self._holds.values())
        if any(hold.lacks_coordinator for hold in holds):
            has_coordinator = False
        is_held = any(hold.is_held for hold in holds)
        return ServiceStatus(
            wallets, has_coordinator, self.channels(), is_held=is_held, is_receiver=self._is_receiver
        )

    def channels(self) -> tuple[ChannelHealth, ...]:
        """Return the latest figures of each channel wallet, or a warning in place of old ones."""
        oldest_s = time.monotonic() - _CHECKED_FOR_S
        figures = (
            self._with_loops(
                name, health if at_s >= oldest_s else ChannelHealth(name, 0, 0, 1, findings=(_UNCHECKED,))
            )
            for name, (at_s, health) in list(self._channels.items())
        )
        return tuple(health for health in figures if health is not None)

    def _with_loops(self, name: str, health: ChannelHealth | None) -> ChannelHealth | None:
        if not (found := dict.fromkeys(self._loops.get(name, ()) + self._loops.get("", ()))):
            return health
        health = health or ChannelHealth(name, 0, 0, 1)
        return replace(health, findings=(*health.findings, *found))

    def _of(self, wallet_id: bytes) -> FollowedWallet:
        return self._wallets.get(wallet_id, FollowedWallet())


class StartCheck:
    """Runs until every wallet has looked once, since what one of them finds holds them all."""

    def __init__(self) -> None:
        self._ends_at = time.monotonic() + _LONGEST_START_CHECK_S
        self._waiting: set[bytes] | None = None

    def expect(self, wallet_ids: Iterable[bytes]) -> None:
        """Name the wallets, before their threads start. Only the first call counts."""
        if self._waiting is None:
            self._waiting = set(wallet_ids)

    def note_done(self, wallet_id: bytes) -> None:
        """Note that a wallet has looked, or will not."""
        if self._waiting is not None:
            self._waiting.discard(wallet_id)

    def is_running(self) -> bool:
        """Return True while new addresses and the queue of payments through channels must wait."""
        return (self._waiting is None or bool(self._waiting)) and time.monotonic() < self._ends_at
