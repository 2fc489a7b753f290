"""`assent rescan`: scan the chain again for the wallet's transactions."""

from __future__ import annotations

from dataclasses import asdict

import click

from assent._client.syncing.rescan import Rescanned
from assent._client.syncing.rescan import rescan as rescan_wallet
from assent.cli.common.call import Call, common
from assent.cli.common.known_wallet import known_wallet
from assent.cli.money.options import wallet_option

__all__ = ["rescan"]


@click.command()
@common
@wallet_option
@click.option(
    "--from",
    "from_height",
    type=click.IntRange(min=0),
    metavar="HEIGHT",
    help="Start at this block (default: the earliest possible one).",
)
def rescan(call: Call, *, wallet: str, from_height: int | None) -> None:
    """Scan the chain again for the wallet's transactions.

    Use this if a deposit is missing or the balance looks wrong. Payments, labels and swaps are kept. You can
    interrupt it: the next command that reads the chain continues, and payments wait until the scan is complete.

    \b
    Examples:
      assent rescan
      assent rescan --from 960000
    """
    datadir = call.locate("client")
    result = rescan_wallet(call.output.report, datadir, known_wallet(datadir, wallet), from_height)
    call.output.give(asdict(result), _text(result))


def _text(result: Rescanned) -> str:
    found = f"{result.found or 'no'} new transaction{'' if result.found == 1 else 's'}"
    text = f"scanned blocks {result.from_height:_} to {result.height:_}: {found}"
    if result.pruned_below:
        text += f"\nthe backend is pruned: before block {result.pruned_below:_} it showed only unspent coins"
    return text
