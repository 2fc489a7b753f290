"""Check, just before signing, that an RBF replacement pays no payee more than the original transaction did."""

from __future__ import annotations

from collections import Counter

from assent._client.state import SyncedWallet
from chain.source import ChainTx
from cluster.errors import Refused
from cluster.walletdb.payments import PendingPayment, State
from policy.profile.wording import place, sats
from taproot import CHANGE, Spend

__all__ = ["refuse_overpayment"]


def refuse_overpayment(wallet: SyncedWallet, pending: PendingPayment, spend: Spend) -> None:
    """Raise Refused if an RBF replacement pays any payee more than the transaction that it replaces.

    The replacement `pending` is then marked as failed. The check compares the actual outputs, so it also
    protects against a bad replacement that an older release stored.
    """
    original = wallet.book.raw(pending.replaces) if pending.replaces else None
    if not original:
        return
    allowed: Counter[bytes] = Counter()
    for script, amount_sats in ChainTx.read(original).pays:
        allowed[script] += amount_sats
    for output in spend.outputs:
        if output.path is not None and output.path.branch == CHANGE:
            continue
        if output.amount_sats > allowed[output.script_pubkey]:
            reason = (
                f"the replacement would pay {sats(output.amount_sats)} to {place(output)}, more than the "
                f"{sats(allowed[output.script_pubkey])} of the payment that it replaces, so it was dropped; "
                "run the command again for a new draft"
            )
            wallet.payments.move(pending.number, State.FAILED, reason)
            raise Refused(reason, code="replacement-overpays")
        allowed[output.script_pubkey] -= output.amount_sats
