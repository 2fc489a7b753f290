"""`assent receive` and `assent label`: an address to be paid at, and names for addresses, coins and transactions."""

from __future__ import annotations

import re
from pathlib import Path

import click

from assent._client.addresses import client_address
from assent._client.values import script_of
from assent.cli.call import Call, common
from assent.cli.known_wallet import known_wallet
from cluster.errors import StateError, UsageError
from cluster.settings.brought import read_brought
from cluster.storage.files import write_private
from cluster.walletdb.database import WalletDb
from cluster.walletdb.labels import Labels
from cluster.wallets.backup import qr_text

__all__ = ["label", "labels", "receive"]

_TXID = re.compile(r"[0-9a-f]{64}")
_COIN = re.compile(r"[0-9a-f]{64}:[0-9]{1,10}")
_MAX_BYTES = 64 * 1024 * 1024


@click.command()
@common
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--label", "name", default="", help="What this address is for, such as rent.")
@click.option("--qr", is_flag=True, help="Draw it as a QR code too.")
def receive(call: Call, *, wallet: str, name: str, qr: bool) -> None:
    """Show a new address to be paid at."""
    datadir = call.locate("client")
    shown, index = client_address(datadir, wallet, new=True, index=None)
    if name:
        with WalletDb.opened(datadir, known_wallet(datadir, wallet).wallet) as book:
            Labels(book).put("addr", shown, name)
    if qr:
        call.output.talk(qr_text(f"bitcoin:{shown}"))
    call.output.give({"address": shown, "index": index, "label": name}, shown)


@click.command()
@common
@click.argument("what")
@click.argument("name", default="")
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--freeze/--thaw", "frozen", default=None, help="Whether `assent pay` leaves a coin alone.")
def label(call: Call, *, what: str, name: str, wallet: str, frozen: bool | None) -> None:
    """Give an address, a coin (TXID:INDEX) or a transaction (TXID) a NAME; none takes it back.

    `assent pay` knows an address by its name.
    """
    kind = "output" if _COIN.fullmatch(what) else "tx" if _TXID.fullmatch(what) else "addr"
    if frozen is not None and kind != "output":
        raise UsageError("--freeze and --thaw are for a coin, TXID:INDEX")
    datadir = call.locate("client")
    if kind == "addr":
        script_of(what, datadir.network, "what to name")
    with WalletDb.opened(datadir, known_wallet(datadir, wallet).wallet) as book:
        Labels(book).put(kind, what, name, spendable=None if frozen is None else not frozen)
    call.output.give({"type": kind, "ref": what, "label": name}, f"{what}: {name or 'no name'}")


@click.command()
@common
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option(
    "--take", type=click.Path(path_type=Path), help="Take the labels in this file, of any wallet program."
)
@click.option("--out", type=click.Path(path_type=Path), help="Write them here instead of printing them.")
def labels(call: Call, *, wallet: str, take: Path | None, out: Path | None) -> None:
    """Show all labels, in the form that wallet programs share (BIP 329); keep the file with the backup."""
    datadir = call.locate("client")
    with WalletDb.opened(datadir, known_wallet(datadir, wallet).wallet) as book:
        found = Labels(book)
        if take is not None:
            try:
                lines = (
                    read_brought(take, max_bytes=_MAX_BYTES).decode("utf-8", errors="replace").splitlines()
                )
            except StateError as error:
                raise UsageError(str(error)) from None
            taken, skipped = found.take(lines)
            if not taken:
                raise UsageError(
                    f"{take}: no label in it; each line is an object with type and ref (BIP 329)"
                )
            call.output.give(
                {"taken": taken, "skipped": skipped}, f"{taken} labels taken, {skipped} lines left out"
            )
            return
        text = "\n".join(found.lines())
    if out is not None:
        write_private(out, f"{text}\n".encode(), replace=False)
    call.output.give(
        {"labels": text.splitlines(), "file": str(out) if out else None}, str(out) if out else text
    )
