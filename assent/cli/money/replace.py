"""`assent bump`, `cancel`, `finish` and `consolidate`: act on an unconfirmed payment, or merge the wallet's coins."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.parsing.values import duration_s
from assent._client.paying import (
    preview_order,
    settle_cancel,
    start_bump,
    start_cancel,
    start_finish,
    start_payment,
)
from assent._client.payments.order import Merging, Order
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.money.intents import advising_on_intents, intending_of, intent_options
from assent.cli.money.options import fee_of, fee_options, is_relayed, wait_option, wallet_option, yes_option
from assent.cli.money.paying import paying, unpaid_on_usage_error
from assent.cli.money.results import print_payment, print_preview
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.records.client.payments import PaymentKind, Role
from cluster.protocol.requests.service.wallet_payloads import DraftCancel

__all__ = ["bump", "cancel", "consolidate", "finish"]


@click.command()
@common
@passphrase_options
@click.argument("txid", default="", metavar="[ID]")
@wallet_option
@fee_options(within=2)
@click.option(
    "--from-amount",
    is_flag=True,
    help="For a payment of all funds: take the higher fee from what the payee gets.",
)
@intent_options
@wait_option
@yes_option
def bump(
    call: Call,
    *,
    txid: str,
    wallet: str,
    fee: str,
    within: int,
    from_amount: bool,
    intent: Path | None,
    sign_intent: bool,
    wait: str,
    yes: bool,
) -> None:
    """Raise the fee of an unconfirmed payment (RBF).

    ID is the payment's id or txid, or their first digits, or its key. The default is the newest signed payment,
    apart from batches and tokens' payments.

    If a payee has already spent the payment, the bump must outbid their fees too.

    \b
    Examples:
      assent bump
      assent bump 3f2a9c --fee 20sat/vB
    """
    wanted_fee, intending = fee_of(fee, within), intending_of(intent, signs=sign_intent)
    if is_relayed(call) and not intending:
        from assent.cli.money.relayed import bump_relayed

        wait_s = duration_s(wait, "--wait", zero=True)
        bump_relayed(call, wallet, txid, wanted_fee, from_amount=from_amount, wait_s=wait_s, yes=yes)
        return
    with (
        paying(
            call,
            wallet,
            wait_s=duration_s(wait, "--wait", zero=True),
            confirms=not yes,
            replacing=True,
            needs_passphrase=sign_intent,
            payment=txid or None,
        ) as command,
        advising_on_intents(command, Role.BUMP),
    ):
        plan = start_bump(command, txid, wanted_fee, intending, from_amount=from_amount)
        print_payment(call.output, command.settle(plan))


@click.command()
@common
@passphrase_options
@click.argument("txid", default="", metavar="[ID]")
@wallet_option
@click.option(
    "--on-chain",
    is_flag=True,
    help="Spend the coins back to this wallet even if the payment is unsigned, so that it can never be mined.",
)
@fee_options(within=2)
@intent_options
@wait_option
@yes_option
def cancel(
    call: Call,
    *,
    txid: str,
    wallet: str,
    on_chain: bool,
    fee: str,
    within: int,
    intent: Path | None,
    sign_intent: bool,
    wait: str,
    yes: bool,
) -> None:
    """Withdraw a payment that waits for approval, or cancel a signed one (RBF).

    ID is the payment's id or txid, or their first digits, or its key. The default is the newest unconfirmed payment,
    apart from batches and tokens' payments. An id from `assent prove --list` withdraws that proof.

    An unsigned payment is withdrawn at once, at no cost. A signed one is replaced by a transaction that sends its coins
    back to this wallet. A miner may still confirm the original first, and the command then exits with code 11.
    A payment through a channel is withdrawn once the members have certified that none of its HTLCs was paid.

    \b
    Examples:
      assent cancel
      assent cancel 3f2a9c --fee 20sat/vB
    """
    wanted_fee, intending = fee_of(fee, within), intending_of(intent, signs=sign_intent)
    if is_relayed(call) and not intending:
        from assent.cli.money.relayed import cancel_relayed

        wish = DraftCancel(txid, on_chain, wanted_fee.rate_kvb or 0, within)
        cancel_relayed(call, wallet, wish, wait_s=duration_s(wait, "--wait", zero=True), yes=yes)
        return
    from assent.cli.open_proofs import advising_on_proofs, withdraw_if_proof

    if withdraw_if_proof(call, txid):
        return
    with (
        advising_on_proofs(call, txid),
        paying(
            call,
            wallet,
            wait_s=duration_s(wait, "--wait", zero=True),
            confirms=not yes,
            replacing=True,
            needs_passphrase=sign_intent,
            payment=txid,
        ) as command,
        advising_on_intents(command, Role.CANCEL),
    ):
        plan = start_cancel(command, txid, wanted_fee, on_chain=on_chain, intent=intending)
        print_payment(call.output, settle_cancel(command, plan))


@click.command()
@common
@passphrase_options
@click.argument("name", metavar="ID")
@wallet_option
@click.option(
    "--again", is_flag=True, help="Broadcast it although it may have been paid, refused or cancelled since."
)
@wait_option
@yes_option
def finish(call: Call, *, name: str, wallet: str, again: bool, wait: str, yes: bool) -> None:
    """Broadcast a payment that another client had signed.

    ID is from `assent payments`, which lists such payments, also those of this client from before a restore.
    Check first that the bill is still due: that client may have withdrawn the payment. `assent cancel ID` rules it out.

    The nodes do not check it again, so never finish a stolen client's payment. Only each client's newest 256 signed
    requests are listed.

    \b
    Examples:
      assent finish 3f2a9c
    """
    wait_s = duration_s(wait, "--wait", zero=True)
    with paying(call, wallet, wait_s=wait_s, confirms=not yes, replacing=True, payment=name) as command:
        print_payment(call.output, command.settle(start_finish(command, name, again=again)))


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
@click.option(
    "--below",
    default="0.01BTC",
    show_default=True,
    metavar="AMOUNT",
    help="Merge only UTXOs that are smaller than this.",
)
@click.option(
    "--dry-run", is_flag=True, help="Show the coins, the fee and each node's verdict, and merge nothing."
)
@fee_options(within=144)
@intent_options
@wait_option
@yes_option
def consolidate(
    call: Call,
    *,
    wallet: str,
    most: int,
    below: str,
    dry_run: bool,
    fee: str,
    within: int,
    intent: Path | None,
    sign_intent: bool,
    wait: str,
    yes: bool,
) -> None:
    """Merge small UTXOs into one.

    Do this while fees are low, so that later payments need fewer inputs and cost less. Anybody can then see that
    the merged coins had one owner.

    \b
    Examples:
      assent consolidate --fee 1sat/vB
      assent consolidate --below 50000sat --dry-run
    """
    with unpaid_on_usage_error():
        wait_s = duration_s(wait, "--wait", zero=True)
        order = Order(
            PaymentKind.CONSOLIDATE,
            fee=fee_of(fee, within),
            merging=Merging(most, amount_sats(below, "--below")),
            intent=intending_of(intent, signs=sign_intent),
        )
    confirms, signs = not yes and not dry_run, sign_intent and not dry_run
    with (
        paying(call, wallet, wait_s=wait_s, confirms=confirms, needs_passphrase=signs) as command,
        advising_on_intents(command, Role.PAY),
    ):
        if dry_run:
            print_preview(call.output, preview_order(command, order))
        else:
            print_payment(call.output, command.settle(start_payment(command, order)))
