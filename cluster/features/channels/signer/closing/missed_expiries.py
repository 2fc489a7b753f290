"""Holds back the exit for a payment of ours that expired while this member was off.

Machines that are all restored from one copy see such a payment in a commitment that they have since revoked. They
cannot tell that from a power cut, and waiting loses nothing. Accepted and forwarded HTLCs are never held back.

A hostile peer can end the wait by signing a newer commitment, so it protects only while the peer is honest or away.
"""

from __future__ import annotations

from math import inf

from cluster.features.channels.protocol.members.exits import HELD_ADVICE, HELD_REASON
from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.closing.own_closes import ASLEEP_MS
from cluster.features.channels.signer.decisions import TipSeen
from cluster.features.channels.signer.judging import Judging
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.types import Concern
from lightning.htlc_deadlines import GRACE_BLOCKS, payment_expiries
from lightning.log.failing import paying_channels
from lightning.log.state import State


class MissedExpiries:
    """Compares one wallet's payments with the tips that this member has stored, and with its first tip of this run."""

    def __init__(self, membership: Membership, claiming: Claiming, judging: Judging) -> None:
        self._membership, self._claiming = membership, claiming
        self._gate, self._decisions = judging.gate, judging.decisions
        self._first_tip: float = inf
        self._first_state: State | None = None
        self._followed_tip: int | None = None
        self._clock_offset_ms: float = inf

    def note_acknowledged(self, state: State) -> None:
        """Take the state after a new entry. The first of a run proves nothing, since a host's copy may hold it."""
        if self._first_state is None:
            self._first_state = state

    def tick(self, turn: Turn) -> None:
        """Store the tip when a payment passes its expiry or its grace while this member runs."""
        self._follow_clock(turn.now)
        sight = self._claiming.fresh_sight(turn.now)
        # A backend that is still catching up would show the missed blocks as new ones.
        if sight is None or self._gate.on_chain is None or sight.tip == self._followed_tip:
            return
        if self._first_tip == inf:
            self._first_tip = max(sight.tip, self._gate.tip)
        self._followed_tip = sight.tip
        for key in sorted({it.id for state in self._membership.possible for it in paying_channels(state)}):
            if self.is_missed(key):
                self._followed_tip = None  # a newer commitment can come before the next block
            elif self._has_unstored(key, sight.tip):
                self._decisions.store(TipSeen(key, sight.tip), turn)

    def _follow_clock(self, now: Now) -> None:
        """Begin a new run if the wall clock jumps ahead: the machine slept, or started with the time of its copy."""
        before_ms, self._clock_offset_ms = self._clock_offset_ms, now.wall_ms - now.monotonic_ms
        if self._clock_offset_ms - before_ms > ASLEEP_MS:
            outlook = self._claiming.look()  # it may still count as fresh, so the run begins at the next tip
            self._followed_tip = None if outlook is None else outlook.sight.tip
            self._first_tip, self._first_state = inf, None

    def is_missed(self, channel_id: bytes) -> bool:
        """Return True if no payment of ours may force this channel's exit."""
        return self._has_unstored(channel_id, self._first_tip) and not self._has_newer_commitment(channel_id)

    def forces_exit(self, channel_id: bytes) -> bool:
        """Return True if an HTLC forces this channel to exit, and that is not held back."""
        if not self._claiming.is_overdue(channel_id):
            return False
        return not self.is_missed(channel_id) or channel_id in self._claiming.overdue(with_payments=False)

    def held(self) -> tuple[bytes, ...]:
        """Return the open channels that would exit now, had this member not been off."""
        claiming, approved = self._claiming, self._membership.exits_approved
        waiting = (key for key in sorted(claiming.overdue() - approved) if not claiming.has_commitment(key))
        return tuple(key for key in waiting if not self.forces_exit(key))

    def warnings(self) -> tuple[Concern, ...]:
        """Return a line for the owner about each exit that is held back."""
        return tuple(Concern(f"channel {key.hex()[:16]}: {HELD_REASON}", HELD_ADVICE) for key in self.held())

    def _has_unstored(self, channel_id: bytes, tip: float) -> bool:
        """Return True if an expiry, or the end of its grace, lies between the stored tip and this one."""
        stored = self._decisions.tips.get(channel_id, -1)
        expiries = (it for state in self._membership.possible for it in payment_expiries(state, channel_id))
        return any(stored < expiry + blocks <= tip for expiry in expiries for blocks in (0, GRACE_BLOCKS))

    def _has_newer_commitment(self, channel_id: bytes) -> bool:
        channel = self._membership.state.channel(channel_id)
        if self._first_state is None or channel is None or not channel.ours:
            return False
        first = self._first_state.channel(channel_id)
        return first is None or all(ours.number < channel.ours[-1].number for ours in first.ours)
