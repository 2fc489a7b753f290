"""`assent channel accept`: let a peer open a channel, through which the wallet can be paid."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator
from functools import partial

import click
from click.core import ParameterSource
from msgspec.structs import replace

from assent._client.channels.host_link import host_link
from assent._client.channels.opening.accepting import (
    Accepting,
    accept_channels,
    parse_invitation,
    stop_accepting,
)
from assent._client.channels.opening.awaiting import await_channel
from assent._client.channels.opening.savings import Savings, savings_of
from assent._client.channels.opening.topping_up import top_up
from assent._client.channels.peers import Peer, parse_peer
from assent._client.coordinator import require_coordinator
from assent._client.parsing.values import duration_s
from assent.cli.channel.funding import MOVE_WAIT_S
from assent.cli.channel.options import (
    LIMITS,
    backup_advice,
    bits_option,
    book_size,
    known_channel_wallet,
    payments_option,
    wallet_option,
)
from assent.cli.channel.views import channel_lines
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import has_person
from assent.cli.money.options import fee_of, fee_options
from assent.cli.money.paying import is_started_by_hand, unlockable
from assent.events import Level
from chain.connector import is_local, is_onion
from cluster.errors import ChainError, Refused, UsageError
from cluster.features.channels.protocol.accepting import CALL_HOURS
from cluster.protocol.inputs.amounts import amount_sats
from policy.profile.wording import sats

__all__ = ["accept"]


@click.command(epilog=LIMITS)
@common
@passphrase_options
@click.argument("address", default="", metavar="[HOST[:PORT]]")
@wallet_option
@click.option(
    "--bind",
    default="",
    metavar="ADDRESS[:PORT]",
    help="The host's local address to listen on, such as 0.0.0.0. Needed only if it differs, as behind a router.",
)
@click.option(
    "--call",
    "peer",
    default="",
    metavar="NODE@HOST:PORT",
    help=f"Connect to this peer for {CALL_HOURS} hours instead of listening, if nobody can reach the host.",
)
@click.option(
    "--amount",
    default="",
    metavar="AMOUNT",
    help="Size of the channel in the peer's command, with its unit. By default 0.01 BTC, if the policies allow that.",
)
@click.option(
    "--from",
    "source",
    metavar="WALLET",
    help="Move what the reserve for forced closes lacks from this wallet, under that wallet's policies.",
)
@click.option(
    "--again", is_flag=True, help="Move a reserve for a further channel, although the last one's has opened."
)
@fee_options(within=6)
@payments_option
@bits_option
@click.option(
    "--off", is_flag=True, help="Decline all offers, and stop listening once no channel needs that."
)
@click.option(
    "--wait",
    default="0s",
    show_default=True,
    metavar="DURATION",
    help="How long to wait until a peer has opened a channel, and that works. A move from the savings gets as long, "
    "or 2h without this option.",
)
def accept(
    call: Call,
    *,
    address: str,
    wallet: str,
    bind: str,
    peer: str,
    amount: str,
    source: str | None,
    again: bool,
    fee: str,
    within: int,
    payments_a_day: int | None,
    bits: int | None,
    off: bool,
    wait: str,
) -> None:
    """Let a peer open a channel, so that you can be paid, and print the peer's command. Run this on a client.

    HOST is the name, IP address or onion service by which peers reach the host, and PORT is 9735 by default. Without
    it, the last one stays, or else the coordinator's own is used. This also deals a book if none is ready, and says
    which coins are missing. The members' policies decide about each offer.

    At a terminal, it asks for the peer's address, so that the host can call it back, and offers to move the missing
    coins from the savings. A repeat never moves them twice.

    \b
    Examples:
      assent channel accept shop.example
      assent channel accept --call 02c0...@lnd.example:9735 --from savings
    """
    wait_s = duration_s(wait, "--wait", zero=True)
    if sum(map(bool, (address or bind, peer, off))) > 1 or (off and (amount or wait_s or source is not None)):
        raise UsageError(
            "give only one of HOST, --call and --off, and no --amount, --from or --wait with --off",
            code="conflicting-options",
        )
    invitation = parse_invitation(
        address, bind, parse_peer(peer) if peer else None, amount_sats(amount, "--amount") if amount else None
    )
    size, move_fee = book_size(payments_a_day, bits), fee_of(fee, within)
    is_timed = click.get_current_context().get_parameter_source("wait") is not ParameterSource.DEFAULT
    known = known_channel_wallet(call, wallet)
    asks = not off and not call.output.as_json and has_person(call) and is_started_by_hand()
    with unlockable(call, known, "accept channels", confirms=True, needs_passphrase=True) as command:
        savings = savings_of(command.wallet, source, (lambda: True) if asks else None)
        if again and savings is None:
            raise UsageError(
                "--again moves a further reserve; name its source with --from", code="missing-option"
            )
        assert command.wallet.ledger.party is not None  # only a client gets here
        require_coordinator(command.wallet.ledger.party)
        if asks and invitation.peer is None:
            invitation = dataclasses.replace(invitation, called_back=_ask_for_peer(call))
        client = command.unlock()
        with host_link(client, known.wallet) as link:
            before = link.demand() if wait_s or savings else None
            done = stop_accepting(link) if off else accept_channels(client, link, invitation, size)
        if savings is not None and done.missing_sats != 0:
            assert before is not None
            move_s = wait_s if is_timed else MOVE_WAIT_S
            move = partial(top_up, command, before, savings.name, move_fee, move_s, again=again)
            done = _topped_up(call, done, savings, move)
        name = known.wallet.charter.name
        lines = [_stopped(done)] if off else [*_reach_lines(done), *_term_lines(done, name)]
        if wait_s:
            assert before is not None
            call.output.talk(call.output.amounts("\n".join(lines)))
            called = invitation.peer or invitation.called_back
            with host_link(client, known.wallet) as link:
                channel = await_channel(
                    link, before, called.node_id if called else None, client.progress, wait_s
                )
            done = replace(done, channel=channel)
            lines = [*channel_lines(channel), backup_advice(name, is_open=True)]
    call.output.give(done, call.output.amounts("\n".join(lines)))


def _ask_for_peer(call: Call) -> Peer | None:
    call.output.talk(
        "With the peer's address, the host calls it back after a restart. Otherwise buyers wait until the peer calls."
    )
    while (typed := click.prompt("The peer, as NODE@HOST:PORT", default="none", err=True)).strip() != "none":
        try:
            return parse_peer(typed)
        except UsageError as error:
            call.output.talk(str(error), Level.WARNING)
    return None


def _topped_up(call: Call, done: Accepting, savings: Savings, move: Callable[[], int]) -> Accepting:
    """Move the reserve. A move that was only offered, and is declined or impossible, leaves the usual advice."""
    call.output.interruption_advice = "run the same command again to continue, which moves nothing twice"
    try:
        return replace(done, missing_sats=move())
    except (ChainError, Refused, UsageError) as error:
        if savings.agrees is None:
            raise
        if error.code != "not-confirmed":
            call.output.talk(f"the reserve was not moved: {error}", Level.WARNING)
        return done


def _stopped(done: Accepting) -> str:
    why = (
        "as `lightning_listen` in its config.yaml says" if done.is_fixed else "for the peers of your channels"
    )
    return "the host declines all offers to this wallet" + (
        f"; it still listens at {done.listens}, {why}" if done.listens else ""
    )


def _reach_lines(done: Accepting) -> Iterator[str]:
    if not done.address:
        yield f"the host is connected to the peer, and waits {CALL_HOURS} hours for its channel"
        return
    name, _, port = done.address.rpartition(":")
    yield f"the host listens at {done.listens}"
    if is_onion(name):
        yield f"  Tor needs `HiddenServicePort {port} {done.listens}`"
    elif is_local(name.strip("[]")):
        yield f"  {name} is a local address; for a peer on the internet, give a public one, or use --call"
    else:
        yield f"  your router and firewall must pass {done.address} on to it"


def _term_lines(done: Accepting, wallet: str) -> Iterator[str]:
    if done.min_sats is not None and done.max_sats is not None:
        who = "anyone" if done.peers is None else ", ".join(peer[:16] for peer in done.peers) or "nobody"
        yield f"a book is ready for one channel of {sats(done.min_sats)} to {sats(done.max_sats)}, from {who}"
    if done.missing_sats is None:
        yield f"the members have not reported the wallet's coins; each channel needs {sats(done.reserve_sats)} there"
    elif done.missing_sats:
        yield (
            f"the reserve for forced closes lacks {sats(done.missing_sats)} for one more channel; send that in one "
            f"payment to `assent receive --wallet {wallet}` and let it confirm, or add `--from WALLET` (after an "
            "earlier move, with --again)\n"
            "  until then the members may decline the channel, and if it opens, it and your others may receive less"
        )
    yield backup_advice(wallet)
    yield "\nthe peer runs this, on lnd 0.21 or later with --protocol.simple-taproot-chans:"
    yield f"  {done.command}"
