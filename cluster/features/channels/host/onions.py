"""The onions and failure reasons of open HTLCs. The log has neither, and losing them closes no channel."""

from __future__ import annotations

from collections.abc import Sequence
from hashlib import sha256

from cluster.features.channels.host.shelves import Shelves
from lightning.log.state import State
from lightning.log.updates import live_ids
from lightning.terms import Htlc
from lightning.values import Value
from lightning.wire import messages as wire

_LOST_ONION, _LOST_REASON = bytes(1_366), bytes(292)
"""No signature covers either, so the peer takes these in place of lost ones. It then fails the payment."""


class _Taken(Value, frozen=True):
    """The id, onion and path key of each HTLC that the peer added with one commitment."""

    channel: bytes
    adds: tuple[tuple[int, bytes, bytes | None], ...]


class _Signed(Value, frozen=True):
    """By HTLC id, the onions and reasons that go with our newest signature in a channel."""

    onions: dict[int, bytes]
    reasons: dict[int, bytes]


class Onions:
    """Keeps the peers' onions until their HTLCs are gone, and ours until the channel's next `sign` with any."""

    def __init__(self, shelves: Shelves) -> None:
        self._taken, self._signed = shelves.add("onions-in", _Taken), shelves.add("onions-out", _Signed)

    def keep_taken(self, channel_id: bytes, adds: Sequence[wire.UpdateAddHtlc]) -> None:
        """Store the onions of a commitment that is about to enter the log."""
        if adds:
            taken = _Taken(channel_id, tuple((add.id, add.onion, add.path_key) for add in adds))
            self._taken.put(taken, channel_id + adds[0].id.to_bytes(8), is_open=True)

    def add_of(self, channel_id: bytes, htlc: Htlc) -> wire.UpdateAddHtlc | None:
        """Return the message that added an HTLC of the peer, or None if its onion is lost."""
        for taken in self._taken.open.values():
            for htlc_id, onion, path_key in taken.adds if taken.channel == channel_id else ():
                if htlc_id == htlc.id and sha256(onion).digest() == htlc.onion_hash:
                    head = channel_id, htlc.id, htlc.msat, htlc.payment_hash, htlc.expiry
                    return wire.UpdateAddHtlc(*head, onion, path_key)
        return None

    def keep_signed(self, channel_id: bytes, onions: dict[int, bytes], reasons: dict[int, bytes]) -> None:
        """Store what the updates of a new `sign` need. The peer has acknowledged those of the one before."""
        if onions or reasons:
            self._signed.put(_Signed(onions, reasons), channel_id, is_open=True)

    def onion(self, channel_id: bytes, htlc_id: int) -> bytes:
        """Return the onion of an HTLC that our newest `sign` adds."""
        signed = self._signed.open.get(channel_id)
        return _LOST_ONION if signed is None else signed.onions.get(htlc_id, _LOST_ONION)

    def reason(self, channel_id: bytes, htlc_id: int) -> bytes:
        """Return the reason for an HTLC that our newest `sign` fails."""
        signed = self._signed.open.get(channel_id)
        return _LOST_REASON if signed is None else signed.reasons.get(htlc_id, _LOST_REASON)

    def tidy(self, state: State) -> None:
        """Drop what a certified state no longer needs."""
        if done := [key for key, taken in self._taken.open.items() if _is_over(state, taken)]:
            self._taken.drop(*done)
        if closed := [key for key in self._signed.open if state.channel(key) is None]:
            self._signed.drop(*closed)


def _is_over(state: State, taken: _Taken) -> bool:
    channel, ids = state.channel(taken.channel), [htlc_id for htlc_id, _, _ in taken.adds]
    if channel is None:
        return True
    return ids[0] < channel.their_next_htlc_id and live_ids(channel, is_ours=False).isdisjoint(ids)
