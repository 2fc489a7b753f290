"""The last check before a replacement is signed: it pays nobody more than the transaction that it replaces."""

from __future__ import annotations

from collections import Counter

from assent._client.state import SyncedWallet
from chain.source import Seen
from cluster.errors import Refused
from cluster.walletdb.payments import PendingPayment, State
from policy.profile.wording import place, sats
from taproot import CHANGE, Spend

__all__ = ["refuse_overpayment"]


def refuse_overpayment(found: SyncedWallet, begun: PendingPayment, spend: Spend) -> None:
    """Drop a bump or cancel that overpays, and raise Refused.

    It compares the transactions, not their intentions, and covers drafts that an earlier release stored.
    """
    raw = found.book.raw(begun.replaces) if begun.replaces else None
    if not raw:
        return
    left: Counter[bytes] = Counter()
    for script, amount_sats in Seen.read(raw).pays:
        left[script] += amount_sats
    for output in spend.outputs:
        if output.path is not None and output.path.branch == CHANGE:
            continue
        if output.amount_sats > left[output.script_pubkey]:
            why = (
                f"the replacement would pay {sats(output.amount_sats)} to {place(output)}, more than the "
                f"{sats(left[output.script_pubkey])} of the payment that it replaces, so it was dropped; "
                "run the command again for a new draft"
            )
            found.payments.move(begun.number, State.FAILED, why)
            raise Refused(why)
        left[output.script_pubkey] -= output.amount_sats
