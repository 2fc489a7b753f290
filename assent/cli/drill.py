"""`assent drill`: every share of a wallet shows that it still signs, and every node that its copy still fits."""

from __future__ import annotations

import os
from pathlib import Path

import click

from assent._client.backups import check_copy, clients_backup, read_backup_file
from assent._client.records import wallet_of
from assent._client.session import ClientSession
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from cluster.devices.client_views import DrillView
from cluster.errors import NoQuorum, PeerError, Refused
from cluster.machine.clocks_apart import apart_words
from cluster.process.device_connection import now
from cluster.requests.drills import copy_digest
from cluster.wallets.wallet import Wallet

__all__ = ["drill"]

_WORDS = {
    "signs": "signs, and its copy fits",
    "silent": "NO ANSWER: is it running?",
    "drill-failed": "DID NOT SIGN: look at its log",
    "drill-copy": "HAS ANOTHER COPY of this wallet than the one that was named: look at once",
    "drill-locked": "is a phone whose share is locked: choose “Take part in a drill” there first",
    "drill-too-many": "takes part in no more drills today (its policy says so)",
    "rollback": "IS AN OLDER COPY of itself, and signs nothing (assent quarantine show)",
    "rollback-unproven": "has not heard yet from its peers that its records are the newest: try again",
    "request-wallet": "DOES NOT KNOW this wallet",
    "drill-outsiders": "cannot be drilled: every quorum has somebody in it who is no node",
}


@click.command()
@common
@passphrase_options
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option(
    "--backup",
    "file",
    type=click.Path(path_type=Path),
    help="Check this copy of the wallet, too (file or QR texts).",
)
@click.option("--timeout", default="60s", show_default=True, help="How long to wait.")
def drill(call: Call, *, wallet: str, file: Path | None, timeout: str) -> None:
    """Have every node prove that its share signs and that its copy of the wallet is the same as here (client).

    What is signed is a challenge under a key of its own: it is no transaction, moves nothing, and uses no budget.
    """
    timeout_s = duration_s(timeout, "--timeout")
    with as_client(call) as client:
        proposed = wallet_of(client.book, wallet)
        found = proposed.wallet
        assert found is not None  # wallet_of gives finished ones only
        if file is not None:
            check_copy(file, read_backup_file(file)[0], clients_backup(client.party, client.book, proposed))
            call.output.talk(f"{file}: a whole copy of wallet {found.charter.name}")
        _give(call, client, *_ask(client, found, timeout_s))


def _ask(client: ClientSession, wallet: Wallet, timeout_s: int) -> tuple[DrillView, dict[bytes, int]]:
    """The drill, and how far the clocks are off of nodes whose letters do not count for that."""
    with client.line() as line:
        found, step = line.client.drill(wallet, copy_digest(wallet), now(), os.urandom(32))
        view = line.client.drills[found]
        line.send(step)
        line.wait(lambda: view.over or bool(view.rejected), timeout_s)
        trouble, where, wall_ms = line.client.trouble, line.where, now().wall_ms
        clocks = {node: seen.clock_off_ms(wall_ms) for node, seen in line.client.cluster.nodes.items()}
    if view.rejected:
        raise Refused(f"the coordinator did not take the drill ({view.rejected})")
    if not view.over:
        raise PeerError(f"{where} did not end the drill in time {trouble}".rstrip())
    return view, clocks


def _give(call: Call, client: ClientSession, view: DrillView, clocks: dict[bytes, int]) -> None:
    roster, name = client.party.need_roster(), view.wallet.charter.name
    words = {roster.name_of(m.identity): view.word(m.identity) for m in view.wallet.charter.members}
    off = {roster.name_of(node): off_ms for node, off_ms in clocks.items() if off_ms}
    for node, word in words.items():
        said = (
            f"its clock is {apart_words(off[node])}: set it there" if node in off else _WORDS.get(word, word)
        )
        call.output.talk(f"  {node}: {said}")
    text = f"wallet {name}: {'every node signs' if view.whole else 'NOT EVERY NODE SIGNS'}"
    call.output.give({"wallet": name, "whole": view.whole, "nodes": words}, text)
    if not view.whole:
        bad = [node for node, word in words.items() if word != "signs"]
        raise NoQuorum(f"not shown to sign: {', '.join(bad)}; mend that while the others are well")
