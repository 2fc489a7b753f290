"""Reads what a stored request asked for. The node validated it on arrival, so this only takes it apart.

The wallet's keys may be unknown. The outputs that the PSBT calls change or swaps are then taken as such, until a
record of the node's own signature says which they are.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator

from msgspec.structs import replace

from cluster.protocol.requests.payment_orders import is_order, read_order
from cluster.protocol.requests.proof_requests import is_proof, read_claim
from taproot import (
    OWN_INDEXES,
    Network,
    OutPoint,
    PublicWallet,
    Spend,
    SpendInput,
    SpendOutput,
    Swap,
    WalletPath,
)
from taproot.framing import Cursor, Frame, Map, read_frame
from taproot.lightning.invoice_amounts import with_amount
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.lightning.swap_fields import INVOICE, TERMS, proven
from taproot.lightning.swaps import read_swap
from taproot.reading import TAPROOT_SIGNATURES, double_sha256, read_document
from taproot.scripts import describe_script
from taproot.spend import ChannelPayment, spend_of_claim, spend_of_payment

__all__ = ["as_signed", "outline_of"]

_IN_WITNESS_UTXO = b"\x01"
_OUT_TAP_DERIVATION = b"\x07"
_HARDENED = 2**31
_SOME_OWN_PATH = WalletPath(1, 0)

PathOf = Callable[[bytes], WalletPath | None]
"""Searches the wallet for a script whose path the PSBT does not give."""


def outline_of(content: bytes, network: Network, keys: PublicWallet | None, path_of: PathOf) -> Spend:
    """Return the spend in the `psbt` field of a request, without its size and its inputs' paths.

    Raise PsbtRefused, BadRequest or NotProven if this release no longer reads it.
    """
    if is_proof(content):
        return spend_of_claim(read_claim(content), network)
    if is_order(content):
        order = read_order(content)
        invoice = with_amount(read_invoice(order.invoice, network), order.msat)
        terms = order.max_fee_msat, order.last_block, order.last_height, order.loop
        return spend_of_payment(ChannelPayment(invoice, *terms))
    frame = read_frame(content)
    unsigned_tx = frame.unsigned_tx or read_document(content, TAPROOT_SIGNATURES).unsigned_tx
    inputs = tuple(_inputs(frame))
    outputs = tuple(
        _classified(output, fields, network, keys, path_of)
        for output, fields in zip(_outputs(unsigned_tx, network), frame.outputs, strict=True)
    )
    fee_sats = sum(coin.amount_sats for coin in inputs) - sum(output.amount_sats for output in outputs)
    return Spend(network, 2, 0, inputs, outputs, fee_sats, 0, b"", double_sha256(unsigned_tx), 0, 0)


def as_signed(spend: Spend, payments: Iterable[tuple[bytes, int]]) -> Spend:
    """Return a spend whose outputs to others are exactly the `payments` that the node recorded when it signed."""
    left = Counter(payments)
    outputs = []
    for output in spend.outputs:
        swap = output.swap if left[output.payee, output.amount_sats] else None
        paying = replace(output, path=None, swap=swap)
        is_payment = left[paying.payee, paying.amount_sats] > 0
        left[paying.payee, paying.amount_sats] -= is_payment
        outputs.append(paying if is_payment else replace(paying, path=output.path or _SOME_OWN_PATH))
    return replace(spend, outputs=tuple(outputs))


def _inputs(frame: Frame) -> Iterator[SpendInput]:
    for outpoint, fields in zip(frame.outpoints, frame.inputs, strict=True):
        coin = OutPoint(outpoint[:32], int.from_bytes(outpoint[32:], "little"))
        amount_sats = int.from_bytes(fields[_IN_WITNESS_UTXO][:8], "little")
        yield SpendInput(
            coin, amount_sats, b"", 0, 0, None, read_swap(fields[TERMS]) if TERMS in fields else None
        )


def _outputs(unsigned_tx: bytes, network: Network) -> Iterator[SpendOutput]:
    cursor = Cursor(unsigned_tx, "unsigned transaction")
    cursor.take(4)
    for _ in range(cursor.compact_size()):
        cursor.take(36)
        cursor.sized()
        cursor.take(4)
    for index in range(cursor.compact_size()):
        amount_sats = cursor.number(8)
        script = cursor.sized()
        script_type, address = describe_script(script, network)
        yield SpendOutput(index, amount_sats, script, address, script_type, None)


def _classified(
    output: SpendOutput, fields: Map, network: Network, keys: PublicWallet | None, path_of: PathOf
) -> SpendOutput:
    for path in _claimed_paths(fields):
        if path.index < OWN_INDEXES and (keys is None or keys.script(path) == output.script_pubkey):
            return replace(output, path=path)
    if INVOICE not in fields:
        own = path_of(output.script_pubkey)
        return output if own is None else replace(output, path=own)
    if keys is not None:
        return proven(output, fields, keys, by_recovery=False)
    try:
        invoice = read_invoice(fields[INVOICE].decode("ascii", errors="replace"), network)
    except NotProven:
        return output
    return replace(output, swap=Swap(invoice, b"", 0, 0))


def _claimed_paths(fields: Map) -> list[WalletPath]:
    """Return the paths with which an output's key origins end (BIP 371)."""
    origins = (value for key, value in fields.items() if key.startswith(_OUT_TAP_DERIVATION))
    steps = {(int.from_bytes(it[-8:-4], "little"), int.from_bytes(it[-4:], "little")) for it in origins}
    # A key that belongs to several leaves has a pair of branches in each.
    return sorted({WalletPath(branch % 2, index) for branch, index in steps if index < _HARDENED})
