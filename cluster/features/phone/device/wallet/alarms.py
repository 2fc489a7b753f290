"""A phone's alarms about payments that it refused and that were signed all the same.

An alarm is stored when it is first seen, so the first device cannot take it back by changing its history.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.admin.control.refusals import OwnView, Transfer
from cluster.admin.signing.overruled import own_view, reported
from cluster.features.phone.device.approver.person import PhonePerson
from cluster.features.phone.device.wallet.first_device import Facts, FirstDevice
from cluster.features.phone.device.wallet.stored_alarms import StoredAlarms
from cluster.protocol.requests.service.wallet_payloads import Overview
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["Alarms"]


class Alarms:
    """Compares this phone's refusals with its own records and with what the first device reports."""

    def __init__(self, first: FirstDevice) -> None:
        self._first, self._running, self._stored = first, first.running, StoredAlarms(first.journal)
        self._view: tuple[int, OwnView] | None = None

    async def shown(self) -> Facts:
        """Return the alarms that are not dismissed, newest first. The first device is not asked."""
        await self._raise_new()
        return self._stored.shown()

    async def dismiss(self, txid: str) -> Facts:
        """Stop showing an alarm."""
        await self._stored.dismiss(txid)
        return {}

    async def after_refresh(self, wallet: Wallet, overview: Overview) -> None:
        """Check the history and the payments that were just fetched."""
        own, name = self._own(), wallet.charter.name
        is_watched = any(transfer.wallet == name for transfer in own.transfers)
        if is_watched and await self._raise_new(reported(own, name, overview)):
            self._first.world.tell("step", {})

    def _own(self) -> OwnView:
        answered, wallets = self._running.answered, {one.wallet_id: one for one in self._running.wallets}
        if self._view is None or self._view[0] != answered.revision:
            self._view = answered.revision, own_view(answered, wallets, self._first.world.now().wall_ms)
        return self._view[1]

    async def _raise_new(self, fetched: Sequence[Transfer] = ()) -> bool:
        own = self._own()
        txids = self._running.signed_txids if isinstance(self._running, PhonePerson) else set()
        signed = [transfer for transfer in own.transfers if transfer.txid in txids]
        return await self._stored.raise_new(own, [*signed, *fetched])
