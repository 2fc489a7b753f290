"""`assent label` and `labels`."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.books.labels import export_labels, import_labels, set_label
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.known_wallet import known_wallet
from assent.cli.common.output import Output
from assent.cli.money.options import wallet_option
from assent.events import Level
from cluster.errors import one_line
from cluster.io.storage.files import write_private
from cluster.io.walletdb.bip329 import LineNote

__all__ = ["label", "labels"]

_MAX_LINES_SHOWN = 20


@click.command()
@common
@passphrase_options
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
    """Label an address, a coin, a transaction or a payment.

    WHAT is an address, TXID:INDEX, a TXID, or a payment's id or key. NAME is the label; omit it to remove the label.
    A payment keeps its label when its fee is raised. `assent pay` accepts the label of an address as a payee.

    \b
    Examples:
      assent label bc1q... alice
      assent label 3f2a9c...:0 savings --freeze
    """
    datadir = call.locate("client")
    result = set_label(datadir, known_wallet(datadir, wallet).wallet, what, name, frozen=frozen)
    for warning in result.warnings:
        call.output.talk(f"warning: {warning}", Level.WARNING)
    state = "frozen" if result.frozen else "" if frozen is None else "not frozen"
    described = ", ".join(filter(None, (one_line(result.label), state)))
    call.output.give(result, f"{result.ref}: {described or 'no name'}")


@click.command()
@common
@passphrase_options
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
        _print_notes(call.output, "is left out", result.left_out)
        if more := result.skipped - len(result.left_out):
            call.output.talk(f"further lines are left out too ({more:,} more)", Level.WARNING)
        _print_notes(call.output, "is taken", result.warnings)
        call.output.give(result, f"{result.taken} labels taken, {result.skipped} lines left out")
        return
    text = export_labels(datadir, known)
    if out is not None:
        write_private(out, f"{text}\n".encode(), replace=False)
    call.output.give(
        {"labels": text.splitlines(), "file": str(out) if out else None}, str(out) if out else text
    )


def _print_notes(output: Output, outcome: str, notes: tuple[LineNote, ...]) -> None:
    """Print each reason once, with the lines that it applies to."""
    lines: dict[str, list[str]] = {}
    for note in notes:
        lines.setdefault(note.reason, []).append(str(note.line))
    for reason, numbers in lines.items():
        more = f" and {len(numbers) - _MAX_LINES_SHOWN:,} more" if len(numbers) > _MAX_LINES_SHOWN else ""
        listed = (
            f"{'line' if len(numbers) == 1 else 'each of the lines'} {', '.join(numbers[:_MAX_LINES_SHOWN])}"
        )
        output.talk(f"{listed}{more} {outcome}: {reason}", Level.WARNING)
