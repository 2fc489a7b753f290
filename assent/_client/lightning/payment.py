"""`assent pay INVOICE`: offer, proof, lockup, and the receipt or the way back; from wherever it stands."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass

from assent._client.coin_selection import drafted
from assent._client.events import SpendPrepared
from assent._client.fees import terms_of
from assent._client.lightning.offers import check_payable, facts_of, offer_for
from assent._client.lightning.refund import refunded
from assent._client.lightning.status import POLL_S, provider_says, refresh_reports, what_next
from assent._client.payment import begin, carry, understood
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from assent.cli.money.dry_run import show
from assent.cli.output import Output
from cluster.errors import PeerError, Refused, Waiting
from cluster.walletdb.payments import PendingPayment, meant_by
from cluster.walletdb.states import SwapState
from cluster.walletdb.swaps import Offered
from taproot import Invoice, Payment
from taproot.choose import Draft

__all__ = ["InvoicePayment"]

_LOOK_EVERY_S = 3.0


@dataclass(frozen=True, slots=True)
class InvoicePayment:
    """One invoice at one wallet; `rate` gives sat/kvB, and `coins` are those that a person named."""

    client: ClientSession
    found: SyncedWallet
    invoice: Invoice
    rate: Callable[[], int]
    provider: str = ""
    coins: str = ""

    def draft(self) -> Draft:
        """The transaction that locks coins for a proven offer."""
        found = self.found
        one = offer_for(found, self.invoice, self.provider)
        paid = [Payment(one.script, one.sats)]
        return drafted(
            found, terms_of(found, self.rate()), paid, self.coins, meant_by(self.invoice), everything=False
        )

    def try_out(self, output: Output) -> None:
        """Show what each node would say; only the offer is kept."""
        show(self.client, self.found, self.draft(), "", output)

    def pay(self, wait_s: float, output: Output) -> None:
        """Go on until the receipt is there, or this long.

        Raises:
            Waiting: the coins are locked, and no receipt is known yet.
            PeerError: the provider never paid, and the coins are on their way back.
        """
        end, found = time.monotonic() + wait_s, self.found
        known = found.swaps.of(self.invoice)
        if any(one.preimage for one in known):
            check_payable(found, self.invoice)
        under_way = [
            one for one in map(found.followed, known) if found.swaps.state(one) is not SwapState.OFFERED
        ]
        # One preimage opens every swap for the invoice: a claim of any of them outweighs a refund of another.
        under_way.sort(key=lambda one: not (one.preimage or found.swaps.claims_without_receipt(one)))
        one = under_way[0] if under_way else self._locked(wait_s)
        self._check_same(one)
        self.client.party.leave()
        one = self._await_receipt(one, end, output)
        output.give(facts_of(found, one), f"paid; the receipt (preimage): {one.preimage.hex()}")

    def _await_receipt(self, one: Offered, end: float, output: Output) -> Offered:
        """Follow the chain until it shows the preimage. The provider's status is shown, and ends nothing."""
        found, talk = self.found, output.talk
        if found.swaps.state(one) is SwapState.OFFERED:
            talk(f"swap {one.id}: the provider pays once the coins are in a block")
        max_age_s, last_shown = 0, ""
        while not (one := found.followed(one)).preimage:
            if found.swaps.claims_without_receipt(one):
                raise Waiting(f"swap {one.id}: {what_next(found, one)}")
            self._take_back(one, max(60, end - time.monotonic()))
            refresh_reports(found, [one], max_age_s=max_age_s)
            max_age_s, says = POLL_S, provider_says(found, one)
            has_failed = found.swaps.report(one).says_failed
            news = f"{says}; {what_next(found, one)}" if has_failed else says
            if time.monotonic() >= end:
                if has_failed:
                    raise Waiting(f"swap {one.id}: {news}")
                raise Waiting(
                    f"swap {one.id}: no receipt yet; {f'{says}; ' if says else ''}the same command goes on, "
                    f"and from block {one.swap.timeout:_} on it takes the coins back"
                )
            if says and says != last_shown:
                talk(f"swap {one.id}: {news}")
            last_shown = says
            time.sleep(_LOOK_EVERY_S)
            found.follow()
        return one

    def _locked(self, wait_s: float) -> Offered:
        """The swap whose lockup is signed and sent."""
        client, found, meant = self.client, self.found, meant_by(self.invoice)
        begun: PendingPayment = found.payments.open(meant) or begin(client, found, meant, self.draft())
        subject = understood(client, found, begun.psbt, "")
        [one] = found.swaps.at(subject.spend.outputs_to_others[0].script_pubkey)
        self._check_same(one)
        client.progress(SpendPrepared(subject.spend))
        carry(client, found, begun, subject, wait_s)
        return one

    def _check_same(self, one: Offered) -> None:
        if one.swap.invoice != self.invoice:
            raise Refused(
                f"another invoice has the same payment hash (`assent swap show {one.id}`): ask for a new one"
            )

    def _take_back(self, one: Offered, wait_s: float) -> None:
        found = self.found
        if found.swaps.state(one) is SwapState.REFUNDED:
            raise PeerError(
                "the provider did not claim the coins, and they are back; to pay anew takes a new invoice"
            )
        if (
            found.source is not None
            and found.book.height >= one.swap.timeout
            and (locked := found.swaps.locked(one))
        ):
            back = refunded(self.client, found, one, locked, self.rate, wait_s)
            raise PeerError(
                f"the provider did not claim the coins in time; do not pay again before `assent swap show {one.id}` "
                f"says refunded; they come back by {back.txid_hex}"
            )
