"""The options and the steps that `assent channel open` and `renew` share."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial, wraps
from typing import Any

import click
from click.core import ParameterSource

from assent._client.channels.dealing.sizes import BookSize
from assent._client.channels.opening.funding import load
from assent._client.channels.opening.opening import Opening
from assent._client.channels.opening.savings import Savings, savings_of
from assent._client.channels.peers import Peer
from assent._client.parsing.values import duration_s
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.fees import Fee
from assent._client.payments.repeats.repeats import was_broadcast
from assent.cli.channel.options import (
    LIMITS,
    backup_advice,
    bits_option,
    book_size,
    known_channel_wallet,
    payments_option,
    wallet_option,
)
from assent.cli.common.call import Call
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.money.options import fee_of, fee_options, yes_option
from assent.cli.money.paying import is_started_by_hand, paying, unpaid_on_usage_error

__all__ = ["MOVE_WAIT_S", "FundingOptions", "funding", "funding_options"]

MOVE_WAIT_S = 2 * 3_600

_source_option = click.option(
    "--from",
    "source",
    metavar="WALLET",
    help="Move what the channel, its fee and its reserve lack from this wallet, under that wallet's policies.",
)
_trial_option = click.option(
    "--no-trial",
    is_flag=True,
    help="Make no trial offer, for a peer that accepts only one. Its refusal then uses up the book.",
)
_wait_option = click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the peer, the owners' approvals and 6 confirmations, until the channel works; "
    "0s waits only for the members, the peer and, up to 10m, other payments' change. "
    "Without this option, a move from the savings gets another 2h.",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class FundingOptions:
    """The parsed options of `funding_options`."""

    wallet: str
    source: str | None
    book: BookSize
    tries_peer: bool
    fee: Fee
    wait_s: int
    move_wait_s: int | None
    yes: bool


def funding_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options, and pass them to the command as `options`."""

    @wallet_option
    @_source_option
    @payments_option
    @bits_option
    @_trial_option
    @fee_options(within=6)
    @_wait_option
    @yes_option
    @wraps(command)
    def parsed(call: Call, **given: Any) -> None:
        is_timed = click.get_current_context().get_parameter_source("wait") is not ParameterSource.DEFAULT
        with unpaid_on_usage_error():
            options = FundingOptions(
                wallet=given.pop("wallet"),
                source=given.pop("source"),
                wait_s=duration_s(given.pop("wait"), "--wait", zero=True),
                move_wait_s=None if is_timed else MOVE_WAIT_S,
                book=book_size(given.pop("payments_a_day"), given.pop("bits")),
                tries_peer=not given.pop("no_trial"),
                fee=fee_of(given.pop("fee"), given.pop("within")),
                yes=given.pop("yes"),
            )
        command(call, options=options, **given)

    return parsed


@contextmanager
def funding(
    call: Call, options: FundingOptions
) -> Iterator[tuple[PaymentCommand, Callable[[Peer, int], Opening]]]:
    """Yield a command of the channel wallet, and a function that returns the opening for a peer and an amount."""
    known = known_channel_wallet(call, options.wallet)
    call.output.talk(LIMITS)
    with paying(call, known, wait_s=options.wait_s, confirms=not options.yes) as command:
        is_offered = not options.yes and not call.output.as_json and is_started_by_hand()
        agrees = partial(confirmed_by_user, "Move it? Type yes") if is_offered else None
        savings = savings_of(command.wallet, options.source, agrees)
        opening = partial(
            Opening,
            fee=options.fee,
            savings=savings,
            move_wait_s=options.move_wait_s,
            book=options.book,
            tries_peer=options.tries_peer,
            confirms_last=is_offered,
        )
        try:
            yield command, opening
        except KeyboardInterrupt:
            call.output.interruption_advice = _after_interruption(command, savings)
            raise


def _after_interruption(command: PaymentCommand, savings: Savings | None) -> str:
    advice = "nothing was undone; run the same command again to continue"
    if command.payment_id is not None:
        state, payment = load(command.wallet, command.payment_id)
        if was_broadcast(state, payment):
            return f"{advice}; {backup_advice(command.wallet.known.wallet.charter.name)}"
        return f"{advice}, or cancel the channel with `assent channel close {payment.short_id}` while it is not funded"
    if savings is not None:
        return f"{advice}; `assent payments --wallet {savings.name}` shows any move that has started"
    return advice
