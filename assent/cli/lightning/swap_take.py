"""`assent swap take`: the swaps that the nodes keep, for a client that has lost them."""

from __future__ import annotations

import os
from collections import Counter

import click

from assent._client.records import wallet_of
from assent._client.session import ClientSession
from assent._client.state import Known
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from cluster.devices.swap_search import SwapSearch
from cluster.errors import PeerError
from cluster.process.device_connection import now
from cluster.walletdb.database import WalletDb
from cluster.walletdb.swaps import Swaps
from cluster.wallets.wallet import Wallet

__all__ = ["take"]


@click.command()
@common
@passphrase_options
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--wait", default="15s", show_default=True, help="How long to wait for the nodes.")
def take(call: Call, *, wallet: str, wait: str) -> None:
    """Get the swaps that the nodes keep, after this client's disk was lost."""
    wait_s = duration_s(wait, "--wait")
    with as_client(call, pays=True) as client:
        known, roster = Known.of(wallet_of(client.book, wallet)).wallet, client.party.need_roster()
        search = _searched(client, known, wait_s)
        # Of two invoices with one output the first is kept: let that be the one that more nodes tell.
        told = Counter(terms for page in search.told.values() for terms in dict.fromkeys(reversed(page)))
        with WalletDb.opened(client.party.datadir, known) as book:
            taken = Swaps(book).take(terms for terms, _ in told.most_common())
    silent = sorted(map(roster.name_of, search.waiting))
    if len(silent) == len(search.told) and not told:
        raise PeerError("no node answers: they are away, or they or the coordinator are of an older release")
    if silent:
        call.output.talk(f"not all was heard of {', '.join(silent)}; the same command asks again")
    call.output.give(
        {"taken": [one.id for one in taken], "silent": silent},
        f"swaps taken: {len(taken)}; `assent swap list` shows what the chain says of them",
    )


def _searched(client: ClientSession, wallet: Wallet, wait_s: float) -> SwapSearch:
    with client.line() as line:
        search, step = line.client.look_for_swaps(wallet, now(), os.urandom(32))
        line.send(step)
        line.wait(lambda: not search.waiting, wait_s)
    return search
