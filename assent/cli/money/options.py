"""Options and helpers shared by the commands that show or move a wallet's funds."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import click

from assent._client.payments.fees import Fee
from assent._client.syncing.state import SyncedWallet
from assent.cli.common.call import Call
from assent.cli.common.known_wallet import named_wallet
from cluster.process.settings.config import read_config

__all__ = [
    "fee_of",
    "fee_options",
    "is_approver",
    "is_relayed",
    "wait_option",
    "wallet_option",
    "watching",
    "yes_option",
]

_Command = Callable[..., None]

wallet_option = click.option(
    "--wallet", default="", metavar="NAME", help="Wallet to use, if there are several."
)

wait_option = click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the owners' approvals and for the transaction to confirm. Even after that, "
    "the command waits while the nodes sign, and up to 10m for the change of payments ahead of it.",
)

yes_option = click.option("--yes", is_flag=True, help="Do not ask for confirmation in an unlocked terminal.")


def fee_options(within: int) -> Callable[[_Command], _Command]:
    """Return a decorator that adds `--fee` and `--within`. `within` is the default confirmation target, in blocks."""
    fee = click.option(
        "--fee",
        default="",
        metavar="RATE",
        help="Fee rate, such as 3sat/vB (default: the chain backend's estimate).",
    )
    target = click.option(
        "--within",
        type=click.IntRange(1, 1008),
        default=within,
        show_default=True,
        metavar="BLOCKS",
        help="Estimate a fee rate that confirms the transaction within this many blocks.",
    )
    return lambda command: fee(target(command))


def fee_of(fee: str, within: int = 6) -> Fee:
    """Parse the values of `--fee` and `--within`."""
    from assent._client.parsing.values import rate_kvb

    return Fee(rate_kvb(fee, "--fee") if fee else None, within)


def is_approver(call: Call) -> bool:
    """Return True on an approver's device, which reads the wallet at the wallet service."""
    return read_config(call.locate("client")).role == "person"


def is_relayed(call: Call) -> bool:
    """Return True if this device has no client, and uses the wallet service of the first device instead.

    Import `assent.cli.money.relayed` only then, because it would slow down every client's command.
    """
    datadir = call.locate("client")
    if read_config(datadir).role != "node":
        return False
    from assent._client.relayed.connection import shares_a_client

    return shares_a_client(datadir)


@contextmanager
def watching(call: Call, name: str) -> Iterator[SyncedWallet]:
    """Open and sync a wallet for a command that needs no passphrase."""
    with named_wallet(call.output.report, call.locate("client"), name) as wallet:
        yield wallet
