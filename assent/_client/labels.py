"""Label addresses, coins and transactions, and import or export the labels (BIP 329)."""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct

from assent._client.values import coin_of, script_of
from cluster.errors import StateError, UsageError
from cluster.inputs.text import lines_of
from cluster.settings.user_files import read_user_file
from cluster.storage.datadir import DataDir
from cluster.walletdb.database import WalletDb
from cluster.walletdb.labels import LabelImport, Labels, canonical_ref, label_type
from cluster.wallets.wallet import Wallet
from taproot import script_to_address

__all__ = ["Label", "export_labels", "import_labels", "set_label"]

_MAX_BYTES = 64 * 1024 * 1024


class Label(Struct, frozen=True):
    """A label with the field names of BIP 329, whether its coin is frozen, and any warnings to show."""

    type: str
    ref: str
    label: str
    frozen: bool = False
    warnings: tuple[str, ...] = ()


def set_label(datadir: DataDir, wallet: Wallet, ref: str, text: str, *, frozen: bool | None = None) -> Label:
    """Set the label of `ref`, which is an address, an outpoint or a txid. Empty `text` removes the label.

    For an outpoint, `frozen=True` excludes the coin from spending and `frozen=False` allows it again; empty
    `text` then keeps the label.
    """
    kind, ref = label_type(ref.strip()), canonical_ref(ref.strip())
    if frozen is not None and kind != "output":
        raise UsageError("--freeze and --thaw apply only to a coin; give it as TXID:INDEX")
    if kind == "addr":
        script = script_of(ref, datadir.network, "the address to label")
        ref = script_to_address(script, wallet.public.network) or ref
    with WalletDb.opened(datadir, wallet) as book:
        labels, warnings = Labels(book), _coin_warnings(book, ref) if kind == "output" else ()
        labels.put(
            kind,
            ref,
            text.encode(errors="replace").decode(),
            spendable=None if frozen is None else not frozen,
        )
        return Label(kind, ref, labels.get(kind, ref), ref in labels.frozen(), warnings)


def _coin_warnings(book: WalletDb, outpoint: str) -> tuple[str, ...]:
    point = coin_of(outpoint, "the coin to label")
    if book.coin(point) is None:
        return ("this wallet has no such coin as of its last sync; compare it with `assent coins`",)
    return ("this coin is already spent",) if book.spenders([point]) else ()


def import_labels(datadir: DataDir, wallet: Wallet, file: Path) -> LabelImport:
    """Import the labels of a BIP 329 file. Raise UsageError if it is unreadable or has no valid record."""
    try:
        lines = lines_of(read_user_file(file, max_bytes=_MAX_BYTES))
    except StateError as error:
        raise UsageError(str(error)) from None
    with WalletDb.opened(datadir, wallet) as book:
        result = Labels(book).take(lines)
    if not result.records:
        cause = "".join(f" (line {note.line}: {note.reason})" for note in result.left_out[:1])
        raise UsageError(
            f"{file}: no labels found{cause}; each line must be a JSON object with type and ref (BIP 329)",
            code="no-labels",
        )
    return result


def export_labels(datadir: DataDir, wallet: Wallet) -> str:
    """Return all labels of the wallet as the lines of a BIP 329 file."""
    with WalletDb.opened(datadir, wallet) as book:
        return "\n".join(Labels(book).lines())
