"""`assent channel hint` and `use-hint`."""

from __future__ import annotations

from collections.abc import Iterator

import click
from msgspec import json

from assent._client.channels.route_hints import parse_hint, route_hint, use_route_hint
from assent._client.coordinator import require_coordinator
from assent.cli.channel.options import LIMITS, id_argument, known_channel_wallet, wallet_option
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.events import Level
from cluster.errors import UsageError
from cluster.protocol.requests.service.channel_results import RouteHint, short_id

__all__ = ["hint", "use_hint"]


@click.command(epilog=LIMITS)
@common
@passphrase_options
@id_argument
@wallet_option
@click.option(
    "--from",
    "upstream",
    default="",
    metavar="ID",
    help="Channel through which payments come. By default the three that can receive most.",
)
@click.option("--lnd", is_flag=True, help="Print only the JSON field `route_hints` of lnd's AddInvoice.")
def hint(call: Call, *, prefix: str, wallet: str, upstream: str, lnd: bool) -> None:
    """Print the route hint with which the peer of channel ID can be paid through this wallet.

    The policies must list the channel under channels.forward. `assent pages get-inbound-liquidity` has the steps.
    """
    known = known_channel_wallet(call, wallet)
    with as_client(call, before_unlock=require_coordinator) as client:
        client.party.leave()
        found = route_hint(client, known.wallet, prefix, upstream)
    for warning in found.warnings:
        call.output.talk(f"warning: {warning}", Level.WARNING)
    if lnd:
        field = {"route_hints": [{"hop_hints": path} for path in found.paths]}
        call.output.give(field, json.encode(field).decode())
    else:
        call.output.give(found, "\n".join(_lines(found)))


@click.command("use-hint", epilog=LIMITS)
@common
@passphrase_options
@id_argument
@click.argument("text", required=False, metavar="[HINT]")
@wallet_option
@click.option("--off", is_flag=True, help="Forget the channel's route hint.")
def use_hint(call: Call, *, prefix: str, text: str | None, wallet: str, off: bool) -> None:
    """Put a route hint into all new invoices, so that the Assent peer of channel ID can forward payments to you.

    The peer's owner gets HINT from `assent channel hint`. `assent channel host` here gives it to a new host.
    """
    if off == (text is not None):
        raise UsageError("give either the route hint or --off", code="invalid-hint")
    paths, known = parse_hint(text), known_channel_wallet(call, wallet)
    with as_client(call, before_unlock=require_coordinator) as client:
        client.party.leave()
        channel = use_route_hint(client, known.wallet, prefix, paths)
    verb = "no longer have" if off else "have"
    call.output.give(channel, f"new invoices {verb} the route hint for channel {short_id(channel)}")


def _lines(found: RouteHint) -> Iterator[str]:
    yield f"route hint for {found.payee}"
    for number, path in enumerate(found.paths, 1):
        yield f"  path {number}:"
        for hop in path:
            fee = f"{hop.fee_base_msat:,} msat + {hop.fee_proportional_millionths:,} ppm"
            yield f"    node {hop.node_id}"
            yield f"      short id {hop.chan_id}, fee {fee}, delta {hop.cltv_expiry_delta:,} blocks"
    yield "for an lnd payee, add --lnd; an Assent payee runs this, with its own id of the channel:"
    yield f"  assent channel use-hint ID {found.hint}"
