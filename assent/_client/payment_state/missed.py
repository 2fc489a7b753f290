"""Recognises the spends that a later copy of this client has made, and returns the records that hold it.

It knows such a spend by its change at this client's indexes, and a request by its signature. A held payment gets no
draft, request, first broadcast or final result, but bumps and cancellations pass. What pays the owner, such as a
rescue or a refund, is never held.
"""

from __future__ import annotations

from functools import cached_property

from assent._client.datadir.held_programs import hold_of
from assent._client.datadir.records import reading_records
from assent._client.payment_state.database.doubts import (
    Outputs,
    is_missed,
    open_bills,
    pays_any,
    stopped_bills,
)
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import LONG_LIFE_MS
from cluster.devices.asked import requests_spending
from cluster.devices.client_wallets import ClientWallets
from cluster.protocol.members.predecessors import earlier_keys
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.client.own import BehindSign, ClientBehind, MissedSpend
from cluster.protocol.records.client.payments import AttemptRecord, PaymentRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import read
from cluster.protocol.records.tags import SpendShown
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["MissedSpends"]

_PLAIN_REQUESTS = """
SELECT height FROM payment_request r WHERE NOT EXISTS (SELECT 1 FROM payment_attempt WHERE psbt_hash = r.psbt_hash)
"""
"""A query for the requests that belong to no payment, such as those of `assent sign`."""


class MissedSpends:
    """Judges spends and requests that have no record. Hold the client's lock, and store all that this returns."""

    def __init__(self, ledger: Ledger) -> None:
        assert ledger.party is not None  # only a client has payments
        self._ledger = ledger
        self._party = ledger.party
        self._has_begun_hold = False

    def in_block(self, payment: PaymentRecord, attempt: AttemptRecord) -> list[Body]:
        """Return the records for a spend that is being imported: none, unless a later copy has made it."""
        outputs = tuple((output.script, output.sats) for output in payment.outputs)
        if self._party.config.role != "client" or payment.at_ms < self._wallets.forgotten_ms:
            return []
        if not outputs and is_channel_wallet(self._wallets.of_wallet(self._ledger.wallet_id).charter):
            return []  # the members spend this wallet's coins for the fees of exits
        if is_missed(self._ledger.book, attempt.txid) or not self._looks_own(attempt, outputs):
            return []
        if self._was_requested(attempt):
            return []
        return self._records(BehindSign.SPEND, attempt.txid, outputs)

    def requested(self, txid: bytes, outputs: Outputs, before_ms: int) -> list[Body]:
        """Return the records for a request that this client's key signed before `before_ms`, and that its log lacks."""
        ledger = self._ledger
        owner = ledger.index.load(ledger.index.owner(txid) or b"")
        # A rescue without a coordinator has a payment, but no record of its request.
        if is_missed(ledger.book, txid) or (owner is not None and not owner.is_imported):
            return []
        if before_ms > self._settled_ms:
            return self._records(BehindSign.REQUEST, txid, outputs)
        if owner is not None:
            return []
        # The owner has resumed since, but may have called a payment unpaid without seeing this request.
        released = (
            bill for bill in self._bills if bill.at_ms <= self._settled_ms and pays_any(outputs, bill)
        )
        return [MissedSpend(ledger.now_ms(), txid, outputs, tuple(bill.id for bill in released))]

    def shown(self, spend: SpendShown, payment_id: bytes) -> list[Body]:
        """Return the records for a spend that was signed for the key or id of a payment, which is held in any case."""
        is_known = is_missed(self._ledger.book, spend.txid)
        begun = [] if is_known else self._begin_hold(BehindSign.REQUEST)
        alike = (bill.id for bill in self._bills if not is_known and pays_any(spend.outputs, bill))
        held = tuple(dict.fromkeys([payment_id, *self._later_batches(payment_id), *alike]))
        return [*begun, MissedSpend(self._ledger.now_ms(), spend.txid, spend.outputs, held)]

    def _later_batches(self, payment_id: bytes) -> set[bytes]:
        queue = self._ledger.index.queue
        return {queue.batches(member)[-1] for member in queue.members(payment_id)}

    def node_quarantined(self, since_ms: int) -> list[Body]:
        """Return the records for a quarantine of the node beside this client."""
        last_resume_ms = max(self._wallets.resumed.values(), default=0)
        return self._begin_hold(BehindSign.QUARANTINE) if since_ms > last_resume_ms else []

    def _records(self, sign: BehindSign, txid: bytes, outputs: Outputs) -> list[Body]:
        begun = self._begin_hold(sign)
        # During a hold, the owner's new payments go on unless this very spend may have paid them.
        bills = [] if self._has_begun_hold else self._bills
        # A payment may have been stopped on this copy, before it could know that it is an old one.
        held = tuple(bill.id for bill in (*bills, *self._stopped) if pays_any(outputs, bill))
        return [*begun, MissedSpend(self._ledger.now_ms(), txid, outputs, held)]

    def _begin_hold(self, sign: BehindSign) -> list[Body]:
        if self._has_begun_hold or hold_of(self._wallets, self._ledger.wallet_id) is not None:
            return []
        self._has_begun_hold = True
        return [ClientBehind(self._ledger.now_ms(), sign)]

    def _looks_own(self, attempt: AttemptRecord, outputs: Outputs) -> bool:
        change = self._ledger.book.rows("SELECT place FROM coin WHERE txid = ? AND branch = 1", attempt.txid)
        if change:
            return any(self._is_own_index(index, attempt.at_ms) for (index,) in change)
        roster = self._party.need_roster() if self._roster_store is None else self._roster_store.roster
        return not roster.has_had_several_clients and any(pays_any(outputs, bill) for bill in self._bills)

    def _is_own_index(self, index: int, mined_ms: int) -> bool:
        """Return True if no other client can have chosen this change index; see `Lane.of`."""
        keys = {self._party.part.identity, *self._wallets.predecessors}
        rosters: list[Roster] = [self._party.need_roster()]
        if (roster_store := self._roster_store) is not None:
            keys.update(earlier_keys(roster_store.history, self._party.part.identity))
            # The indexes are divided anew when the clients change, and a draft can be a week older than its block.
            may_be_older = mined_ms < self._last_link_ms + LONG_LIFE_MS
            rosters = (
                [epoch.roster for epoch in roster_store.history.epochs.values()]
                if may_be_older
                else [roster_store.roster]
            )
        return all(r.clients[index % len(r.clients)].identity in keys for r in rosters if r.clients)

    def _was_requested(self, attempt: AttemptRecord) -> bool:
        with reading_records(self._party):
            requests = requests_spending(self._plain_requests, self._wallets.by_id, attempt.inputs[0][0])
        return any(request.subject.spend.txid == attempt.txid for request in requests.values())

    @cached_property
    def _plain_requests(self) -> list[Record]:
        return [self._party.store.at(height)[0] for (height,) in self._ledger.book.rows(_PLAIN_REQUESTS)]

    @cached_property
    def _wallets(self) -> ClientWallets:
        return self._ledger.client_wallets()

    @cached_property
    def _settled_ms(self) -> int:
        return max(self._wallets.resumed.get(self._ledger.wallet_id, 0), self._wallets.forgotten_ms)

    @cached_property
    def _bills(self) -> list[PaymentRecord]:
        return open_bills(self._ledger.book)

    @cached_property
    def _stopped(self) -> list[PaymentRecord]:
        return stopped_bills(self._ledger.book)

    @cached_property
    def _last_link_ms(self) -> int:
        with reading_records(self._party):
            return max((read(r).at_ms for r in self._party.standing if r.kind == "roster-link"), default=0)

    @cached_property
    def _roster_store(self) -> RosterStore | None:
        with reading_records(self._party):
            return (
                RosterStore.of(self._party.standing, self._party.part.identity)
                if self._last_link_ms
                else None
            )
