"""Spares a round of drafts from loading every coin of a large wallet, where one coin is enough for a payment."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterator
from itertools import islice
from operator import itemgetter

from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment
from assent._client.syncing.state import SyncedWallet
from taproot import OutPoint
from taproot.build import DUST_SATS
from taproot.choose import Terms

__all__ = ["Shortlist"]

_FEW_COINS = 100
"""A wallet with no more coins than this loads all."""

_SPARE = 4
"""How many coins each payment adds for either of its two amounts."""


class Shortlist:
    """The coins that selection would take from the whole wallet, so that the service pays what a dry run shows.

    Where one coin is enough, selection takes the smallest that pays without change, or else the smallest that leaves
    change. `points` also has the inputs of stopped payments, because spending one makes that payment final, and
    refused coins, which cast doubt on others of their address.
    """

    def __init__(self, wallet: SyncedWallet, state: PaymentState) -> None:
        self._rows = sorted(
            wallet.book.amounts(), key=itemgetter(0)
        )  # equal coins stay in the order of outpoints
        self._busy = wallet.book.pending_points() | {(point.txid, point.vout) for point in state.reserved}
        stopped = (attempt for payment in state.driven if payment.stop for attempt in payment.attempts)
        self.points = {point for attempt in stopped for point in attempt.inputs}
        self.points.update(wallet.ledger.refused.objections(state))

    @property
    def is_useful(self) -> bool:
        """False if the wallet has so few coins that it can load all."""
        return len(self._rows) > _FEW_COINS

    def add(self, payment: Payment, terms: Terms) -> None:
        """Add coins for a payment. Equal payments get different ones."""
        for sats in _amounts(payment, terms):
            new = (point for point in self._from(sats) if point not in self.points)
            self.points.update(islice(new, _SPARE))

    def serves(self, payment: Payment, terms: Terms, usable: Collection[OutPoint]) -> bool:
        """Return True if no other coin would be preferred to the `usable` ones of the list."""

        def first_from(sats: int) -> OutPoint | None:
            return next((it for it in self._from(sats) if it in usable or it not in self.points), None)

        without_change, with_change = map(first_from, _amounts(payment, terms))
        return without_change in usable and with_change in usable

    def _from(self, sats: int) -> Iterator[OutPoint]:
        for position in range(bisect_left(self._rows, (sats,)), len(self._rows)):
            _, txid, vout = self._rows[position]
            if (txid, vout) not in self._busy:
                yield OutPoint(txid, vout)


def _amounts(payment: Payment, terms: Terms) -> tuple[int, int]:
    """Return the smallest coin that pays without change, and the smallest that leaves change."""
    scripts = [output.script for output in payment.record.outputs]
    sats = sum(output.sats for output in payment.record.outputs)
    with_change = [*scripts, terms.wallet.script(terms.change)]
    return sats + terms.fee(1, scripts), sats + terms.fee(1, with_change) + DUST_SATS
