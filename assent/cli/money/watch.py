"""`assent watch`: print each deposit and payment as a line of JSON."""

from __future__ import annotations

import json
from contextlib import closing

import click

from assent._client.parsing.values import duration_s
from assent._client.syncing.watch import watch as watch_wallet
from assent.cli.common.call import Call, common
from assent.cli.money.options import wallet_option, watching
from cluster.errors import UsageError
from cluster.process.settings.config import read_config

__all__ = ["watch"]


@click.command()
@common
@wallet_option
@click.option(
    "--after",
    type=click.IntRange(min=0),
    default=0,
    metavar="CURSOR",
    help="Resume after the output line whose `cursor` field has this value (default: from the start).",
)
@click.option(
    "--confirmations",
    type=click.IntRange(1, 1000),
    default=1,
    show_default=True,
    metavar="N",
    help="Report a transaction once it has this many confirmations.",
)
@click.option(
    "--every", default="10s", show_default=True, metavar="DURATION", help="How often to check for blocks."
)
@click.option("--once", is_flag=True, help="Print what has happened so far, then exit.")
@click.option(
    "--relay",
    is_flag=True,
    help="Also report unconfirmed deposits as the network relays them. They are not verified and may never confirm.",
)
def watch(
    call: Call, *, wallet: str, after: int, confirmations: int, every: str, once: bool, relay: bool
) -> None:
    """Print each deposit and payment as a line of JSON, as it happens.

    Each line has a `cursor` field that marks its position. To resume after a restart, pass the last cursor that
    you processed to --after. If you save that cursor in the same write as your own result, no line is lost or
    processed twice.

    \b
    Examples:
      assent watch --confirmations 3
      assent watch --after 42 --once
    """
    if relay and once:
        raise UsageError(
            "--relay cannot be combined with --once, because it reports only transactions "
            "relayed while the command runs"
        )
    every_s, config = duration_s(every, "--every"), read_config(call.locate("client"))
    with watching(call, wallet) as synced:
        stream = watch_wallet(
            synced,
            config,
            after=after,
            confirmations=confirmations,
            every_s=None if once else every_s,
            relay=relay,
        )
        with closing(stream):
            for activity in stream:
                print(json.dumps({"cursor": activity.cursor, **activity.details}), flush=True)
