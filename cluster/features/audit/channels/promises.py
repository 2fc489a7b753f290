"""Judges each of a member's events by the records before it.

It is written apart from `lightning.log.promises`, by which members decide, so that a bug in one shows in the other.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.records.channel.channel_payloads import PreimageOpened, Stored
from lightning.group import Group
from lightning.log.events import Acknowledged, Certified, CloseSigned, LockOpened
from lightning.log.mutual import is_quiet
from lightning.log.state import Channel, State


class Promised:
    """What one member had stored so far. `is_lost` is True while it may have lost records."""

    def __init__(self, identity: bytes, group: Group) -> None:
        self._identity, self._group = identity, group
        self.unvouched: dict[int, set[bytes]] = {}
        """By the height of a `members` step, the channels that its retirement must list."""
        self._height_when_lost = 0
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

    @property
    def group(self) -> Group:
        """The members in whose hands the certified state is."""
        return self._group.of_epoch(self.state.epoch)

    def lose_records(self) -> None:
        """Note that the member may have lost records."""
        self.is_lost, self._height_when_lost = True, self.state.height

    def come_back(self) -> Iterator[str]:
        """Note that the member takes part again. Yield a fault unless the log has taken it back since its loss."""
        if not any(
            it.identity == self._identity and it.height > self._height_when_lost for it in self.state.returns
        ):
            yield "took part again after a loss of records, without a certified `back` step"
        self.is_lost = False

    def broken_by(self, event: Stored) -> Iterator[str]:
        """Yield each promise that the member's next event breaks."""
        if isinstance(event, Acknowledged | LockOpened | CloseSigned):
            if self.is_lost and not self._only_comes_back(event):
                yield "promised something about channels although it may have lost records"
            if self._identity not in self.group.members:
                yield "promised something about channels that were in the hands of other members"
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
                self.state, self._nonces = event.state, dict(event.nonces) | self._nonces
                if event.state.retiring is not None:
                    unvouched = {it.id for it in event.state.channels if self._bar_to_vouching(it)}
                    self.unvouched.setdefault(event.state.handed_at, unvouched)
            case LockOpened(channel=channel):
                self._opened[channel.id] = max(_lock(channel), self._opened.get(channel.id, -1))
            case CloseSigned(channel=channel_id):
                self._closing.add(channel_id)
            case _:
                pass

    def _only_comes_back(self, event: Stored) -> bool:
        """Return True for an acknowledgement that promises nothing, where no entry is certified without it."""
        if not isinstance(event, Acknowledged) or self.group.w < self.group.n or event.nonces:
            return False
        return all(channel.id in event.ack.listed for channel in self.state.channels)

    def _bar_to_vouching(self, channel: Channel) -> str:
        """Return after what the member must not vouch for a channel, or ""."""
        if self._opened.get(channel.id, -1) >= max(_lock(channel), 0):
            return "opening its exit lock"
        if channel.id in self._closing:
            return "signing its close"
        return "losing records of its commitment" if self._is_in_doubt(channel) else ""

    def _is_in_doubt(self, channel: Channel) -> bool:
        """Return True if the member came back too recently to know what it promised about the newest commitment."""
        own = (it for it in self.state.returns if it.identity == self._identity)
        lasts = (dict(it.doubts).get(channel.proposal.index, -1) for it in own)
        return bool(channel.ours) and any(channel.ours[-1].number <= last for last in lasts)

    def _acknowledged(self, event: Acknowledged) -> Iterator[str]:
        height = event.entry.height
        if height != self.state.height + 1:
            yield f"acknowledged entry {height} while its certified state had height {self.state.height}"
        for channel in self.state.channels:
            if (deed := self._bar_to_vouching(channel)) and channel.id not in event.ack.listed:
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
