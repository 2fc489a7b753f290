"""Signs the owner's instructions with the client's key, and checks them before a transaction is requested.

The wallet service holds that key and acts unattended. A record that somebody added to the data directory without the
passphrase must therefore not be enough to make it request a signature.
"""

from __future__ import annotations

import time
from collections import Counter
from dataclasses import dataclass

from msgspec.structs import replace

from assent._client.payment_state.rules.model import SWEEPING, Payment
from assent._client.session import ClientSession
from cluster.errors import StateError
from cluster.protocol.messages.codec import Encoder, Identity, encode, stored_encoders
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    ChannelOrderRecord,
    PaymentKind,
    PaymentRecord,
    QueuedRecord,
    RenewedRecord,
    Role,
)
from cluster.protocol.requests.instructions import is_instruction, sign_instruction
from curve import tagged_hash
from taproot import CHANGE, Spend

__all__ = ["Authority", "conforms"]

_Step = AttemptRecord | QueuedRecord | ChannelOrderRecord

_TAGS = {
    AttemptRecord: "assent/payment/instruction",
    QueuedRecord: "assent/payment/queued",
    ChannelOrderRecord: "assent/payment/channel",
}


@dataclass(frozen=True, slots=True)
class Authority:
    """The client's key, for the instructions about one wallet."""

    identity: Identity
    cluster_id: bytes
    wallet_id: bytes

    @classmethod
    def of(cls, client: ClientSession, wallet_id: bytes) -> Authority:
        """Return the authority of an unlocked client."""
        return cls(client.keys.identity(), client.party.need_roster().cluster_id, wallet_id)

    def sign[Instructed: (AttemptRecord, QueuedRecord, ChannelOrderRecord)](
        self, payment: PaymentRecord, step: Instructed
    ) -> Instructed:
        """Return a step of a payment with a signature that covers it and that payment."""
        signed = sign_instruction(self.identity, self.cluster_id, self.wallet_id, _digest(payment, step))
        return replace(step, instruction=signed)

    def has_signed(self, payment: PaymentRecord, step: _Step) -> bool:
        """Return True if this client signed exactly this record of this payment."""
        return self._is_signed_by(self.identity.public, payment, step)

    def renew(self, payment: PaymentRecord, step: _Step, old_key: bytes) -> RenewedRecord | None:
        """Return this client's instruction for a step, or None unless its earlier key signed exactly that step."""
        if not self._is_signed_by(old_key, payment, step):
            return None
        signed = sign_instruction(self.identity, self.cluster_id, self.wallet_id, _digest(payment, step))
        txid = step.txid if isinstance(step, AttemptRecord) else b""
        return RenewedRecord(time.time_ns() // 1_000_000, payment.id, txid, signed)

    def _is_signed_by(self, key: bytes, payment: PaymentRecord, step: _Step) -> bool:
        return step.instruction is not None and any(
            is_instruction(
                step.instruction, key, self.cluster_id, self.wallet_id, _digest(payment, step, encoder)
            )
            for encoder in stored_encoders()
        )

    def check(self, payment: Payment, step: _Step) -> None:
        """Raise StateError unless this client signed exactly this record of this payment."""
        if not self.has_signed(payment.record, step):
            raise StateError(
                f"payment {payment.short_id} has no valid instruction from this client, as after an upgrade; "
                "repeat the command that started it, or cancel it",
                code="instruction-missing",
            )


def _digest(payment: PaymentRecord, step: _Step, encoder: Encoder = encode) -> bytes:
    parts = (encoder(payment), encoder(replace(step, instruction=None)))
    return tagged_hash(_TAGS[type(step)], *(tagged_hash("assent/payment/record", p) for p in parts))


def conforms(payment: PaymentRecord, attempt: AttemptRecord, spend: Spend) -> bool:
    """Return True if `spend`, the parsed PSBT of `attempt`, pays what `payment` says and the rest to change."""
    inputs = tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs)
    if (spend.txid, inputs, spend.fee_sats) != (attempt.txid, attempt.inputs, attempt.fee_sats):
        return False
    is_sweep = payment.kind in SWEEPING
    pays_nobody = attempt.role is Role.CANCEL or payment.kind in (PaymentKind.CONSOLIDATE, PaymentKind.REFUND)
    owed = Counter((o.script, 0 if is_sweep else o.sats) for o in (() if pays_nobody else payment.outputs))
    for output in spend.outputs:
        paid = output.script_pubkey, 0 if is_sweep else output.amount_sats
        if owed[paid] > 0:
            owed[paid] -= 1
        elif output.path is None or output.path.branch != CHANGE:
            return False
    return not owed.total()
