"""Remembers across restarts since when a channel has not been ready."""

from __future__ import annotations

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.protocol.ability import BRIEF_S
from cluster.protocol.requests.channel_results import ChannelCondition
from lightning.values import Value

STEADY_MS = 120_000
"""How long a stuck channel must be ready to count as mended. Many are ready briefly after each reconnection."""

_OWN_CLOCK = (ChannelCondition.OPENING, ChannelCondition.CLOSING, ChannelCondition.ENDED)
_MAX_U32 = 2**32 - 1


class _Since(Value, frozen=True):
    """The start of a wait, on the wall clock. All conditions of an open channel share the `kind` ""."""

    kind: str
    at_ms: int
    height: int


class Timeline:
    """The past of one wallet's channels. A brief wait is not stored, so a peer cannot fill the disk by reconnecting."""

    def __init__(self, wallet: WalletParts, shelf: str) -> None:
        self._wallet = wallet
        self._stored = wallet.shelves.add(shelf, _Since)
        self._brief: dict[bytes, _Since] = {}
        self._ready_at_ms: dict[bytes, int] = {}

    def follow(self, key: bytes, condition: ChannelCondition) -> None:
        """Take note of a channel's condition now."""
        if condition is ChannelCondition.READY:
            self._end_wait(key)
        else:
            self._wait(key, condition.value if condition in _OWN_CLOCK else "")

    def tidy(self) -> None:
        """Forget the channels that have left the log."""
        state = self._wallet.records.state
        if gone := [key for key in self._stored.open if state.channel(key) is None]:
            self._stored.drop(*gone)
        self._brief = {key: since for key, since in self._brief.items() if state.channel(key)}

    def waited(self, channel_id: bytes) -> tuple[int, int]:
        """Return for how many seconds and blocks a channel has not been ready."""
        since = self._brief.get(channel_id) or self._stored.open.get(channel_id)
        if since is None:
            return 0, 0
        seconds = (self._wallet.context.turn.now.wall_ms - since.at_ms) // 1_000
        blocks = self._wallet.members.tip() - since.height if since.height else 0
        return min(max(0, seconds), _MAX_U32), max(0, blocks)

    def _wait(self, key: bytes, kind: str) -> None:
        now_ms, tip = self._wallet.context.turn.now.wall_ms, self._wallet.members.tip()
        self._ready_at_ms.pop(key, None)
        since = self._brief.get(key) or self._stored.open.get(key)
        if since is None or since.kind != kind:
            since = self._brief[key] = _Since(kind, now_ms, tip)
        elif tip and not since.height:
            since = self._brief[key] = _Since(kind, since.at_ms, tip)
        if key in self._brief and (now_ms - since.at_ms >= 1_000 * BRIEF_S or tip > since.height):
            self._stored.put(self._brief.pop(key), key, is_open=True)

    def _end_wait(self, key: bytes) -> None:
        self._brief.pop(key, None)
        if (since := self._stored.open.get(key)) is None:
            return
        now_ms = self._wallet.context.now_ms
        if since.kind or now_ms - self._ready_at_ms.setdefault(key, now_ms) >= STEADY_MS:
            self._stored.drop(key)
            self._ready_at_ms.pop(key, None)
