"""`assent recover`: a party again from its 24 words; a node also from a backup or its state store.

A node has the same share; from a backup its budgets start exhausted, from its state store they are what they were
once its peers have vouched. A coordinator has the same keys, and gets its memory from the nodes.
"""

from __future__ import annotations

import os
import time
from pathlib import Path

import click

from assent._client.backup_swaps import records_of_swaps, swaps_of_file
from assent._device.anchors import (
    anchor_advice,
    anchor_beside,
    anchor_command,
    anchored,
    check_anchor_path,
    new_anchor,
)
from assent._device.datadir import kdf_cost, make_datadir, make_part, unused_datadir
from assent._device.recover.companions import recover_beside
from assent._device.recover.coordinator import compare_roster, recover_coordinator
from assent._device.recover.device import Device, recover_device
from assent._device.recover.from_store import Wish, recover_from_store, store_place
from assent.cli.backup import birthdays, read_backup_file
from assent.cli.call import Call, common, passphrase_options
from assent.cli.seed_phrase import read_words
from cluster.errors import ConfigError, UsageError
from cluster.node.recovering import records_again
from cluster.process.config import Config
from cluster.process.party import public_file
from cluster.records.journal import UsedRecord, note
from cluster.roster.public_part import own_entry
from cluster.roster.roster import NodeEntry, Roster, RosterError
from cluster.wallets.backup import Backup, every_wallet
from cluster.wallets.wallet import Wallet

__all__ = ["recover"]


@click.command()
@common
@passphrase_options
@click.option(
    "--role",
    type=click.Choice(["node", "coordinator", "client", "person"]),
    default="node",
    show_default=True,
    help="What to rebuild.",
)
@click.option(
    "--backup",
    "backups",
    multiple=True,
    type=click.Path(path_type=Path),
    help="Node or client: a wallet's backup (once for each wallet).",
)
@click.option(
    "--roster",
    "roster_file",
    type=click.Path(path_type=Path),
    help="All but a node: the roster's file, or a wallet's backup, which holds it.",
)
@click.option("--bind", default="", help="Coordinator: where to listen, if not at the roster's address.")
@click.option(
    "--from-store",
    default="",
    metavar="WHERE",
    help="Node: in place of backups, its state store: a directory, or the URL of a VSS server.",
)
@click.option("--store-id", default="", help="The keyspace there, if config.yaml named one.")
@click.option(
    "--store-token-file",
    type=click.Path(path_type=Path),
    help="A private file with the token for the server.",
)
@click.option(
    "--store-ca-file", type=click.Path(path_type=Path), help="Who vouches for the server's certificate."
)
@click.option(
    "--anchor",
    type=click.Path(path_type=Path),
    help="From a backup: a new file for its anchor, as with `init`; from a state store: the anchor that it had.",
)
@click.option("--name", default="", help="Its name in the roster; a state store knows it.")
@click.option(
    "--next-receive",
    type=click.IntRange(0, 2**31 - 1),
    default=0,
    help="The first receive index that another node's `assent wallets --json` shows as unused.",
)
@click.option(
    "--next-change",
    type=click.IntRange(0, 2**31 - 1),
    default=0,
    help="The same for change.",
)
@click.option(
    "--words-file", type=click.Path(path_type=Path), help="Read the 24 words from this private file."
)
@click.option("--yes", is_flag=True, help="The roster's words were compared already (for scripts).")
@click.option(
    "--kdf-memory", type=int, help="MiB for the passphrase's key derivation (default 256, at least 19)."
)
def recover(
    call: Call,
    *,
    role: str,
    backups: tuple[Path, ...],
    roster_file: Path | None,
    bind: str,
    from_store: str,
    store_id: str,
    store_token_file: Path | None,
    store_ca_file: Path | None,
    anchor: Path | None,
    name: str,
    next_receive: int,
    next_change: int,
    words_file: Path | None,
    yes: bool,
    kdf_memory: int | None,
) -> None:
    """Rebuild a party from its 24 words: a node also from the backup of each wallet or its state store.

    It goes into a new data directory. Stop the old one for good first: two copies of one node can be made to sign
    the same money twice, and two copies of one coordinator take each other's letters.
    """
    if role == "coordinator":
        if from_store:
            raise UsageError("a coordinator has no state store: the nodes give its memory back")
        if backups or next_receive or next_change:
            raise UsageError("a coordinator needs no backup: the nodes tell it of wallets and requests")
        recover_coordinator(call, name, roster_file, bind, words_file, yes=yes, kdf_memory=kdf_memory)
        return
    if bind:
        raise UsageError("--bind is for --role coordinator")
    if role in {"client", "person"}:
        if (
            from_store
            or anchor is not None
            or (role == "person" and (backups or next_receive or next_change))
        ):
            raise UsageError(
                f"a {role} needs its words and the roster, and a client the backup of its wallets"
            )
        device = Device(role, name, roster_file, backups, next_receive, next_change)
        recover_device(call, device, words_file, yes=yes, kdf_memory=kdf_memory)
        return
    if roster_file is not None:
        raise UsageError("--roster is for the other roles: a node's backup holds the roster")
    if bool(backups) == bool(from_store):
        raise UsageError(
            "give either the backup of each wallet (--backup), or the node's state store (--from-store)"
        )
    if from_store:
        where = store_place(from_store, store_id, store_token_file, store_ca_file)
        wish = Wish(name, kdf_cost(kdf_memory), next_receive, next_change, anchor)
        recover_from_store(call, where, read_words(words_file), wish)
        return
    if anchor is not None:
        check_anchor_path(str(anchor))
    if not name:
        raise UsageError("--name: a backup does not say which of its nodes this is")
    wish = Wish(name, kdf_cost(kdf_memory), next_receive, next_change, anchor)
    _recover_from_backups(call, backups, wish, words_file, yes=yes)


def _recover_from_backups(
    call: Call,
    backups: tuple[Path, ...],
    wish: Wish,
    words_file: Path | None,
    *,
    yes: bool,
) -> None:
    name = wish.name
    read, roster, entry = _read_backups(call, backups, name)
    place = unused_datadir(call.datadir, roster.network)
    anchor = new_anchor("" if wish.anchor is None else str(wish.anchor), "node", place)
    seed = read_words(words_file)
    config = Config("node", name, roster.network, anchor=anchor)
    part = make_part(config, seed, "", (entry.role,))
    try:
        own_entry(roster, part)
    except RosterError as error:
        raise ConfigError(f"these words are not those of node {name}: {error}") from None
    compare_roster(call, read[0][0].roster, yes=yes)
    keys = seed.keys(roster.network)
    records = records_again(read, keys, entry, at_ms=time.time_ns() // 1_000_000, random=os.urandom)
    wallets = [wallet for _, wallet in every_wallet(read)]
    used = UsedRecord(time.time_ns() // 1_000_000, wish.next_receive, wish.next_change)
    records += [note(used, wallet.wallet_id) for wallet in wallets]
    records += birthdays(backups, [wallet for _, wallet in read], used.at_ms)
    for path, (_, wallet) in zip(backups, read, strict=True):
        records += records_of_swaps(swaps_of_file(call, path), wallet, used.at_ms)
    passphrase = call.passphrase.read("New passphrase", confirm=True)
    beside = recover_beside(
        call,
        place,
        seed,
        roster,
        passphrase,
        wish.cost,
        read,
        lambda _: (wish.next_receive, wish.next_change),
    )
    if beside and not anchor:  # only `assent start` makes parties beside a node, and it gave an anchor too
        config = Config("node", name, roster.network, anchor=anchor_beside(place))
    with anchored(config, seed):
        make_datadir(place, config, seed, part, passphrase, wish.cost, records=records)
    seed.wipe()
    _tell_lost(call)
    if advice := anchor_advice(config, place):
        call.output.talk(f"  - {advice}")
    if not config.anchor and (free := anchor_beside(place)):
        call.output.talk(
            f"  - for one on this disk, as `assent join` makes it: {anchor_command(free, place)}"
        )
    names = [wallet.charter.name for wallet in wallets]
    call.output.give(
        {
            "role": "node",
            "name": name,
            "network": roster.network,
            "datadir": str(place.path),
            "public_part": str(public_file(place)),
            "anchor": config.anchor,
            "wallets": names,
            "budgets": "exhausted",
            "beside": beside,
        },
        str(place.path),
    )


def _read_backups(
    call: Call, paths: tuple[Path, ...], name: str
) -> tuple[list[tuple[Backup, Wallet]], Roster, NodeEntry]:
    """The backups, their one roster, and the node's own entry in it."""
    read = [read_backup_file(path) for path in paths]
    roster = read[0][0].read_roster()
    if any(backup.roster != read[0][0].roster for backup, _ in read):
        raise ConfigError("these backups are from different rosters")
    if call.network not in {None, roster.network}:
        raise UsageError(f"--network {call.network}: the backup is for {roster.network}")
    entry = next((node for node in roster.nodes if node.name == name), None)
    if entry is None:
        raise UsageError(
            f"--name: no node {name} in the backup's roster ({', '.join(n.name for n in roster.nodes)})"
        )
    return read, roster, entry


def _tell_lost(call: Call) -> None:
    call.output.talk("recovered: the same keys and the same shares. What was lost, and what to do:")
    call.output.talk("  - the policy in force: until `assent policy set FILE` this node refuses everything")
    call.output.talk(
        "  - what was spent: every budget starts exhausted, and fills again as its window passes"
    )
    call.output.talk(
        "  - which addresses are used: without --next-receive and --next-change it looks from index 0, "
        "a thousand addresses far; `assent address --used N` says it later"
    )
    call.output.talk("  - earlier requests, refusals and answers: they are asked again")
    call.output.talk("  - whether a wallet was frozen: `assent freeze` again before `assent policy set`")
    call.output.talk("  - its record chain starts anew, which the coordinator can see")
    call.output.talk("  - its anchor: the one that it had would not fit")
