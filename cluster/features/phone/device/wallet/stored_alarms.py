"""The alarms about refused payments that a phone or the dashboard has stored."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec import Struct, msgpack
from msgspec.structs import replace

from cluster.admin.control.refusals import Overruled, OwnView, Transfer
from cluster.admin.signing.overruled import alarms_of, shown_alarm
from cluster.features.phone.device.host import Journal
from cluster.features.phone.device.wallet.first_device import Facts

__all__ = ["StoredAlarms"]

ALARMS = "alarms"
"""The storage key of the `AlarmsRecord`."""

_MAX_SHOWN = 50
"""How many alarms are kept for the owner's refusals, and how many for the policy's."""

_MAX_SEEN = 2_000


class AlarmsRecord(Struct, array_like=True, frozen=True):
    """The alarms that are not dismissed, and the txids of all that were raised. Both are oldest first."""

    shown: tuple[Overruled, ...] = ()
    seen: tuple[str, ...] = ()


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
