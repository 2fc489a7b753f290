"""Deals the book that each channel needs, and uploads it to the host."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import IO

from assent._client.channels.dealing.files import BookFile, check_disk, finish, opened_book, unfinished_book
from assent._client.channels.dealing.sizes import BookSize, dealing_s, file_bytes, megabytes
from assent._client.channels.dealing.streaming import cores, deal_into
from assent._client.channels.events import BookProgressed
from assent._client.channels.host_link import HostLink, refusal_error
from assent._client.channels.listing import BookInfo, book_info
from assent._client.channels.opening.book_copies import BookCopies
from assent._client.channels.opening.mainnet import check_dealer
from assent._client.keeping import keep
from assent._client.session import ClientSession
from assent.events import Event, Progress
from cluster.errors import ConfigError, Misbehaviour, PeerError, Refused, StateError, UsageError
from cluster.features.channels.protocol.clients.books import CheckSpace, ReserveBook, Taker
from cluster.features.channels.protocol.clients.host_requests import AskHost
from cluster.features.channels.protocol.clients.requests import MAX_BOOKS, BookPiece, Request, Status
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.mainnet import dealer_fault
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.bucket import DEFAULT_ALLOWANCE
from cluster.protocol.messages.codec import Identity
from cluster.protocol.wallets.wallet import Wallet
from curve import Point
from frost.locks import LOCK_SIZE
from lightning.book import DEFAULT_BITS, MAX_BITS, MAX_SMALL_BITS, MIN_BITS, BookHeader
from lightning.book_index import locks_size
from lightning.dealing import MAX_HEAD_SIZE, read_header

__all__ = [
    "ANY_BOOK",
    "allowed_bits",
    "check_can_deal",
    "check_not_lost",
    "check_room",
    "deal_and_upload",
    "deal_book",
    "ensure_book",
    "is_book_large",
    "needs_book",
    "parse_dealing_key",
    "reserve_book",
    "restore_books",
    "upload_book",
    "verified_book",
]

ANY_BOOK = BookSize()

_ANY_OFFER = Taker(None, we_fund=False)
_DEALING_KEY = re.compile(r"([a-z0-9]{1,20}):(0[23][0-9a-f]{64})")
_NOT_TAKEN = "the host did not take the book"
_MAX_SETBACKS = 3
_QUIET_BELOW, _LONG_FROM = 1 << 13, 1 << 22

_UPLOAD_BYTES_A_SECOND = 0.75 * DEFAULT_ALLOWANCE.bytes_per_second
"""A coordinator drops what a client sends above its allowance, which the wallet service shares."""


class DealingStarted(Event, frozen=True):
    """No usable book is ready, so this device deals one."""

    def describe(self) -> str:
        """Return what is trusted meanwhile."""
        return "no book is ready, so this device deals one; it knows the channel's secrets until that is done"


class BookPlanned(Event, frozen=True):
    """The size of the book that is about to be dealt."""

    bits: int
    life: str
    takes_s: int

    def describe(self) -> str:
        """Return what it takes, and how long it lasts."""
        takes = f"; that takes about {round(self.takes_s / 60):,} minutes" if self.takes_s >= 90 else ""
        return (
            f"dealing a book of {self.bits} bits ({megabytes(file_bytes(self.bits))}), for {self.life}{takes}"
        )


def needs_book(
    link: HostLink, status: Status, dealer: bytes, size: BookSize = ANY_BOOK, taker: Taker = _ANY_OFFER
) -> bool:
    """Return True if the host has no book for this channel. Then raise Refused unless `dealer` may deal."""
    if _ready_book(link, status, size, taker):
        return False
    check_not_lost(link, status)
    bits = allowed_bits(status, size)
    try:
        _check_may_deal(link, status, dealer)
    except Refused as error:
        if bits > MIN_BITS and size.bits:
            error.args = (f"{error}; the book needs `--bits {bits}`",)
        elif kept := _accepted_books(link, status):
            error.args = (f"{error}; to use the book that the host keeps, add `--bits {kept[0].bits}`",)
        raise
    check_room(status, 1)
    return True


def is_book_large(link: HostLink, status: Status, size: BookSize, taker: Taker) -> bool:
    """Return True if this channel would use up a book above the usual size, or unasked, above the largest small one."""
    usual_bits = MAX_SMALL_BITS if size == ANY_BOOK else DEFAULT_BITS
    return ((_ready_book(link, status, size, taker) or size).bits or 0) > usual_bits


def _ready_book(link: HostLink, status: Status, size: BookSize, taker: Taker) -> BookHeader | None:
    """Return the book for a channel. One that is not meant for it serves only if its exact size is asked for."""
    reserved = {each.book: each.peer for each in status.reserved_books}
    for book in taker.in_order(_accepted_books(link, status), reserved):
        if reserved.get(book.id) not in {None, taker.peer} and not (
            size.takes_reserved and book.bits == size.bits
        ):
            continue
        if book.bits == size.bits or (book.bits > (size.bits or 0) and taker.may_take(book, reserved)):
            return book
    return None


def _accepted_books(link: HostLink, status: Status) -> list[BookHeader]:
    cap = status.book_bits or MAX_BITS
    return [book for book in status.books if book.bits <= cap and _may_deal(link, status, book.dealer)]


def _may_deal(link: HostLink, status: Status, dealer: bytes) -> bool:
    is_named = status.dealers is None or dealer in status.dealers
    return is_named and not dealer_fault(link.roster, link.host().identity, dealer)


def _check_may_deal(link: HostLink, status: Status, dealer: bytes) -> None:
    check_dealer(link, dealer)
    if status.dealers is None:
        raise Refused(
            "the host has no unused book, and too few members have said who may deal one; start them, or "
            "run `assent channel deal` on a dealer (channel-no-book)",
            code="channel-refused",
        )
    if dealer not in status.dealers:
        others = " or ".join(
            link.roster.name_of(key) for key in status.dealers if _may_deal(link, status, key)
        )
        advice = f"run `assent channel deal` on {others}, or add" if others else "add"
        raise Refused(
            f"the host has no usable book, and `{link.roster.name_of(dealer)}` may not deal one; {advice} this device "
            "to channels.dealers in the members' policies (policy-channel-dealer)",
            code="channel-refused",
        )


def allowed_bits(status: Status, size: BookSize) -> int:
    """Return the bits to deal. Raise Refused if the members would open no channel with such a book."""
    cap = status.book_bits or MAX_SMALL_BITS
    if (bits := size.under(cap)) <= cap:
        return bits
    advice = f"write `book_bits: {bits}` under `channels:` in their policies"
    if status.book_bits is None:
        advice = "start them, since too few have said what they allow"
    raise Refused(
        f"a book of {bits} bits is above the {cap} that the members allow; {advice}, or use `--bits {cap}`, which "
        f"lasts for {size.life(cap)} (policy-channel-book-bits)",
        code="channel-refused",
    )


def check_can_deal(
    client: ClientSession, link: HostLink, status: Status, size: BookSize, count: int = 1
) -> None:
    """Raise ClusterError unless the members allow books of this size, and they fit here and at the host."""
    bits = allowed_bits(status, size)
    if (count := count - len(_unsent(client, link, status, bits))) > 0:
        _check_disks(link, BookCopies(client.party.datadir, link.wallet.wallet_id), bits, count)


def _check_disks(link: HostLink, copies: BookCopies, bits: int, count: int = 1) -> None:
    check_disk(copies.made_directory(), bits, count)
    link.demand(Request(CheckSpace(bits, count)), "no book was dealt")


def ensure_book(
    client: ClientSession, link: HostLink, status: Status, size: BookSize, taker: Taker
) -> Status:
    """Deal and upload a book if `needs_book`, reserve it, and return the newest status."""
    if needs_book(link, status, client.keys.identity().public, size, taker):
        client.progress(DealingStarted())
        deal_and_upload(client, link, status, size)
        status = link.ask()
    return reserve_book(link, status, size, taker)


def reserve_book(link: HostLink, status: Status, size: BookSize, taker: Taker) -> Status:
    """Have the host keep a ready book for this channel if a size is asked for, and return the newest status."""
    if not size.bits or not (book := _ready_book(link, status, size, taker)):
        return status
    return link.demand(Request(ReserveBook(book.id, taker.peer)), "no book was reserved")


def deal_and_upload(client: ClientSession, link: HostLink, status: Status, size: BookSize) -> BookInfo:
    """Give the host one more book: one whose upload was interrupted, or else a new one."""
    keep(client.party, fresh=True)  # the book's copy belongs on the writer
    group, datadir, progress = group_of(link.wallet), client.party.datadir, client.progress
    copies, bits = BookCopies(datadir, link.wallet.wallet_id), allowed_bits(status, size)
    for path in _unsent(client, link, status, bits):
        if info := _upload_copy(link, path, datadir, progress):
            return info
    _check_disks(link, copies, bits)
    with unfinished_book(copies.made_directory(), bits) as file:
        header = deal_book(
            file, group.network, group.key, replace(size, bits=bits), client.keys.identity(), progress
        )
        finish(file, copies.path(header.id))
    with opened_book(copies.path(header.id), group.network, group.key) as book:
        return upload_book(link, book, datadir, progress)


def _unsent(client: ClientSession, link: HostLink, status: Status, bits: int) -> list[Path]:
    """Return the copies of the unused books of this size that this device has dealt, and that the host lacks."""
    copies, group, paths = BookCopies(client.party.datadir, link.wallet.wallet_id), group_of(link.wallet), []
    known = {*status.state.used_ids, *(header.id for header in status.books)}
    for book_id in set(copies.ids()) - known:
        with (
            suppress(UsageError, StateError),
            opened_book(copies.path(book_id), group.network, group.key) as book,
        ):
            if (book.header.bits, book.header.dealer) == (bits, client.keys.identity().public):
                paths.append(book.path)
    return paths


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


def deal_book(
    file: IO[bytes], network: str, key: bytes, size: BookSize, dealer: Identity, progress: Progress
) -> BookHeader:
    """Deal a book for the wallet with this key into an empty file. The secrets are wiped."""
    bits = size.under(MAX_BITS)
    progress(BookPlanned(bits, size.life(bits), dealing_s(bits, cores())))
    deal_into(file, network, key, bits, dealer, _reporter("dealing", progress))
    file.seek(0)
    return read_header(file.read(MAX_HEAD_SIZE), network, key)


@contextmanager
def verified_book(path: Path, wallet: Wallet, datadir: DataDir, progress: Progress) -> Iterator[BookFile]:
    """Open a book's file and verify it. Raise UsageError if it is damaged or for another wallet."""
    group = group_of(wallet)
    with opened_book(path, group.network, group.key, datadir.path) as book:
        book.verify(group.network, group.key, _reporter("verifying", progress))
        yield book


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


def _upload_copy(link: HostLink, path: Path, datadir: DataDir, progress: Progress) -> BookInfo | None:
    """Return None if the copy is missing or damaged."""
    with (
        suppress(UsageError, ConfigError, StateError),
        verified_book(path, link.wallet, datadir, progress) as book,
    ):
        return upload_book(link, book, datadir, progress)
    return None


def upload_book(link: HostLink, book: BookFile, datadir: DataDir, progress: Progress) -> BookInfo:
    """Send a book to the host, and keep a copy for the next host. A repeat continues where the host's copy ends."""
    header, status = book.header, link.ask()
    is_in_use = any(channel.proposal.book == header for channel in status.state.channels)
    if header.id in status.state.used_ids and not is_in_use:
        raise Refused(
            "this book has served a channel, and serves only once; deal a new one with `assent channel deal`",
            code="book-used",
        )
    copies = BookCopies(datadir, link.wallet.wallet_id)
    copies.delete_used(status.state)
    copies.keep(book)
    offset, setbacks, report = 0, 0, _reporter("uploading", progress)
    while offset < book.size if is_in_use else header not in status.books:
        piece = BookPiece(header, offset, book.piece(offset))
        next_at = time.monotonic() + len(piece.data) / _UPLOAD_BYTES_A_SECOND
        if piece.is_inner:
            held = link.send_piece(piece, _NOT_TAKEN)
        else:
            status = link.demand(Request(piece), _NOT_TAKEN)
            held = status.book_bytes
        time.sleep(max(0.0, next_at - time.monotonic()))
        setbacks += held <= offset
        if setbacks > _MAX_SETBACKS:
            raise Misbehaviour(
                "the host does not keep the book; check its disk and its log, and run this command again",
                code="channel-host-invalid",
            )
        offset = min(held, book.size)
        report(offset // LOCK_SIZE, book.size // LOCK_SIZE)
    return book_info(header, link.roster)


def _reporter(doing: str, progress: Progress) -> Callable[[int, int], None]:
    """Return a callback that reports each tenth of a number of locks: each hundredth of many, and nothing of few."""
    reported, first, started = 0, 0, time.monotonic()

    def report(done: int, total: int) -> None:
        nonlocal reported, first
        first, step = first or done, 1 if total >= _LONG_FROM else 10
        if total >= _QUIET_BELOW and (percent := 100 * done // total // step * step) > reported:
            reported = percent
            left_s = (time.monotonic() - started) * (total - done) / (done - first) if done > first else 0
            progress(BookProgressed(doing, percent, round(left_s)))

    return report
