"""A provider of submarine swaps (Boltz's REST API, version 2). Nothing that it says is believed before it is proven."""

from __future__ import annotations

import re
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct

from chain.connector import Connector, is_onion
from cluster.errors import Misbehaviour, PeerError, Refused, UsageError, one_line
from cluster.state_store.config import address_of
from cluster.state_store.protocol import StoreUnavailable
from policy.profile.wording import sats
from taproot import Invoice, PublicWallet, Swap, address_to_script
from taproot.leaves import LEAF_VERSION
from taproot.swaps import index_for, prove, refund_key

if TYPE_CHECKING:
    from cluster.state_store.http_connection import HttpConnection

PATIENCE_S = 20.0
MOST_BYTES = 64 * 1024

LEAST_BLOCKS, MOST_BLOCKS = 6, 12_960
"""An offer holds coins for an hour at least and 90 days at most. What is acceptable within that, the policies say."""

FEE_SATS, FEE_PERCENT = 10_000, 5
"""Likewise: an offer is not even kept whose fee is above both."""

MAX_STATUS_BYTES = 256 * 1024
"""A status may carry the whole lockup transaction in hex, and a standard one has up to 100 kvB."""

MAX_TEXT = 200

FAILED = frozenset({"invoice.failedToPay", "transaction.lockupFailed", "transaction.failed", "swap.expired"})
"""The statuses with which a provider gives up a submarine swap."""

PAID = frozenset({"invoice.paid", "transaction.claim.pending", "transaction.claimed"})
"""The statuses with which a provider claims to have paid the invoice."""

_ID = re.compile(r"[A-Za-z0-9_-]{1,128}")
"""An id becomes a segment of a URL's path, so one with any other character is not kept."""


@dataclass(frozen=True, slots=True)
class Report:
    """A provider's id for a swap, and what it last said about it: an unproven claim, escaped and bounded.

    `error` says why the request at `asked_s` got no status; `status` and `reason` are then those of an earlier one.
    """

    id: str = ""
    status: str = ""
    reason: str = ""
    error: str = ""
    asked_s: int = 0

    @property
    def says_failed(self) -> bool:
        """Return True if the provider says that it will not pay the invoice."""
        return self.status in FAILED

    @property
    def says_paid(self) -> bool:
        """Return True if the provider says that it has paid the invoice."""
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


class _Status(Struct, rename="camel"):
    status: str
    failure_reason: object = None


class _No(Struct):
    error: str


def ask_provider(
    url: str, invoice: Invoice, wallet: PublicWallet, height: int, connector: Connector
) -> tuple[Swap, int, str]:
    """Return a proven swap, the amount to lock, and the provider's id for it ("" if it gives no usable one).

    `height` is that of the newest block.

    Raises:
        PeerError: it does not answer, or not as a provider does.
        Refused: it says no.
        Misbehaviour: its offer is not what it should be.
    """
    index = index_for(invoice)
    said = _asked(
        url,
        connector,
        {
            "from": "BTC",
            "to": "BTC",
            "invoice": invoice.text,
            "refundPublicKey": refund_key(wallet, index).hex(),
        },
    )
    try:
        leaves = said.swap_tree.claim_leaf, said.swap_tree.refund_leaf
        swap = prove(
            wallet,
            invoice,
            provider=bytes.fromhex(said.claim_public_key),
            index=index,
            leaves=[bytes.fromhex(one.output) for one in leaves if one.version == LEAF_VERSION],
            script=address_to_script(said.address, wallet.network),
        )
        if (
            swap.timeout != said.timeout_block_height
            or not LEAST_BLOCKS <= swap.timeout - height <= MOST_BLOCKS
        ):
            raise ValueError(
                f"the coins could come back from block {swap.timeout:_} on, and the newest is {height:_}"
            )
        if (
            not 0
            <= said.expected_amount - invoice.amount_sats
            <= max(FEE_SATS, invoice.amount_sats * FEE_PERCENT // 100)
        ):
            raise ValueError(
                f"it wants {sats(said.expected_amount)} for an invoice of {sats(invoice.amount_sats)}"
            )
    except ValueError as wrong:
        raise Misbehaviour(
            f"{url}: a false offer: {str(wrong)[:200]}; nothing was paid, take another provider"
        ) from None
    return swap, said.expected_amount, said.id if isinstance(said.id, str) and _ID.fullmatch(said.id) else ""


def ask_status(url: str, last: Report, connector: Connector, timeout_s: float) -> Report:
    """Return a swap's report with the provider's current status, or with the reason why there is none."""
    try:
        with closing(_connection(url, connector, timeout_s)) as connection:
            code, body = connection.get(f"/v2/swap/{last.id}", MAX_STATUS_BYTES)
    except (StoreUnavailable, UsageError) as error:
        return replace(last, error=_bounded(str(error)))
    with suppress(msgspec.MsgspecError, ValueError, RecursionError):
        if code != 200:
            return replace(
                last, error=f"HTTP {code}: “{_bounded(msgspec.json.decode(body, type=_No).error)}”"
            )
        answer = msgspec.json.decode(body, type=_Status)
        reason = answer.failure_reason if isinstance(answer.failure_reason, str) else ""
        return replace(last, status=_bounded(answer.status), reason=_bounded(reason), error="")
    return replace(last, error=f"HTTP {code} without a status")


def host_of(url: str) -> str:
    """Return the host in a provider's URL; ValueError."""
    return urlsplit(url).hostname or ""


def _bounded(text: str) -> str:
    return one_line(text[:MAX_TEXT])[:MAX_TEXT]


def _connection(url: str, connector: Connector, timeout_s: float) -> HttpConnection:
    from cluster.state_store.http_connection import HttpConnection

    try:
        parts = urlsplit(url)
        if parts.scheme == "http" and is_onion(host_of(url)):
            # Tor authenticates an onion service by its name and encrypts the connection, so it needs no TLS.
            address = replace(address_of(f"https{url[4:]}"), secure=False, port=parts.port or 80)
        else:
            address = address_of(url)
    except ValueError:
        raise UsageError(
            f"--provider {url[:80]}: write its https address, with a path if it has one"
        ) from None
    return HttpConnection(
        replace(address, path=parts.path.rstrip("/").removesuffix("/v2")),
        timeout_s=connector.timeout_s(address.host, timeout_s),
        connect=connector.connect,
    )


def _asked(url: str, connector: Connector, wish: dict[str, str]) -> _Offer:
    try:
        with closing(_connection(url, connector, PATIENCE_S)) as line:
            headers = {"Content-Type": "application/json"}
            status, body = line.post("/v2/swap/submarine", msgspec.json.encode(wish), headers, MOST_BYTES)
    except StoreUnavailable as away:
        raise PeerError(f"no offer from the provider: {away}; try again, or take another") from None
    with suppress(msgspec.MsgspecError, ValueError, RecursionError):
        if status in {200, 201}:
            return msgspec.json.decode(body, type=_Offer)
        raise Refused(f"{url} says no: “{msgspec.json.decode(body, type=_No).error[:200]}”")
    raise PeerError(f"{url}: answers HTTP {status} and no offer: is this the address of its API?")
