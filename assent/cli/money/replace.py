"""`assent bump`, `cancel` and `consolidate`: replace an unconfirmed payment, or merge the wallet's own coins."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import click

from assent._client.consolidation import begin_consolidation
from assent._client.payment import settle
from assent._client.replacement import begin_bump, begin_cancel
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet, client_wallet
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from assent.cli.money.options import fee_of, fee_options, wait_option, wallet_option
from assent.cli.money.results import advising_to_resume, payment_printer
from cluster.walletdb.payments import PendingPayment

__all__ = ["bump", "cancel", "consolidate"]


@click.command()
@common
@passphrase_options
@click.argument("txid", default="")
@wallet_option
@fee_options(within=2)
@wait_option
def bump(call: Call, *, txid: str, wallet: str, fee: str, within: int, wait: str) -> None:
    """Raise the fee of an unconfirmed payment (RBF).

    TXID is the payment's transaction id, or its first digits. The default is the newest unconfirmed payment.

    \b
    Examples:
      assent bump
      assent bump 3f2a9c --fee 20sat/vB
    """
    _run(call, wallet, wait, partial(begin_bump, txid_prefix=txid, fee=fee_of(fee, within)))


@click.command()
@common
@passphrase_options
@click.argument("txid", default="")
@wallet_option
@fee_options(within=2)
@wait_option
def cancel(call: Call, *, txid: str, wallet: str, fee: str, within: int, wait: str) -> None:
    """Cancel an unconfirmed payment by sending its coins back to this wallet (RBF).

    TXID is the payment's transaction id, or its first digits. The default is the newest unconfirmed payment. A miner
    may still confirm the original first, so the payment is cancelled only once this command reports a confirmation.

    \b
    Examples:
      assent cancel
      assent cancel 3f2a9c --fee 20sat/vB
    """
    _run(call, wallet, wait, partial(begin_cancel, txid_prefix=txid, fee=fee_of(fee, within)))


@click.command()
@common
@passphrase_options
@wallet_option
@click.option(
    "--most",
    type=click.IntRange(2, 1700),
    default=200,
    show_default=True,
    metavar="N",
    help="Maximum number of UTXOs to merge, smallest first.",
)
@fee_options(within=144)
@wait_option
def consolidate(call: Call, *, wallet: str, most: int, fee: str, within: int, wait: str) -> None:
    """Merge small UTXOs into one.

    Do this while fees are low, so that later payments need fewer inputs and cost less.

    \b
    Examples:
      assent consolidate --fee 1sat/vB
    """
    _run(call, wallet, wait, partial(begin_consolidation, fee=fee_of(fee, within), max_coins=most))


def _run(
    call: Call, name: str, wait: str, begin: Callable[[ClientSession, SyncedWallet], PendingPayment]
) -> None:
    wait_s = duration_s(wait, "--wait")
    with as_client(call, pays=True) as client, client_wallet(client, name) as wallet:
        pending = begin(client, wallet)

        def is_unfinished() -> (
            bool
        ):  # after the broadcast, a repeated bump or cancel would replace it in turn
            return any(payment.number == pending.number for payment in wallet.payments.unfinished())

        with advising_to_resume(call.output, is_resumable=is_unfinished):
            settle(client, wallet, pending, payment_printer(call.output), wait_s=wait_s)
