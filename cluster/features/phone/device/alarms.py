"""A phone's alarms about payments that it refused and that were signed all the same.

An alarm is stored when it is first seen, so the first device cannot take it back by changing its history.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from cluster.admin.overruled import own_view, reported
from cluster.admin.refusals import OwnView, Transfer
from cluster.errors import ClusterError
from cluster.features.phone.device.first_device import Facts, FirstDevice
from cluster.features.phone.device.person import PhonePerson
from cluster.features.phone.device.stored_alarms import StoredAlarms
from cluster.protocol.requests.phone_requests import MAX_HISTORY
from cluster.protocol.requests.wallet_payloads import GetPayments, PaymentList, PaymentShown
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["Alarms"]


class Alarms:
    """Compares this phone's refusals with its own records and with what the first device reports."""

    def __init__(self, first: FirstDevice) -> None:
        self._first, self._running, self._stored = first, first.running, StoredAlarms(first.journal)
        self._view: tuple[int, OwnView] | None = None
        self._payments: dict[bytes, tuple[frozenset[str], Sequence[PaymentShown]]] = {}

    async def shown(self) -> Facts:
        """Return the alarms that are not dismissed, newest first. The first device is not asked."""
        await self._raise_new()
        return self._stored.shown()

    async def dismiss(self, txid: str) -> Facts:
        """Stop showing an alarm."""
        await self._stored.dismiss(txid)
        return {}

    async def after_refresh(self, wallet: Wallet) -> None:
        """Check a history that was just fetched. It names no payees, so the payments are fetched if it has changed."""
        if not any(transfer.wallet == wallet.charter.name for transfer in self._own().transfers):
            return
        txids = frozenset(entry.txid for entry in self._first.history(wallet) if entry.sats < 0)
        if txids != self._payments.get(wallet.wallet_id, (frozenset(), ()))[0]:
            with suppress(ClusterError):  # the history alone still shows a refused txid or amount
                _, listed = await self._first.ask(wallet, GetPayments("", MAX_HISTORY), PaymentList)
                self._payments[wallet.wallet_id] = txids, listed.payments
        if await self._raise_new(fetched=wallet):
            self._first.world.tell("step", {})

    def _own(self) -> OwnView:
        answered, wallets = self._running.answered, {one.wallet_id: one for one in self._running.wallets}
        if self._view is None or self._view[0] != answered.revision:
            self._view = answered.revision, own_view(answered, wallets, self._first.world.now().wall_ms)
        return self._view[1]

    def _reported(self, own: OwnView, fetched: Wallet | None) -> list[Transfer]:
        signed: list[Transfer] = []
        if isinstance(self._running, PhonePerson):
            signed += [transfer for transfer in own.transfers if transfer.txid in self._running.signed_txids]
        if fetched is not None:
            payments = self._payments.get(fetched.wallet_id, (frozenset(), ()))[1]
            signed += reported(own, fetched.charter.name, payments, self._first.history(fetched))
        return signed

    async def _raise_new(self, fetched: Wallet | None = None) -> bool:
        own = self._own()
        return await self._stored.raise_new(own, self._reported(own, fetched))
