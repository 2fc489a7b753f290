"""Drafts the first transactions of queued payments, many from one look at the wallet."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice, zip_longest
from typing import TYPE_CHECKING

from assent._client.payment_state.channel_accounts import has_accounts
from assent._client.payment_state.database.intents import promised_coins
from assent._client.payment_state.loading import Extent
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment, Status
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.drafting.coins import classify
from assent._client.payments.drafting.drafting import AttemptTerms, draft_payment, record_of
from assent._client.payments.drafting.intending import verified_intent
from assent._client.payments.drafting.selection import Selector
from assent._client.payments.fees import Fee, choose_rate, terms_of
from assent._client.payments.programs.request_share import RequestShare
from assent._client.payments.repeats.other_clients import equal_notices, spends_elsewhere
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ChainError, ClusterError
from cluster.protocol.records.client.payments import AttemptRecord, Role
from cluster.protocol.records.log import Body
from taproot import CHANGE, OutPoint, WalletPath
from taproot.choose import Terms

if TYPE_CHECKING:
    from assent._client.payments.drafting.shortlist import Shortlist

__all__ = ["draft_next", "draft_one", "next_to_draft"]

_MOST_AT_ONCE = 40

_MOST_S = 1.0
"""How long one call goes on drafting. It holds the client's lock, for which commands and new payments wait."""


class _Drafter:
    """Drafts attempts from one state, each with coins and a change address of its own."""

    def __init__(
        self,
        wallet: SyncedWallet,
        authority: Authority,
        state: PaymentState,
        payments: Sequence[Payment],
    ) -> None:
        """Create a drafter for `payments`. In the smallest extent, it starts with a shortlist of the coins for them."""
        self._wallet, self._authority, self._state = wallet, authority, state
        self._elsewhere = spends_elsewhere(wallet)
        self._share = RequestShare(wallet.ledger)
        self._rates: dict[Fee, int] = {}
        self.drafted: list[AttemptRecord] = []
        self.records: list[Body] = []
        self._needed = {point for it in payments for guard in state.guards(it) for point in guard.inputs}
        if any(payment.next_intent for payment in payments):
            self._needed |= promised_coins(wallet.book, state.now_ms)
        self._load(self._shortlist_for(payments) if wallet.ledger.extent is Extent.ACTIVE else None)

    def _shortlist_for(self, payments: Sequence[Payment]) -> Shortlist | None:
        if not payments or self._needed or any(payment.next_intent for payment in payments):
            return None  # only certain coins will do
        from assent._client.payments.drafting.shortlist import Shortlist  # only the service needs it

        shortlist = Shortlist(self._wallet, self._state)
        if not shortlist.is_useful or has_accounts(self._wallet.ledger):
            return None  # the reserve of channels depends on all coins
        for payment in payments:
            with suppress(ClusterError):  # `draft` reports it
                terms = Terms(self._wallet.book.wallet, self._rate_kvb(payment), WalletPath(CHANGE, 0))
                shortlist.add(payment, terms)
        return shortlist

    def _load(self, shortlist: Shortlist | None) -> None:
        self._shortlist = shortlist
        among = None if shortlist is None else shortlist.points
        self._coins = classify(self._wallet, self._state, among=among, needed=self._needed)
        self._candidates = self._coins.available
        if shortlist is not None:  # the coins that were left out must be tried before these
            for point in self._coins.avoided | self._coins.linking:
                self._candidates.pop(point, None)
        if self._wallet.ledger.extent is Extent.ACTIVE:
            # This state cannot tell which unconfirmed change is safe to spend.
            self._candidates = {point: held for point, held in self._candidates.items() if held.height}
        for attempt in self.drafted:
            self._take(OutPoint(*point) for point in attempt.inputs)

    def _rate_kvb(self, payment: Payment) -> int:
        assert payment.queued is not None
        fee = Fee(payment.record.rate_kvb or None, payment.queued.record.within)
        if fee not in self._rates:
            self._rates[fee] = choose_rate(self._wallet, fee)
        return self._rates[fee]

    @property
    def has_taken_all_coins(self) -> bool:
        return bool(self.drafted) and not self._candidates and self._shortlist is None

    def draft(self, payment: Payment) -> None:
        """Add a signed attempt to `drafted` and `records`. Raise ClusterError if the payment cannot be drafted now."""
        wallet, state, record = self._wallet, self._state, payment.record
        assert payment.queued is not None
        self._authority.check(payment, payment.queued.record)
        self._share.check(payment.token)
        terms = AttemptTerms(
            Role.PAY,
            self._rate_kvb(payment),
            payment.deadline_ms,
            intent=verified_intent(wallet, payment.next_intent),
            life_ms=payment.life_ms,
        )
        change_index = wallet.next_change(state, [attempt.change_index for attempt in self.drafted])
        building = terms_of(wallet, terms.rate_kvb, change_index)
        if self._shortlist is not None and not self._shortlist.serves(payment, building, self._candidates):
            self._load(None)
        selector = Selector(self._coins, building, self._candidates)
        try:
            draft = draft_payment(selector, record, terms, state.guards(payment))
        except ChainError as error:
            if error.code == "insufficient-funds" and not payment.token and (ahead := self._coins.holders()):
                waits = f"it waits for the coins that payment {ahead[0].short_id} reserves, or for its change"
                error.args = (f"{waits}: {error}",)  # those may not be all that it lacks
            raise
        self.drafted.append(self._authority.sign(record, record_of(wallet, payment.id, draft.psbt, terms)))
        self.records += self.drafted[-1], *terms.intent_records(self.drafted[-1])
        self._share.add(payment.token, self.drafted[-1])
        coins = [coin.outpoint for coin in draft.coins]
        self._take(coins)
        for notice in equal_notices(wallet, self._elsewhere, record, coins):
            wallet.progress(notice)

    def _take(self, coins: Iterable[OutPoint]) -> None:
        for point in coins:
            self._candidates.pop(point, None)
            self._coins.taken.pop(point, None)  # a retry may have taken it from another client


def draft_one(wallet: SyncedWallet, authority: Authority, state: PaymentState, payment: Payment) -> None:
    """Draft and record a queued payment for a command, unless it waits for a batch or coins. Hold the client's lock."""
    if payment.queued is not None and not payment.queued.record.batch:
        drafter = _Drafter(wallet, authority, state, [payment])
        try:
            drafter.draft(payment)
        except ChainError as error:
            if error.code != "insufficient-funds":
                raise
            wallet.ledger.index.queue.store_obstacles([(payment.id, str(error))])
            return
        wallet.ledger.append(drafter.records)


def next_to_draft(wallet: SyncedWallet, state: PaymentState, skip: Collection[bytes]) -> list[bytes]:
    """Return the ids of the queued payments to draft next, except `skip`.

    The tokens take turns, and none gets more unsigned requests than its limit. If broadcasts fall behind, the payments
    stay queued, where they cost nothing and can still be withdrawn.
    """
    signed = (p for p in state.holders() if p.queued and state.status(p) is Status.SIGNED)
    if sum(not any(attempt.was_offered for attempt in p.attempts) for p in signed) >= _MOST_AT_ONCE // 2:
        return []
    queue, share = wallet.ledger.index.queue, RequestShare(wallet.ledger)
    unsigned = Counter(p.token for p in state.holders() if p.queued and state.to_request(p) is not None)

    def of_token(token: bytes) -> Iterator[bytes]:
        room = max(0, queue.max_unsigned(token) - unsigned[token])
        # Without room in the client's quota only the first is tried, so that it shows the reason.
        ids = queue.to_draft(token)[: None if share.has_room(token) else 1]
        return islice((waiting for waiting in ids if waiting not in skip), room)

    turns = zip_longest(*map(of_token, queue.tokens_to_draft()))
    return list(islice((payment_id for turn in turns for payment_id in turn if payment_id), _MOST_AT_ONCE))


def draft_next(
    wallet: SyncedWallet, authority: Authority, ids: Collection[bytes]
) -> dict[bytes, ClusterError]:
    """Draft and record queued payments, and return the error of each that must wait.

    A payment that is in neither the records nor the result was not tried. Most payments are drafted from a shortlist of
    confirmed coins, for which few other payments must be loaded. The rest are tried again with all coins.
    """
    ledger, errors = wallet.ledger, dict[bytes, ClusterError]()
    with ledger.locked():
        has_retry = any(payment.record.replaces for payment in filter(None, map(ledger.index.load, ids)))
        for extent in [Extent.ALL] if has_retry else [Extent.ACTIVE, Extent.UNCONFIRMED]:
            with ledger.limited_to(extent):
                errors = _draft_some(wallet, authority, ids) if ids else {}
            ids = errors.keys()
        ledger.index.queue.store_obstacles((payment_id, str(error)) for payment_id, error in errors.items())
    return errors


def _draft_some(
    wallet: SyncedWallet, authority: Authority, ids: Collection[bytes]
) -> dict[bytes, ClusterError]:
    state, errors = refresh(wallet.ledger, *ids), dict[bytes, ClusterError]()
    payments = list(filter(state.to_draft, (state.payments[payment_id] for payment_id in ids)))
    drafter = _Drafter(wallet, authority, state, payments)
    end = time.monotonic() + _MOST_S
    # A retry goes first, because only certain coins will do for it.
    for payment in sorted(payments, key=lambda p: not p.record.replaces):
        try:
            drafter.draft(payment)
        except ClusterError as error:
            errors[payment.id] = error
        if drafter.has_taken_all_coins or time.monotonic() > end:
            break
    if drafter.drafted:
        wallet.ledger.append(drafter.records)
    return errors
