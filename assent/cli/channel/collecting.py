"""`assent channel collect`: move the earnings to the savings."""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import partial

import click

from assent._client.channels.closing.collected import Collected
from assent._client.channels.collecting import Collecting, Way
from assent._client.channels.collecting import collect as collect_earnings
from assent._client.parsing.values import duration_s
from assent.cli.channel.options import LIMITS, backup_advice, known_channel_wallet, wallet_option
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.common.output import Output
from assent.cli.common.owner import has_person
from assent.cli.money.options import fee_of, fee_options, yes_option
from assent.cli.money.paying import approving_here, is_started_by_hand, paying, unpaid_on_usage_error
from cluster.errors import UsageError
from cluster.protocol.requests.service.channel_results import Channel, short_id
from policy.profile.wording import sats

__all__ = ["collect"]

_KEEP = "keep"


@click.command(epilog=LIMITS)
@common
@passphrase_options
@wallet_option
@click.option(
    "--to", metavar="WALLET", help="Wallet that gets the earnings (default: savings, or the only other one)."
)
@click.option(
    "--renew",
    multiple=True,
    metavar="ID",
    help="Also take this channel's balance, once its peer has opened a successor. Sales go on meanwhile.",
)
@click.option(
    "--close",
    multiple=True,
    metavar="ID",
    help="Also take this channel's balance, by closing it. It then receives nothing more.",
)
@fee_options(within=6)
@click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for any peer, approvals and blocks. A channel's balance moves 6 blocks after its close.",
)
@yes_option
def collect(
    call: Call,
    *,
    wallet: str,
    to: str | None,
    renew: tuple[str, ...],
    close: tuple[str, ...],
    fee: str,
    within: int,
    wait: str,
    yes: bool,
) -> None:
    """Move the channel wallet's coins to the savings, except the reserve for forced closes.

    It says how much is still in channels, and takes that out only with --renew or --close, or if you choose so at a
    terminal. Repeat the command until it succeeds: it follows a move that is open, and starts no second one.

    \b
    Examples:
      assent channel collect
      assent channel collect --renew 3fa1 --wait 3h
    """
    with unpaid_on_usage_error(may_be_paid=True):
        wait_s, rate = duration_s(wait, "--wait", zero=True), fee_of(fee, within)
        if "" in (to, *renew, *close):  # usually a script's unset variable
            raise UsageError("--to, --renew and --close must not be empty", code="missing-option")
    is_asked = not yes and not call.output.as_json and (is_started_by_hand() or _has_own_terminal(call))
    if is_asked:
        call = OnePassphrase.of(call)
    call.output.interruption_advice = (
        "nothing was undone; repeat this command to resume, with the --renew or --close that you chose"
    )
    known = known_channel_wallet(call, wallet)
    choose = partial(_choose, call, known.wallet.charter.name) if is_asked else None
    with (
        paying(call, known, wait_s=wait_s, confirms=not yes, replacing=True) as command,
        approving_here(call, (lambda _: True) if wait_s else None),
    ):
        if not is_asked:  # the passphrase comes before any summary, and a script expects no prompt after it
            command.confirm = None
        collected = collect_earnings(command, Collecting(to or "", renew, close, rate, choose))
    _print(call.output, collected, known.wallet.charter.name)
    if renew:
        call.output.talk(backup_advice(known.wallet.charter.name, is_open=True))


def _has_own_terminal(call: Call) -> bool:
    """Return True if somebody types the passphrase at a terminal made for this command, as by `ssh -t`."""
    return has_person(call) and os.getsid(0) == os.getpid()


def _choose(call: Call, wallet: str, channel: Channel, others_sats: int) -> Way | None:
    call.output.talk(
        f"{sats(channel.ours_sats or 0)} is in channel {short_id(channel)}, which can receive "
        f"{sats(channel.receivable_msat // 1000)} more\n"
        "  keep:  leave it there\n"
        f"  renew: take it out once the peer's owner has opened a new channel of {sats(channel.sats)}; sales go on\n"
        f"  close: take it out now; the wallet can then receive {sats(others_sats)}"
    )
    answer = click.prompt("Which", type=click.Choice([_KEEP, *map(str, Way)]), default=_KEEP, err=True)
    if answer == _KEEP:
        return None
    call.output.talk(f"if this command ends early, repeat it with `--{answer} {short_id(channel)}`")
    if answer == Way.RENEW:
        call.output.talk(backup_advice(wallet))
    return Way(answer)


def _print(output: Output, collected: Collected, wallet: str) -> None:
    output.give(collected, output.amounts("\n".join(_lines(collected, wallet))))


def _lines(collected: Collected, wallet: str) -> Iterator[str]:
    if (payment := collected.payment) is None:
        yield f"the wallet has no confirmed coins to move to {collected.to}"
    else:
        state = "is confirmed" if payment.confirmations else "is unconfirmed"
        yield f"{payment.txid} moves {sats(payment.outputs[0].sats)} to wallet {collected.to}, and {state}"
    if collected.reserve_sats:
        yield f"{sats(collected.reserve_sats)} stays, in whole coins, for forced closes"
        if collected.reserve_sats > 2 * collected.least_reserve_sats:
            smaller = f"assent pay wallet:{wallet} {collected.least_reserve_sats}sat --wallet {collected.to}"
            yield f"  a smaller coin can take their place: run `{smaller}`, and collect again once it confirms"
    else:
        yield "no reserve stays; before a new channel, `assent channel accept` asks for one"
    if collected.in_channels_sats:
        yield f"{sats(collected.in_channels_sats)} is still in channels"
    for channel in collected.channels:
        name = short_id(channel)
        yield (
            f"  {sats(channel.ours_sats or 0)} in {name}: `--renew {name}` takes it out and keeps receiving, "
            f"and `--close {name}` gives up receiving there"
        )
