"""`assent channel loop-out` and `loop-outs`: move a channel's balance to the chain without closing it."""

from __future__ import annotations

import click

from assent._client.channels.loop_out.following import WHOLE_WAIT, follow_loop_out
from assent._client.channels.loop_out.results import LoopOut, find_loop_out, list_loop_outs
from assent._client.channels.loop_out.starting import LoopWish, start_loop_out
from assent._client.parsing.values import duration_s
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.waiting import has_service
from assent._client.payments.order import Order
from assent.cli.channel.options import LIMITS, known_channel_wallet, wallet_option
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.money.options import yes_option
from assent.cli.money.paying import unlockable
from cluster.errors import ClusterError, UsageError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.records.client.payments import PaymentKind
from policy.profile.wording import sats

__all__ = ["loop_out", "loop_outs"]


@click.command("loop-out", epilog=LIMITS)
@common
@passphrase_options
@click.argument("amount", nargs=-1, required=True, metavar="AMOUNT")
@click.option("--provider", required=True, metavar="URL", help="Address of the swap provider's API.")
@click.option("--channel", default="", metavar="ID", help="Channel to pay from; by default any.")
@wallet_option
@click.option("--max-cost", metavar="AMOUNT", help="Do not start if all fees together are higher than this.")
@click.option(
    "--max-fee",
    metavar="AMOUNT",
    help="Most that routing may cost; by default twice the estimate and 5sat, up to 1 %.",
)
@click.option("--key", metavar="TEXT", help="Idempotency key: the same key always means the same loop out.")
@click.option(
    "--again", is_flag=True, help="Start another, although an equal one has succeeded or is failing."
)
@click.option(
    "--wait",
    default=WHOLE_WAIT,
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the coins; 0s leaves them to the wallet service.",
)
@yes_option
def loop_out(
    call: Call,
    *,
    amount: tuple[str, ...],
    provider: str,
    channel: str,
    wallet: str,
    max_cost: str | None,
    max_fee: str | None,
    key: str | None,
    again: bool,
    wait: str,
    yes: bool,
) -> None:
    """Pay AMOUNT to a provider through a channel, which can then receive more, and get it back on chain, less fees.

    The provider can take the payment only after its coins have six confirmations and this client has claimed them. The
    wallet service must be running, and stay so until the claim is mined. A repeat follows the same loop out; until the
    claim `assent cancel ID` gives it up. No real provider has been tested.

    \b
    Examples:
      assent channel loop-out 500_000sat --provider https://swaps.example/api
    """
    max_fee_msat = (
        None
        if max_fee is None
        else 0
        if max_fee in {"0", "0sat"}
        else 1000 * amount_sats(max_fee, "--max-fee")
    )
    max_cost_sats = None if max_cost is None else amount_sats(max_cost, "--max-cost")
    wish = LoopWish(amount_sats(" ".join(amount), "AMOUNT"), provider, channel, max_fee_msat, max_cost_sats)
    order, wait_s = Order(PaymentKind.INVOICE, key=key, again=again), duration_s(wait, "--wait", zero=True)
    known = known_channel_wallet(call, wallet)
    with unlockable(call, known, "loop out", wait_s=wait_s, confirms=not yes) as command:
        if yes:  # the passphrase comes before the summary here, so it would not be the last prompt
            command.confirm = None
        try:
            shown, is_new = start_loop_out(command, wish, order)
        except ClusterError as error:
            error.facts = {**error.facts, "is_loop_out": True}
            raise
        if not is_new:
            other = "--again" if key is None and (shown.received_sats or shown.code) else "a new --key"
            call.output.talk(f"this repeats loop out {shown.id[:12]}; to start another, give {other}")
        _follow(call, command, shown)


@click.command("loop-outs", epilog=LIMITS)
@common
@passphrase_options
@click.argument("name", required=False, metavar="[ID]")
@wallet_option
@click.option("--wait", metavar="DURATION", help="Continue that loop out, and wait this long for its coins.")
def loop_outs(call: Call, *, name: str | None, wallet: str, wait: str | None) -> None:
    """List the open and the last 20 loop outs as stored, or show the one with this ID or key."""
    if wait is not None and name is None:
        raise UsageError("give the ID of a loop out with --wait", code="conflicting-options")
    wait_s = duration_s(wait or "0s", "--wait", zero=True)
    with unlockable(call, known_channel_wallet(call, wallet), "see loop outs", wait_s=wait_s) as command:
        if name is None:
            loops = list_loop_outs(command.wallet.ledger)
            call.output.give({"loop_outs": loops}, "\n".join(map(_line, loops)) or "no loop outs")
        elif wait is None:
            _give(call, find_loop_out(command.wallet.ledger, name))
        else:
            _follow(call, command, find_loop_out(command.wallet.ledger, name))


def _follow(call: Call, command: PaymentCommand, shown: LoopOut) -> None:
    resume = f"assent channel loop-outs {shown.id[:12]} --wait {WHOLE_WAIT}"
    call.output.interruption_advice = f"nothing was undone; `assent run` or `{resume}` must finish it"
    if not shown.final and has_service(command.wallet):
        call.output.interruption_advice = "nothing was undone; the wallet service finishes it"
        if command.wait_s:
            call.output.talk("the wallet service is running, so you may stop waiting with Ctrl-C")
    _give(call, follow_loop_out(command, shown))


def _give(call: Call, shown: LoopOut) -> None:
    call.output.give({"loop_out": shown}, call.output.amounts(_line(shown)))


def _line(shown: LoopOut) -> str:
    back = (
        "" if shown.received_sats is None else f"{sats(shown.received_sats)} came back in {shown.claim_txid}"
    )
    words = "; ".join(filter(None, (back, shown.detail)))
    return f"{shown.id[:12]}  {shown.status:8}  {sats(shown.amount_sats)}  {words}"
