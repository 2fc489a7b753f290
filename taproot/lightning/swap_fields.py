"""Custom PSBT fields that describe a Lightning submarine swap, so that a signer can verify its funding or refund."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from hashlib import sha256

from msgspec.structs import replace

from taproot.framing import Cursor, Map, read_frame, sized, write_frame
from taproot.leaves import LEAF_VERSION
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.lightning.swaps import lockup_of, prove, read_swap, write_swap
from taproot.refusals import PsbtRefused
from taproot.spend import SpendOutput, Swap
from taproot.wallet import PublicWallet

MOST_SWAPS = 16
"""The maximum number of swap proofs per PSBT. Each takes a few milliseconds to verify."""
MOST_RECEIPTS = 64
"""The maximum number of preimages that a swap proof may carry to show nodes that earlier swaps were paid."""

_PROPRIETARY_PREFIX = b"\xfc" + sized(b"assent")
INVOICE, PROVIDER, INDEX, HEIGHT, TERMS, RECEIPTS = (
    _PROPRIETARY_PREFIX + bytes([subtype]) for subtype in range(6)
)
INTERNAL_KEY, TAP_TREE = b"\x05", b"\x06"

_LEAF = bytes([1, LEAF_VERSION])
"""Depth and version of both leaves (BIP 371)."""


def is_about_swap(fields: Map) -> bool:
    """Return True if the map of an input or output has any swap field."""
    return not fields.keys().isdisjoint((INVOICE, PROVIDER, INDEX, HEIGHT, TERMS))


def may_have_swap(psbt: bytes) -> bool:
    """Return False if a PSBT has no swap field, without parsing it."""
    return _PROPRIETARY_PREFIX in psbt


def with_proofs(
    psbt: bytes, wallet: PublicWallet, swaps: Mapping[int, Swap], height: int, receipts: Sequence[bytes] = ()
) -> bytes:
    """Add to each output in `swaps` the fields that prove it funds that swap. `height` is the current block height."""
    frame = read_frame(psbt)
    for index, swap in swaps.items():
        lockup = lockup_of(swap, wallet)
        frame.outputs[index].update(
            {
                INTERNAL_KEY: lockup.internal_key,
                TAP_TREE: b"".join(_LEAF + sized(leaf.script) for leaf in (lockup.claim, lockup.refund)),
                INVOICE: swap.invoice.text.encode(),
                PROVIDER: swap.provider,
                INDEX: swap.index.to_bytes(4, "little"),
                HEIGHT: height.to_bytes(4, "little"),
                **({RECEIPTS: b"".join(receipts)} if receipts else {}),
            }
        )
    return write_frame([frame.global_map, *frame.inputs, *frame.outputs])


def without_receipts(psbt: bytes) -> bytes:
    """Return the PSBT without the preimages that it carries as proof that earlier Lightning swaps were paid."""
    frame = read_frame(psbt)
    outputs = ({key: value for key, value in fields.items() if key != RECEIPTS} for fields in frame.outputs)
    return write_frame([frame.global_map, *frame.inputs, *outputs])


def proven(output: SpendOutput, fields: Map, wallet: PublicWallet, *, by_recovery: bool) -> SpendOutput:
    """Verify that `output` funds a swap. Return a copy with the terms in `swap`, or the failure in `unproven`."""
    try:
        invoice = read_invoice(fields.get(INVOICE, b"").decode("ascii", errors="replace"), wallet.network)
        if by_recovery:
            raise NotProven(
                "swap-refund",
                "a spend by a recovery leaf cannot fund a swap, because that leaf could not refund it",
            )
        if len(fields.get(INDEX, b"")) != 4:
            raise NotProven("swap-refund", "the proof lacks the index of the wallet's refund key")
        swap = prove(
            wallet,
            invoice,
            provider=fields.get(PROVIDER, b""),
            index=int.from_bytes(fields[INDEX], "little"),
            leaves=_leaves(fields.get(TAP_TREE, b"")),
            script=output.script_pubkey,
            internal_key=fields.get(INTERNAL_KEY, b""),
        )
    except NotProven as fault:
        return replace(output, unproven=fault.why)
    receipts = fields.get(RECEIPTS, b"")[: 32 * MOST_RECEIPTS]
    settled = frozenset(sha256(receipts[at : at + 32]).digest() for at in range(0, len(receipts), 32))
    return replace(
        output, swap=swap, settled=settled, said_height=int.from_bytes(fields.get(HEIGHT, b"")[:4], "little")
    )


def _leaves(tree: bytes) -> Sequence[bytes]:
    cursor, scripts = Cursor(tree, "a script tree"), []
    while cursor.left:
        if cursor.take(2) != _LEAF:
            return ()
        scripts.append(cursor.sized())
    return scripts


def with_terms(psbt: bytes, swap: Swap) -> bytes:
    """Return the PSBT with the swap's terms added to every input, as a refund requires."""
    frame = read_frame(psbt)
    return write_frame(
        [frame.global_map, *({**fields, TERMS: write_swap(swap)} for fields in frame.inputs), *frame.outputs]
    )


def locked_in(fields: Map, script: bytes, wallet: PublicWallet, where: str) -> Swap:
    """Return the swap that a PSBT input refunds. Raise PsbtRefused unless its terms give `script` for this wallet."""
    try:
        swap = read_swap(fields.get(TERMS, b""))
        if lockup_of(swap, wallet).script == script:
            return swap
    except NotProven:
        pass
    raise PsbtRefused(
        "wrong-derivation", where, "the input's script does not match the swap terms attached to it"
    )
