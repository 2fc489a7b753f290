"""`assent label` and `labels`."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.labels import export_labels, import_labels, label_type, set_label
from assent.cli.call import Call, common
from assent.cli.known_wallet import known_wallet
from assent.cli.money.options import wallet_option
from cluster.errors import UsageError
from cluster.storage.files import write_private

__all__ = ["label", "labels"]


@click.command()
@common
@click.argument("what")
@click.argument("name", default="")
@wallet_option
@click.option(
    "--freeze/--thaw",
    "frozen",
    default=None,
    help="Exclude a coin from payments, or make it spendable again.",
)
def label(call: Call, *, what: str, name: str, wallet: str, frozen: bool | None) -> None:
    """Label an address, a coin or a transaction.

    WHAT is an address, TXID:INDEX or a TXID. NAME is the label; omit it to remove the label. `assent pay` accepts the
    label of an address as a payee.

    \b
    Examples:
      assent label bc1q... alice
      assent label 3f2a9c...:0 savings --freeze
    """
    if frozen is not None and label_type(what) != "output":
        raise UsageError("--freeze and --thaw apply only to a coin; give it as TXID:INDEX")
    datadir = call.locate("client")
    result = set_label(datadir, known_wallet(datadir, wallet).wallet, what, name, frozen=frozen)
    call.output.give(result, f"{what}: {name or 'no name'}")


@click.command()
@common
@wallet_option
@click.option("--take", type=click.Path(path_type=Path), help="Import the labels from this BIP 329 file.")
@click.option(
    "--out", type=click.Path(path_type=Path), help="Write the labels to this new file instead of stdout."
)
def labels(call: Call, *, wallet: str, take: Path | None, out: Path | None) -> None:
    """Export or import all labels in the BIP 329 format, which other wallets read too.

    Keep the exported file with the wallet's backup.

    \b
    Examples:
      assent labels --out labels.jsonl
      assent labels --take labels.jsonl
    """
    datadir = call.locate("client")
    known = known_wallet(datadir, wallet).wallet
    if take is not None:
        result = import_labels(datadir, known, take)
        call.output.give(result, f"{result.taken} labels taken, {result.skipped} lines left out")
        return
    text = export_labels(datadir, known)
    if out is not None:
        write_private(out, f"{text}\n".encode(), replace=False)
    call.output.give(
        {"labels": text.splitlines(), "file": str(out) if out else None}, str(out) if out else text
    )
