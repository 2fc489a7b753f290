"""The lockup output of a submarine swap: two script leaves, and a key path that we never sign for.

    claim    [SIZE 32 EQUALVERIFY] HASH160 h EQUALVERIFY <provider> CHECKSIG
    refund   <ours> CHECKSIGVERIFY <height> CHECKLOCKTIMEVERIFY

No other form is accepted. Scripts are never interpreted: the expected ones are built here and compared.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from hashlib import sha256

from msgspec import Struct
from msgspec.structs import replace

from curve import Point, Tweak, TweakContext
from curve.musig import KeyAggregate
from taproot.keys import HARDENED, WalletKey
from taproot.leaves import AFTER_IS_TIME, LEAF_VERSION, Leaf, leaf_hash
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.spend import Invoice, Swap, TapLeaf, WalletPath
from taproot.tree import branch_hash
from taproot.wallet import PublicWallet, output_script, tap_tweak

SWAPS = 2
"""The derivation branch for swap refund keys. No address uses it."""

NO_SECRET = bytes.fromhex("50929b74c1a04954b78b4b6035e97a5e078a5a0f28ec96d547bfee9ace803ac0")
"""The NUMS point of BIP 341, which has no known private key."""

_SIZED = bytes.fromhex("82012088")
_TERMS = struct.Struct(">33sII??")


class Lockup(Struct, frozen=True):
    """The Taproot output that holds a swap's coins, with the data needed to spend it by its claim or refund leaf."""

    script: bytes
    internal_key: bytes
    claim: TapLeaf
    refund: TapLeaf
    tweaks: tuple[Tweak, ...]


def index_for(invoice: Invoice) -> int:
    """Return the derivation index of the key that can refund a swap for `invoice`, computed from its payment hash."""
    return int.from_bytes(invoice.payment_hash[:4]) % HARDENED


def refund_key(wallet: PublicWallet, index: int) -> bytes:
    """Return the wallet's refund key (33 bytes) at `index`. Raise NotProven if the wallet does not support swaps."""
    return _key(wallet).child(WalletPath(0, index))[0].to_bytes()


def _key(wallet: PublicWallet) -> WalletKey:
    if wallet.key.participants:
        raise NotProven(
            "swap-refund",
            "only a FROST wallet pays invoices, because every quorum must be able to refund a swap",
        )
    return WalletKey(wallet.key.key, branches=(SWAPS, SWAPS))


def check_swappable(invoice: Invoice) -> None:
    """Raise NotProven for an invoice with blinded paths, since a swap's payee is judged and shown as a node."""
    if invoice.is_blinded:
        raise NotProven(
            "invoice-form", "the invoice has blinded paths, which only channels pay; ask for a plain invoice"
        )


def lockup_of(swap: Swap, wallet: PublicWallet) -> Lockup:
    """Build the Taproot output that holds the coins of `swap`. Raise NotProven if the swap's terms are invalid."""
    check_swappable(swap.invoice)
    if not 0 < swap.timeout < AFTER_IS_TIME or not 0 <= swap.index < HARDENED:
        raise NotProven(
            "swap-refund", "the refund's timeout is not a block height, or its key index is out of range"
        )
    try:
        provider = Point.from_bytes(swap.provider)
    except ValueError:
        raise NotProven("swap-claim", "the provider's public key is invalid") from None
    refund = Leaf("refund", (_key(wallet),), after=swap.timeout).at(WalletPath(0, swap.index))
    internal = (
        KeyAggregate.of([provider, refund.points[0]]).point if swap.is_joint else Point.from_xonly(NO_SECRET)
    )
    claim = claim_script(swap.invoice.payment_hash, provider, is_sized=swap.is_sized)
    return lockup_with(internal, claim, refund.script, refund.tweaks[0])


def claim_script(payment_hash: bytes, key: Point, *, is_sized: bool) -> bytes:
    """Return the leaf by which `key` spends with the preimage."""
    from btclib.hashes import ripemd160

    return _SIZED * is_sized + b"\xa9\x14" + ripemd160(payment_hash) + b"\x88\x20" + key.xonly() + b"\xac"


def lockup_with(internal: Point, claim: bytes, refund: bytes, tweaks: tuple[Tweak, ...] = ()) -> Lockup:
    """Build the output with these two leaves, which have the forms above."""
    claim_hash, refund_hash = leaf_hash(claim), leaf_hash(refund)
    output = TweakContext.start(internal).apply(tap_tweak(internal, branch_hash(claim_hash, refund_hash))).Q
    control_prefix = bytes([LEAF_VERSION | (not output.has_even_y())]) + internal.xonly()
    return Lockup(
        output_script(output.xonly()),
        internal.xonly(),
        TapLeaf(claim_hash, claim, control_prefix + refund_hash, (claim[-33:-1],), 1),
        TapLeaf(refund_hash, refund, control_prefix + claim_hash, (refund[1:33],), 1),
        tweaks,
    )


def prove(
    wallet: PublicWallet,
    invoice: Invoice,
    *,
    provider: bytes,
    index: int,
    leaves: Sequence[bytes],
    script: bytes,
    internal_key: bytes | None = None,
) -> Swap:
    """Verify that `script` locks a swap for `invoice` and return its terms. Raise NotProven on any mismatch.

    Args:
        leaves: the two claimed leaf scripts, in any order.
        internal_key: the claimed internal key, or None if none was given.
    """
    if len(leaves) != 2:
        raise NotProven("swap-output", "a swap must have exactly two leaves")
    claim, refund = sorted(leaves, key=lambda leaf: leaf[:1] == b"\x20")
    number = refund[34:-1]
    timeout = number[0] - 0x50 if len(number) == 1 else int.from_bytes(number[1:6], "little")
    swap = Swap(invoice, provider, index, timeout, claim.startswith(_SIZED), internal_key != NO_SECRET)
    expected = lockup_of(swap, wallet)
    if internal_key is None and expected.script != script:
        swap = replace(swap, is_joint=False)
        expected = lockup_of(swap, wallet)
    if claim != expected.claim.script:
        raise NotProven(
            "swap-claim", "the coins could be claimed without this invoice's preimage, or by another key"
        )
    if refund != expected.refund.script:
        raise NotProven("swap-refund", "the refund leaf is not spendable by this wallet")
    if internal_key not in {None, expected.internal_key}:
        raise NotProven(
            "swap-key-path", "the swap's internal key is unknown, so its holder could spend the coins"
        )
    if script != expected.script:
        raise NotProven("swap-output", "the address does not match the swap's leaves and keys")
    return swap


def write_swap(swap: Swap) -> bytes:
    """Serialise a swap's terms, including its invoice. The wallet needs these bytes to refund the swap later."""
    return (
        _TERMS.pack(swap.provider, swap.index, swap.timeout, swap.is_sized, swap.is_joint)
        + swap.invoice.text.encode()
    )


def read_swap(data: bytes) -> Swap:
    """Parse serialised swap terms, or raise NotProven.

    Before trusting them, check that `lockup_of` turns them into the script of the coin being spent.
    """
    invoice = read_invoice(data[_TERMS.size :].decode("ascii", errors="replace"))
    return Swap(invoice, *_TERMS.unpack_from(data))


def preimage_in(transaction: bytes, swap: Swap) -> bytes:
    """Return the invoice's preimage if a witness in `transaction` reveals it, or else empty bytes."""
    from btclib.tx import Tx

    items = (bytes(item) for txin in Tx.parse(transaction).vin for item in txin.script_witness.stack)
    return next((item for item in items if sha256(item).digest() == swap.invoice.payment_hash), b"")
