"""Keeps a member from acknowledging that an HTLC of ours has failed while the peer has its money on chain.

A host can keep a close out of the log. The peer can then take the HTLC, wait until justice is too late, and revoke.
This serves only versions 2 and 3 of the rules. From version 4 on, a failure needs the fact of `failure_facts`.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.features.channels.protocol.orders import NOT_READY
from cluster.features.channels.signer.claiming import Claiming
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.step import Now
from cluster.signer.judge.judgement import Judge
from lightning.bolt3.commitment import number_of
from lightning.htlc_deadlines import is_held_by_peer
from lightning.log.queries import failing_payments
from lightning.log.returning import may_have_approved
from lightning.log.state import ISOLATION_RULES, Channel, Payment
from lightning.log.steps import Entry, Revoked
from lightning.log.tags import Tag
from lightning.values import Refusal

RECENT_MS = 6 * 3_600_000
"""For how long after its verdict a member needs no view. No HTLC is older, so justice has nearly all of its time."""


class FailureCheck:
    """Judges the revocations that make the failure of HTLCs final."""

    def __init__(self, membership: Membership, judge: Judge, claiming: Claiming) -> None:
        self._membership, self._judge, self._claiming = membership, judge, claiming

    def check(self, entry: Entry, now: Now) -> None:
        """Raise Refusal if the next entry, which is valid, fails an HTLC whose money may not come back."""
        state = self._membership.state
        if state.rules >= ISOLATION_RULES:
            return
        for step in (step for step in entry.steps if isinstance(step, Revoked)):
            if (channel := state.channel(step.channel)) and (payments := failing_payments(state, channel)):
                self._check_not_taken(channel, payments, step.secret)
                if any(self._is_old(payment, now) for payment in payments):
                    self._check_view(channel, now)

    def _check_not_taken(self, channel: Channel, payments: Sequence[Payment], secret: bytes) -> None:
        outlook = self._claiming.look()
        outputs = None if outlook is None else outlook.htlcs(channel.id)
        if outlook is None or outputs is None or outputs.is_ours:
            return
        # The peer's newest commitment lacks these HTLCs. Only its number identifies it: a peer can repeat a point.
        if number_of(outputs.trace.watch.terms, outputs.tx) == channel.theirs[-1].number:
            return
        if is_held_by_peer(outputs, {payment.payment_hash for payment in payments}, outlook.sight.tip):
            # An honest host cannot replace its entry, so justice must go ahead without it.
            self._membership.learn_secret(secret)
            reason = f"the peer of channel {channel.id.hex()[:16]} fails an HTLC that it has taken on chain"
            raise Refusal(Tag.PAYMENT_ENDED, f"{reason}; the log waits until justice has brought it back")

    def _check_view(self, channel: Channel, now: Now) -> None:
        sight = self._claiming.fresh_sight(now)
        trace = None if sight is None else sight.traces.get(channel.id)
        if (
            trace is None
            or trace.watch.terms != channel.terms
            or trace.has_gap
            or not (trace.funding or trace.closing)
        ):
            reason = (
                f"this member must see channel {channel.id.hex()[:16]} on the chain before an old HTLC fails"
            )
            raise Refusal(NOT_READY, f"{reason}; see `chain:` in its config.yaml")

    def _is_old(self, payment: Payment, now: Now) -> bool:
        # Any w members include an honest one whose verdict came before the HTLC. The others need not know its age.
        judge = self._judge
        booked = judge.with_payments().open_of(self._membership.wallet_id).get(payment.id)
        if booked is None:
            # That member may have left, or may be this one, which has forgotten its verdict.
            membership, state = self._membership, self._membership.state
            return bool(state.epoch) or may_have_approved(membership.group, state, membership.index, payment)
        return judge.budget_time(now) - booked.budget_ms >= RECENT_MS or judge.clock_in_doubt
