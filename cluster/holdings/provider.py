"""A provider of submarine swaps (Boltz's REST API, version 2). Nothing that it says is believed before it is proven."""

from __future__ import annotations

from contextlib import closing, suppress
from dataclasses import replace
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct

from cluster.errors import Misbehaviour, PeerError, Refused, UsageError
from cluster.state_store.config import address_of
from cluster.state_store.protocol import StoreUnavailable
from policy.profile.wording import sats
from taproot import Invoice, PublicWallet, Swap, address_to_script
from taproot.leaves import LEAF_VERSION
from taproot.swaps import index_for, prove, refund_key

PATIENCE_S = 20.0
MOST_BYTES = 64 * 1024

LEAST_BLOCKS, MOST_BLOCKS = 6, 12_960
"""An offer holds coins for an hour at least and 90 days at most. What is acceptable within that, the policies say."""

FEE_SATS, FEE_PERCENT = 10_000, 5
"""Likewise: an offer is not even kept whose fee is above both."""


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


class _No(Struct):
    error: str


def ask_provider(url: str, invoice: Invoice, wallet: PublicWallet, height: int) -> tuple[Swap, int]:
    """A proven swap, and how much is to be locked in it; `height` is the newest block.

    Raises:
        PeerError: it does not answer, or not as a provider does.
        Refused: it says no.
        Misbehaviour: its offer is not what it should be.
    """
    index = index_for(invoice)
    said = _asked(
        url,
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
    return swap, said.expected_amount


def _asked(url: str, wish: dict[str, str]) -> _Offer:
    from cluster.state_store.http_line import HttpLine

    try:
        address = replace(address_of(url), path=urlsplit(url).path.rstrip("/").removesuffix("/v2"))
    except ValueError:
        raise UsageError(
            f"--provider {url[:80]}: write its https address, with a path if it has one"
        ) from None
    try:
        with closing(HttpLine(address, timeout_s=PATIENCE_S)) as line:
            headers = {"Content-Type": "application/json"}
            status, body = line.post("/v2/swap/submarine", msgspec.json.encode(wish), headers, MOST_BYTES)
    except StoreUnavailable as away:
        raise PeerError(f"no offer from the provider: {away}; try again, or take another") from None
    with suppress(msgspec.MsgspecError, ValueError, RecursionError):
        if status in {200, 201}:
            return msgspec.json.decode(body, type=_Offer)
        raise Refused(f"{url} says no: “{msgspec.json.decode(body, type=_No).error[:200]}”")
    raise PeerError(f"{url}: answers HTTP {status} and no offer: is this the address of its API?")
