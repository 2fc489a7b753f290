"""`assent channel open`: fund a channel with a peer."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import click
from click.core import ParameterSource

from assent._client.channels.funding import load
from assent._client.channels.opening import Opening, open_channel
from assent._client.channels.peers import parse_peer
from assent._client.channels.savings import savings_of
from assent._client.payments.command import PaymentCommand
from assent._client.payments.repeats import was_broadcast
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.channel.options import (
    LIMITS,
    backup_advice,
    bits_option,
    book_size,
    known_channel_wallet,
    payments_option,
    wallet_option,
)
from assent.cli.channel.views import print_channel
from assent.cli.money.options import fee_of, fee_options, yes_option
from assent.cli.money.paying import is_started_by_hand, paying, unpaid_on_usage_error
from assent.cli.prompts import confirmed_by_user
from cluster.protocol.inputs.amounts import amount_sats

__all__ = ["open_command"]

_MOVE_WAIT_S = 2 * 3_600


@click.command("open", epilog=LIMITS)
@common
@passphrase_options
@click.argument("peer", metavar="NODE@HOST:PORT")
@click.argument("amount", nargs=-1, required=True, metavar="AMOUNT")
@wallet_option
@click.option(
    "--from",
    "source",
    metavar="WALLET",
    help="Move what the channel, its fee and its reserve lack from this wallet, under that wallet's policies.",
)
@payments_option
@bits_option
@click.option(
    "--no-trial",
    is_flag=True,
    help="Make no trial offer before a move, for a peer that accepts only one offer.",
)
@fee_options(within=6)
@click.option("--again", is_flag=True, help="Open a second channel with the same peer and amount.")
@click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the peer, the owners' approvals and the channel's 6 confirmations; 0s waits only "
    "for the members and the peer. Without this option, a move from the savings gets another 2h.",
)
@yes_option
def open_command(
    call: Call,
    *,
    peer: str,
    amount: tuple[str, ...],
    wallet: str,
    source: str | None,
    payments_a_day: int | None,
    bits: int | None,
    no_trial: bool,
    fee: str,
    within: int,
    again: bool,
    wait: str,
    yes: bool,
) -> None:
    """Open a channel with coins of the channel wallet. The peer must offer simple Taproot channels.

    AMOUNT needs its unit, BTC or sat. The coins move only after this client has verified that the members can close
    the channel without the peer. The funding is then a payment like any other, but its fee cannot be raised later.
    Repeating the command resumes the opening, and never funds a second channel unless it has --again.

    It deals a book if none is ready and this device may. If coins are missing, it names the exact sum, and at a
    terminal offers to move that from your savings. A script must give --from for that; --yes alone moves nothing.

    \b
    Examples:
      assent channel open 02c0...@lnd.example:9735 0.01 BTC
      assent channel open 02c0...@lnd.example:9735 0.01 BTC --from savings
    """
    with unpaid_on_usage_error():
        wait_s = duration_s(wait, "--wait", zero=True)
        is_timed = click.get_current_context().get_parameter_source("wait") is not ParameterSource.DEFAULT
        opening = Opening(
            parse_peer(peer),
            amount_sats(" ".join(amount), "AMOUNT"),
            fee_of(fee, within),
            again,
            move_wait_s=None if is_timed else _MOVE_WAIT_S,
            book=book_size(payments_a_day, bits),
            tries_peer=not no_trial,
        )
    known = known_channel_wallet(call, wallet)
    call.output.talk(LIMITS)
    with paying(call, known, wait_s=wait_s, confirms=not yes) as command:
        is_offered = not yes and not call.output.as_json and is_started_by_hand()
        agrees = partial(confirmed_by_user, "Move it? Type yes") if is_offered else None
        opening = replace(
            opening, savings=savings_of(command.wallet, source, agrees), confirms_last=is_offered
        )
        try:
            print_channel(call.output, open_channel(command, opening))
        except KeyboardInterrupt:
            call.output.interruption_advice = _after_interruption(command, opening)
            raise
    call.output.talk(backup_advice(known.wallet.charter.name))


def _after_interruption(command: PaymentCommand, opening: Opening) -> str:
    advice = "nothing was undone; run the same command again to continue"
    if command.payment_id is not None:
        state, payment = load(command.wallet, command.payment_id)
        if was_broadcast(state, payment):
            return f"{advice}; {backup_advice(command.wallet.known.wallet.charter.name)}"
        return f"{advice}, or cancel the channel with `assent channel close {payment.short_id}` while it is not funded"
    if opening.savings is not None:
        return f"{advice}; `assent payments --wallet {opening.savings.name}` shows any move that has started"
    return advice
