"""Label addresses, coins and transactions, and import or export the labels (BIP 329)."""

from __future__ import annotations

import re
from pathlib import Path

from msgspec import Struct

from assent._client.values import script_of
from cluster.errors import StateError, UsageError
from cluster.settings.user_files import read_user_file
from cluster.storage.datadir import DataDir
from cluster.walletdb.database import WalletDb
from cluster.walletdb.labels import Labels
from cluster.wallets.wallet import Wallet

__all__ = ["Label", "LabelImport", "export_labels", "import_labels", "label_type", "set_label"]

_TXID = re.compile(r"[0-9a-f]{64}")
_OUTPOINT = re.compile(r"[0-9a-f]{64}:[0-9]{1,10}")
_MAX_BYTES = 64 * 1024 * 1024


class Label(Struct, frozen=True):
    """A label, with the field names of BIP 329."""

    type: str
    ref: str
    label: str


class LabelImport(Struct, frozen=True):
    """How many labels were imported, and how many lines of the file were skipped."""

    taken: int
    skipped: int


def label_type(ref: str) -> str:
    """Return the BIP 329 type of a reference: `output` for an outpoint, `tx` for a txid, and otherwise `addr`."""
    return "output" if _OUTPOINT.fullmatch(ref) else "tx" if _TXID.fullmatch(ref) else "addr"


def set_label(datadir: DataDir, wallet: Wallet, ref: str, text: str, *, frozen: bool | None = None) -> Label:
    """Set the label of `ref`, which is an address, an outpoint or a txid. Empty `text` removes the label.

    For an outpoint, `frozen=True` excludes the coin from spending and `frozen=False` allows it again.
    """
    kind = label_type(ref)
    if kind == "addr":
        script_of(ref, datadir.network, "the address to label")
    with WalletDb.opened(datadir, wallet) as book:
        Labels(book).put(kind, ref, text, spendable=None if frozen is None else not frozen)
    return Label(kind, ref, text)


def import_labels(datadir: DataDir, wallet: Wallet, file: Path) -> LabelImport:
    """Import the labels of a BIP 329 file. Raise UsageError if it is unreadable or has none."""
    try:
        lines = read_user_file(file, max_bytes=_MAX_BYTES).decode("utf-8", errors="replace").splitlines()
    except StateError as error:
        raise UsageError(str(error)) from None
    with WalletDb.opened(datadir, wallet) as book:
        result = LabelImport(*Labels(book).take(lines))
    if not result.taken:
        raise UsageError(
            f"{file}: no labels found; each line must be a JSON object with type and ref (BIP 329)",
            code="no-labels",
        )
    return result


def export_labels(datadir: DataDir, wallet: Wallet) -> str:
    """Return all labels of the wallet as the lines of a BIP 329 file."""
    with WalletDb.opened(datadir, wallet) as book:
        return "\n".join(Labels(book).lines())
