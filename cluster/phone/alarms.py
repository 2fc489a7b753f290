"""A phone's alarms about payments that it refused and that were signed all the same.

An alarm is stored when it is first seen, so the first device cannot take it back by changing its history.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from msgspec import Struct, msgpack
from msgspec.structs import replace

from cluster.admin.overruled import alarms_of, own_view, reported, shown_alarm
from cluster.admin.refusals import Overruled, OwnView, Transfer
from cluster.errors import ClusterError
from cluster.phone.first_device import Facts, FirstDevice
from cluster.phone.host import Journal
from cluster.phone.person import PhonePerson
from cluster.requests.phone_requests import MAX_HISTORY
from cluster.requests.wallet_payloads import GetPayments, PaymentList, PaymentShown
from cluster.wallets.wallet import Wallet

__all__ = ["Alarms", "StoredAlarms"]

ALARMS = "alarms"
"""The storage key of the `AlarmsRecord`."""

_MAX_SHOWN = 50
"""How many alarms are kept for the owner's refusals, and how many for the policy's."""

_MAX_SEEN = 2_000


class AlarmsRecord(Struct, array_like=True, frozen=True):
    """The alarms that are not dismissed, and the txids of all that were raised. Both are oldest first."""

    shown: tuple[Overruled, ...] = ()
    seen: tuple[str, ...] = ()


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
                _, listed = await self._first.ask_newer(wallet, GetPayments("", MAX_HISTORY), PaymentList)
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


@dataclass(frozen=True, slots=True)
class StoredAlarms:
    """The alarms in a device's storage."""

    journal: Journal

    def shown(self) -> Facts:
        """Return the alarms that are not dismissed, newest first."""
        return {"alarms": [shown_alarm(alarm) for alarm in reversed(self._stored().shown)]}

    async def dismiss(self, txid: str) -> None:
        """Stop showing an alarm."""
        stored = self._stored()
        await self._store(replace(stored, shown=tuple(a for a in stored.shown if a.signed.txid != txid)))

    async def raise_new(self, own: OwnView, signed: Sequence[Transfer]) -> bool:
        """Store the alarms that were not raised before, and return True if there are any."""
        stored = self._stored()
        new = [a for a in alarms_of(own, signed) if a.signed.txid not in stored.seen]
        if not new:
            return False
        shown = list(stored.shown)
        for alarm in new:  # two versions of one payment would look like two debits
            shown = [*(old for old in shown if not _is_replaced(old.signed, alarm.signed)), alarm]
        kept = [a for by in ("policy", "owner") for a in [one for one in shown if one.by == by][-_MAX_SHOWN:]]
        seen = (*stored.seen, *(alarm.signed.txid for alarm in new))[-_MAX_SEEN:]
        await self._store(AlarmsRecord(tuple(sorted(kept, key=lambda alarm: alarm.signed.at_ms)), seen))
        return True

    def _stored(self) -> AlarmsRecord:
        raw = self.journal.things.get(ALARMS)
        return msgpack.decode(raw, type=AlarmsRecord) if raw else AlarmsRecord()

    async def _store(self, record: AlarmsRecord) -> None:
        await self.journal.commit(things={ALARMS: msgpack.encode(record)})


def _is_replaced(old: Transfer, new: Transfer) -> bool:
    return old.payments == new.payments and not set(old.coins).isdisjoint(new.coins)
