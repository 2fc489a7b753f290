# tier: quick
"""The host's book files: verified while they arrive and whenever they are read, bounded, and safe in a crash."""

import os
from functools import cache
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from nacl.signing import SigningKey

from cluster.features.channels.process import book_files
from cluster.features.channels.process.book_files import BookFiles
from curve import SecretScalar
from lightning.book import Purpose, check_proven
from lightning.dealing import Book, deal, read_header
from lightning.group import Group
from lightning.values import Refusal

KEY = SecretScalar.from_bytes(b"\x07" * 32).point().to_bytes()
GROUP = Group("regtest", b"w" * 32, KEY, bytes(32), 2, 1, ())
DEALER = SigningKey(bytes(32))


@cache
def dealt(number=0):
    data = deal(
        "regtest", KEY, 9, bytes(DEALER.verify_key), lambda m: DEALER.sign(m).signature, bytes([number]) * 32
    )
    return read_header(data, "regtest", KEY), data


def upload(books, header, data, step=50_000):
    for offset in range(0, len(data), step):
        held = books.add_piece(GROUP, header, offset, data[offset : offset + step])
    return held


def files(directory):
    return sorted(path.suffix for path in directory.rglob("*.*"))


def flip(path, at):
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    path.write_bytes(data)


@pytest.mark.parametrize("step", [300, 33_024, 256 * 1024])
def test_a_stored_book_gives_the_locks_of_the_dealt_one_after_a_restart(tmp_path, step):
    header, data = dealt()
    assert upload(BookFiles(tmp_path / "books"), header, data, step) == len(data)
    books, whole = BookFiles(tmp_path / "books"), Book.read(data, "regtest", KEY)
    stored = books.book(GROUP, header.id)
    assert books.headers(GROUP) == [header] and books.headers(replace(GROUP, wallet_id=b"x" * 32)) == []
    for purpose in Purpose:
        for number in (0, 255, 256, 511, 1):
            assert stored.proven(purpose, number) == whole.proven(purpose, number)
            check_proven(header, KEY, purpose, stored.proven(purpose, number))
    assert stored.point(3) == whole.point(3)
    with pytest.raises(Refusal, match="no lock 512"):
        stored.lock(Purpose.SECRET, 512)
    assert not any(path.stat().st_mode & 0o077 for path in tmp_path.rglob("*"))


def test_a_repeated_or_early_piece_changes_nothing(tmp_path):
    (header, data), books = dealt(), BookFiles(tmp_path)
    assert [books.add_piece(GROUP, header, offset, data[offset:][:999]) for offset in (999, 0, 0, 1998)] == [
        0,
        999,
        999,
        999,
    ]
    assert books.book(GROUP, header.id) is None
    assert (
        books.add_piece(GROUP, header, 999, data[999:])
        == books.add_piece(GROUP, header, 0, b"x")
        == len(data)
    )
    with pytest.raises(Refusal, match="another book with this id"):
        books.add_piece(GROUP, replace(header, root=bytes(32)), 0, data)


def test_an_upload_that_a_crash_interrupts_starts_again(tmp_path):
    header, data = dealt()
    BookFiles(tmp_path).add_piece(GROUP, header, 0, data[:50_000])
    books = BookFiles(tmp_path)
    assert (books.add_piece(GROUP, header, 50_000, data[50_000:]), files(tmp_path)) == (0, [])
    assert upload(books, header, data) == len(data)


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda data: data[:-1] + bytes([data[-1] ^ 1]), "not those that its dealer signed"),
        (lambda data: data + b"\0", "more than its"),
        (lambda data: b"x" + data[1:], "not a book"),
        (lambda data: dealt(1)[1], "not the book that was announced"),
    ],
)
def test_a_wrong_file_is_refused_and_leaves_nothing(tmp_path, change, reason):
    (header, data), books = dealt(), BookFiles(tmp_path)
    with pytest.raises(Refusal, match=reason):
        upload(books, header, change(data))
    assert (books.headers(GROUP), files(tmp_path)) == ([], [])


@pytest.mark.parametrize("damage", [lambda path: flip(path, 1000), lambda path: path.unlink()])
def test_damage_to_a_book_in_use_is_found_and_a_new_upload_repairs_it(tmp_path, damage):
    (header, data), books = dealt(), BookFiles(tmp_path)
    upload(books, header, data)
    damage(*tmp_path.rglob("*.book"))
    with pytest.raises(Refusal, match="damaged"):
        books.book(GROUP, header.id).point(0)
    assert (books.book(GROUP, header.id), books.headers(GROUP)) == (None, [])
    upload(books, header, data)
    assert books.book(GROUP, header.id).point(0)


@pytest.mark.parametrize(
    "damage",
    [lambda path: flip(path, -1), lambda path: flip(path, 100), lambda path: os.truncate(path, 9999)],
)
def test_a_file_with_a_damaged_header_or_index_is_not_offered(tmp_path, damage):
    upload(BookFiles(tmp_path), *dealt())
    damage(*tmp_path.rglob("*.book"))
    assert BookFiles(tmp_path).headers(GROUP) == []


@pytest.mark.parametrize(("limit", "value"), [("MAX_FILES", 1), ("MAX_BYTES", 200_000)])
def test_books_are_bounded_and_a_deleted_one_makes_room(tmp_path, monkeypatch, limit, value):
    monkeypatch.setattr(book_files, limit, value)
    books = BookFiles(tmp_path)
    upload(books, *dealt())
    with pytest.raises(Refusal, match="at most"):
        upload(books, *dealt(1))
    for _ in range(2):
        books.delete(GROUP, dealt()[0].id)
    upload(books, *dealt(1))
    assert (books.headers(GROUP), files(tmp_path)) == ([dealt(1)[0]], [".book"])


def test_unfinished_uploads_are_bounded(tmp_path):
    (header, data), books = dealt(), BookFiles(tmp_path)
    for number in range(10):
        books.add_piece(GROUP, replace(header, id=bytes([number]) * 32), 0, data[:100])
    assert files(tmp_path) == [".part"] * book_files.MAX_UPLOADS


def test_a_full_or_unusable_disk_is_a_refusal(tmp_path, monkeypatch):
    (tmp_path / "file").touch()
    with pytest.raises(Refusal, match="cannot store"):
        upload(BookFiles(tmp_path / "file"), *dealt())
    monkeypatch.setattr("shutil.disk_usage", lambda path: SimpleNamespace(free=book_files.SPARE_BYTES))
    with pytest.raises(Refusal, match="too full"):
        upload(BookFiles(tmp_path), *dealt())
