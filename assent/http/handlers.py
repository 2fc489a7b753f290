"""Answers each route by calling the workflows in the right thread.

Work that can take long has threads of its own, so that it holds up neither new payments nor reads.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from assent._client.addresses.addresses import address_for_key
from assent._client.books import holdings
from assent._client.channels.invoices.invoices import InvoiceWish, cancel_invoice, find_invoice, list_invoices
from assent._client.channels.loop_out.results import list_loop_outs
from assent._client.channels.overview import channel_with_id
from assent._client.payment_state.events.event_log import EventLog
from assent._client.payment_state.rules.model import Status
from assent._client.payments.commands.dry_run import Preview, preview_plan
from assent._client.payments.fees import Fee
from assent._client.payments.planning.replacing import ReplacementPlanner
from assent._client.payments.planning.screening import screen_names
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.programs.token_changes import change_payment
from assent._client.payments.results.listing import list_elsewhere, listed_with_id
from assent._client.payments.results.paging import page_of_payments, wallet_with_id, wallet_with_key
from assent._client.payments.results.results import PaymentInfo, known_outcome
from assent._client.store_gate import StoreGate
from assent._client.syncing.state import SyncedWallet, only_receives
from assent._client.tokens.tokens import TokenStore
from assent._device.monitoring import Health, device_parties, health, metrics_text
from assent.events import Progress
from assent.http import bodies
from assent.http.channels import ChannelReader
from assent.http.client_access import ClientAccess, party_of
from assent.http.commits import Commits
from assent.http.exporting import Exporter
from assent.http.intake import Intake
from assent.http.invoice_intake import InvoiceIntake
from assent.http.links import check_link, has_link, names_link, unused_parts
from assent.http.loop_outs import loop_out_with_id, start_for_token
from assent.http.openapi import openapi_document
from assent.http.orders import fee_of, intending_of, preview_order
from assent.http.sharing import Shared
from assent.http.source_intake import SourceIntake
from assent.http.store_waits import confirmed
from assent.http.threads import WorkThread, stop_threads
from assent.http.wallets import WalletThread
from cluster.errors import ChainError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.inputs.sources import names_source
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.payments import Origin, Role
from cluster.protocol.records.client.tokens import Scope, TokenRecord
from cluster.protocol.wallets.channel_wallet import TRUSTED

if TYPE_CHECKING:
    from assent._client.channels.offer_replies import OfferDesk
    from assent._client.settings.loop_out_config import LoopOutConfig

__all__ = ["Call", "Handlers", "Reply"]


_MOST_QUEUED, _MOST_SLOW = 1_000, 16
_CHECK_CALLER_S = 1.0
_CHECK_START_S = 0.05
_REUSE_READINGS_S = 1.0
"""How long health and metrics are reused, which limits how often callers can make a signer answer."""


@dataclass(frozen=True, slots=True)
class Call[Input]:
    """A checked request to a route that needs a token.

    Attributes:
        given: the decoded body of a POST, or the decoded query of a GET.
        wallet, payment, channel, invoice: the name and the ids in the path, or "".
        has_left: returns True once the caller's connection has closed.
        check_token: raises if the token has been revoked since the request arrived.
    """

    token: TokenRecord
    given: Input
    wallet: str
    payment: str
    channel: str
    invoice: str
    has_left: Callable[[], bool]
    check_token: Callable[[], Awaitable[object]]

    @property
    def payment_id(self) -> bytes:
        """The id in the path, or bytes that no payment has."""
        return bytes.fromhex(self.payment) if re.fullmatch("[0-9a-f]{32}", self.payment) else b"?"


class Reply(NamedTuple):
    """A struct to send as JSON, or bytes, or a generator of bytes to stream."""

    body: object
    status: int = 200


class Handlers:
    """Has a coroutine for each route, with the route's name. One whose route needs no token takes no `Call`."""

    def __init__(
        self,
        progress: Progress,
        datadir: DataDir,
        keys: ConnectionKeys,
        desks: dict[bytes, OfferDesk],
        loop_out: LoopOutConfig | None = None,
        is_checking: Callable[[], bool] = lambda: False,
    ) -> None:
        self._datadir, self._client = datadir, ClientAccess(keys)
        self._is_checking_start = is_checking
        self.store = StoreGate(datadir)
        self._tokens, self._checking = TokenStore(datadir, keys), WorkThread("http-tokens", 4 * _MOST_QUEUED)
        self._monitoring = WorkThread("http-monitoring", _MOST_SLOW)
        self._writes = WalletThread(progress, datadir, "writes", _MOST_QUEUED)
        self._reads = WalletThread(progress, datadir, "reads", _MOST_QUEUED)
        self._coins = WalletThread(progress, datadir, "coins", _MOST_QUEUED)
        self._chain = WalletThread(progress, datadir, "chain", _MOST_SLOW)
        self._host = WalletThread(progress, datadir, "invoices", _MOST_QUEUED)
        self._loops, self._loop_config = WalletThread(progress, datadir, "loop-outs", _MOST_SLOW), loop_out
        self._links = WalletThread(progress, datadir, "links", _MOST_QUEUED)
        self._withdrawals = WalletThread(progress, datadir, "withdrawals", _MOST_QUEUED)
        self._cancellations = WalletThread(progress, datadir, "cancellations", _MOST_SLOW)
        self._exporter = Exporter(progress, datadir, _MOST_SLOW)
        self._intake = Intake(self._writes, self._client.authority)

        def desk_of(wallet_id: bytes) -> OfferDesk:
            from assent._client.channels.offer_replies import OfferDesk  # it loads channel code

            return desks.setdefault(wallet_id, OfferDesk(datadir))

        self._sources = SourceIntake(self._intake, desk_of)
        self._invoices = InvoiceIntake(self._host, self._client.session)
        self._channels = ChannelReader(datadir, keys)
        self._latest, self._commits = Shared[str](), Commits(datadir)
        self._health, self._metrics = Shared[Health](_REUSE_READINGS_S), Shared[bytes](_REUSE_READINGS_S)
        self._document = b""

    def close(self) -> None:
        """Close the wallets and end the threads."""
        self._commits.close()
        with_wallets = [self._writes, self._reads, self._coins, self._chain, self._host, self._loops]
        with_wallets += self._links, self._withdrawals, self._cancellations, *self._exporter.threads
        for wallets in with_wallets:
            wallets.close()
        others = (self._checking, self._monitoring, self._channels.thread)
        stop_threads([*others, *(wallets.thread for wallets in with_wallets)])

    async def authenticate(self, text: str) -> TokenRecord:
        """Return a token's record, or raise AuthenticationError. Raise NotKept while the log may be an old copy."""
        await confirmed(self.store.started())
        if (token := self._tokens.authenticate_at_once(text)) is not None:
            return token
        return await self._checking.run(lambda: self._tokens.authenticate(text))

    async def list_wallets(self, call: Call[bodies.Nothing]) -> Reply:
        """List the token's wallets."""
        visible, network = await self._coins.visible(call.token), self._datadir.network
        entries = (bodies.WalletEntry(name, wallet_id.hex(), network) for name, wallet_id in visible.items())
        return Reply(bodies.WalletList(tuple(entries)))

    async def get_balance(self, call: Call[bodies.Nothing]) -> Reply:
        """Return the balance as of the last sync."""

        def read(wallet: SyncedWallet) -> bodies.BalanceReply:
            height, synced_time = _last_sync(wallet)
            sums = msgspec.structs.asdict(holdings.balance(wallet))
            return bodies.BalanceReply(**sums, height=height, synced_time=synced_time)

        return Reply(await self._coins.run(call.wallet, call.token, read))

    async def list_coins(self, call: Call[bodies.Nothing]) -> Reply:
        """Return the UTXOs as of the last sync."""

        def read(wallet: SyncedWallet) -> bodies.CoinList:
            synced = _last_sync(wallet)
            return bodies.CoinList(holdings.utxos(wallet), *synced)

        return Reply(await self._coins.run(call.wallet, call.token, read))

    async def create_address(self, call: Call[bodies.AddressRequest]) -> Reply:
        """Return the address of a key."""
        while self._is_checking_start():
            await asyncio.sleep(_CHECK_START_S)
        key, label = call.given.key, call.given.label
        new, is_new = await self._writes.run(
            call.wallet,
            call.token,
            lambda wallet: address_for_key(party_of(wallet), wallet, key, label, token=call.token),
        )
        return Reply(bodies.AddressReply(new.address, new.index, new.theft), 201 if is_new else 200)

    async def create_payment(
        self, call: Call[bodies.PaymentRequest] | Call[bodies.InvoicePaymentRequest]
    ) -> Reply:
        """Queue a payment, or return the one that has its key."""
        given = call.given
        warnings: tuple[str, ...] = ()
        if names_link(given):
            warnings = await self._reads.run(call.wallet, call.token, partial(unused_parts, given))
        if isinstance(given, bodies.InvoicePaymentRequest) and names_source(
            given.invoice, skips_address=True
        ):
            accepted = await self._sources.submit(call.wallet, call.token, given, call.check_token)
        else:
            if has_link(given):
                check = partial(check_link, self._client, call.token, given)
                await self._links.run(call.wallet, call.token, check)
            accepted = await self._intake.submit(call.wallet, call.token, given)
        reply = msgspec.structs.replace(_with_outcome(accepted.payment, call.token), warnings=warnings)
        return Reply(reply, 201 if accepted.is_new else 200)

    pay_invoice = create_payment

    async def list_payments(self, call: Call[bodies.PaymentQuery]) -> Reply:
        """Return a page of payments."""
        query = call.given
        before = None if query.before is None else bytes.fromhex(query.before)
        holder = None
        if (key := query.key) is not None:
            holder = await self._reads.run(
                call.wallet, call.token, lambda w: wallet_with_key(w, call.token, key)
            )
        page = await self._reads.run(
            holder or call.wallet,
            call.token,
            lambda w: page_of_payments(
                w,
                query.limit,
                before=before,
                status=query.status,
                key=query.key,
                payment_hash=query.payment_hash,
            ),
        )
        payments = tuple(_shown_to(call.token, info) for info in page.payments)
        elsewhere: tuple[PaymentInfo, ...] = ()
        if (before, key, query.payment_hash) == (None, None, None) and query.status in (None, Status.SIGNED):
            elsewhere = await self._reads.run(call.wallet, call.token, list_elsewhere)
        return Reply(bodies.PaymentList(payments, None if page.next is None else page.next.hex(), elsewhere))

    async def get_payment(self, call: Call[bodies.Nothing]) -> Reply:
        """Return one payment."""
        holder = await self._holder(call)
        info = await self._reads.run(holder, call.token, lambda w: listed_with_id(w, call.payment_id))
        return Reply(bodies.StoredPayment(_shown_to(call.token, info)))

    async def _holder[Input](self, call: Call[Input], thread: WalletThread | None = None) -> str:
        """Return the wallet of the payment in the path. A repeated key may have returned that of another wallet."""
        find = partial(wallet_with_id, token=call.token, payment_id=call.payment_id)
        return await (thread or self._reads).run(call.wallet, call.token, find) or call.wallet

    async def bump_payment(self, call: Call[bodies.BumpRequest]) -> Reply:
        """Store a replacement at a higher fee rate."""
        return await self._change(
            call,
            Role.BUMP,
            fee_of(call.given.fee_rate),
            call.given.intent,
            from_amount=call.given.from_amount,
        )

    async def cancel_payment(self, call: Call[bodies.CancelRequest]) -> Reply:
        """Withdraw a payment, or store its cancellation."""
        return await self._change(
            call, Role.CANCEL, fee_of(call.given.fee_rate), call.given.intent, on_chain=call.given.on_chain
        )

    async def _change[Input](
        self,
        call: Call[Input],
        role: Role,
        fee: Fee,
        intent: str | None,
        *,
        on_chain: bool = False,
        from_amount: bool = False,
    ) -> Reply:
        """Try without the chain backend first, so that a withdrawal works while the backend hangs."""

        def change(wallet: SyncedWallet) -> PaymentInfo:
            planner = ReplacementPlanner(
                wallet,
                call.payment_id,
                role,
                fee,
                on_chain,
                intent=intending_of(intent),
                from_amount=from_amount,
            )
            return change_payment(planner, self._client.authority(wallet), call.token)

        # Other calls make the shared threads wait for a coordinator's or the node's list of requests.
        is_urgent = role is Role.CANCEL
        offline = self._withdrawals if is_urgent else self._writes
        online = self._cancellations if is_urgent else self._chain
        holder = await self._holder(call, offline if is_urgent else None)
        try:
            info = await offline.run(holder, call.token, change)
        except ChainError as error:
            if error.code != "backend-unreachable":
                raise
            info = await online.run(
                holder, call.token, lambda wallet: change(self._client.synced(wallet, is_urgent=is_urgent))
            )
        return Reply(_with_outcome(info, call.token))

    async def preview_payment(self, call: Call[bodies.PreviewRequest]) -> Reply:
        """Draft a payment and ask the nodes for their verdicts, without storing anything."""

        def preview(wallet: SyncedWallet) -> Preview:
            order = preview_order(wallet, call.given)
            plan = PaymentPlanner(self._client.synced(wallet), order)()
            screen_names(wallet, plan)
            draft = preview_plan(self._client.session(wallet), wallet, plan)
            draft = msgspec.structs.replace(draft, warnings=unused_parts(call.given, wallet))
            return (
                draft
                if Scope.READ in call.token.scopes
                else msgspec.structs.replace(draft, labels=(), payees=())
            )

        return Reply(await self._chain.run(call.wallet, call.token, preview))

    async def list_events(self, call: Call[bodies.EventQuery]) -> Reply:
        """Return the events after a cursor. While there are none, all who wait share each look at the database."""
        query, until_s = call.given, time.monotonic() + call.given.wait

        async def latest_cursor() -> str:
            return await self._reads.run(call.wallet, call.token, lambda w: EventLog(w.book).latest())

        commit = self._commits.next()  # before the read, so that no commit falls between the two
        listed = await self._reads.run(call.wallet, call.token, lambda wallet: _events(wallet, query))
        while not listed.events and time.monotonic() < until_s and not call.has_left():
            await asyncio.wait([commit], timeout=min(_CHECK_CALLER_S, until_s - time.monotonic()))
            if not commit.done():
                continue
            commit = self._commits.next()
            if await self._latest.get((call.wallet, commit), latest_cursor) != listed.cursor:
                await call.check_token()
                listed = await self._reads.run(call.wallet, call.token, lambda w: _events(w, query))
        return Reply(listed)

    async def export_csv(self, call: Call[bodies.Nothing]) -> Reply:
        """Stream the books."""
        return Reply(self._exporter.stream(call.wallet, call.token))

    async def list_channels(self, call: Call[bodies.Nothing]) -> Reply:
        """Return the token's channel wallets with their channels."""
        return Reply(bodies.ChannelList(await self._channels.wallets(call.token)))

    async def get_channel(self, call: Call[bodies.Nothing]) -> Reply:
        """Return one channel."""
        wallet, channel = channel_with_id(await self._channels.wallets(call.token), call.channel)
        return Reply(bodies.ChannelReply(wallet.wallet, channel, wallet.trusted))

    async def use_route_hint(self, call: Call[bodies.HintRequest]) -> Reply:
        """Store or forget the route hint of a channel."""
        from assent._client.channels.route_hints import parse_hint, use_route_hint  # it loads channel code

        paths = parse_hint(call.given.hint)
        channel = await self._host.run(
            call.wallet,
            call.token,
            lambda w: use_route_hint(self._client.session(w), w.known.wallet, call.channel, paths),
        )
        return Reply(bodies.ChannelReply(call.wallet, channel, TRUSTED))

    async def create_invoice(self, call: Call[bodies.InvoiceRequest]) -> Reply:
        """Return the invoice of a key."""
        given = call.given
        wish = InvoiceWish(
            given.amount_msat, given.note, given.life_s, given.key, given.description_hash, call.token.id
        )
        reply, is_new = await self._invoices.submit(call.wallet, call.token, wish)
        return Reply(reply, 201 if is_new else 200)

    async def cancel_invoice(self, call: Call[bodies.Nothing]) -> Reply:
        """Cancel an invoice that the caller's token has created."""
        invoice = await self._host.run(
            call.wallet,
            call.token,
            lambda w: cancel_invoice(self._client.session(w), w, call.invoice, token=call.token.id),
        )
        return Reply(bodies.InvoiceReply(invoice))

    async def list_invoices(self, call: Call[bodies.InvoiceQuery]) -> Reply:
        """Return a page of invoices."""
        limit, before = call.given.limit, call.given.before
        found = await self._reads.run(
            call.wallet, call.token, lambda wallet: list_invoices(wallet, limit + 1, before=before)
        )
        return Reply(bodies.InvoiceList(found[:limit], found[-2].payment_hash if found[limit:] else None))

    async def get_invoice(self, call: Call[bodies.Nothing]) -> Reply:
        """Return one invoice."""
        invoice = await self._reads.run(call.wallet, call.token, lambda w: find_invoice(w, call.invoice))
        return Reply(bodies.InvoiceReply(invoice))

    async def create_loop_out(self, call: Call[bodies.LoopOutRequest]) -> Reply:
        """Start a loop out, or return the one that has its key."""
        start = partial(start_for_token, self._loop_config, call.token, call.given)
        loop, is_new = await self._loops.run(
            call.wallet, call.token, lambda w: start(self._client.session(w), w)
        )
        return Reply(bodies.LoopOutReply(loop), 201 if is_new else 200)

    async def list_loop_outs(self, call: Call[bodies.Nothing]) -> Reply:
        """Return the recent and the open loop outs."""
        loops = await self._reads.run(call.wallet, call.token, lambda wallet: list_loop_outs(wallet.ledger))
        return Reply(bodies.LoopOutList(loops))

    async def get_loop_out(self, call: Call[bodies.Nothing]) -> Reply:
        """Return one loop out."""
        loop = await self._reads.run(call.wallet, call.token, lambda w: loop_out_with_id(w, call.payment_id))
        return Reply(bodies.LoopOutReply(loop))

    async def get_metrics(self, call: Call[bodies.Nothing]) -> Reply:
        """Return the metrics of this device's processes."""

        def read() -> bytes:
            return metrics_text(device_parties(self._datadir), needs_service=True)

        return Reply(await self._metrics.get(None, lambda: self._monitoring.run(read)))

    async def get_health(self) -> Reply:
        """Return the health of this device's processes."""

        def read() -> Health:
            return health(device_parties(self._datadir), needs_service=True, needs_writer=True)

        result = await self._health.get(None, lambda: self._monitoring.run(read))
        return Reply(result, 200 if result.ok else 503)

    async def get_openapi(self) -> Reply:
        """Return the OpenAPI document."""
        self._document = self._document or msgspec.json.encode(openapi_document())
        return Reply(self._document)


def _shown_to(token: TokenRecord, info: PaymentInfo) -> PaymentInfo:
    """Return a payment as a token sees it. The number shows that an approver saw the requester, so only that has it."""
    is_own = (info.origin, info.device) == (Origin.TOKEN, token.name)
    return info if is_own else msgspec.structs.replace(info, number=None)


def _with_outcome(info: PaymentInfo, token: TokenRecord) -> bodies.PaymentReply:
    outcome = known_outcome(info, was_broadcast=True)  # no request waits for a broadcast
    return bodies.PaymentReply(_shown_to(token, info), outcome)


def _last_sync(wallet: SyncedWallet) -> tuple[int, int | None]:
    """Return the height and the time of the last scanned block. Raise ChainError before the first sync."""
    if not wallet.follows_chain:
        raise only_receives()
    if wallet.ledger.synced_s is None:
        raise ChainError(
            "the wallet has not been synced with the chain yet; if this lasts, see /healthz",
            code="never-synced",
        )
    freshness = holdings.freshness(wallet)
    return freshness.height or 0, freshness.synced_time


def _events(wallet: SyncedWallet, query: bodies.EventQuery) -> bodies.EventList:
    log = EventLog(wallet.book)
    with wallet.book.reading():
        events = log.after(query.after, query.limit)
        return bodies.EventList(tuple(events), events[-1].cursor if events else log.latest())
