"""Chooses a client's change address among those that the nodes count as the wallet's own (`taproot.OWN_INDEXES`).

Once a client has used all of its own, it reuses the one that has been empty longest. That links two payments on the
chain, but hides no coin. Indexes go by the client's position in its present roster, so that every client can always
pay. Two clients in different epochs may therefore use the same one.
"""

from __future__ import annotations

from collections.abc import Collection

from assent._client.payment_state.channel_accounts import read_accounts
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import open_loops
from cluster.protocol.records.client.channel_accounts import AccountStage
from cluster.protocol.wallets.lanes import Lane
from taproot import CHANGE

__all__ = ["choose_change"]


def choose_change(ledger: Ledger, first_unused: int, drafted: Collection[int | None]) -> int:
    """Return this client's next unused change index, or else the best one to reuse.

    An index that a `drafted` transaction pays is shared only if no other is left, and a reserved one only after that.
    """
    party, own = ledger.party, ledger.book.wallet.own_indexes
    lane = Lane() if party is None else Lane.of(party.need_roster(), party.part.identity)
    reserved = _reserved(ledger)
    for index in own[lane.first(first_unused) :: lane.count]:
        if index not in drafted and index not in reserved:
            return index
    reusable = (index for index in ledger.book.change_to_reuse() if index % lane.count == lane.slot)
    return min(reusable, key=lambda index: (index in reserved, index in drafted))


def _reserved(ledger: Ledger) -> set[int | None]:
    """Return the indexes that a close or a claim may yet pay, and those of addresses that a policy may freeze."""
    channels = (
        account for account in read_accounts(ledger).values() if account.stage is not AccountStage.RESOLVED
    )
    frozen = filter(None, map(ledger.book.coin, ledger.refused.certain()))
    return {
        *(account.closing_index for account in channels),
        *(loop.address_index for loop in open_loops(ledger.book)),
        *(coin.path.index for coin in frozen if coin.path.branch == CHANGE),
    }
