"""The freezes that an approver asked for on this phone, stored so that a restart neither hides nor drops them."""

from __future__ import annotations

from msgspec import Struct, to_builtins

from cluster.admin.control.status_replies import FrozenEverywhere, Receipt
from cluster.devices.approver.person import Person
from cluster.devices.approver.person_freezes import FreezeView
from cluster.features.phone.device.host import Journal
from cluster.protocol.messages.changes.freezes import FreezeReceipt, FreezeRequest
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.types import Bytes32

__all__ = ["OwnFreezes"]

FREEZES = "freezes"
"""The storage key of the `FreezesRecord`."""


class Heard(Struct, array_like=True, frozen=True):
    """A node's verified receipt, and the phone's time when it arrived."""

    node: Bytes32
    receipt: FreezeReceipt
    at_ms: int

    def left(self, wallet_id: bytes, now_ms: int) -> Receipt:
        """Return the node's result for a wallet, with the time that is left now."""
        receipt = self.receipt.about(wallet_id)
        return Receipt(receipt.code, max(0, receipt.left_ms - max(0, now_ms - self.at_ms)))


class OwnFreeze(Struct, array_like=True, frozen=True):
    """The latest freeze of a wallet, or under `NO_ID` of all, asked for at `at_ms`."""

    wallet_id: Bytes32
    said: FreezeRequest
    at_ms: int
    heard: tuple[Heard, ...]

    def is_over(self, now_ms: int) -> bool:
        """Return True once the wanted time has passed, and no node still holds the freeze."""
        ends = (heard.at_ms + heard.receipt.left_ms for heard in self.heard)
        return now_ms >= max((self.at_ms + self.said.wanted_ms, *ends))


class FreezesRecord(Struct, array_like=True, frozen=True):
    """The freezes that are not over."""

    freezes: tuple[OwnFreeze, ...]


class OwnFreezes:
    """Keeps an approver's freezes and the nodes' receipts in step with the phone's storage."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        raw = journal.things.get(FREEZES)
        freezes = decode(raw, FreezesRecord).freezes if raw else ()
        self._kept = {freeze.wallet_id: freeze for freeze in freezes}

    def restore(self, person: Person, now_ms: int) -> None:
        """Give a new state machine the freezes that are not over, so that it goes on asking the silent nodes."""
        for wallet_id, freeze in self._kept.items():
            if wallet_id in {NO_ID, *person.wallets} and not freeze.is_over(now_ms):
                receipts = {heard.node: heard.receipt for heard in freeze.heard}
                person.freezes.views[wallet_id] = FreezeView(
                    person.wallets.get(wallet_id), freeze.said, receipts
                )

    async def store(self, person: Person, now_ms: int) -> bool:
        """Store new freezes and receipts, and forget the freezes that are over. Return True if anything changed."""
        views = person.freezes.views
        freezes = (self._updated(view, now_ms) for view in views.values())
        kept = {freeze.wallet_id: freeze for freeze in freezes if not freeze.is_over(now_ms)}
        for wallet_id in views.keys() - kept.keys():
            del views[wallet_id]
        if kept == self._kept:
            return False
        self._kept = kept
        await self._journal.commit(things={FREEZES: encode(FreezesRecord(tuple(kept.values())))})
        return True

    def facts(self, person: Person, wallet_id: bytes, now_ms: int) -> dict[str, object]:
        """Return a wallet's `frozen_everywhere` with the time that is left now, and `blocks_signing`."""
        covering = filter(None, (self._kept.get(NO_ID), self._kept.get(wallet_id)))
        running = (freeze for freeze in covering if not freeze.is_over(now_ms))
        freeze = max(running, key=lambda freeze: freeze.at_ms, default=None)
        if freeze is None:
            return {"frozen_everywhere": None, "blocks_signing": False}
        charter, name_of = person.wallets[wallet_id].charter, person.roster.name_of
        taken = {
            name_of(heard.node): heard.left(wallet_id, now_ms)
            for heard in freeze.heard
            if charter.participant(heard.node) is not None
        }
        silent = tuple(name for member in charter.members if (name := name_of(member.identity)) not in taken)
        unfrozen = charter.n - sum(receipt.left_ms > 0 for receipt in taken.values())
        shown = FrozenEverywhere(freeze.said.wanted_ms, taken, silent)
        return {"frozen_everywhere": to_builtins(shown), "blocks_signing": unfrozen < charter.t}

    def _updated(self, view: FreezeView, now_ms: int) -> OwnFreeze:
        old = self._kept.get(view.wallet_id)
        if old is None or old.said != view.said:
            old = OwnFreeze(view.wallet_id, view.said, now_ms, ())
        times = {(heard.node, heard.receipt): heard.at_ms for heard in old.heard}
        heard = tuple(Heard(*item, times.get(item, now_ms)) for item in view.receipts.items())
        return OwnFreeze(old.wallet_id, old.said, old.at_ms, heard)
