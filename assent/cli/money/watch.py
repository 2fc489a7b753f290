"""`assent watch`: what comes and goes, a line of JSON each, for a program that goes on where it stopped."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable
from contextlib import ExitStack, closing

import click

from assent._client.state import SyncedWallet, synced_wallet
from assent._client.values import duration_s
from assent.cli.call import Call, common
from assent.cli.known_wallet import known_wallet
from cluster.errors import ChainError, UsageError, one_line
from cluster.process.config import read_config
from cluster.walletdb.events import Events
from cluster.walletdb.incoming import Coming
from taproot import WalletPath

__all__ = ["watch"]


@click.command()
@common
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option(
    "--after", type=click.IntRange(min=0), default=0, help="The cursor of the last line that you have seen."
)
@click.option(
    "--confirmations",
    type=click.IntRange(1, 1000),
    default=1,
    show_default=True,
    help="Only what has so many.",
)
@click.option("--every", default="10s", show_default=True, help="How often to look.")
@click.option("--once", is_flag=True, help="Say what there is, and end.")
@click.option(
    "--relay", is_flag=True, help="Also tell of deposits that no block has yet; nothing proves those."
)
def watch(
    call: Call, *, wallet: str, after: int, confirmations: int, every: str, once: bool, relay: bool
) -> None:
    """Print each deposit and payment as a line of JSON, as they happen.

    Each line has a cursor. Keep the last one with what you did about it, and give it after a restart (--after): then no
    line is lost, and none comes twice.
    """
    if relay and once:
        raise UsageError("--relay hears what is announced while this runs: leave --once out")
    every_s, datadir = duration_s(every, "--every"), call.locate("client")
    with (
        synced_wallet(call.output.report, datadir, known_wallet(datadir, wallet)) as found,
        ExitStack() as stack,
    ):
        events, trouble = Events(found.book, confirmations), ""
        config = read_config(datadir)
        coming = (
            stack.enter_context(closing(Coming(found.book, config.chain, config.socks))) if relay else None
        )
        while True:
            if coming is not None:
                _print(found, [(after, facts) for facts in coming.events()], after)
            if found.tip is not None:
                events.gather(found.tip.height)
            after = _print(found, events.after(after), after)
            told, trouble = trouble, found.trouble or ("" if coming is None else coming.trouble)
            if trouble and trouble != told:
                call.output.talk(one_line(f"no word from the chain: {trouble}"))
            if once:
                break
            time.sleep(every_s)
            found.follow()
        if trouble:
            raise ChainError(f"no word from the chain: {trouble}")


def _print(found: SyncedWallet, events: Iterable[tuple[int, dict[str, object]]], after: int) -> int:
    """Print these lines; the cursor then."""
    names, public = found.labels.of("addr"), found.known.wallet.public
    for cursor, facts in events:
        if "address_index" in facts:
            address = public.address(WalletPath(0, int(str(facts["address_index"]))))
            facts |= {"address": address, "label": names.get(address, "")}
        print(json.dumps({"cursor": cursor, **facts}), flush=True)
        after = cursor
    return after
