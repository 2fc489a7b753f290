"""`assent address`: addresses to be paid to; and how many are used, which says how far coins are looked for."""

from __future__ import annotations

import time

import click

from assent._client.records import book_of, wallet_of
from assent.cli.call import Call, common, passphrase_options
from assent.cli.owner import owner_signer
from assent.cli.wallets import finished, running_wallet
from assent.node import Node
from cluster.admin.facts import addresses_said
from cluster.admin.replies import AddressesSaid
from cluster.errors import ConfigError, UsageError
from cluster.process.config import read_config
from cluster.process.party import opened
from cluster.records.journal import AddressRecord, UsedRecord
from cluster.storage.datadir import DataDir
from taproot import RECEIVE, PublicWallet, WalletPath

__all__ = ["address", "client_address"]


@click.command()
@common
@passphrase_options
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--new", is_flag=True, help="Client: the next address that was not handed out yet.")
@click.option("--index", type=click.IntRange(0), help="The address of this index.")
@click.option(
    "--used",
    type=click.IntRange(1, 2**31 - 1),
    metavar="N",
    help="Say that the addresses below N were used: coins are looked for beyond them (client, or node's owner).",
)
@click.option("--used-change", type=click.IntRange(1, 2**31 - 1), metavar="N", help="The same for change.")
def address(
    call: Call, *, wallet: str, new: bool, index: int | None, used: int | None, used_change: int | None
) -> None:
    """Show a receiving address. None is shown before every owner has confirmed a copy of the backup."""
    if new and index is not None:
        raise UsageError("--new and --index do not go together")
    datadir = call.locate("" if used or used_change else "client")
    role = read_config(datadir).role
    if used or used_change:
        if new or index is not None:
            raise UsageError("--used is a command of its own: give --new or --index after it")
        _send_used(call, datadir, role, wallet, (used or 0, used_change or 0))
        return
    if role == "client":
        shown, at = client_address(datadir, wallet, new=new, index=index)
    else:
        if new:
            raise UsageError("--new: only a client hands out new addresses; at a node give --index")
        found, _, known = running_wallet(datadir, wallet)
        at = found.next_receive if index is None else index
        shown = _address(known.public, at, found.next_receive)
    call.output.give({"address": shown, "index": at, "branch": RECEIVE}, shown)


def client_address(datadir: DataDir, name: str, *, new: bool, index: int | None) -> tuple[str, int]:
    """An address of a client's wallet and its index: a new one, the last one, or the one of this index."""
    with opened(datadir, "client") as party:
        proposed = wallet_of(book_of(party), name)
        wallet = finished(proposed.wallet)
        if index is None:  # another client may have used more than this one gave out
            unused = max(proposed.next_address, wallet.next_receive)
            index = unused if new or not proposed.next_address else proposed.next_address - 1
        shown = _address(wallet.public, index, wallet.next_receive)
        if index >= proposed.next_address:
            party.append_records(
                AddressRecord(time.time_ns() // 1_000_000, index), wallet_id=wallet.wallet_id
            )
    return shown, index


def _address(public: PublicWallet, index: int, next_receive: int) -> str:
    end = public.gap_end(RECEIVE, next_receive=next_receive)
    if index >= end:
        raise UsageError(
            f"index {index} is too far ahead: coins are looked for below {end}, {public.gap_limit:_} addresses beyond "
            f"the last one that is known to be used. If more were used, say so: assent address --used {end}"
        )
    return public.address(WalletPath(RECEIVE, index))


def _send_used(call: Call, datadir: DataDir, role: str, name: str, used: tuple[int, int]) -> None:
    """Move the window in which coins are looked for: at a client for itself, at a node by its owner's proven word."""
    if role == "client":
        said = _client_used(datadir, name, used)
    elif role == "node":
        node = Node(datadir)
        said = node.use_addresses(name, *used, owner_signer(call, node))
    else:
        raise ConfigError(f"{datadir.path}: a {role} hears of used addresses from the nodes")
    call.output.talk("Say the same at the other nodes and clients of this wallet.")
    call.output.talk(
        "A program that watches it must look as far: Bitcoin Core with "
        f"a range of {max(said.looked_for)}, Sparrow with its gap limit."
    )
    receive, change = said.looked_for
    text = f"wallet {said.wallet}: coins are looked for at the addresses below {receive}, and {change} for change"
    call.output.give(said, text)


def _client_used(datadir: DataDir, name: str, used: tuple[int, int]) -> AddressesSaid:
    with opened(datadir, "client") as party:
        wallet = finished(wallet_of(book_of(party), name).wallet)
        try:
            wallet = wallet.said_used(*used)
        except ValueError as error:
            raise UsageError(str(error)) from None
        entry = UsedRecord(time.time_ns() // 1_000_000, *wallet.next_indexes)
        party.append_records(entry, wallet_id=wallet.wallet_id)
    return addresses_said(wallet)
