"""Deals the book that each channel needs, and uploads it to the host."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from assent._client.channels.book_copies import BookCopies
from assent._client.channels.events import BookProgressed
from assent._client.channels.host_link import HostLink, refusal_error
from assent._client.channels.listing import BookInfo, book_info
from assent._client.channels.mainnet import check_dealer
from assent._client.session import ClientSession
from assent.events import Event, Progress
from cluster.errors import ConfigError, Misbehaviour, PeerError, Refused, StateError, UsageError
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.host_requests import AskHost
from cluster.features.channels.protocol.mainnet import dealer_fault
from cluster.features.channels.protocol.requests import (
    BOOK_PIECE_BYTES,
    MAX_BOOKS,
    BookPiece,
    Request,
    Status,
)
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.codec import Identity
from cluster.protocol.wallets.wallet import Wallet
from curve import Point
from frost.locks import LOCK_SIZE
from lightning.book import DEFAULT_BITS, BookHeader
from lightning.book_index import locks_size, without_index
from lightning.dealing import MAX_FILE_SIZE, Book, deal, read_header
from lightning.values import Refusal

__all__ = [
    "check_not_lost",
    "check_room",
    "deal_book",
    "ensure_book",
    "header_of",
    "needs_book",
    "parse_dealing_key",
    "read_book",
    "restore_books",
    "upload_book",
]

_DEALING_KEY = re.compile(r"([a-z0-9]{1,20}):(0[23][0-9a-f]{64})")
_NOT_TAKEN = "the host did not take the book"
_MAX_SETBACKS = 3
_QUIET_BELOW = 1 << 13


class DealingStarted(Event, frozen=True):
    """No usable book is ready, so this device deals one."""

    def describe(self) -> str:
        """Return what is trusted meanwhile."""
        return "no book is ready, so this device deals one; it knows the channel's secrets until that is done"


def needs_book(link: HostLink, status: Status, dealer: bytes) -> bool:
    """Return True if the host has no book that the members accept. Then raise Refused unless `dealer` may deal."""

    def may_deal(key: bytes) -> bool:
        is_named = status.dealers is None or key in status.dealers
        return is_named and not dealer_fault(link.roster, link.host().identity, key)

    if any(may_deal(book.dealer) for book in status.books):
        return False
    check_not_lost(link, status)
    check_dealer(link, dealer)
    if status.dealers is None:
        raise Refused(
            "the host has no unused book, and too few members have said who may deal one; start or upgrade them, or "
            "run `assent channel deal` on a dealer (channel-no-book)",
            code="channel-refused",
        )
    if dealer not in status.dealers:
        others = " or ".join(link.roster.name_of(key) for key in status.dealers if may_deal(key))
        advice = f"run `assent channel deal` on {others}, or add" if others else "add"
        raise Refused(
            f"the host has no usable book, and `{link.roster.name_of(dealer)}` may not deal one; {advice} this device "
            "to channels.dealers in the members' policies (policy-channel-dealer)",
            code="channel-refused",
        )
    check_room(status, 1)
    return True


def ensure_book(client: ClientSession, link: HostLink, status: Status, bits: int = DEFAULT_BITS) -> Status:
    """Deal and upload a book if `needs_book`, and return the newest status."""
    dealer, group = client.keys.identity(), group_of(link.wallet)
    if not needs_book(link, status, dealer.public):
        return status
    client.progress(DealingStarted())
    data = deal_book(group.network, group.key, bits, dealer, client.progress)
    upload_book(link, data, client.party.datadir, client.progress)
    return link.ask()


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
    data, group = read_user_file(path, max_bytes=2 * MAX_FILE_SIZE), group_of(wallet)
    try:
        data = without_index(
            data, read_header(data, group.network, group.key)
        )  # it may be from a host's disk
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


def check_not_lost(link: HostLink, status: Status) -> None:
    """Raise Refused if the members have lost their records, so that no channel could use a new book."""
    charter = link.newest.charter
    with suppress(PeerError):  # a silent host fails the next request
        if len(status.troubles) > charter.n - charter.t and (lost := link.ask_about_host(AskHost()).refused):
            raise refusal_error(lost, "no book was dealt")


def restore_books(link: HostLink, status: Status, datadir: DataDir, progress: Progress) -> list[bytes]:
    """Upload this client's copies of the books that the host lacks. Return the ids of channels that have none."""
    copies, lacking = BookCopies(datadir, link.wallet.wallet_id), []
    copies.delete_used(status.state)
    needed = {channel.proposal.book.id: channel for channel in status.state.channels}
    for book_id, channel in needed.items():
        held = link.demand(Request(BookPiece(channel.proposal.book, 0, b"")), _NOT_TAKEN).book_bytes
        is_whole = held > locks_size(channel.proposal.book)
        if not is_whole and not _upload_copy(link, copies.path(book_id), datadir, progress):
            lacking.append(channel.id)
    spare = [key for key in copies.ids() if key not in {*needed, *(header.id for header in status.books)}]
    for book_id in spare[: MAX_BOOKS - len(status.books)]:
        _upload_copy(link, copies.path(book_id), datadir, progress)
    return lacking


def _upload_copy(link: HostLink, path: Path, datadir: DataDir, progress: Progress) -> bool:
    with suppress(UsageError, ConfigError, StateError):  # the copy is missing or damaged
        upload_book(link, read_book(path, link.wallet), datadir, progress)
        return True
    return False


def upload_book(link: HostLink, data: bytes, datadir: DataDir, progress: Progress) -> BookInfo:
    """Send a book to the host, and keep a copy for the next host. A repeat continues where the host's copy ends."""
    header, status = header_of(data, link.wallet), link.ask()
    is_in_use = any(channel.proposal.book == header for channel in status.state.channels)
    if header.id in status.state.used_ids and not is_in_use:
        raise Refused(
            "this book has served a channel, and serves only once; deal a new one with `assent channel deal`",
            code="book-used",
        )
    copies = BookCopies(datadir, link.wallet.wallet_id)
    copies.delete_used(status.state)
    copies.keep(header.id, data)
    offset, setbacks, report = 0, 0, _tenths("uploading", progress)
    while offset < len(data) if is_in_use else header not in status.books:
        piece = BookPiece(header, offset, data[offset : offset + BOOK_PIECE_BYTES])
        status = link.demand(Request(piece), _NOT_TAKEN)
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
