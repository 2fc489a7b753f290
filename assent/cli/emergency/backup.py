"""`assent backup`: export a wallet's backup as a file or QR codes, and verify a copy of it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

import click
from msgspec.structs import asdict

from assent._client.backups.backups import (
    VerifiedCopy,
    export_backup,
    report_shares,
    verify_copy,
    verify_written,
)
from assent._client.backups.sheet import write_sheet
from assent._device.policies.noted import unprintable_policies
from assent.cli.common.call import Call, common
from assent.cli.common.output import words_table
from assent.cli.common.phrase_command import PhraseCommand
from assent.events import Level
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.settings.config import read_config
from cluster.protocol.members.copies import open_backup
from cluster.protocol.wallets.backup import Sharing
from cluster.protocol.wallets.backup_channels import rules_in
from cluster.protocol.wallets.backup_paper import qr_parts, qr_png, qr_text
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["backup"]

_NOT_ON_PAPER = (
    "Paper restores only a ready policy for all wallets, and so may not restore that of {names}. Also keep the "
    "file from `assent backup show --out FILE` on that node."
)
_PRINT_IT = (
    "print {sheet} from a browser, and keep a copy with every seed phrase, if possible with these files on a stick. "
    "Then scan the printout into a text file, and verify that with `assent backup check FILE`"
)

_WHERE_TO_TYPE = (
    "Type a seed phrase only on its own device, or on an offline computer that holds no share. A device that has "
    "seen enough phrases can take the coins. If this is neither, press Ctrl-C."
)


@click.group()
def backup() -> None:
    """Export and verify a wallet's backup.

    The backup and a node's seed phrase together restore that node's key share.
    """


@backup.command("show")
@common
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option(
    "--out", type=click.Path(path_type=Path), help="Write the backup to this file instead of stdout."
)
@click.option(
    "--qr",
    is_flag=True,
    help=(
        "Show the backup as QR codes in the terminal. With --out, write the codes as PNG files next to "
        "the backup file instead."
    ),
)
@click.option(
    "--sheet",
    type=click.Path(path_type=Path),
    metavar="FILE.html",
    help=(
        "Write a sheet to print, with the QR codes and the steps for an heir. Beside it go leave.py, SPEC.md and "
        "english.txt, which move the coins without Assent."
    ),
)
def backup_show(call: Call, *, wallet: str, out: Path | None, qr: bool, sheet: Path | None) -> None:
    """Print a wallet's backup, or write it to a file or a sheet.

    Keep a copy with every seed phrase, because the phrases restore nothing without it. The backup alone cannot
    spend funds, but it reveals all of the wallet's addresses.

    \b
    Examples:
      assent backup show --sheet vault.html
      assent backup show --out /media/usb/vault.json
      assent backup show --qr
    """
    datadir = call.locate()
    exported = export_backup(datadir, wallet)
    copy, opened = open_backup(exported.content)
    parts = qr_parts(copy, rules_in(exported.content).notes) if qr else ()
    files = [] if sheet is None else list(map(str, write_sheet(datadir, exported.content, sheet)))
    if sheet is not None:
        call.output.talk(f"wallet {exported.name}: {_PRINT_IT.format(sheet=sheet)}")
    if out is not None:
        files += _write_files(out, exported.content, parts)
    if out is not None or sheet is None:
        call.output.talk(f"wallet {exported.name}: {_next_step(datadir, out, exported.content, opened)}")
    report_shares(exported.name, copy.sharing, call.output.report)
    if (qr or sheet) and (names := unprintable_policies(exported.content)):
        call.output.talk(_NOT_ON_PAPER.format(names=", ".join(names)), Level.WARNING)
    _say_if_client(call, datadir)
    if is_channel_wallet(opened.charter) and (qr or sheet or read_config(datadir).role != "node"):
        call.output.talk("Only the backup file from a member recovers the coins in channels; keep that too.")
    if copy.sharing and parts:
        call.output.talk(
            "Keep the ASSENT1/LINKS codes too: without them, the others restore only the first shares."
        )
    lines = list(files)
    if out is None:
        lines += [f"part {number} of {len(parts)}\n{qr_text(part)}" for number, part in enumerate(parts, 1)]
    text = "\n".join(lines) or exported.content.decode().rstrip()
    call.output.give(
        {
            "wallet": exported.name,
            "stage": exported.stage,
            "files": files,
            "backup": None if files else exported.content.decode(),
            "qr": list(parts),
            **_shares_field(copy.sharing),
        },
        text,
    )


def _next_step(datadir: DataDir, out: Path | None, content: bytes, wallet: Wallet) -> str:
    advice = "keep a copy with every seed phrase, and verify it with `assent backup check FILE`"
    # A member needs a new file for each channel. An unfinished wallet still needs the owner's acknowledgement.
    is_member = is_channel_wallet(wallet.charter) and read_config(datadir).role == "node"
    if not (out and is_member and wallet.may_receive):
        return advice
    if verify_written(datadir, out, content, wallet):
        return "the file is verified; keep it away from this device"
    return f"the file is verified, but is on this node's own disk; {advice}"


def _say_if_client(call: Call, datadir: DataDir) -> None:
    if read_config(datadir).is_client_or_viewer:
        call.output.talk(
            "This device learns of changes of members only when it connects. If there has been one, run "
            "`assent member list`, and then this command again."
        )


def _shares_field(shares: Sharing | None) -> dict[str, object]:
    return {} if shares is None else {"shares": asdict(shares)}


def _write_files(out: Path, content: bytes, parts: Sequence[str]) -> list[str]:
    """Write the backup and one PNG file for each QR code, and return their paths."""
    write_private(out, content, replace=False)
    files = [str(out)]
    for number, part in enumerate(parts, 1):
        image = out.with_name(f"{out.stem}-{number}-of-{len(parts)}.png")
        write_private(image, qr_png(part), replace=False)
        files.append(str(image))
    return files


@backup.command("check", cls=PhraseCommand)
@common
@click.argument("file", type=click.Path(path_type=Path))
@click.option(
    "--words",
    is_flag=True,
    help="Instead, test one seed phrase against FILE. This needs no data directory, and stores nothing.",
)
@click.option(
    "--words-file",
    type=click.Path(path_type=Path),
    help="Like --words, but read the seed phrase from this file, which must have mode 600.",
)
def backup_check(call: Call, *, file: Path, words: bool, words_file: Path | None) -> None:
    """Verify that FILE is an intact copy of a wallet's backup.

    FILE is a backup file, a sheet, or any text with the scanned QR codes of a printout.

    On a running node, this also records that you have a backup. A new wallet shows no address until the owner
    of every node has run this check.

    On a client or an approver's computer that does not have the wallet yet, this imports the wallet from FILE.

    \b
    Examples:
      assent backup check /media/usb/vault.json
      assent backup check scan.txt --words
    """
    if words or words_file is not None:
        _check_words(call, file, words_file)
        return
    datadir = call.locate()
    copy = verify_copy(datadir, file, call.output.report)
    _say_if_client(call, datadir)
    name = copy.wallet.charter.name
    if copy.local_name != name:
        call.output.talk(f"another wallet here is named {name}, so this one is called {copy.local_name}")
    call.output.talk(
        "The copy is intact. Compare the wallet's fingerprint with every other owner:", Level.APPROVAL
    )
    call.output.talk(words_table(copy.fingerprint))
    call.output.give(
        {
            "file": str(file),
            "wallet": name,
            "whole": copy.has_present_shares,
            "confirmed": copy.is_confirmed,
            "stage": copy.stage,
            "words": list(copy.fingerprint),
            "epoch": copy.epoch,
            **_shares_field(copy.shares),
            **({"lacks_channels": True} if copy.lacks_channels else {}),
        },
        f"{file}: {_verdict(copy)}",
    )


def _verdict(copy: VerifiedCopy) -> str:
    name = copy.wallet.charter.name
    if not copy.has_present_shares:
        return f"a copy of wallet {name} without its present shares; make a new one"
    if copy.lacks_channels:
        return f"a whole copy of wallet {name} as it was, but it lacks present channels; make a new one"
    return f"a whole copy of wallet {name}"


def _check_words(call: Call, file: Path, words_file: Path | None) -> None:
    from assent._device.recover.phrase_check import check_phrase
    from assent.cli.common.seed_phrase import read_words

    call.output.talk(_WHERE_TO_TYPE, Level.WARNING)
    checked = check_phrase(file, call.network, partial(read_words, words_file))
    call.output.talk(
        f"This backup has share version {checked.share_epoch}. Compare that with the number after 'shares' on the "
        "newest sheet; if it is lower, the backup is outdated or its ASSENT1/LINKS codes were not scanned."
    )
    restores = "that member, which holds no share"
    if checked.has_share:
        restores = f"its share of wallet {checked.wallet}, whose threshold is {checked.threshold}"
    call.output.give(
        {"file": str(file), **asdict(checked)},
        f"this seed phrase belongs to {checked.role} {checked.name}, and with {file} it restores {restores}",
    )
