"""Synthetic swaps and payments through channels, for test cases and for the analysis of who can sign what."""

from __future__ import annotations

from curve import tagged_hash
from policy.profile.cases import SOME_NODE, CaseSwap
from policy.profile.swap_limits import BLOCK_MS
from taproot.spend import (
    ChannelPayment,
    Invoice,
    Network,
    Spend,
    SpendOutput,
    Swap,
    node_of,
    offer_of,
    spend_of_payment,
)

_NEVER_S = 2**36


def made_up_lockup(index: int, amount_sats: int, payee: bytes, how: CaseSwap, height: int = 0) -> SpendOutput:
    """Build a fake output that pays a Lightning invoice of `payee`. It is on regtest, where rules trust `height`."""
    hashed = tagged_hash("assent/policy/invoice", index.to_bytes(4, "big"))
    expires_s = 0 if how.expired else _NEVER_S
    invoice = Invoice(
        "", Network.REGTEST, node_of(payee), amount_sats - how.fee_sats, hashed, _NEVER_S, expires_s, ""
    )
    swap = Swap(invoice, node_of(SOME_NODE), 0, height + -(-how.timeout_ms // BLOCK_MS))
    return SpendOutput(
        index, amount_sats, b"\x51\x20" + hashed, "a swap", "p2tr", None, swap=swap, said_height=height
    )


def made_up_payment(
    network: Network, amount_sats: int, payee: bytes, how: CaseSwap, height: int = 0
) -> Spend:
    """Build a fake payment through channels, to `payee` if it is a node or offer. `how.fee_sats` is its fee cap."""
    hashed, expires_s = tagged_hash("assent/policy/invoice", b"channel"), 0 if how.expired else _NEVER_S
    node = node_of(payee) or node_of(SOME_NODE)
    invoice = Invoice(
        "",
        network,
        node,
        amount_sats,
        hashed,
        _NEVER_S,
        expires_s,
        "",
        1_000 * amount_sats,
        offer_id=offer_of(payee),
    )
    last_block = height + -(-how.timeout_ms // BLOCK_MS)
    return spend_of_payment(ChannelPayment(invoice, 1_000 * how.fee_sats, last_block, 0))
