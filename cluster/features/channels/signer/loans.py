"""What loop outs owe a member, and the three things that free it: a failure, a return and the policy."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.features.channels.protocol.members.loop_returns import (
    MAX_LOCKUP_BYTES,
    ShowReturn,
    receipt_message,
)
from cluster.features.channels.protocol.members.orders import NOT_READY, Judged
from cluster.features.channels.signer.decisions import DebtsUnknown, Decisions, Loan, LoopOrdered
from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.judgement import Judge
from lightning.bolt3.tx import Tx
from lightning.log.steps import Verdict
from lightning.values import Refusal, encode
from policy.judging.facts import Debts
from policy.judging.lightning.channel_tags import LOOP_RETURNED
from policy.judging.lightning.loops import lent_terms, limits_left
from policy.profile.channels import loop_out_rules
from policy.profile.profile import Profile
from taproot import CHANGE, OWN_INDEXES, OutPoint
from taproot.lightning.reverse_swaps import RETURN_DEPTH, reverse_lockup


class Loans:
    """One wallet's loop outs under `channels.loop_out`. It registers itself with the node's judge."""

    def __init__(self, membership: Membership, judge: Judge, decisions: Decisions, gate: FundingGate) -> None:
        self._membership, self._judge, self._decisions, self._gate = membership, judge, decisions, gate
        self._loans = decisions.loans
        judge.with_payments().follow_debts(membership.wallet_id, self.debts)

    @property
    def profile(self) -> Profile | None:
        """The wallet's active policy."""
        return self._judge.profiles.profile_for(self._membership.wallet_id)

    def debts(self, now: Now) -> Debts:
        """Return what is owed and what was spent. The cost of an open payment counts in every window."""
        now_ms, forgiven_ms = self._judge.budget_time(now), self._forgiven_ms(now.wall_ms)
        owed_sats, costs, unknown = 0, [], self._decisions.unknown
        for loan in self._loans.values():
            is_forgiven = loan.wall_ms < forgiven_ms
            owed_sats += 0 if is_forgiven else loan.owed_sats
            open_age_ms = now.wall_ms - forgiven_ms if is_forgiven else 0
            costs.append((open_age_ms if loan.cost_ms is None else now_ms - loan.cost_ms, loan.cost_sats))
            costs.append((now_ms - loan.raised_ms, loan.raised_sats))
        has_gap = self._gap() != unknown.gap or unknown.wall_ms > forgiven_ms
        return Debts(owed_sats, tuple(costs), has_gap or self._membership.continuity.is_lost)

    def _forgiven_ms(self, now_ms: int) -> int:
        # A time in the future must not count, or it would forgive each new debt at once.
        rules = loop_out_rules(self.profile.channel_rules) if self.profile else ()
        return min((rule.forgiven_ms if rule.forgiven_ms <= now_ms else 0 for rule in rules), default=0)

    def tick(self, turn: Turn) -> None:
        """Store the time of a new gap, so that only a later `forgiven` covers it."""
        membership = self._membership
        is_able = membership.is_ready and not membership.disk.is_full and not self._judge.clock_in_doubt
        if is_able and (gap := self._gap()) != self._decisions.unknown.gap:
            # The wall clock may have been set back to before a `forgiven` that has already served.
            used_ms = self._forgiven_ms(self._judge.budget_time(turn.now))
            self._decisions.store(DebtsUnknown(gap, max(turn.now.wall_ms, used_ms + 1)), turn)

    def left(self, now: Now) -> tuple[int, int]:
        """Return how much more this member may lend, and how much more that may cost."""
        return limits_left(self.profile, self._judge.wallet_facts(self._membership.wallet), self.debts(now))

    def _gap(self) -> bytes:
        """Return a value that changes when this member joins or comes back, or its part of the sums changes."""
        group, back = self._membership.group, self._membership.continuity.back
        first = group.of_epoch(b"")
        if back is None and self._membership.me in first.members and (first.n, first.w) == (group.n, group.w):
            return b""
        return encode((group.n, group.w, back and (back.at_ms, back.lineage)))

    def lend(self, subject: Subject, turn: Turn) -> bool:
        """Store the debt of a payment that the policy has just approved. Return False if it is no loan."""
        if (terms := lent_terms(self.profile, subject.spend)) is None:
            return False
        payment_hash = subject.spend.invoices[0].payment_hash
        amounts = terms.owed_sats, subject.leaving_sats - terms.owed_sats
        loan = Loan(subject.request_id, payment_hash, terms, *amounts, turn.now.wall_ms, is_bounded=True)
        self._decisions.store(loan, turn)
        return True

    def end(self, request_id: bytes, leaving_sats: int, turn: Turn) -> None:
        """Lower a loan to what has provably left the wallet, which is nothing after a failure."""
        if (loan := self._loans.get(request_id)) is not None:
            cost_sats, now_ms = max(0, leaving_sats - loan.terms.owed_sats), self._judge.budget_time(turn.now)
            owed_sats = min(loan.owed_sats, leaving_sats)
            self._decisions.store(
                replace(loan, owed_sats=owed_sats, cost_sats=cost_sats, cost_ms=now_ms), turn
            )

    def show(self, proof: ShowReturn, turn: Turn) -> Judged:
        """Take a proof of return, and sign that this member no longer needs its coin. Raise Refusal if it does."""
        membership = self._membership
        held = (
            it.payment for it in membership.state.payments if it.payment.payment_hash == proof.payment_hash
        )
        unpaid = (loan for loan in self._loans.values() if loan.owed_sats and loan.claim is None)
        if loan := next((loan for loan in unpaid if loan.payment_hash == proof.payment_hash), None):
            self._take(loan, Tx.parse(proof.lockup, most=MAX_LOCKUP_BYTES), Tx.parse(proof.claim), turn)
        elif any(held) and self._judge.with_payments().unfailed(proof.payment_hash) is None:
            raise Refusal(NOT_READY, "the payment has not ended, so this member may still be asked to lend")
        message = receipt_message(membership.group, proof, membership.index)
        return Judged(Verdict(membership.index, membership.sign(message)))

    def _take(self, loan: Loan, lockup: Tx, claim: Tx, turn: Turn) -> None:
        check_claim(loan, lockup, claim)
        wallet, txid = self._gate.on_chain, claim.txid()
        if wallet is None or self._judge.clock_in_doubt:
            raise Refusal(
                NOT_READY, "this member lacks a view of the chain or a confirmed clock", "see `assent status`"
            )
        coin = wallet.coins.get(OutPoint(txid, 0))
        if coin is None or coin.height is None or self._gate.tip - coin.height + 1 < RETURN_DEPTH:
            raise Refusal(
                LOOP_RETURNED,
                f"this member does not see the claim's coin in the wallet, {RETURN_DEPTH} blocks deep",
            )
        own, script = self._membership.wallet, claim.outputs[0].script
        path = own.public.find_own(script)
        if not loan.is_bounded:
            path = own.public.find(script, next_receive=own.next_receive, next_change=own.next_change)
        if path is None or path.branch != CHANGE:  # else a thief is also credited for it, as a customer
            raise Refusal(
                LOOP_RETURNED,
                f"the claim must pay a change address below index {OWN_INDEXES:,}, where a recovery finds it and it "
                "counts as no deposit",
            )
        if any(other.claim == txid for other in self._loans.values()):
            raise Refusal(LOOP_RETURNED, "this claim has already paid back another loop out")
        rest_sats = max(0, loan.owed_sats - claim.outputs[0].sats)
        raised_sats, now_ms = min(rest_sats, self.left(turn.now)[1]), self._judge.budget_time(turn.now)
        loan = replace(loan, owed_sats=rest_sats - raised_sats, claim=txid)
        self._decisions.store(replace(loan, raised_sats=raised_sats, raised_ms=now_ms), turn)


def check_claim(loan: Loan | LoopOrdered, lockup: Tx, claim: Tx) -> None:
    """Raise Refusal unless a claim spends the whole lockup of a loop out to one output."""
    # With a second output or a smaller lockup, what is missing would pass for a mining fee.
    if len(claim.inputs) != 1 or len(claim.outputs) != 1:
        raise Refusal(LOOP_RETURNED, "a claim must have one input and one output")
    (txid, vout), script = claim.inputs[0].outpoint, reverse_lockup(loan.terms, loan.payment_hash).script
    spent = lockup.outputs[vout] if txid == lockup.txid() and vout < len(lockup.outputs) else None
    if spent is None or spent.script != script or spent.sats < loan.terms.sats:
        raise Refusal(LOOP_RETURNED, "the claim does not spend the output of this loop out's terms")
