"""Starts and follows apps' payments. An app takes an error as final, so it gets one only if nothing can be paid."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Callable
from contextlib import suppress
from weakref import WeakValueDictionary

from assent._client.channels.payments.intake import CHANNEL_INTAKE
from assent._client.channels.payments.orders import channel_order
from assent._client.keeping import NotKept
from assent._client.payment_state.database.unrecorded import Fact, note_fact
from assent._client.payment_state.ledger import Ledger
from assent._client.payments.authority import Authority
from assent._client.payments.order import Order
from assent._client.payments.programs.accepting import Submission, accept
from assent._client.store_gate import StoreGate
from assent._client.syncing.state import SyncedWallet
from assent.http.failures import failure_of
from assent.http.nwc.transactions import Transaction, own_payment
from assent.http.store_waits import confirmed
from assent.http.wallets import WalletThread
from cluster.errors import ClusterError, UsageError
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.records.client.tokens import TokenRecord
from taproot import Invoice

__all__ = ["AppError", "Payer"]


_STORE_RETRY_S = 1.0
_FEE_S, _LOOK_AGAIN_S = 3.0, 30.0
_REMEMBER_MS = 3_600_000
"""Longer than the relay takes an event, which is from ten minutes before its date until ten minutes after."""

_CODES = {
    "daily-sum-exceeded": "QUOTA_EXCEEDED",
    "too-many-queued": "RATE_LIMITED",
    "programs-held": "RESTRICTED",
    "token-revoked": "UNAUTHORIZED",
}


class AppError(Exception):
    """An error to send to an app. The arguments are NIP-47's code and a message."""


class Payer:
    """Stores and reads payments in one thread, in order, so that a read sees every earlier request's payment."""

    def __init__(self, thread: WalletThread, keys: ConnectionKeys, store: StoreGate) -> None:
        self._store = store
        self._thread, self._identity = thread, keys.identity()
        self._changes = WeakValueDictionary[tuple[bytes, bytes], asyncio.Event]()

    async def read[Result](self, token: TokenRecord, read: Callable[[Ledger], Result]) -> Result:
        """Call `read` in one transaction, once all stored records are indexed."""

        def task(wallet: SyncedWallet) -> Result:
            with wallet.ledger.locked():
                pass  # a crash or a busy database may have left a stored payment out of the index
            with wallet.book.reading():
                return read(wallet.ledger)

        return await self._thread.run_own(token, task)

    def wake(self, token_id: bytes, payment_hash: bytes) -> None:
        """Make all who read or await a connection's payment of this hash look again."""
        if (change := self._changes.pop((token_id, payment_hash), None)) is not None:
            change.set()

    async def look(self, token: TokenRecord, payment_hash: bytes) -> tuple[Transaction | None, asyncio.Event]:
        """Return the connection's payment of a hash, with no request for it left waiting, and its next change."""
        while True:
            change = self._changes.setdefault((token.id, payment_hash), asyncio.Event())
            shown = await self.read(token, lambda ledger: own_payment(ledger, token.id, payment_hash))
            await confirmed(
                self._store.kept(fresh=shown is None or shown.state not in ("pending", "settled"))
            )
            if not change.is_set():
                return shown, change

    async def pay(self, token: TokenRecord, key: str, invoice: Invoice, msat: object) -> Transaction:
        """Return the connection's payment of this hash once it is paid. Only AppError means that the request failed."""
        self.wake(token.id, invoice.payment_hash)
        refusal = await self._thread.run_own(token, lambda w: self._start(w, token, key, invoice, msat))
        fee_due_s = 0.0
        while True:
            try:
                shown, change = await self.look(token, invoice.payment_hash)
            except NotKept:
                await asyncio.sleep(_STORE_RETRY_S)
                continue
            if shown is None or shown.state == "failed":
                raise AppError(*(refusal or _failure(shown)))
            if shown.failure_reason:  # it is perhaps paid, and nothing will tell
                raise AppError("OTHER", shown.failure_reason)
            refusal = None
            if shown.preimage:
                if not invoice.amount_msat:
                    _check_amount(shown, msat)
                fee_due_s = fee_due_s or time.monotonic() + _FEE_S
                if shown.fees_paid is not None or time.monotonic() >= fee_due_s:
                    return shown
            with suppress(TimeoutError):
                async with asyncio.timeout(_FEE_S if shown.preimage else _LOOK_AGAIN_S):
                    await change.wait()

    def _start(
        self, wallet: SyncedWallet, token: TokenRecord, key: str, invoice: Invoice, msat: object
    ) -> tuple[str, str] | None:
        """Store a payment, or return a code and why not. Raise if it is uncertain whether one is stored."""
        try:
            return self._accept(wallet, token, key, invoice, msat)
        finally:  # a request without a payment has had no commit to share
            wallet.ledger.record_facts(all_of_them=True)

    def _accept(
        self, wallet: SyncedWallet, token: TokenRecord, key: str, invoice: Invoice, msat: object
    ) -> tuple[str, str] | None:
        order = Order(PaymentKind.INVOICE, key=key, origin=Origin.TOKEN, device=token.name)
        if not _remember(ledger := wallet.ledger, key):
            return "PAYMENT_FAILED", "this request has paid nothing; to try again, send a new one"
        if ledger.index.invoices.with_hash(invoice.payment_hash):  # apps look both kinds up by the hash alone
            return "PAYMENT_FAILED", "this wallet has made an invoice with that hash, and cannot pay itself"
        try:
            order = channel_order(order, invoice.text, wallet.book.wallet.network, msat=_amount_msat(msat))
        except UsageError as error:
            return _refusal(error)
        assert ledger.party is not None  # the service runs on a client
        authority = Authority(self._identity, ledger.party.need_roster().cluster_id, ledger.wallet_id)
        [result] = accept(wallet, authority, [Submission(order, token)], CHANNEL_INTAKE)
        return _refusal(result) if isinstance(result, ClusterError) else None


def _amount_msat(given: object) -> int | None:
    """Read a request's `amount`. Some apps send 0 for none, or the digits as text."""
    if isinstance(given, float) and given.is_integer():
        given = int(given)
    if given is None or (type(given) in {int, str} and re.fullmatch(r"[0-9]{1,19}", str(given))):
        return int(str(given or 0)) or None
    raise UsageError("`amount` must be a whole number of msat", code="invalid-amount")


def _check_amount(paid: Transaction, given: object) -> None:
    """Raise AppError if a request chooses another amount than was paid, since a receipt does not say how much."""
    with suppress(UsageError):
        if _amount_msat(given) in {None, paid.amount}:
            return
    raise AppError(
        "PAYMENT_FAILED",
        f"this request has paid nothing: the invoice was already paid with {paid.amount:,} msat; "
        "ask the payee for a new invoice",
    )


def _remember(ledger: Ledger, key: str) -> bool:
    """Return True if a request is new. A refused one has no payment, and must not pay when replayed after a restart."""
    with ledger.book.writing() as db:
        added = db.execute("INSERT OR IGNORE INTO app_request VALUES (?, ?)", (key, ledger.now_ms())).rowcount
        if added:
            note_fact(db, Fact.APP_REQUEST, key)
        db.execute("DELETE FROM app_request WHERE at_ms < ?", (ledger.now_ms() - _REMEMBER_MS,))
    return bool(added)


def _refusal(error: ClusterError) -> tuple[str, str]:
    if error.code.startswith("invoice-already-"):  # its text describes somebody else's payment
        return "PAYMENT_FAILED", "this invoice is paid or being paid, but not by this connection"
    if error.code == "named-in-paid-link":
        return "OTHER", "a link that named this invoice was paid on chain; ask the wallet's owner"
    if failure_of(error).event is not None:
        raise error
    return _CODES.get(error.code, "PAYMENT_FAILED"), str(error)  # LNbits takes OTHER as pending


def _failure(shown: Transaction | None) -> tuple[str, str]:
    code, reason = ("", "") if shown is None else (shown.failure_code, shown.failure_reason)
    lacks_funds = code in ("payment-no-capacity", "payment-no-channel")
    return "INSUFFICIENT_BALANCE" if lacks_funds else "PAYMENT_FAILED", f"this attempt failed: {reason}"
