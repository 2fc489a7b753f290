"""`assent channel deal` and `upload`: make the book that each channel needs, and give it to the host."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.channels.dealing.files import check_disk, finish, unfinished_book
from assent._client.channels.dealing.sizes import BookSize
from assent._client.channels.listing import BookInfo, book_info
from assent._client.channels.opening.books import (
    allowed_bits,
    check_can_deal,
    check_not_lost,
    check_room,
    deal_and_upload,
    deal_book,
    parse_dealing_key,
    upload_book,
    verified_book,
)
from assent._client.channels.opening.mainnet import check_book, check_dealer
from assent.cli.channel.options import (
    LIMITS,
    bits_option,
    book_size,
    known_channel_wallet,
    linked,
    payments_option,
    wallet_option,
)
from assent.cli.common.call import Call, common, passphrase_options
from cluster.errors import Refused, StateError, UsageError
from cluster.features.channels.protocol.clients.requests import MAX_BOOKS
from cluster.features.channels.protocol.group import group_of
from cluster.io.presence import exists, is_dir, is_symlink
from cluster.process.settings.config import read_config
from lightning.book import MAX_BITS
from policy.profile.channels import BOOK_BITS

__all__ = ["deal", "upload"]


@click.command(epilog=LIMITS)
@common
@passphrase_options
@wallet_option
@payments_option
@bits_option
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
@click.option(
    "--as-client",
    is_flag=True,
    help="With --key, on a node's computer: deal as its client, such as office-client, and not as the node.",
)
def deal(
    call: Call,
    *,
    wallet: str,
    payments_a_day: int | None,
    bits: int | None,
    count: int,
    out: Path | None,
    key: str,
    as_client: bool,
) -> None:
    """Make a book, the locked secrets that one channel uses up, and upload it to the host.

    This device knows the secrets while it deals, and then forgets them. If it is hostile in that time, it can take the
    channel's coins together with the host and the peer. So the best dealer is an air-gapped signer, with --key and
    --out. The members' policies must name the dealer. On mainnet, it may not be on the host's device.

    \b
    Examples:
      assent channel deal
      assent channel deal --payments-a-day 1000
      assent channel deal --key signet:02c0... --out /media/usb/channel.book
    """
    if (key and (out is None or wallet)) or (out is not None and count > 1):
        raise UsageError(
            "give --key with --out and without --wallet; --out takes one book", code="conflicting-options"
        )
    if as_client and not key:
        raise UsageError("--as-client needs --key and --out", code="conflicting-options")
    size = book_size(payments_a_day, bits)
    if out is None:
        _deal_and_upload(call, wallet, size, count)
    else:
        _deal_into(call, out, wallet, key, size, as_client=as_client)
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
    with (
        verified_book(file, known.wallet, call.locate("client"), call.output.report) as book,
        linked(call, known) as (client, link),
    ):
        check_book(link, book.header)
        info = upload_book(link, book, client.party.datadir, client.progress)
        status = link.ask()
        try:  # only a warning, since a recovery needs a book of any size
            if book.header in status.books:
                allowed_bits(status, BookSize(book.header.bits))
        except Refused as refusal:
            call.output.talk(f"warning: for a new channel, {refusal}")
        _print_uploaded(call, [info], len(status.books))


def _deal_and_upload(call: Call, wallet: str, size: BookSize, count: int) -> None:
    with linked(call, known_channel_wallet(call, wallet)) as (client, link):
        check_room(status := link.ask(), count)
        check_not_lost(link, status)
        check_dealer(link, client.keys.identity().public)
        check_can_deal(client, link, status, size, count)
        books = []
        for _ in range(count):
            books.append(deal_and_upload(client, link, status, size))
            status = link.ask()
        _print_uploaded(call, books, len(status.books))


def _check_new(out: Path) -> None:
    if exists(out) or is_symlink(out):
        raise StateError(f"{out}: already exists; choose another file", code="file-exists")
    if not is_dir(out.parent):
        raise StateError(f"{out.parent}: no such folder; check the path", code="folder-missing")


def _deal_into(call: Call, out: Path, wallet: str, key_text: str, size: BookSize, *, as_client: bool) -> None:
    datadir = call.locate("client")
    network = datadir.network
    key = (
        parse_dealing_key(key_text, network)
        if key_text
        else group_of(known_channel_wallet(call, wallet).wallet).key
    )
    _check_new(out)
    check_disk(out.parent, bits := size.under(MAX_BITS), keeps_spare=False)
    if bits > BOOK_BITS:
        call.output.talk(
            f"warning: members refuse this book unless their policies have `book_bits: {bits}` or more"
        )
    seed = call.unlock(datadir)
    is_beside = as_client and read_config(datadir).role == "node"
    dealer = (seed.keys(network).beside("client") if is_beside else seed.keys(network)).identity()
    seed.wipe()
    with unfinished_book(out.parent, bits) as file:
        book = book_info(deal_book(file, network, key, size, dealer, call.output.report), None)
        _check_new(out)
        finish(file, out)
    call.output.give(
        {"books": [book], "file": str(out)},
        f"wrote book {book.id[:12]} to {out}; on a client, run `assent channel upload FILE`",
    )


def _print_uploaded(call: Call, books: list[BookInfo], unused: int) -> None:
    lines = [f"the host has book {book.id[:12]}, dealt by {book.dealer}" for book in books]
    call.output.give({"books": books, "unused": unused}, "\n".join((*lines, f"unused books: {unused}")))
