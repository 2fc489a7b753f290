"""Judges each of a member's events by the records before it.

It is written apart from `lightning.log.promises`, by which members decide, so that a bug in one shows in the other.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster.records.channel_payloads import PreimageOpened, Stored
from lightning.log.events import Acknowledged, Certified, CloseSigned, LockOpened
from lightning.log.mutual import is_quiet
from lightning.log.state import Channel, State


class Promised:
    """What one member had stored so far. `is_lost` is True while it may have lost records."""

    def __init__(self) -> None:
        self.state = State()
        self.last: Acknowledged | None = None
        self.is_lost = False
        self._opened: dict[bytes, int] = {}
        """By channel, the highest exit lock that it has opened."""
        self._nonces: dict[bytes, int] = {}
        self._closing: set[bytes] = set()

    @property
    def pending(self) -> Acknowledged | None:
        """The acknowledged entry on top of the certified state."""
        return self.last if self.last and self.last.entry.height > self.state.height else None

    def broken_by(self, event: Stored) -> Iterator[str]:
        """Yield each promise that the member's next event breaks."""
        if self.is_lost and isinstance(event, Acknowledged | LockOpened | CloseSigned):
            yield "promised something about channels although it may have lost records"
        match event:
            case Acknowledged():
                yield from self._acknowledged(event)
            case Certified() if event.state.height < self.state.height:
                yield f"went back from height {self.state.height} of the channel log to {event.state.height}"
            case LockOpened():
                yield from self._lock_opened(event)
            case CloseSigned():
                yield from self._close_signed(event.channel)
            case PreimageOpened() if self.state.accepted_for(event.payment_hash) is None:
                yield f"opened the preimage of invoice {event.payment_hash.hex()}, which the log had not accepted"
            case _:
                pass

    def add(self, event: Stored) -> None:
        """Note the member's next event."""
        match event:
            case Acknowledged():
                self.last = event
                self._nonces.update(event.nonces)
            case Certified():
                self.state = event.state
            case LockOpened(channel=channel):
                self._opened[channel.id] = max(_lock(channel), self._opened.get(channel.id, -1))
            case CloseSigned(channel=channel_id):
                self._closing.add(channel_id)
            case _:
                pass

    def _acknowledged(self, event: Acknowledged) -> Iterator[str]:
        height = event.entry.height
        if height != self.state.height + 1:
            yield f"acknowledged entry {height} while its certified state had height {self.state.height}"
        for channel in self.state.channels:
            has_opened = self._opened.get(channel.id, -1) >= max(_lock(channel), 0)
            if (has_opened or channel.id in self._closing) and channel.id not in event.ack.listed:
                deed = "opening its exit lock" if has_opened else "signing its close"
                yield f"vouched for channel {channel.id.hex()} in entry {height} after {deed}"
        for channel_id, lock in event.nonces:
            if lock <= self._nonces.get(channel_id, -1):
                yield f"made a second nonce for exit lock {lock} of channel {channel_id.hex()}"

    def _lock_opened(self, event: LockOpened) -> Iterator[str]:
        name, lock = f"channel {event.channel.id.hex()}", _lock(event.channel)
        certified = self.state.channel(event.channel.id)
        if certified is None or not certified.ours:
            yield f"opened an exit lock of {name} before its first commitment was certified"
        elif lock < (current := _lock(self._current(certified))):
            yield f"opened exit lock {lock} of {name}, whose current lock was {current}"
        elif event.entry is None and event.channel.ours[-1:] != certified.ours[-1:]:
            yield f"opened exit lock {lock} of {name} for a commitment that is in no entry"

    def _close_signed(self, channel_id: bytes) -> Iterator[str]:
        certified = self.state.channel(channel_id)
        if (
            certified is None
            or not is_quiet(certified)
            or _newest(self._current(certified)) != _newest(certified)
        ):
            yield f"signed a close of channel {channel_id.hex()} while its balances could change"

    def _current(self, certified: Channel) -> Channel:
        return (self.pending.state.channel(certified.id) if self.pending else None) or certified


def _lock(channel: Channel) -> int:
    return channel.ours[-1].signers.exit_lock.number if channel.ours else -1


def _newest(channel: Channel) -> object:
    return channel.ours[-1:], channel.theirs[-1:]
