"""Deals the book that each channel needs, and uploads it to the host."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from pathlib import Path

from assent._client.channels.events import BookProgressed
from assent._client.channels.host_link import HostLink, check_network
from assent._client.channels.listing import BookInfo, book_info
from assent.events import Progress
from cluster.channels.group import group_of
from cluster.channels.requests import BOOK_PIECE_BYTES, MAX_BOOKS, BookPiece, Request, Status
from cluster.errors import Misbehaviour, Refused, UsageError
from cluster.messages.codec import Identity
from cluster.settings.user_files import read_user_file
from cluster.wallets.wallet import Wallet
from curve import Point
from frost.locks import LOCK_SIZE
from lightning.book import BookHeader
from lightning.dealing import MAX_FILE_SIZE, Book, deal, read_header
from lightning.values import Refusal

__all__ = ["check_room", "deal_book", "header_of", "parse_dealing_key", "read_book", "upload_book"]

_DEALING_KEY = re.compile(r"([a-z0-9]{1,20}):(0[23][0-9a-f]{64})")
_MAX_SETBACKS = 3
_QUIET_BELOW = 1 << 13


def parse_dealing_key(text: str, network: str) -> bytes:
    """Return the wallet's key from the text that set-up prints. Raise UsageError unless it is for this network."""
    match = _DEALING_KEY.fullmatch(text.strip().lower())
    try:
        key = Point.from_bytes(bytes.fromhex(match[2] if match else "")).to_bytes()
    except ValueError:
        raise UsageError(
            "--key: this is not a dealing key; copy NETWORK:KEY from `assent channel list` on a client",
            code="invalid-dealing-key",
        ) from None
    assert match is not None
    check_network(match[1])
    if match[1] != network:
        raise UsageError(
            f"--key: the wallet is on {match[1]}, and this device is on {network}", code="invalid-dealing-key"
        )
    return key


def deal_book(network: str, key: bytes, bits: int, dealer: Identity, progress: Progress) -> bytes:
    """Deal a book for the wallet with this key, and return its file. The secrets are wiped."""
    entropy = bytearray(os.urandom(32))
    return deal(network, key, bits, dealer.public, dealer.sign, entropy, _tenths("dealing", progress))


def read_book(path: Path, wallet: Wallet) -> bytes:
    """Return a book's file once it is verified. Raise UsageError if it is damaged or for another wallet."""
    data, group = read_user_file(path, max_bytes=MAX_FILE_SIZE), group_of(wallet)
    try:
        Book.read(data, group.network, group.key)
    except Refusal as refusal:
        raise UsageError(f"{path}: {refusal.reason}", code="invalid-book") from None
    return data


def header_of(data: bytes, wallet: Wallet) -> BookHeader:
    """Return the header of a book that was dealt for this wallet."""
    group = group_of(wallet)
    return read_header(data, group.network, group.key)


def check_room(status: Status, count: int) -> None:
    """Raise Refused unless the host keeps this many more books."""
    if len(status.books) + count > MAX_BOOKS:
        raise Refused(
            f"the host has {len(status.books)} unused books, and keeps at most {MAX_BOOKS}; use those first",
            code="too-many-books",
        )


def upload_book(link: HostLink, data: bytes, progress: Progress) -> BookInfo:
    """Send a book to the host. A repeat continues where the host's copy ends."""
    header, status = header_of(data, link.wallet), link.ask()
    if header.id in status.state.used_ids:
        raise Refused(
            "this book has served a channel, and serves only once; deal a new one with `assent channel deal`",
            code="book-used",
        )
    offset, setbacks, report = 0, 0, _tenths("uploading", progress)
    while header not in status.books:
        piece = BookPiece(header, offset, data[offset : offset + BOOK_PIECE_BYTES])
        status = link.demand(Request(piece), "the host did not take the book")
        setbacks += status.book_bytes <= offset
        if setbacks > _MAX_SETBACKS:
            raise Misbehaviour(
                "the host does not keep the book; check its disk and its log, and run this command again",
                code="channel-host-invalid",
            )
        offset = min(status.book_bytes, len(data))
        report(offset // LOCK_SIZE, len(data) // LOCK_SIZE)
    return book_info(header, link.roster)


def _tenths(doing: str, progress: Progress) -> Callable[[int, int], None]:
    """Return a callback that reports each tenth of a number of locks, unless the book is small."""
    reported = 0

    def report(done: int, total: int) -> None:
        nonlocal reported
        if total >= _QUIET_BELOW and (tenths := 10 * done // total) > reported:
            reported = tenths
            progress(BookProgressed(doing, 10 * tenths))

    return report
