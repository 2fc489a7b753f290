"""Under versions 2 and 3 of the rules, keeps a revocation out of the log while members may lack the view for it.

The host cannot replace an entry, so a refused one would stop every channel of the wallet. It would do so for good if
the members then found that the peer has swept the failed HTLC.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Action
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.troubles import Trouble
from lightning.log.queries import failing_payments
from lightning.log.returning import may_have_approved
from lightning.log.state import ISOLATION_RULES, Payment, State
from lightning.values import Refusal

RECENT_MS = 5 * 3_600_000
"""For how long after a payment enters the log its failure needs no view. Members allow an hour more."""


class FailureGate:
    """Holds up one channel in place of the log."""

    def __init__(self, hosted: Hosted) -> None:
        self._hosted = hosted
        self._state: State | None = None
        self._entered_ms: dict[bytes, int] = {}
        """By payment id, the wall time at which it entered the log, or 0 if that was before this run."""

    def note_payments(self) -> None:
        """Date the payments that are new in the certified state."""
        wallet, before = self._hosted.wallet, self._entered_ms
        if (state := wallet.records.state) is not self._state and state.rules < ISOLATION_RULES:
            now_ms = wallet.context.turn.now.wall_ms if wallet.log.is_current and self._state else 0
            ids = (held.payment.id for held in state.payments)
            self._state, self._entered_ms = state, {key: before.get(key, now_ms) for key in ids}

    def wait_due(self, talk: Talk) -> Action | None:
        """Return an action that only says why, if the peer's revocation must wait."""
        hosted, wallet = self._hosted, self._hosted.wallet
        if not talk.revoked or wallet.records.state.rules >= ISOLATION_RULES:
            return None
        payments = failing_payments(wallet.records.state, hosted.channel)
        strict = self._needing_view(payments)
        lacking = sorted(strict.intersection(self._lacking())) if strict else []
        if not lacking:
            return None
        able = set(wallet.members.awake()).difference(lacking)
        return partial(self._wait, lacking) if len(able) < wallet.group.w else None

    def _needing_view(self, payments: Sequence[Payment]) -> set[int]:
        """Return the members that may take a payment for old
        (`cluster/features/channels/signer/payment_failures.py`).
        """
        wallet = self._hosted.wallet
        group, state, since_ms = (
            wallet.group,
            wallet.records.state,
            wallet.context.turn.now.wall_ms - RECENT_MS,
        )
        # After a change of members that is each one without a verdict, and the state does not say who gave one.
        if any(state.epoch or self._entered_ms.get(payment.id, 0) <= since_ms for payment in payments):
            return set(range(group.n))
        return {i for i in range(group.n) if any(may_have_approved(group, state, i, it) for it in payments)}

    def _lacking(self) -> list[int]:
        """Return the members without a fresh view in which the funding coin is unspent."""
        hosted, wallet = self._hosted, self._hosted.wallet
        seeing = {
            member
            for member, report in wallet.members.reports().items()
            for view in (report.views if report.tip and not report.trouble else ())
            if view.channel == hosted.id and view.funding_height and not view.closing_height
        }
        return [member for member in range(wallet.group.n) if member not in seeing]

    def _wait(self, lacking: Sequence[int]) -> None:
        wallet = self._hosted.wallet
        names = ", ".join(map(wallet.members.name, lacking))
        reason = f"this payment fails only when {wallet.group.w} members see its channel on the chain"
        raise Refusal(Trouble.MEMBERS_ASLEEP, f"{reason}; check the chain backend of {names}")
