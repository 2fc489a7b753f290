"""Label addresses, coins, transactions and payments, and import or export the labels (BIP 329)."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path

from msgspec import Struct

from assent._client.keeping import keep_change
from assent._client.parsing.values import coin_of, script_of
from assent._client.payment_state.labels import attempt_txids, standing_labels
from assent._client.payment_state.refused_coins import Objection, RefusedCoins
from assent._client.payments.repeats.repeats import find_named
from assent._client.payments.wording import shown_txid
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import ignore
from cluster.errors import StateError, UsageError
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.bip329 import LabelImport, canonical_ref, label_type
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.inputs.destinations import names_invoice
from cluster.protocol.inputs.sources import names_source
from cluster.protocol.inputs.text import TextError, lines_of
from cluster.protocol.wallets.wallet import Wallet
from taproot import script_to_address

__all__ = ["Label", "export_labels", "import_labels", "set_label"]

_PAYMENT_ID = re.compile(r"[0-9a-fA-F]{4,63}")
_JSON_ARRAY = re.compile(rb"\s*+\[\s*+[{\]]")
_MAX_BYTES = 64 * 1024 * 1024


class Label(Struct, frozen=True):
    """A label with the field names of BIP 329, whether its coin is frozen, and any warnings to show."""

    type: str
    ref: str
    label: str
    frozen: bool = False
    warnings: tuple[str, ...] = ()


def set_label(datadir: DataDir, wallet: Wallet, ref: str, text: str, *, frozen: bool | None = None) -> Label:
    """Set the label of `ref`: an address, an outpoint, a txid, or a payment's id or key. Empty `text` removes it.

    For an outpoint, `frozen=True` excludes the coin from spending and `frozen=False` allows it again; empty
    `text` then keeps the label.
    """
    kind, text = label_type(ref.strip()), text.encode(errors="replace").decode()
    if frozen is not None and kind != "output":
        raise UsageError("--freeze and --thaw apply only to a coin; give it as TXID:INDEX")
    if kind == "output":
        return _label_coin(datadir, wallet, canonical_ref(ref.strip()), text, frozen=frozen)
    if kind == "tx":
        return _label_transaction(datadir, wallet, canonical_ref(ref.strip()), text)
    try:
        script = script_of(ref, datadir.network, "the address to label")
    except UsageError:
        if (txid := _newest_txid(datadir, wallet, ref)) is None:
            if names_source(ref) or names_invoice(ref):
                raise UsageError(
                    "a Lightning payee takes no label; to label a payment, give `assent pay` a --note",
                    code="invalid-address",
                ) from None
            raise
        return _label_transaction(datadir, wallet, txid, text)
    address = script_to_address(script, wallet.public.network) or ref
    with _changing(datadir, wallet) as opened:
        opened.labels.put("addr", address, text)
    return Label("addr", address, text)


def _opened(datadir: DataDir, wallet: Wallet) -> AbstractContextManager[SyncedWallet]:
    """Open the wallet with its payments indexed, without contacting the chain backend."""
    return open_wallet(ignore, datadir, KnownWallet(wallet, wallet.next_indexes))


@contextmanager
def _changing(datadir: DataDir, wallet: Wallet) -> Iterator[SyncedWallet]:
    with _opened(datadir, wallet) as opened:
        yield opened
        if opened.ledger.party is not None:
            keep_change(opened.ledger.party, "only this machine has the change so far")


def _newest_txid(datadir: DataDir, wallet: Wallet, name: str) -> str | None:
    """Return the txid of the newest attempt of the payment `name`, or None if `name` is meant as an address."""
    with _opened(datadir, wallet) as opened:
        try:
            payment = opened.ledger.index.load(find_named(opened.ledger, name))
        except UsageError:
            if _PAYMENT_ID.fullmatch(name):
                raise
            return None
    if payment is None or not payment.attempts:
        raise UsageError(
            f"payment {name} has no transaction to label; see `assent payments`", code="no-transaction"
        )
    return shown_txid(payment.attempts[-1].txid)


def _label_transaction(datadir: DataDir, wallet: Wallet, txid: str, text: str) -> Label:
    with _changing(datadir, wallet) as opened:
        for _, requested in opened.ledger.index.requested(txid):  # a whole request id looks like a txid
            txid = shown_txid(requested)
        opened.labels.put_transactions(attempt_txids(opened.ledger, txid), text)
    return Label("tx", txid, text)


def _label_coin(datadir: DataDir, wallet: Wallet, outpoint: str, text: str, *, frozen: bool | None) -> Label:
    with _changing(datadir, wallet) as opened:
        book, labels = opened.book, opened.labels
        warnings = _coin_warnings(book, outpoint)
        labels.put("output", outpoint, text, spendable=None if frozen is None else not frozen)
        if frozen is False:
            RefusedCoins(book).store({coin_of(outpoint, "the coin to thaw"): Objection.NONE})
        return Label(
            "output", outpoint, labels.get("output", outpoint), outpoint in labels.frozen(), warnings
        )


def _coin_warnings(book: WalletDb, outpoint: str) -> tuple[str, ...]:
    point = coin_of(outpoint, "the coin to label")
    if book.coin(point) is None:
        return ("this wallet has no such coin as of its last sync; compare it with `assent coins`",)
    return ("this coin is already spent",) if book.spenders([point]) else ()


def import_labels(datadir: DataDir, wallet: Wallet, file: Path) -> LabelImport:
    """Import the labels of a BIP 329 file. Raise UsageError if it is unreadable or has no valid record."""
    try:
        data = read_user_file(file, max_bytes=_MAX_BYTES)
    except StateError as error:
        raise UsageError(str(error)) from None
    if _JSON_ARRAY.match(data):
        raise UsageError(
            f"{file}: is one JSON array; write one object on each line (BIP 329), as `jq -c '.[]'` does",
            code="no-labels",
        )
    with _changing(datadir, wallet) as opened:
        try:
            result = opened.labels.take(lines_of(data), partial(attempt_txids, opened.ledger))
        except TextError as error:
            raise UsageError(f"{file}: {error}", code="no-labels") from None
    if not result.records:
        cause = "".join(f" (line {note.line}: {note.reason})" for note in result.left_out[:1])
        raise UsageError(
            f"{file}: no labels found{cause}; each line must be a JSON object with type and ref (BIP 329)",
            code="no-labels",
        )
    return result


def export_labels(datadir: DataDir, wallet: Wallet) -> str:
    """Return all labels of the wallet as the lines of a BIP 329 file."""
    with _opened(datadir, wallet) as opened:
        return "\n".join(opened.labels.lines(standing_labels(opened.ledger, opened.labels)))
