"""Books are dealt by several processes, never held in memory, and as large as rules and policies allow."""

import os
import subprocess
import tracemalloc
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_log import World
from worlds.nested import fresh
from worlds.world import TestIdentity

from assent._client.channels.dealing import streaming
from assent._client.channels.dealing.files import check_disk, finish, opened_book, unfinished_book
from assent._client.channels.dealing.sizes import BookSize, file_bytes, size_for
from assent._client.channels.opening.book_copies import BookCopies
from assent._client.channels.opening.books import allowed_bits
from cluster.errors import Refused, StateError, UsageError
from cluster.features.channels.protocol.clients.requests import BookPiece, Status
from curve import SecretScalar
from frost.locks import unlock_alone
from lightning.bolt3 import shachain
from lightning.book import BookHeader, ProvenLock, Purpose, check_proven, dealer_message, lock_label
from lightning.book_index import IndexedBook
from lightning.dealing import BLOCK_BYTES, BLOCK_LOCKS, Dealing, deal, lock_levels, merkle_root
from lightning.log.book_life import book_warning
from lightning.log.opening import check_proposal
from lightning.log.state import State
from lightning.values import decode, encode

SECRET, DEALER, ENTROPY = SecretScalar.from_bytes(b"k" * 32), TestIdentity("client"), b"e" * 32
KEY = SECRET.point().to_bytes()


@pytest.fixture
def workers(monkeypatch):
    started, start = [], subprocess.Popen
    monkeypatch.setattr(subprocess, "Popen", lambda *a, **k: started.append(start(*a, **k)) or started[-1])
    monkeypatch.setattr(streaming, "cores", lambda: 3)
    monkeypatch.setattr(streaming, "PARALLEL_BITS", 9)
    return started


def deal_file(folder, bits, report=lambda *_: None):
    with unfinished_book(folder, bits) as file:
        streaming.deal_into(file, "regtest", KEY, bits, DEALER, report)
        finish(file, folder / "a.book")
    return folder / "a.book"


def header(key, bits):
    signature = DEALER.sign(dealer_message("regtest", key, b"i" * 32, bits, b"r" * 32))
    return BookHeader(b"i" * 32, bits, b"r" * 32, DEALER.public, signature)


def test_workers_deal_the_book_of_one_process_and_get_no_secret_as_an_argument(
    tmp_path, workers, monkeypatch
):
    entropy = bytearray(ENTROPY)
    monkeypatch.setattr(streaming, "_entropy", lambda: entropy)
    assert deal_file(tmp_path, 9).read_bytes() == deal("regtest", KEY, 9, DEALER.public, DEALER.sign, ENTROPY)
    assert [each.args[4:] for each in workers] == [["regtest", KEY.hex(), "9", first, "3"] for first in "012"]
    assert entropy == bytes(32) and os.listdir(tmp_path) == ["a.book"]


def test_an_interruption_leaves_no_file_and_no_worker(tmp_path, workers):
    def interrupt(*_):
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        deal_file(tmp_path, 24, interrupt)
    assert [each.returncode for each in workers] == [0, 0, 0] and not os.listdir(tmp_path)


def test_a_worker_that_dies_leaves_no_book(tmp_path, workers):
    with pytest.raises(StateError) as caught:
        deal_file(tmp_path, 16, lambda *_: workers[1].kill())
    assert caught.value.code == "dealing-failed" and not os.listdir(tmp_path)


def test_the_disk_is_checked_once_the_files_of_killed_commands_are_gone(tmp_path, monkeypatch):
    monkeypatch.setattr("shutil.disk_usage", lambda path: SimpleNamespace(free=5 * 10**9))
    (tmp_path / ".assent-book-killed.part").touch()
    with unfinished_book(tmp_path, 9) as running:
        check_disk(tmp_path, 24, keeps_spare=False)
        assert list(map(str, tmp_path.iterdir())) == [running.name]
    with pytest.raises(StateError, match="another 1,477 MB"):
        check_disk(tmp_path, 24)


def test_verifying_and_copying_hold_only_pieces(tmp_path):
    dealing, path = Dealing("regtest", KEY, 14, ENTROPY), tmp_path / "a.book"
    locks = bytes(file_bytes(14))
    root = lock_levels(KEY, dealing.book_id, 14, 0, locks)[-1]
    path.write_bytes(dealing.head(root, DEALER.public, DEALER.sign) + locks + b"a host's index")
    copies = BookCopies(SimpleNamespace(books_dir=tmp_path), fresh())
    with opened_book(path, "regtest", KEY) as book:
        tracemalloc.start()
        book.verify("regtest", KEY, lambda *_: None)
        copies.keep(book)
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        assert peak < len(locks) // 3 and copies.path(dealing.book_id).stat().st_size == book.size
        os.truncate(path, 1_000)
        with pytest.raises(UsageError):
            book.verify("regtest", KEY, lambda *_: None)


def test_distant_blocks_of_the_largest_book_are_of_one_shachain():
    dealing = Dealing("regtest", KEY, 24, ENTROPY)

    def secret(number):
        block, place = divmod(number, BLOCK_LOCKS)
        lock = dealing.block(block)[129 * place :][:129]
        return unlock_alone(SECRET, lock, lock_label(KEY, Purpose.SECRET, dealing.book_id, number)).expose()

    last = ((2**24 - 1, secret(2**24 - 1)),)
    assert all(shachain.secret(last, number) == secret(number) for number in (0, 0xA5C3E1))


def test_the_last_lock_of_the_largest_book_can_be_uploaded_and_proven():
    dealing = Dealing("regtest", KEY, 24, ENTROPY)
    block = dealing.block(last := dealing.blocks - 1)
    roots = [bytes(32)] * last + lock_levels(KEY, dealing.book_id, 24, last * BLOCK_LOCKS, block)[-1:]
    head = dealing.head(merkle_root(roots), DEALER.public, DEALER.sign)
    offset = len(head) + last * BLOCK_BYTES
    parts = {0: head, offset: block, offset + BLOCK_BYTES: b"".join(roots)}
    book = IndexedBook(lambda start, size: parts[start], "regtest", KEY)
    check_proven(
        book.header, KEY, Purpose.EXIT, decode(encode(book.proven(Purpose.EXIT, 2**24 - 1)), ProvenLock)
    )
    assert decode(encode(BookPiece(book.header, offset, block)), BookPiece).offset > 2**32


def test_the_rules_take_the_largest_book():
    world = World().open()
    check_proposal(world.group, State(), replace(world.proposal, book=header(world.group.key, 24)))


def test_payments_a_day_give_the_bits_and_only_the_usual_size_yields_to_a_cap():
    assert [size_for(count).bits for count in (1, 360, 1_400, 5_800, 23_000, 2_880_000)] == [
        16,
        16,
        18,
        20,
        22,
        24,
    ]
    assert "54 days" in size_for(2_880_000).life(24)
    status = Status(KEY, State(), book_bits=12)
    assert allowed_bits(status, BookSize()) == 12
    for cap, bits in ((12, 13), (None, 19)):
        with pytest.raises(Refused):
            allowed_bits(replace(status, book_bits=cap), BookSize(bits))


def test_the_warning_comes_two_weeks_before_the_end():
    [channel] = World().open().state.channels
    signers = channel.next_signers
    channel = replace(
        channel, next_signers=replace(signers, exit_lock=replace(signers.exit_lock, number=192))
    )
    assert book_warning(channel, channel.proposal.birth_height + 45 * 144) is None
    warning = book_warning(channel, channel.proposal.birth_height + 42 * 144)
    assert "about 14 days" in warning and "assent channel renew" in warning
