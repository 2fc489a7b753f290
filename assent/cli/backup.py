"""`assent backup`: show a wallet's backup as file and QR codes, and check that a copy of it is whole."""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path

import click
from msgspec.structs import replace

from assent._client.backup_swaps import clients_swaps, give_client, swaps_of_file
from assent._client.records import book_of, wallet_of
from assent.cli.call import Call, common
from assent.cli.doctor import store_copy
from assent.cli.output import words_table
from assent.node import Node, process_of
from cluster.devices.taking import taken
from cluster.devices.wallet_book import Proposed, WalletBook
from cluster.errors import ConfigError, UsageError
from cluster.process.config import read_config
from cluster.process.party import Party, opened
from cluster.records.journal import WalletBorn, note
from cluster.records.log import Record
from cluster.roster.roster import match_words
from cluster.settings.brought import read_brought
from cluster.storage.datadir import DataDir
from cluster.storage.files import write_private
from cluster.wallets.backup import (
    MAX_FILE_BYTES,
    Backup,
    BackupError,
    backup_of,
    made_ms_in,
    qr_parts,
    qr_png,
    qr_text,
    read_backup,
    write_backup,
)
from cluster.wallets.wallet import Wallet

__all__ = ["backup", "birthdays", "backup_file", "check_copy", "clients_backup", "read_backup_file"]


@click.group()
def backup() -> None:
    """Show and check the backup of a wallet: with the 24 words it gives a node's share again."""


@backup.command("show")
@common
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--out", type=click.Path(path_type=Path), help="Write the file here instead of printing it.")
@click.option("--qr", is_flag=True, help="As QR codes: PNG files beside --out, else in the terminal.")
def backup_show(call: Call, *, wallet: str, out: Path | None, qr: bool) -> None:
    """Show the backup of a wallet. It is not secret, but whoever reads it learns every address."""
    datadir = call.locate()
    name, stage, file = backup_file(datadir, wallet)
    parts = qr_parts(read_backup(file)[0]) if qr else ()
    written: list[str] = []
    if out is not None:
        write_private(out, file, replace=False)
        written.append(str(out))
        for place_of, part in enumerate(parts, 1):
            image = out.with_name(f"{out.stem}-{place_of}-of-{len(parts)}.png")
            write_private(image, qr_png(part), replace=False)
            written.append(str(image))
    call.output.talk(
        f"wallet {name}: copy this to another place, then show the copy with `assent backup check FILE`"
    )
    text = "\n".join(written)
    if out is None:
        drawn = [f"part {at} of {len(parts)}\n{qr_text(part)}" for at, part in enumerate(parts, 1)]
        text = "\n".join(drawn) if qr else file.decode().rstrip()
    call.output.give(
        {
            "wallet": name,
            "stage": stage,
            "files": written,
            "backup": None if out is not None else file.decode(),
            "qr": list(parts),
        },
        text,
    )


@backup.command("check")
@common
@click.argument("file", type=click.Path(path_type=Path))
def backup_check(call: Call, *, file: Path) -> None:
    """Check a copy of a backup; a running node then acknowledges the wallet, and a client without it takes it."""
    datadir = call.locate()
    found, wallet = read_backup_file(file)
    swaps = swaps_of_file(call, file)
    role, stage = read_config(datadir).role, "verified"
    if role == "client":
        name = _take(datadir, file, found, wallet)
        give_client(swaps, wallet, datadir)
        if name != wallet.charter.name:
            call.output.talk(f"another wallet here has its name: this one is called {name}")
    else:
        check_copy(file, found, read_backup(backup_file(datadir, wallet.charter.name)[2])[0])
    if role == "node":
        stage = Node(datadir).confirm_copy(wallet.wallet_id, wallet.acknowledgement).stage
        store_copy(datadir, wallet.wallet_id.hex(), file)
    words = match_words("wallet", found.recovery_data)
    call.output.talk("the copy is whole. The wallet's words, to be compared with every other owner:")
    call.output.talk(words_table(words))
    call.output.give(
        {
            "file": str(file),
            "wallet": wallet.charter.name,
            "whole": True,
            "confirmed": role == "node",
            "stage": stage,
            "words": list(words),
        },
        f"{file}: a whole copy of wallet {wallet.charter.name}",
    )


def _take(datadir: DataDir, path: Path, found: Backup, wallet: Wallet) -> str:
    """A client that has no such wallet has it from here on, under this name."""
    with opened(datadir, "client") as party:
        party.need_roster()
        book = book_of(party)
        for kept in book.wallets.values():
            if kept.charter.wallet_id == wallet.wallet_id:
                check_copy(path, found, clients_backup(party, book, kept))
        if found.roster != party.roster_exact:
            raise ConfigError(f"wallet {wallet.charter.name} is of another roster than this client's")
        try:
            at_ms = time.time_ns() // 1_000_000
            records = taken([(found, wallet)], book, at_ms, lambda _: (0, 0))
            if wallet.wallet_id not in book.by_id:
                records += birthdays([path], [wallet], at_ms)
            party.store.append(records)
        except BackupError as error:
            raise ConfigError(str(error)) from None
        named = book_of(party).wallets.items()
        return next(name for name, one in named if one.charter.wallet_id == wallet.wallet_id)


def birthdays(paths: Sequence[Path], wallets: Sequence[Wallet], at_ms: int) -> list[Record]:
    """When each of these wallets was made, as far as its backup's file says it: what is to be remembered of it."""
    made = [made_ms_in(read_brought(path, max_bytes=MAX_FILE_BYTES)) for path in paths]
    return [
        note(WalletBorn(at_ms, made_ms), wallet.wallet_id)
        for made_ms, wallet in zip(made, wallets, strict=True)
        if made_ms
    ]


def read_backup_file(path: Path) -> tuple[Backup, Wallet]:
    """A backup from a file, or from a file with the texts of its QR codes; ConfigError says what is wrong."""
    try:
        return read_backup(read_brought(path, max_bytes=MAX_FILE_BYTES))
    except BackupError as error:
        raise ConfigError(f"{path}: {error}") from None


def backup_file(datadir: DataDir, name: str) -> tuple[str, str, bytes]:
    """The name, stage and backup of a wallet, as a client keeps it or a running node or coordinator gives it."""
    if read_config(datadir).role == "client":
        with opened(datadir, "client") as party:
            book = book_of(party)
            if not name and len(book.wallets) > 1:
                raise UsageError(f"say which wallet: {', '.join(book.wallets)}")
            found = wallet_of(book, name)
            called = name or next(iter(book.wallets))
            swaps = [] if found.wallet is None else clients_swaps(found.wallet, datadir)
            return called, found.stage, write_backup(clients_backup(party, book, found), found.made_ms, swaps)
    reply = process_of(datadir).backup(name)
    return reply.wallet, reply.stage, reply.file.encode()


def clients_backup(party: Party, book: WalletBook, found: Proposed) -> Backup:
    """The backup of a finished wallet, as this client keeps it."""
    assert found.wallet is not None  # it is finished
    return backup_of(party.roster_exact, found.wallet, found.exact, found.acks, book.by_id.values())


def check_copy(path: Path, copy: Backup, kept: Backup) -> None:
    """ConfigError unless a copy holds all that is kept here; acknowledgements apart, which come later than copies."""
    charter = copy.read_charter()
    if charter.wallet_id != kept.read_charter().wallet_id:
        raise ConfigError(f"{path}: this is a copy of another wallet ({charter.name})")
    if replace(copy, acks=()) != replace(kept, acks=()):
        raise ConfigError(
            f"{path}: this copy differs from what is kept here; make a new one: "
            f"`assent backup show --wallet {charter.name}`"
        )
