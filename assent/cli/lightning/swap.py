"""`assent swap`: the individual steps of paying a Lightning invoice."""

from __future__ import annotations

import os
from pathlib import Path

import click

from assent._client.coordinator import require_coordinator
from assent._client.lightning.invoices import parse_invoice
from assent._client.lightning.recovery import recover_swaps
from assent._client.lightning.refund import refund_swap
from assent._client.lightning.swaps import SwapInfo, get_offer, list_swaps, record_claim, show_swap
from assent._client.parsing.values import duration_s
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.cli.lightning.swap_view import list_entry, swap_facts, swap_lines
from assent.cli.money.options import fee_of, wallet_option, watching
from assent.cli.money.paying import paying
from assent.events import Level
from chain.source import ChainTx
from cluster.errors import UsageError
from cluster.io.settings.user_files import read_user_file

__all__ = ["swap"]

_id_argument = click.argument("name", metavar="ID")


@click.group()
def swap() -> None:
    """Inspect and refund the submarine swaps that pay Lightning invoices.

    `assent pay INVOICE` runs all steps of a swap by itself.
    """


@swap.command()
@common
@wallet_option
@click.argument("text", metavar="INVOICE")
@click.option(
    "--provider",
    default="",
    metavar="URL",
    help="URL of the submarine swap provider (default: the last provider used).",
)
def offer(call: Call, *, wallet: str, text: str, provider: str) -> None:
    """Get a swap provider's offer to pay a Lightning invoice in exchange for on-chain coins.

    The offer is verified and stored, and its ID is shown. To accept it, build a PSBT that pays the offer's
    address, using any watch-only wallet. Then run `assent sign FILE --swap ID`.
    """
    with watching(call, wallet) as synced:
        _print(call, get_offer(synced, parse_invoice(text, synced.known.wallet.public.network), provider))


@swap.command("list")
@common
@wallet_option
def listed(call: Call, *, wallet: str) -> None:
    """List the wallet's submarine swaps (Lightning payments), newest last."""
    with watching(call, wallet) as synced:
        swaps = list_swaps(synced)
    lines = [line for info in swaps for line in list_entry(call.output, info)]
    call.output.give({"swaps": [swap_facts(info) for info in swaps]}, "\n".join(lines) or "no swaps")


@swap.command()
@common
@wallet_option
@_id_argument
def show(call: Call, *, wallet: str, name: str) -> None:
    """Show one submarine swap (Lightning payment).

    ID comes from `assent swap list`, or is any id of the swap's payment. Once the invoice is paid, the output
    includes the preimage as proof of payment.
    """
    with watching(call, wallet) as synced:
        _print(call, show_swap(synced, name))


@swap.command()
@common
@wallet_option
@_id_argument
@click.argument("tx")
def claimed(call: Call, *, wallet: str, name: str, tx: str) -> None:
    """Extract and store the proof that a Lightning invoice was paid.

    The swap provider reveals this proof (the preimage) in the transaction with which it claims the swap's
    coins. TX is that whole transaction, as hex or in a file. ID is as for `assent swap show`.
    """
    with watching(call, wallet) as synced:
        _print(call, record_claim(synced, name, _read_transaction(tx)))


@swap.command()
@common
@passphrase_options
@wallet_option
@_id_argument
@click.option(
    "--lockup",
    "lockups",
    multiple=True,
    metavar="TX",
    help="Transaction that funded the swap, as hex or in a file; repeatable (default: look it up on the chain).",
)
@click.option(
    "--fee",
    default="",
    metavar="RATE",
    help="Fee rate, such as 3sat/vB. Give a higher rate to replace an earlier, unconfirmed refund (RBF).",
)
@click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the nodes to sign the refund.",
)
def refund(call: Call, *, wallet: str, name: str, lockups: tuple[str, ...], fee: str, wait: str) -> None:
    """Take back the coins of a swap (Lightning payment) that the provider never claimed.

    ID is as for `assent swap show`. The signed refund is printed, and also broadcast if the chain backend is
    reachable. While `assent run` is running, it requests the refund by itself once the swap has timed out.
    """
    wait_s, transactions = duration_s(wait, "--wait"), [_read_transaction(tx) for tx in lockups]
    with paying(call, wallet, wait_s=wait_s, confirms=False) as command:
        result = refund_swap(command, name, transactions, fee_of(fee))
    if not result.sent:
        call.output.talk(
            f"not sent (no chain backend); broadcast it yourself from block {result.refund_height:_} on",
            Level.WARNING,
        )
    call.output.give(result, result.transaction)


@swap.command()
@common
@passphrase_options
@wallet_option
@click.option(
    "--wait", default="15s", show_default=True, metavar="DURATION", help="How long to wait for the nodes."
)
def take(call: Call, *, wallet: str, wait: str) -> None:
    """Fetch the wallet's swaps (Lightning payments) from the nodes.

    Use this after this client has lost its data.
    """
    wait_s = duration_s(wait, "--wait")
    with as_client(call, pays=True, before_unlock=require_coordinator) as client:
        result = recover_swaps(client, wallet, wait_s)
    if result.silent:
        call.output.talk(
            f"no complete answer from {', '.join(result.silent)}; run this command again", Level.WARNING
        )
    call.output.give(
        result, f"swaps taken: {len(result.taken)}; `assent swap list` shows their state on the chain"
    )


def _print(call: Call, info: SwapInfo) -> None:
    call.output.give(swap_facts(info), "\n".join(swap_lines(call.output, info)))


def _read_transaction(argument: str) -> ChainTx:
    is_file = argument == "-" or os.path.exists(argument)
    data = read_user_file(Path(argument), max_bytes=8_000_000) if is_file else os.fsencode(argument)
    try:
        return ChainTx.read(bytes.fromhex(data.decode()) if data.isascii() else data)
    except Exception:  # the parser raises several unrelated exception types
        raise UsageError(
            f"{argument[:40]} is not a transaction; give the whole transaction, as hex or in a file, not its txid",
            code="invalid-transaction",
        ) from None
