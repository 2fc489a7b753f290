"""Choose an old address for a device that cannot tell whether a recovery would find a new one, such as a phone."""

from __future__ import annotations

from assent._client.payment_state.database.address_keys import key_of_address
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError
from cluster.protocol.wallets.lanes import Lane
from taproot import OWN_INDEXES, RECEIVE, WalletPath

__all__ = ["index_to_reuse"]

_LAST_PAYMENTS = """SELECT c.place, max(coalesce(t.height, 1 << 31)) FROM coin c JOIN tx t USING (txid)
WHERE c.branch = ? AND c.place < ? GROUP BY c.place"""


def index_to_reuse(wallet: SyncedWallet, lane: Lane, below: int) -> int:
    """Return the index of `lane` below `below` that was paid longest ago, if possible one without a label.

    An address with a key is never chosen, since its program would take the payment for that of an order. An unpaid one
    comes last, since its first payer may still pay. Raise UsageError if there is none.
    """
    book, end = wallet.book, min(below, OWN_INDEXES)
    heights = dict(book.rows(_LAST_PAYMENTS, RECEIVE, end))

    def rank(index: int) -> tuple[bool, bool, int]:
        label = wallet.labels.get("addr", book.wallet.address(WalletPath(RECEIVE, index)))
        return index not in heights, bool(label), heights.get(index, 0)

    indexes = [index for index in range(lane.first(0), end, lane.count) if not key_of_address(book, index)]
    if not indexes:
        raise UsageError(
            f"this device shows only addresses below index {below:,}, and none of them is free; "
            "run `assent receive` on the first device",
            code="index-beyond-gap",
        )
    return min(indexes, key=rank)
