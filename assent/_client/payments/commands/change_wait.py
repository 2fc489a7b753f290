"""Decides how long a command that lacks coins waits for the change of the payments ahead of it."""

from __future__ import annotations

from assent._client.payment_state.rules.model import Attempt
from assent._client.payments.drafting.coins import MAX_ANCESTORS
from assent._client.payments.driving.steps import STALL_S, Steps
from assent._client.payments.driving.waiting import expects_change
from assent._client.syncing.state import SyncedWallet

__all__ = ["ChangeWait"]

_MOST_AHEAD = MAX_ANCESTORS + 1
"""As many payments as one coin can make between two blocks. Commands have no order, so more could starve this one."""

_LONGEST_OVERRUN_S = 600.0
"""Nothing is stored during the wait, so a later start could come long after the caller has given up."""


class ChangeWait:
    """One command's view of the other payments of its wallet. All times are monotonic."""

    def __init__(self, wallet: SyncedWallet, now_s: float) -> None:
        self._wallet = wallet
        self._steps = Steps(self._attempts(), now_s)

    def expects_change(self, now_s: float, deadline_s: float) -> bool:
        """Return True if another payment's change should come soon, or with an approval before the deadline."""
        self._steps.note(self._attempts(), now_s)
        return expects_change(self._wallet, is_patient=now_s < deadline_s, moving=self._steps.moving(now_s))

    def reason_to_end(self, now_s: float, deadline_s: float) -> str:
        """Return why the command should wait no longer, or "" while the payments ahead make progress."""
        if now_s <= deadline_s + STALL_S:
            return ""
        if now_s > self._steps.latest_s + STALL_S:
            return f"the payments ahead of this one have made no progress for {STALL_S:.0f} seconds"
        if now_s >= deadline_s + _LONGEST_OVERRUN_S:
            return f"other payments still hold the coins {_LONGEST_OVERRUN_S / 60:.0f} minutes after the deadline"
        if (count := self._steps.new_attempts) >= _MOST_AHEAD:
            return f"{count} other payments went first while this one waited for coins"
        return ""

    def _attempts(self) -> list[Attempt]:
        return [attempt for payment in self._wallet.ledger.state().driven for attempt in payment.attempts]
