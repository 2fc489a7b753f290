"""`assent channel deal` and `upload`: make the book that each channel needs, and give it to the host."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.channels.books import (
    check_not_lost,
    check_room,
    deal_book,
    header_of,
    parse_dealing_key,
    read_book,
    upload_book,
)
from assent._client.channels.listing import BookInfo, book_info
from assent._client.channels.mainnet import check_book, check_dealer
from assent.cli.call import Call, common, passphrase_options
from assent.cli.channel.options import LIMITS, known_channel_wallet, linked, wallet_option
from cluster.errors import StateError, UsageError
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.requests import MAX_BOOKS
from cluster.io.storage.files import write_private
from lightning.book import DEFAULT_BITS, MAX_BITS, MIN_BITS
from lightning.dealing import read_header

__all__ = ["deal", "upload"]


@click.command(epilog=LIMITS)
@common
@passphrase_options
@wallet_option
@click.option(
    "--bits",
    type=click.IntRange(MIN_BITS, MAX_BITS),
    default=DEFAULT_BITS,
    show_default=True,
    help="Size of the book: it lasts for 2^BITS states of its channel. 16 takes 17 MB, and each bit doubles that.",
)
@click.option(
    "--count",
    type=click.IntRange(1, MAX_BOOKS),
    default=1,
    show_default=True,
    help="Number of books to upload.",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Write the book to this new file instead of uploading it. The file holds no secret.",
)
@click.option(
    "--key",
    default="",
    metavar="KEY",
    help="The dealing key that `assent channel setup` prints, for a device that does not know the wallet.",
)
def deal(call: Call, *, wallet: str, bits: int, count: int, out: Path | None, key: str) -> None:
    """Make a book, the locked secrets that one channel uses up, and upload it to the host.

    This device knows the secrets while it deals, and then forgets them. If it is hostile in that time, it can take the
    channel's coins together with the host and the peer. So the best dealer is an air-gapped signer, with --key and
    --out. The members' policies must name the dealer. On mainnet, it may not be on the host's device.

    \b
    Examples:
      assent channel deal
      assent channel deal --key signet:02c0... --out /media/usb/channel.book
    """
    if (key and (out is None or wallet)) or (out is not None and count > 1):
        raise UsageError(
            "give --key with --out and without --wallet; --out takes one book", code="conflicting-options"
        )
    if out is None:
        _deal_and_upload(call, wallet, bits, count)
    else:
        _deal_into(call, out, wallet, key, bits)
    call.output.talk(LIMITS)


@click.command(epilog=LIMITS)
@common
@passphrase_options
@wallet_option
@click.argument("file", type=click.Path(path_type=Path))
def upload(call: Call, *, wallet: str, file: Path) -> None:
    """Verify a book that `assent channel deal --out FILE` made, and upload it to the host. Run this on a client.

    \b
    Examples:
      assent channel upload /media/usb/channel.book
    """
    known = known_channel_wallet(call, wallet)
    data = read_book(file, known.wallet)
    with linked(call, known) as (client, link):
        check_book(link, header_of(data, known.wallet))
        book = upload_book(link, data, client.party.datadir, client.progress)
        _print_uploaded(call, [book], len(link.ask().books))


def _deal_and_upload(call: Call, wallet: str, bits: int, count: int) -> None:
    known, books = known_channel_wallet(call, wallet), []
    group = group_of(known.wallet)
    with linked(call, known) as (client, link):
        check_room(status := link.ask(), count)
        check_not_lost(link, status)
        check_dealer(link, client.keys.identity().public)
        for _ in range(count):
            data = deal_book(group.network, group.key, bits, client.keys.identity(), client.progress)
            books.append(upload_book(link, data, client.party.datadir, client.progress))
        _print_uploaded(call, books, len(link.ask().books))


def _deal_into(call: Call, out: Path, wallet: str, key_text: str, bits: int) -> None:
    datadir = call.locate("client")
    network = datadir.network
    key = (
        parse_dealing_key(key_text, network)
        if key_text
        else group_of(known_channel_wallet(call, wallet).wallet).key
    )
    if out.exists():
        raise StateError(f"{out}: already exists; choose another file", code="file-exists")
    if not out.parent.is_dir():
        raise StateError(f"{out.parent}: no such folder; check the path", code="folder-missing")
    seed = call.unlock(datadir)
    dealer = seed.keys(network).identity()
    seed.wipe()
    data = deal_book(network, key, bits, dealer, call.output.report)
    write_private(out, data, replace=False)
    book = book_info(read_header(data, network, key), None)
    call.output.give(
        {"books": [book], "file": str(out)},
        f"wrote book {book.id[:12]} to {out}; on a client, run `assent channel upload FILE`",
    )


def _print_uploaded(call: Call, books: list[BookInfo], unused: int) -> None:
    lines = [f"the host has book {book.id[:12]}, dealt by {book.dealer}" for book in books]
    call.output.give({"books": books, "unused": unused}, "\n".join((*lines, f"unused books: {unused}")))
