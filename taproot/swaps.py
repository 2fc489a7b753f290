"""The output of a submarine swap: two leaves, and a key path that is never signed.

    claim    [SIZE 32 EQUALVERIFY] HASH160 h EQUALVERIFY <provider> CHECKSIG
    refund   <ours> CHECKSIGVERIFY <height> CHECKLOCKTIMEVERIFY

Nothing else is a swap. No script is interpreted: it is built here, and compared.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from hashlib import sha256

from msgspec import Struct
from msgspec.structs import replace

from curve import Point, Tweak, TweakContext
from curve.musig import KeyAggregate
from taproot.invoices import NotProven, read_invoice
from taproot.keys import HARDENED, WalletKey
from taproot.leaves import AFTER_IS_TIME, LEAF_VERSION, Leaf, leaf_hash
from taproot.spend import Invoice, Swap, TapLeaf, WalletPath
from taproot.tree import branch_hash
from taproot.wallet import PublicWallet, output_script, tap_tweak

SWAPS = 2
"""The branch of the wallet's keys in swaps; no address uses it."""

NO_SECRET = bytes.fromhex("50929b74c1a04954b78b4b6035e97a5e078a5a0f28ec96d547bfee9ace803ac0")
"""BIP 341's point whose secret nobody knows."""

_SIZED = bytes.fromhex("82012088")
_TERMS = struct.Struct(">33sII??")


class Lockup(Struct, frozen=True):
    """A swap's output script, its leaves with their control blocks, and the tweaks that lead to the refund's key."""

    script: bytes
    internal_key: bytes
    claim: TapLeaf
    refund: TapLeaf
    tweaks: tuple[Tweak, ...]


def index_for(invoice: Invoice) -> int:
    """Which key a wallet offers for an invoice: it needs no counter, and is found again from the invoice alone."""
    return int.from_bytes(invoice.payment_hash[:4]) % HARDENED


def refund_key(wallet: PublicWallet, index: int) -> bytes:
    """The wallet's key in a swap (33 bytes); NotProven for a wallet that makes none."""
    return _key(wallet).child(WalletPath(0, index))[0].to_bytes()


def _key(wallet: PublicWallet) -> WalletKey:
    if wallet.key.participants:
        raise NotProven(
            "swap-refund", "only a FROST wallet pays invoices: every quorum must be able to take coins back"
        )
    return WalletKey(wallet.key.key, branches=(SWAPS, SWAPS))


def lockup_of(swap: Swap, wallet: PublicWallet) -> Lockup:
    """The output that these terms make; NotProven where they make none."""
    from btclib.hashes import ripemd160

    if not 0 < swap.timeout < AFTER_IS_TIME or not 0 <= swap.index < HARDENED:
        raise NotProven("swap-refund", "the way back has no block height, or no key of this wallet")
    try:
        provider = Point.from_bytes(swap.provider)
    except ValueError:
        raise NotProven("swap-claim", "the provider's key is not a key") from None
    back = Leaf("refund", (_key(wallet),), after=swap.timeout).at(WalletPath(0, swap.index))
    hashed = ripemd160(swap.invoice.payment_hash)
    claim = _SIZED * swap.is_sized + b"\xa9\x14" + hashed + b"\x88\x20" + provider.xonly() + b"\xac"
    internal = (
        KeyAggregate.of([provider, back.points[0]]).point if swap.is_joint else Point.from_xonly(NO_SECRET)
    )
    output = (
        TweakContext.start(internal).apply(tap_tweak(internal, branch_hash(leaf_hash(claim), back.hash))).Q
    )
    head = bytes([LEAF_VERSION | (not output.has_even_y())]) + internal.xonly()
    return Lockup(
        output_script(output.xonly()),
        internal.xonly(),
        TapLeaf(leaf_hash(claim), claim, head + back.hash, (provider.xonly(),), 1),
        TapLeaf(back.hash, back.script, head + leaf_hash(claim), (back.points[0].xonly(),), 1),
        back.tweaks[0],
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
    """The swap that an output script is; NotProven says which part does not fit.

    Args:
        leaves: what the two leaves are said to be, in any order.
        internal_key: what that is said to be; None where nobody says it.
    """
    if len(leaves) != 2:
        raise NotProven("swap-output", "a swap has two leaves")
    claim, refund = sorted(leaves, key=lambda leaf: leaf[:1] == b"\x20")
    number = refund[34:-1]
    timeout = number[0] - 0x50 if len(number) == 1 else int.from_bytes(number[1:6], "little")
    swap = Swap(invoice, provider, index, timeout, claim.startswith(_SIZED), internal_key != NO_SECRET)
    made = lockup_of(swap, wallet)
    if internal_key is None and made.script != script:
        swap = replace(swap, is_joint=False)
        made = lockup_of(swap, wallet)
    if claim != made.claim.script:
        raise NotProven(
            "swap-claim", "the coins could be claimed without this invoice's preimage, or by another key"
        )
    if refund != made.refund.script:
        raise NotProven("swap-refund", "the way back is not this wallet's")
    if internal_key not in {None, made.internal_key}:
        raise NotProven("swap-key-path", "its internal key is unknown, and could spend the coins")
    if script != made.script:
        raise NotProven("swap-output", "the address does not follow from its leaves and keys")
    return swap


def write_swap(swap: Swap) -> bytes:
    """All that a refund needs, as it is kept: provider, index, timeout, the two flags, and the invoice."""
    return (
        _TERMS.pack(swap.provider, swap.index, swap.timeout, swap.is_sized, swap.is_joint)
        + swap.invoice.text.encode()
    )


def read_swap(data: bytes) -> Swap:
    """The other way round; NotProven. It says nothing until `lockup_of` gives the script of a coin."""
    invoice = read_invoice(data[_TERMS.size :].decode("ascii", errors="replace"))
    return Swap(invoice, *_TERMS.unpack_from(data))


def preimage_in(transaction: bytes, swap: Swap) -> bytes:
    """The invoice's preimage, if a witness of this transaction shows it; else nothing."""
    from btclib.tx import Tx

    items = (bytes(item) for one in Tx.parse(transaction).vin for item in one.script_witness.stack)
    return next((item for item in items if sha256(item).digest() == swap.invoice.payment_hash), b"")
