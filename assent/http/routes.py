"""The table of routes, from which both the application and the OpenAPI document are made."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from msgspec import Struct

from assent._client.payments.commands.dry_run import Preview
from assent._device.monitoring import CONTENT_TYPE, Health
from assent.http import bodies
from cluster.protocol.records.client.tokens import Scope

__all__ = ["JSON", "ROUTES", "Route"]

JSON = "application/json"

_WALLET = "/v1/wallets/{name}"
_PAYMENT = _WALLET + "/payments/{id}"


@dataclass(frozen=True, slots=True)
class Route:
    """One method of one path. The texts are for the API's users.

    Attributes:
        name: the method of `Handlers` that answers, and the OpenAPI operation id.
        scope: what the token needs. None accepts any token, or no token at all unless `needs_token`.
        reply: the type of a JSON reply, or None for any other.
        statuses: the meaning of each status that has such a reply.
        errors: the error statuses beyond those that any route can have.
    """

    name: str
    method: str
    path: str
    scope: Scope | None
    summary: str
    description: str
    reply: type | None
    statuses: Mapping[int, str]
    errors: tuple[int, ...] = ()
    query: type[Struct] = bodies.Nothing
    body: type[Struct] = bodies.Nothing
    media_type: str = JSON
    needs_token: bool = True


ROUTES = (
    Route(
        "list_wallets",
        "GET",
        "/v1/wallets",
        None,
        "List the wallets",
        "Any token may list the wallets that it can use.",
        bodies.WalletList,
        {200: "The wallets."},
    ),
    Route(
        "get_balance",
        "GET",
        _WALLET + "/balance",
        Scope.READ,
        "Get the balance",
        "The figures are those of the service's last sync with the chain. Queued payments are not subtracted.",
        bodies.BalanceReply,
        {200: "The balance."},
    ),
    Route(
        "list_coins",
        "GET",
        _WALLET + "/coins",
        Scope.READ,
        "List the coins",
        "Lists all unspent outputs, as of the service's last sync with the chain.",
        bodies.CoinList,
        {200: "The coins."},
    ),
    Route(
        "create_address",
        "POST",
        _WALLET + "/addresses",
        Scope.RECEIVE,
        "Get a receiving address",
        "The same key always returns the same address, and the events of its deposits carry that key.",
        bodies.AddressReply,
        {201: "A new address.", 200: "The address that this key already has."},
        errors=(409, 422),
        body=bodies.AddressRequest,
    ),
    Route(
        "create_payment",
        "POST",
        _WALLET + "/payments",
        Scope.PAY,
        "Make a payment",
        "Stores the payment and returns at once; the service then drafts it, has it signed and broadcasts it. "
        "A key pays at most once, for ever. After a timeout, a lost connection or a 5xx the payment may exist, "
        "so repeat the request with the same key.",
        bodies.PaymentReply,
        {201: "The payment is stored and queued.", 200: "This key already has a payment, which is returned."},
        errors=(409, 422),
        body=bodies.PaymentRequest,
    ),
    Route(
        "list_payments",
        "GET",
        _WALLET + "/payments",
        Scope.READ,
        "List the payments",
        "Lists payments newest first, whoever started them. A batch is not listed, but its members are.",
        bodies.PaymentList,
        {200: "A page of payments."},
        errors=(422,),
        query=bodies.PaymentQuery,
    ),
    Route(
        "get_payment",
        "GET",
        _PAYMENT,
        Scope.READ,
        "Get a payment",
        "Returns a payment or a batch.",
        bodies.StoredPayment,
        {200: "The payment."},
    ),
    Route(
        "bump_payment",
        "POST",
        _PAYMENT + "/bump",
        Scope.PAY,
        "Raise a payment's fee",
        "Stores a replacement (RBF) of an unconfirmed payment of this token, and returns at once. The nodes must "
        "sign it. A repeat with the same rate changes nothing. For a member of a batch, the whole batch is bumped.",
        bodies.PaymentReply,
        {200: "The replacement is stored; it is the last of the payment's attempts."},
        errors=(409, 422),
        body=bodies.BumpRequest,
    ),
    Route(
        "cancel_payment",
        "POST",
        _PAYMENT + "/cancel",
        Scope.PAY,
        "Withdraw or cancel a payment",
        "Withdraws an unsigned payment of this token, or stores a transaction that returns a signed one's coins. "
        "A repeat changes nothing. Until the payment is final, it can still be mined.",
        bodies.PaymentReply,
        {200: "The payment is stopped."},
        errors=(409, 422),
        body=bodies.CancelRequest,
    ),
    Route(
        "preview_payment",
        "POST",
        _WALLET + "/previews",
        Scope.PAY,
        "Preview a payment",
        "Drafts a payment from the coins that are free now, and asks the nodes what they would decide. Nothing is "
        "stored or reserved, so the real payment differs if the coins or the fee estimate change.",
        Preview,
        {200: "The draft."},
        errors=(422,),
        body=bodies.PreviewRequest,
    ),
    Route(
        "list_events",
        "GET",
        _WALLET + "/events",
        Scope.READ,
        "List or wait for events",
        "Lists what happened to payments and deposits, oldest first. Store the returned cursor together with the "
        "effects of the events, and pass it as `after`: nothing is then lost or seen twice.",
        bodies.EventList,
        {200: "The events, or none if the wait has ended."},
        errors=(410,),
        query=bodies.EventQuery,
    ),
    Route(
        "export_csv",
        "GET",
        _WALLET + "/export.csv",
        Scope.READ,
        "Export the books",
        "Streams one row for each output. If the connection ends before the last chunk, the file is incomplete.",
        None,
        {200: "The CSV file."},
        media_type="text/csv; charset=utf-8",
    ),
    Route(
        "list_channels",
        "GET",
        "/v1/channels",
        Scope.READ,
        "List the Lightning channels",
        "Asks the host of each channel wallet that the token may use. The list is empty if there is no such wallet.",
        bodies.ChannelList,
        {200: "The channel wallets, with their channels."},
        errors=(422,),
    ),
    Route(
        "get_channel",
        "GET",
        "/v1/channels/{channel}",
        Scope.READ,
        "Get a Lightning channel",
        "Returns a channel of any channel wallet that the token may use.",
        bodies.ChannelReply,
        {200: "The channel."},
        errors=(422,),
    ),
    Route(
        "use_route_hint",
        "POST",
        _WALLET + "/channels/{channel}/hint",
        Scope.PAY,
        "Put a route hint into new invoices",
        "Stores what `assent channel hint` prints at the channel's peer. It applies to the invoices of all tokens, "
        "and decides which nodes their payers use, so a token that only receives cannot set it.",
        bodies.ChannelReply,
        {200: "The channel."},
        errors=(422,),
        body=bodies.HintRequest,
    ),
    Route(
        "pay_invoice",
        "POST",
        _WALLET + "/invoice-payments",
        Scope.PAY,
        "Pay a Lightning invoice, offer or address",
        "Stores a payment of a channel wallet and returns at once; the service then pays it through the channels, "
        "and never by a swap. Follow it like any payment: `invoice.preimage` is the receipt. After a timeout, a "
        "lost connection or a 5xx the payment may exist, so repeat the request with the same key. For an offer, an "
        "address or an LNURL it first fetches an invoice, which can take a minute. Keep the key if that fails.",
        bodies.PaymentReply,
        {201: "The payment is stored and queued.", 200: "This key already has a payment, which is returned."},
        errors=(409, 422),
        body=bodies.InvoicePaymentRequest,
    ),
    Route(
        "create_invoice",
        "POST",
        _WALLET + "/invoices",
        Scope.RECEIVE,
        "Create a Lightning invoice",
        "Has the host of a channel wallet sign an invoice. The same key always returns the same invoice. The event "
        "`invoice.paid` reports its payment.",
        bodies.InvoiceReply,
        {201: "A new invoice.", 200: "The invoice that this key already has."},
        errors=(409, 422),
        body=bodies.InvoiceRequest,
    ),
    Route(
        "cancel_invoice",
        "POST",
        _WALLET + "/invoices/{hash}/cancel",
        Scope.RECEIVE,
        "Cancel a Lightning invoice",
        "Has the host fail every payment of an invoice that this token has created. A repeat changes nothing. After "
        "any error, the invoice may still be paid.",
        bodies.InvoiceReply,
        {200: "The invoice is cancelled."},
        errors=(409, 422),
    ),
    Route(
        "list_invoices",
        "GET",
        _WALLET + "/invoices",
        Scope.READ,
        "List the Lightning invoices",
        "Lists the invoices that this client has created, newest first.",
        bodies.InvoiceList,
        {200: "A page of invoices."},
        errors=(422,),
        query=bodies.InvoiceQuery,
    ),
    Route(
        "get_invoice",
        "GET",
        _WALLET + "/invoices/{hash}",
        Scope.READ,
        "Get a Lightning invoice",
        "Returns an invoice that this client has created.",
        bodies.InvoiceReply,
        {200: "The invoice."},
        errors=(422,),
    ),
    Route(
        "create_loop_out",
        "POST",
        _WALLET + "/loop-outs",
        Scope.PAY,
        "Move funds from a channel to the chain",
        "Gets an offer from the provider in service.yaml, which can take a minute, and stores the loop out. The "
        "service then finishes it. After a timeout, a lost connection or a 5xx it may exist, so repeat the request "
        "with the same key. Until the coins are claimed, cancelling the payment with its id gives it up.",
        bodies.LoopOutReply,
        {201: "The loop out is stored.", 200: "This key already has a loop out, which is returned."},
        errors=(409, 422),
        body=bodies.LoopOutRequest,
    ),
    Route(
        "list_loop_outs",
        "GET",
        _WALLET + "/loop-outs",
        Scope.READ,
        "List the loop outs",
        "Lists the newest 20 loop outs and all open ones, whoever started them on this client.",
        bodies.LoopOutList,
        {200: "The loop outs."},
    ),
    Route(
        "get_loop_out",
        "GET",
        _WALLET + "/loop-outs/{id}",
        Scope.READ,
        "Get a loop out",
        "Returns a loop out. It has the id of its payment.",
        bodies.LoopOutReply,
        {200: "The loop out."},
    ),
    Route(
        "get_metrics",
        "GET",
        "/metrics",
        Scope.METRICS,
        "Get the metrics",
        "Returns this device's metrics for Prometheus. The token must not be limited to one wallet.",
        None,
        {200: "The metrics."},
        media_type=CONTENT_TYPE,
    ),
    Route(
        "get_health",
        "GET",
        "/healthz",
        None,
        "Check the health",
        "Checks this device's processes. The reply has no amounts and no names. A standby answers 503, so a "
        "load balancer finds the writer.",
        Health,
        {200: "All is well.", 503: "Something is wrong, or this is a standby."},
        needs_token=False,
    ),
    Route(
        "get_openapi",
        "GET",
        "/openapi.json",
        None,
        "Get this document",
        "`assent service openapi` prints the same.",
        None,
        {200: "The OpenAPI document."},
        needs_token=False,
    ),
)
