"""A swap in a PSBT: the proof at the output that locks coins, and the terms at an input that takes them back."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from hashlib import sha256

from msgspec.structs import replace

from taproot.framing import Cursor, Map, read_frame, sized, write_frame
from taproot.invoices import NotProven, read_invoice
from taproot.leaves import LEAF_VERSION
from taproot.refusals import PsbtRefused
from taproot.spend import SpendOutput, Swap
from taproot.swaps import lockup_of, prove, read_swap, write_swap
from taproot.wallet import PublicWallet

MOST_SWAPS = 16
"""So many proofs one PSBT may have: each costs every reader some milliseconds."""
MOST_RECEIPTS = 64
"""So many preimages of earlier swaps a proof may show: they tell a node that those are not open any more."""

_OURS = b"\xfc" + sized(b"assent")
INVOICE, PROVIDER, INDEX, HEIGHT, TERMS, RECEIPTS = (_OURS + bytes([subtype]) for subtype in range(6))
INTERNAL_KEY, TAP_TREE = b"\x05", b"\x06"

_LEAF = bytes([1, LEAF_VERSION])
"""Depth and version of both leaves (BIP 371)."""


def is_about_swap(fields: Map) -> bool:
    """Whether an input or output has any of these fields."""
    return not fields.keys().isdisjoint((INVOICE, PROVIDER, INDEX, HEIGHT, TERMS))


def with_proofs(
    psbt: bytes, wallet: PublicWallet, swaps: Mapping[int, Swap], height: int, receipts: Sequence[bytes] = ()
) -> bytes:
    """Write proofs into these outputs, by their index; `height` is the newest block."""
    frame = read_frame(psbt)
    for index, swap in swaps.items():
        made = lockup_of(swap, wallet)
        frame.outputs[index].update(
            {
                INTERNAL_KEY: made.internal_key,
                TAP_TREE: b"".join(_LEAF + sized(leaf.script) for leaf in (made.claim, made.refund)),
                INVOICE: swap.invoice.text.encode(),
                PROVIDER: swap.provider,
                INDEX: swap.index.to_bytes(4, "little"),
                HEIGHT: height.to_bytes(4, "little"),
                **({RECEIPTS: b"".join(receipts)} if receipts else {}),
            }
        )
    return write_frame([frame.global_map, *frame.inputs, *frame.outputs])


def without_receipts(psbt: bytes) -> bytes:
    """Return the PSBT without the receipts of earlier swaps in its proofs."""
    frame = read_frame(psbt)
    outputs = ({key: value for key, value in fields.items() if key != RECEIPTS} for fields in frame.outputs)
    return write_frame([frame.global_map, *frame.inputs, *outputs])


def proven(output: SpendOutput, fields: Map, wallet: PublicWallet, *, by_recovery: bool) -> SpendOutput:
    """An output with what its proof shows, or with why it shows nothing; that is the policy's to refuse."""
    try:
        invoice = read_invoice(fields.get(INVOICE, b"").decode("ascii", errors="replace"), wallet.network)
        if by_recovery:
            raise NotProven("swap-refund", "a recovery leaf could not take the coins back")
        if len(fields.get(INDEX, b"")) != 4:
            raise NotProven("swap-refund", "it does not say which key of this wallet takes the coins back")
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
    cursor, found = Cursor(tree, "a script tree"), []
    while cursor.left:
        if cursor.take(2) != _LEAF:
            return ()
        found.append(cursor.sized())
    return found


def with_terms(psbt: bytes, swap: Swap) -> bytes:
    """Say at every input in which swap its coin is locked."""
    frame = read_frame(psbt)
    return write_frame(
        [frame.global_map, *({**one, TERMS: write_swap(swap)} for one in frame.inputs), *frame.outputs]
    )


def locked_in(fields: Map, script: bytes, wallet: PublicWallet, where: str) -> Swap:
    """The swap whose output a coin is; PsbtRefused unless this wallet can take it back."""
    try:
        swap = read_swap(fields.get(TERMS, b""))
        if lockup_of(swap, wallet).script == script:
            return swap
    except NotProven:
        pass
    raise PsbtRefused("wrong-derivation", where, "it is not locked in the swap that it names")
