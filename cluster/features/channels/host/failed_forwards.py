"""What the host stores about forwards that fail beyond us: the reason for the payer, and the locks that they cost."""

from __future__ import annotations

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.probes import burst_of
from cluster.features.channels.host.receiving import Failure
from cluster.features.channels.host.troubles import Trouble
from lightning.log.state import Forward, State
from lightning.log.updates import live_ids
from lightning.values import Refusal

REGAIN_MS = 7 * 86_400_000
"""The time in which one channel's failed forwards may use a burst of another channel's book."""

_LOCKS = 2
"""The peer's commitments for one failed HTLC of ours."""


class FailedForwards:
    """Each pair of channels has its own allowance, so that one peer's failures stop no other's forwards."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet = wallet
        self._reasons = wallet.shelves.add("forward-reasons", bytes)
        self._full_at_ms = wallet.shelves.add("forward-bursts", int)
        """By pair of channels, the wall time at which its allowance is whole again."""

    def keep_reason(self, forward: Forward, reason: bytes) -> None:
        """Store the first reason for the incoming HTLC. The peer does not repeat it once we have revoked."""
        if (key := forward.incoming.channel + forward.incoming.id.to_bytes(8)) not in self._reasons.open:
            self._reasons.put(reason, key, is_open=True)

    def failure(self, channel_id: bytes, htlc_id: int) -> Failure | None:
        """Return the stored failure of an incoming HTLC."""
        reason = self._reasons.open.get(channel_id + htlc_id.to_bytes(8))
        return None if reason is None else Failure(reason)

    def check_allowance(self, forward: Forward) -> None:
        """Raise Refusal if too many forwards have failed between these two channels."""
        if (wait_ms := self._used_ms(forward) + self._cost_ms(forward) - REGAIN_MS) > 0:
            reason = (
                "too many forwards from this channel have failed, and each uses the outgoing channel's book"
            )
            raise Refusal(Trouble.TOO_MANY, f"{reason}", f"the next may go in {-(-wait_ms // 60_000):,} min")

    def follow(self, before: State) -> None:
        """Count the forwards of `before` that have failed, and drop what the certified state does not need."""
        state, wall_ms = self._wallet.records.state, self._wallet.context.turn.now.wall_ms
        for forward in (held.forward for held in before.forwards if held.parts and not held.preimage):
            if state.forwarding(forward.id) is None:
                full_at_ms = wall_ms + self._used_ms(forward) + self._cost_ms(forward)
                self._full_at_ms.put(full_at_ms, b"".join(forward.channels), is_open=True)
        if whole := [key for key, at_ms in self._full_at_ms.open.items() if at_ms <= wall_ms]:
            self._full_at_ms.drop(*whole)
        if done := [key for key in self._reasons.open if not _is_live(state, key)]:
            self._reasons.drop(*done)

    def _used_ms(self, forward: Forward) -> int:
        full_at_ms = self._full_at_ms.open.get(b"".join(forward.channels), 0)
        return max(0, full_at_ms - self._wallet.context.turn.now.wall_ms)

    def _cost_ms(self, forward: Forward) -> int:
        target = self._wallet.records.state.channel(forward.channel)
        return 0 if target is None else _LOCKS * REGAIN_MS // burst_of(target)


def _is_live(state: State, key: bytes) -> bool:
    channel = state.channel(key[:32])
    return channel is not None and int.from_bytes(key[32:]) in live_ids(channel, is_ours=False)
