"""Finds the successor of a channel, so that a repeated command opens no second one.

The id of one that we fund starts with a hash of the old id and a counter, so every client recognises it. A peer's has
a random id. So the client that asks for it stores which channels it cannot be, and then which one it is.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from assent._client.channels.opening.funding import Funding, withdraw
from assent._client.syncing.state import SyncedWallet
from cluster.errors import Refused, StateError
from cluster.features.channels.protocol.clients.requests import Status
from cluster.io.presence import exists, paths_in
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase
from curve import tagged_hash
from lightning.log.state import Stage
from lightning.values import Sats, Value, decode, encode

__all__ = ["ENDING", "Invitations", "Successor", "funded_successor", "funding_ids", "is_over", "read_file"]

MAX_ATTEMPTS = 64


ENDING = frozenset({ChannelPhase.CLOSING, ChannelPhase.FORCE_CLOSING, ChannelPhase.CLOSED})


@dataclass(frozen=True, slots=True)
class Successor:
    """A channel that was funded or still can be. `is_own` if this client funds it."""

    id: bytes
    sats: int
    we_fund: bool
    has_ended: bool
    is_own: bool = False


def funding_ids(old: Channel) -> Iterator[bytes]:
    """Yield the payment ids for a channel's successors, in the order of their use."""
    for attempt in range(MAX_ATTEMPTS):
        yield tagged_hash("assent/channel/successor", bytes.fromhex(old.id), bytes([attempt]))[:16]


def is_over(status: Status, channel_id: bytes) -> bool:
    """Return True if the members have certified a channel's end. Its phase is only what the host says."""
    if (channel := status.state.channel(channel_id)) is None:
        return channel_id in status.state.used_ids
    return channel.stage in {Stage.CLOSED, Stage.ABANDONED}


def funded_successor(
    wallet: SyncedWallet, status: Status, channels: Sequence[Channel], old: Channel
) -> tuple[Successor | None, bytes]:
    """Return the newest successor that this wallet funds, and the payment id for another. Withdraw failed fundings."""
    listed = {bytes.fromhex(info.id)[:16]: info for info in sorted(channels, key=lambda it: it.is_certified)}
    used, newest, free = {key[:16] for key in status.state.used_ids}, None, list[bytes]()
    for payment_id in funding_ids(old):
        info = listed.get(payment_id)
        if payment_id in wallet.ledger.state(payment_id).payments:
            newest = _stored(wallet, status, old, payment_id, info) or newest
        elif info is not None and not _is_only_asked(wallet, info):
            newest = _listed(wallet, status, old, info) or newest
        elif payment_id not in used:
            free.append(payment_id)
            continue
        free = []
    if not free and (newest is None or newest.has_ended):
        raise Refused(
            f"{MAX_ATTEMPTS} successors have failed; use `assent channel open` and `close`",
            code="channel-refused",
        )
    return newest, next(iter(free), b"")


def _stored(
    wallet: SyncedWallet, status: Status, old: Channel, payment_id: bytes, info: Channel | None
) -> Successor | None:
    """Judge by this client's own funding, so that no host can get a second by hiding the first."""
    state = wallet.ledger.state(payment_id)
    payment = state.payments[payment_id]
    has_failed = payment.is_held if info is None else info.phase is ChannelPhase.FAILED
    is_stopped = payment.stop is not None and not state.confirmations(payment)
    if is_stopped or (has_failed and withdraw(wallet, payment_id)):
        return None
    sats = payment.record.outputs[0].sats
    channel_id = Funding(wallet, bytes.fromhex(old.peer), sats).channel_id(payment_id)
    has_ended = channel_id in status.state.used_ids if info is None else info.phase in ENDING
    return Successor(channel_id, sats, True, has_ended, is_own=True)


def _listed(wallet: SyncedWallet, status: Status, old: Channel, info: Channel) -> Successor | None:
    channel_id = bytes.fromhex(info.id)
    if not info.we_fund or info.peer != old.peer or _has_failed(status, info):
        return None
    is_own = info.is_certified and _has_own_id(wallet, info)
    # Only an opening without a funding can be resumed: this client has no record of one.
    return Successor(channel_id, info.sats, True, info.phase in ENDING, is_own and info.funding_txid is None)


def _has_own_id(wallet: SyncedWallet, info: Channel) -> bool:
    channel_id = bytes.fromhex(info.id)
    return Funding(wallet, bytes.fromhex(info.peer), info.sats).channel_id(channel_id[:16]) == channel_id


def _is_only_asked(wallet: SyncedWallet, info: Channel) -> bool:
    """Return True if only the host says that this client is opening it. It can compute such an id for any amount."""
    is_live = info.phase not in {*ENDING, ChannelPhase.FAILED}
    return is_live and not info.is_certified and _has_own_id(wallet, info)


def _has_failed(status: Status, info: Channel) -> bool:
    channel = status.state.channel(bytes.fromhex(info.id))
    may_open = channel is not None and bool(channel.ours) and channel.stage is not Stage.ABANDONED
    return info.phase is ChannelPhase.FAILED and not may_open


class Invitation(Value, frozen=True):
    """A request for a peer's channel of at least `sats`. It is none of `others`, and once it is open, `taken`."""

    sats: Sats
    others: tuple[str, ...]
    taken: str = ""


class Invitations:
    """The files `CHANNEL.renewal` in `directory`, seen from one old channel. `own` is that channel's, if any."""

    def __init__(self, directory: Path, old: Channel) -> None:
        self._path, self._peer = directory / f"{old.id}.renewal", old.peer
        self.own = read_file(self._path, Invitation) if exists(self._path) else None

    def invite(self, sats: int, channels: Sequence[Channel]) -> None:
        """Store that the peer's next channel is the successor. A repeat changes only the amount."""
        others = tuple(info.id for info in channels if info.peer == self._peer)
        self._store(Invitation(sats, self.own.others if self.own and not self.own.taken else others))

    def withdraw(self) -> None:
        """Forget the request."""
        self._path.unlink(missing_ok=True)
        self.own = None

    def offered(self, status: Status, channels: Sequence[Channel]) -> list[Channel]:
        """Return the peer's certified channels since the request that replace no other, open ones first."""
        assert self.own is not None
        others = {
            *self.own.others,
            *(read_file(path, Invitation).taken for path in paths_in(self._path.parent, "*.renewal")),
        }
        theirs = (it for it in channels if it.peer == self._peer and not it.we_fund and it.has_exit)
        live = (
            it
            for it in theirs
            if it.id not in others and it.phase not in ENDING and not _has_failed(status, it)
        )
        return sorted(live, key=lambda info: info.phase is not ChannelPhase.OPEN)

    def answer(self, status: Status, channels: Sequence[Channel], sats: int) -> Channel | None:
        """Return the offered channel that a request for this amount would take."""
        if self.own is None or self.own.taken:
            return None
        return next((it for it in self.offered(status, channels) if it.sats >= sats), None)

    def successor(self, status: Status, channels: Sequence[Channel]) -> Successor | None:
        """Return the peer's channel that answers the request. Once that is open, it can replace no other."""
        if (own := self.own) is None:
            return None
        if own.taken:
            info = next((it for it in channels if it.id == own.taken), None)
            sats = own.sats if info is None else info.sats
            return Successor(bytes.fromhex(own.taken), sats, False, info is None or info.phase in ENDING)
        info = self.answer(status, channels, own.sats)
        if info is None:
            return None
        if info.phase is ChannelPhase.OPEN:
            self._store(replace(own, taken=info.id))
        return Successor(bytes.fromhex(info.id), info.sats, False, False)

    def _store(self, invitation: Invitation) -> None:
        write_private(self._path, encode(invitation))
        self.own = invitation


def read_file[Stored: Value](path: Path, kind: type[Stored]) -> Stored:
    """Return what a renewal has stored. Raise StateError if the file is damaged."""
    try:
        return decode(read_private(path), kind)
    except ValueError:
        raise StateError(
            f"{path}: is damaged; delete it, and see whether `assent channel list` shows a successor",
            code="file-unreadable",
        ) from None
