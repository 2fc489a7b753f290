"""The dashboard's acts about invoices. They are those of a phone, with the passphrase in place of the passkey."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from assent.ui.passphrase import Owner
from assent.ui.seats import Facts
from assent.ui.services import Service
from cluster.features.phone.device.wallet.invoices import InvoiceActs
from cluster.features.phone.device.wallet.wallet_acts import AboutInvoices
from cluster.protocol.requests.service.phone_requests import Result, Wish, expect

__all__ = ["Invoices"]


@dataclass(frozen=True, slots=True)
class _Asking:
    service: Service
    owner: Owner | None = None

    async def __call__[Wanted: Result](self, name: str, wish: Wish, kind: type[Wanted]) -> Wanted:
        return expect(self.service.call(name, wish, self.owner)[1], kind)


class Invoices:
    """Pays and creates invoices through the wallet service."""

    def __init__(self, service: Service) -> None:
        self._service = service
        self._acts = InvoiceActs(lambda name: service.wallet(name).public.network, _Asking(service))

    def answer(self, act: AboutInvoices) -> Facts:
        """Answer an act that needs no passphrase."""
        return asyncio.run(self._acts.answer(act))

    def known(self, holder: str) -> list[Facts]:
        """Return what was last fetched about a channel wallet. It changes with its payments and invoices."""
        return [wallet for wallet in self._acts.wallets if wallet["holder"] == holder]

    def has_quote(self, quote_id: str) -> bool:
        """Return True if `pay` can confirm this quote."""
        return self._acts.has_quote(quote_id)

    def pay(self, quote_id: str, owner: Owner) -> Facts:
        """Confirm a quote once."""
        return asyncio.run(self._acts.pay(quote_id, _Asking(self._service, owner)))
