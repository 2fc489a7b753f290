"""Keeps the orders of loop outs, whose sealed secrets let a recovered client claim the coins."""

from __future__ import annotations

from contextlib import suppress

from msgspec.structs import replace

from cluster.features.channels.protocol.kept_orders import KEPT_BLOCKS, AskKeptOrder, KeptOrder
from cluster.features.channels.protocol.members.loop_returns import MAX_LOCKUP_BYTES, ShowReturn
from cluster.features.channels.signer.decisions import Decisions, LoopOrderDropped, LoopOrdered
from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.features.channels.signer.loans import check_claim
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.requests.subject import Subject
from lightning.bolt3.tx import Tx
from lightning.values import Refusal
from taproot import OutPoint
from taproot.lightning.reverse_swaps import RETURN_DEPTH


class LoopOrders:
    """The loop outs that this member has approved, until they have failed, returned or long timed out."""

    def __init__(self, decisions: Decisions, gate: FundingGate) -> None:
        self._decisions, self._gate = decisions, gate
        self._kept = decisions.loop_orders

    def keep(self, subject: Subject, request: SignedMessage, turn: Turn) -> None:
        """Store the request of a newly approved payment if it is a loop out, and drop those that have timed out."""
        payment = subject.spend.channel_payment
        if payment is None or payment.loop is None:
            return
        for old in [kept for kept in self._kept.values() if kept.last_block < self._gate.tip]:
            self._decisions.store(LoopOrderDropped(old.id), turn)
        # The policy limits the payment's last block, while a stolen client could name any timeout.
        last_block = min(payment.loop.timeout, payment.last_block) + KEPT_BLOCKS
        payment_hash = payment.invoice.payment_hash
        kept = LoopOrdered(
            subject.request_id, subject.client, payment_hash, payment.loop, last_block, request
        )
        self._decisions.store(kept, turn)

    def end(self, request_id: bytes, preimage: bytes | None, turn: Turn, *, has_failed: bool) -> None:
        """Drop an order whose payment has failed, or add the preimage, which tells the client that it must claim."""
        if (kept := self._kept.get(request_id)) is None:
            return
        if has_failed:
            self._decisions.store(LoopOrderDropped(request_id), turn)
        elif preimage:
            self._decisions.store(replace(kept, preimage=preimage), turn)

    def note_return(self, proof: ShowReturn, turn: Turn) -> None:
        """Drop an order if this member itself sees the claim's coin deep in the wallet."""
        for kept in [kept for kept in self._kept.values() if kept.payment_hash == proof.payment_hash]:
            with suppress(Refusal, ValueError):
                claim = Tx.parse(proof.claim)
                check_claim(kept, Tx.parse(proof.lockup, most=MAX_LOCKUP_BYTES), claim)
                if self._is_deep(OutPoint(claim.txid(), 0)):
                    self._decisions.store(LoopOrderDropped(kept.id), turn)

    def next_for(self, asks: AskKeptOrder) -> KeptOrder:
        """Return a client's next order."""
        own = (kept for kept in self._kept.values() if kept.client == asks.client and kept.id > asks.after)
        current = (kept for kept in own if kept.last_block >= self._gate.tip)
        first = min(current, key=lambda kept: kept.id, default=None)
        return KeptOrder() if first is None else KeptOrder(first.request, first.preimage)

    def _is_deep(self, outpoint: OutPoint) -> bool:
        wallet = self._gate.on_chain
        coin = None if wallet is None else wallet.coins.get(outpoint)
        return (
            coin is not None and coin.height is not None and self._gate.tip - coin.height + 1 >= RETURN_DEPTH
        )
