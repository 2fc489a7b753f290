"""A client for swap providers (Boltz REST API, version 2). Every offer is verified before it is used."""

from __future__ import annotations

import re
import time
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct

from chain.connector import Connector, is_onion
from cluster.errors import Misbehaviour, PeerError, Refused, UsageError, one_line
from cluster.io.state_store.config import address_of
from cluster.io.state_store.protocol import StoreUnavailable
from policy.profile.wording import sats
from taproot import Invoice, Network, PublicWallet, Swap, address_to_script
from taproot.leaves import LEAF_VERSION
from taproot.lightning.invoices import read_invoice
from taproot.lightning.swaps import index_for, prove, refund_key
from taproot.spend import MIN_LOOP_BLOCKS, LoopTerms

if TYPE_CHECKING:
    from cluster.io.state_store.http_connection import HttpConnection

PATIENCE_S = 20.0
MAX_REPLY_BYTES = 64 * 1024

LEAST_BLOCKS, MOST_BLOCKS = 6, 12_960
"""Bounds on an offer's timeout: about an hour to 90 days. The nodes' policies may be stricter."""

MOST_REVERSE_BLOCKS = 2_016
"""The latest timeout of a reverse swap. No HTLC of ours lasts longer."""

FEE_SATS, FEE_PERCENT = 10_000, 5
"""An offer is rejected if its fee exceeds both of these limits. The nodes' policies may be stricter."""

MAX_STATUS_BYTES = 256 * 1024
"""A status may carry the whole lockup transaction in hex, and a standard one has up to 100 kvB."""

MAX_TEXT = 200

FAILED = frozenset({"invoice.failedToPay", "transaction.lockupFailed", "transaction.failed", "swap.expired"})
"""The statuses with which a provider gives up a submarine swap."""

PAID = frozenset({"invoice.paid", "transaction.claim.pending", "transaction.claimed"})
"""The statuses with which a provider claims to have paid the invoice."""

_ID = re.compile(r"[A-Za-z0-9_-]{1,128}")
"""A swap id becomes a URL path segment, so an id with any other character is discarded."""


@dataclass(frozen=True, slots=True)
class Report:
    """A swap's status as claimed by its provider, unverified and safe to display. `id` is the provider's swap
    id.

    `asked_s` is the Unix time of the last query. If that failed, `error` says why and `status` is older.
    """

    id: str = ""
    status: str = ""
    reason: str = ""
    error: str = ""
    asked_s: int = 0

    @property
    def reports_failure(self) -> bool:
        """True if the provider reports that it will not pay the invoice."""
        return self.status in FAILED

    @property
    def reports_payment(self) -> bool:
        """True if the provider reports that it has paid the invoice."""
        return self.status in PAID


class _Leaf(Struct):
    version: int
    output: str


class _Tree(Struct, rename="camel"):
    claim_leaf: _Leaf
    refund_leaf: _Leaf


class _Offer(Struct, rename="camel"):
    address: str
    swap_tree: _Tree
    claim_public_key: str
    timeout_block_height: int
    expected_amount: int
    id: object = None


class _ReverseOffer(Struct, rename="camel"):
    invoice: str
    lockup_address: str
    refund_public_key: str
    timeout_block_height: int
    onchain_amount: int
    miner_fee_invoice: object = None


class _Status(Struct, rename="camel"):
    status: str
    failure_reason: object = None


class _ErrorReply(Struct):
    error: str


def ask_provider(
    url: str, invoice: Invoice, wallet: PublicWallet, height: int, connector: Connector
) -> tuple[Swap, int, str]:
    """Ask the swap provider at `url` for an offer to pay `invoice`, and verify it against the chain tip
    `height`.

    Return (swap terms, sats to lock, the provider's id for the swap or "").

    Raises:
        PeerError: the provider is unreachable or its reply is malformed.
        Refused: the provider rejects the request.
        Misbehaviour: the offer fails verification.
    """
    index = index_for(invoice)
    offer = _request_offer(
        url,
        connector,
        "submarine",
        _Offer,
        {
            "from": "BTC",
            "to": "BTC",
            "invoice": invoice.text,
            "refundPublicKey": refund_key(wallet, index).hex(),
        },
    )
    try:
        leaves = offer.swap_tree.claim_leaf, offer.swap_tree.refund_leaf
        swap = prove(
            wallet,
            invoice,
            provider=bytes.fromhex(offer.claim_public_key),
            index=index,
            leaves=[bytes.fromhex(leaf.output) for leaf in leaves if leaf.version == LEAF_VERSION],
            script=address_to_script(offer.address, wallet.network),
        )
        if (
            swap.timeout != offer.timeout_block_height
            or not LEAST_BLOCKS <= swap.timeout - height <= MOST_BLOCKS
        ):
            raise ValueError(
                f"the refund timeout, block {swap.timeout:_}, is inconsistent or out of range at height {height:_}"
            )
        if (
            not 0
            <= offer.expected_amount - invoice.amount_sats
            <= max(FEE_SATS, invoice.amount_sats * FEE_PERCENT // 100)
        ):
            raise ValueError(
                f"the provider wants {sats(offer.expected_amount)} for an invoice of {sats(invoice.amount_sats)}"
            )
    except ValueError as wrong:
        raise _invalid_offer(url, wrong) from None
    return (
        swap,
        offer.expected_amount,
        offer.id if isinstance(offer.id, str) and _ID.fullmatch(offer.id) else "",
    )


def ask_reverse(
    url: str, asked: tuple[int, bytes, bytes], network: Network, height: int, connector: Connector
) -> tuple[Invoice, LoopTerms]:
    """Ask for a reverse swap of (sats, payment hash, claim key), and verify the offer. Raise as `ask_provider` does.

    The provider's scripts are not read, since its address must be the one that the terms give.
    """
    from taproot.lightning.reverse_swaps import reverse_lockup

    amount_sats, payment_hash, claim_key = asked
    keys = {"preimageHash": payment_hash.hex(), "claimPublicKey": claim_key.hex()}
    request = {"from": "BTC", "to": "BTC", "invoiceAmount": amount_sats, **keys}
    offer = _request_offer(url, connector, "reverse", _ReverseOffer, request)
    if offer.miner_fee_invoice:
        raise Refused(
            f"{url} wants a prepayment, which it could keep; nothing was paid, use another provider",
            code="loop-prepayment",
        )
    try:
        invoice, provider_key = read_invoice(offer.invoice, network), bytes.fromhex(offer.refund_public_key)
        terms = LoopTerms(provider_key, claim_key, offer.timeout_block_height, offer.onchain_amount, 0)
        if (invoice.payment_hash, invoice.amount_msat) != (payment_hash, 1000 * amount_sats):
            raise ValueError("its invoice has another hash or amount")
        if invoice.expires_s <= time.time():
            raise ValueError("its invoice has expired")
        if reverse_lockup(terms, payment_hash).script != address_to_script(offer.lockup_address, network):
            raise ValueError("its address does not match the hash, the keys and the timeout")
        if not MIN_LOOP_BLOCKS <= (blocks := terms.timeout - height) <= MOST_REVERSE_BLOCKS:
            raise ValueError(
                f"its timeout is {blocks:_} blocks ahead, not {MIN_LOOP_BLOCKS} to {MOST_REVERSE_BLOCKS:_}"
            )
        if not 0 <= amount_sats - terms.sats <= max(FEE_SATS, amount_sats * FEE_PERCENT // 100):
            raise ValueError(f"it offers {sats(terms.sats)} for {sats(amount_sats)}")
    except ValueError as wrong:
        raise _invalid_offer(url, wrong) from None
    return invoice, terms


def _invalid_offer(url: str, wrong: ValueError) -> Misbehaviour:
    return Misbehaviour(
        f"{url} made an invalid offer: {str(wrong)[:200]}; nothing was paid, use another provider",
        code="invalid-offer",
    )


def ask_status(url: str, last: Report, connector: Connector, timeout_s: float) -> Report:
    """Ask the provider for a swap's status, and return an updated copy of `last`. A failure is put in `error`."""
    try:
        with closing(_connection(url, connector, timeout_s)) as connection:
            code, body = connection.get(f"/v2/swap/{last.id}", MAX_STATUS_BYTES)
    except (StoreUnavailable, UsageError) as error:
        return replace(last, error=_bounded(str(error)))
    with suppress(msgspec.MsgspecError, ValueError, RecursionError):
        if code != 200:
            return replace(
                last, error=f"HTTP {code}: “{_bounded(msgspec.json.decode(body, type=_ErrorReply).error)}”"
            )
        answer = msgspec.json.decode(body, type=_Status)
        reason = answer.failure_reason if isinstance(answer.failure_reason, str) else ""
        return replace(last, status=_bounded(answer.status), reason=_bounded(reason), error="")
    return replace(last, error=f"HTTP {code} without a status")


def host_of(url: str) -> str:
    """Return the host of a provider's URL. Raise ValueError if the URL is malformed."""
    return urlsplit(url).hostname or ""


def _bounded(text: str) -> str:
    return one_line(text[:MAX_TEXT])[:MAX_TEXT]


def check_provider(url: str) -> None:
    """Raise UsageError unless this can be a provider's address. Nothing is sent."""
    _connection(url, Connector(), PATIENCE_S).close()


def _connection(url: str, connector: Connector, timeout_s: float) -> HttpConnection:
    from cluster.io.state_store.http_connection import HttpConnection

    try:
        parts = urlsplit(url)
        if parts.scheme == "http" and is_onion(host_of(url)):
            # Tor authenticates an onion service by its name and encrypts the connection, so it needs no TLS.
            address = replace(address_of(f"https{url[4:]}"), secure=False, port=parts.port or 80)
        else:
            address = address_of(url)
    except ValueError:
        raise UsageError(
            f"invalid provider {url[:80]}: give the provider's https address, including any path",
            code="invalid-provider",
        ) from None
    return HttpConnection(
        replace(address, path=parts.path.rstrip("/").removesuffix("/v2")),
        timeout_s=connector.timeout_s(address.host, timeout_s),
        connect=connector.connect,
    )


def _request_offer[Reply: (_Offer, _ReverseOffer)](
    url: str, connector: Connector, route: str, kind: type[Reply], request: dict[str, object]
) -> Reply:
    try:
        with closing(_connection(url, connector, PATIENCE_S)) as connection:
            headers = {"Content-Type": "application/json"}
            status, body = connection.post(
                f"/v2/swap/{route}", msgspec.json.encode(request), headers, MAX_REPLY_BYTES
            )
    except StoreUnavailable as away:
        raise PeerError(
            f"no offer from the provider: {away}; try again, or use another provider",
            code="provider-unreachable",
        ) from None
    with suppress(msgspec.MsgspecError, ValueError, RecursionError):
        if status in {200, 201}:
            return msgspec.json.decode(body, type=kind)
        raise Refused(
            f"{url} refused the swap: “{msgspec.json.decode(body, type=_ErrorReply).error[:200]}”",
            code="provider-refused",
        )
    raise PeerError(
        f"{url} answered HTTP {status} without an offer; is this the address of its API?",
        code="malformed-reply",
    )
