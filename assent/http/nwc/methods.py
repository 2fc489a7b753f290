"""Answers NIP-47's methods, and sends its notifications (docs/reference/nwc.md)."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Annotated

import msgspec

from assent._client.channels.invoices.wish import MAX_NOTE_BYTES, InvoiceWish
from assent._client.channels.receivable import theft_warning
from assent._client.channels.stored_capacity import read_totals
from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.events.event_log import EventLog, EventType
from assent._client.session import ClientSession
from assent._client.store_gate import StoreGate
from assent._client.syncing.state import SyncedWallet
from assent._client.tokens.connections import Connection
from assent.events import Progress
from assent.http.commits import Commits
from assent.http.failures import RequestFailed, failure_of
from assent.http.invoice_intake import InvoiceIntake
from assent.http.nwc.paying import AppError, Payer
from assent.http.nwc.transactions import Listing, Transaction, concerned, own_invoice, page
from assent.http.store_waits import confirmed
from assent.http.threads import stop_threads
from assent.http.wallets import WalletThread
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.inputs.destinations import parse_invoice
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.tokens import Scope, TokenRecord

__all__ = ["Methods"]

_Params = dict[str, object]

_METHODS = {
    "get_info": None,
    "get_balance": Scope.READ,
    "make_invoice": Scope.RECEIVE,
    "lookup_invoice": None,  # whoever pays or is paid must be able to learn the result
    "list_transactions": Scope.READ,
    "pay_invoice": Scope.PAY,
}
_NOTIFICATIONS = {"payment_received": Scope.RECEIVE, "payment_sent": Scope.PAY}
_NOTIFIED = {EventType.INVOICE_PAID: "payment_received", EventType.PAYMENT_FINAL: "payment_sent"}
_MOST_QUEUED, _EVENTS_AT_ONCE, _RETRY_S = 1_000, 200, 5.0


class _Wish(msgspec.Struct, frozen=True):
    amount: int
    description: str = ""
    description_hash: str | None = None
    expiry: Annotated[int, msgspec.Meta(ge=0)] = 0


class _Named(msgspec.Struct, frozen=True):
    payment_hash: Annotated[str, msgspec.Meta(pattern="^[0-9a-fA-F]{64}$")] = ""
    invoice: str = ""


class Methods:
    """Serves all connections. Use it in one event loop."""

    def __init__(self, progress: Progress, datadir: DataDir, keys: ConnectionKeys) -> None:
        self._progress, self._network, self._keys = progress, datadir.network, keys
        self._wallets = WalletThread(progress, datadir, "apps", _MOST_QUEUED)
        self._host = WalletThread(progress, datadir, "app-invoices", _MOST_QUEUED)
        self._store = StoreGate(datadir)
        self._payer = Payer(self._wallets, keys, self._store)
        self._invoices = InvoiceIntake(self._host, self._session)
        self._commits = Commits(datadir)

    def close(self) -> None:
        """Close the wallets and end the threads."""
        for part in (self._commits, self._wallets, self._host):
            part.close()
        stop_threads([self._wallets.thread, self._host.thread])

    def methods(self, connection: Connection) -> list[str]:
        """Return the methods that a connection's scopes allow."""
        return [name for name, scope in _METHODS.items() if scope in (None, *connection.record.scopes)]

    def notifications(self, connection: Connection) -> list[str]:
        """Return the notifications that a connection can get."""
        return [name for name, scope in _NOTIFICATIONS.items() if scope in connection.record.scopes]

    async def answer(self, connection: Connection, request_id: bytes, plain: bytes) -> bytes | None:
        """Return the reply to a request, or None for silence. This waits for as long as a payment is pending."""
        try:
            request = json.loads(plain)  # msgspec refuses half an emoji, which JavaScript sends
            method = request["method"].encode()[:64].decode()
            params = {name: it for name, it in (request.get("params") or {}).items() if it not in (None, "")}
        except (ValueError, TypeError, KeyError, AttributeError, RecursionError):
            return None
        try:
            result = await self._call(connection, method, f"nwc:{request_id.hex()}", params)
            return msgspec.json.encode({"result_type": method, "result": result})
        except AppError as error:
            code, message = error.args
        except Exception as error:
            if (failure := failure_of(error)).event is not None:
                self._progress(failure.event)
            if method == "pay_invoice":
                return None  # a payment may be stored
            code = "INTERNAL" if failure.status >= 500 else "OTHER"
            code, message = "RATE_LIMITED" if failure.status == 429 else code, failure.body.message
        refusal = {"code": code, "message": message[:1_000]}
        return json.dumps({"result_type": method, "error": refusal}).encode()

    async def _call(self, connection: Connection, method: str, key: str, params: _Params) -> object:
        token, allowed = connection.record, self.methods(connection)
        if method not in _METHODS:
            raise AppError("NOT_IMPLEMENTED", "no such method; get_info lists them")
        if method not in allowed:
            raise AppError("RESTRICTED", f"{method} needs a connection with the scope `{_METHODS[method]}`")
        match method:
            case "get_info":
                offered = {"methods": allowed, "notifications": self.notifications(connection)}
                return {"alias": "Assent", "network": self._network.removesuffix("4"), **offered}
            case "get_balance":
                if (totals := await self._payer.read(token, read_totals)) is None:
                    raise AppError("INTERNAL", "the channels' host has not answered yet; try again later")
                return {"balance": totals.sendable_msat}
            case "make_invoice":
                return await self._make_invoice(token, key, _parse(params, _Wish))
            case "lookup_invoice":
                return await self._lookup(token, _parse(params, _Named))
            case "list_transactions":
                asked = _parse(params, Listing)
                listed = await self._payer.read(token, lambda it: page(it, token.id, asked))
                await confirmed(self._store.kept(fresh=True))
                return {"transactions": listed}
            case _:
                return await self._pay(token, key, params)

    async def _pay(self, token: TokenRecord, key: str, params: _Params) -> object:
        try:  # nothing else may be refused before the hash has been looked up
            invoice = parse_invoice(str(params.get("invoice", "")), None)
        except UsageError as error:
            raise AppError("PAYMENT_FAILED", f"a connection pays only BOLT 11 invoices: {error}") from None
        paid = await self._payer.pay(token, key, invoice, params.get("amount"))
        fee = {} if paid.fees_paid is None else {"fees_paid": paid.fees_paid}
        return {"preimage": paid.preimage, **fee}

    async def _make_invoice(self, token: TokenRecord, key: str, asked: _Wish) -> Transaction:
        note = asked.description.encode(errors="replace")[:MAX_NOTE_BYTES].decode(errors="ignore")
        wish = InvoiceWish(
            asked.amount,
            note,
            max(60, asked.expiry or 3_600),
            key,
            asked.description_hash,
            token.id,
            must_be_payable=True,
        )
        if theft := await self._wallets.run_own(token, theft_warning):  # NIP-47 has no place for a warning
            raise AppError("RESTRICTED", theft)
        [wallet] = await self._wallets.visible(token)
        made, _ = await self._invoices.submit(wallet, token, wish)
        return await self._lookup(token, _Named(made.invoice.payment_hash))

    async def _lookup(self, token: TokenRecord, asked: _Named) -> Transaction:
        if not (asked.payment_hash or asked.invoice):
            raise AppError("OTHER", "give `payment_hash` or `invoice`")
        named = None if asked.payment_hash else parse_invoice(asked.invoice, None)
        payment_hash = named.payment_hash if named else bytes.fromhex(asked.payment_hash)
        invoice = await self._payer.read(token, lambda ledger: own_invoice(ledger, token.id, payment_hash))
        # Anybody can write an invoice with one of our hashes and another amount.
        if invoice and (named is None or invoice.invoice == named.text):
            await confirmed(self._store.kept(fresh=invoice.state not in ("pending", "settled")))
            return invoice
        shown, _ = await self._payer.look(token, payment_hash)
        if shown is None:
            raise AppError("NOT_FOUND", "this connection has no such invoice or payment")
        return shown

    async def watch(
        self, live: Callable[[], Iterable[Connection]], notify: Callable[[Connection, bytes], None]
    ) -> None:
        """Follow the wallets' events for ever: notify the connections, and wake the requests that await a payment."""
        cursors, since_ms = dict[bytes, str](), int(time.time() * 1000)
        while True:
            commit, now_ms, has_events = self._commits.next(), int(time.time() * 1000), False
            for wallet_id, token in {it.record.wallet_id: it.record for it in live()}.items():
                before = cursors.get(wallet_id)
                try:
                    cursor, news = await self._wallets.run_own(token, partial(_news, before, since_ms))
                    if news:
                        await confirmed(self._store.kept())
                    cursors[wallet_id] = cursor
                except Exception as error:
                    self._progress(failure := RequestFailed.of(error))
                    if failure.code == "cursor-expired":
                        cursors.pop(wallet_id, None)
                    await asyncio.sleep(_RETRY_S)
                    news, has_events = [], True
                has_events |= cursors.get(wallet_id) != before
                for kind, token_id, shown in news:
                    self._payer.wake(token_id, bytes.fromhex(shown.payment_hash))
                    plain = msgspec.json.encode({"notification_type": kind, "notification": shown})
                    for connection in (it for it in live() if kind and it.record.id == token_id):
                        notify(connection, plain)
            if not has_events:
                since_ms = now_ms
                await asyncio.wait([commit])

    def _session(self, wallet: SyncedWallet) -> ClientSession:
        party = wallet.ledger.party
        assert party is not None  # the service runs on a client
        with wallet.ledger.locked():
            return ClientSession(wallet.progress, party, self._keys, wallets_of_client(party))


def _news(
    cursor: str | None, since_ms: int, wallet: SyncedWallet
) -> tuple[str, list[tuple[str, bytes, Transaction]]]:
    """Return the next cursor, and for each change the notification's type or "", the token's id and the transaction."""
    log = EventLog(wallet.book)
    with wallet.book.reading():
        events = log.after(cursor := cursor or log.before(since_ms), _EVENTS_AT_ONCE)
        own = [(event.type, *it) for event in events if (it := concerned(wallet.ledger, event))]
    news = [(_NOTIFIED.get(kind, "") if shown.preimage else "", token, shown) for kind, token, shown in own]
    return events[-1].cursor if events else cursor, news


def _parse[Parsed](params: _Params, kind: type[Parsed]) -> Parsed:
    try:
        return msgspec.convert(params, kind, strict=False)
    except (msgspec.ValidationError, ValueError) as error:
        raise AppError("OTHER", f"invalid parameters: {error}") from None
