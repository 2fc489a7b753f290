# tier: ci
"""A dealt book opens to a shachain and to independent exit secrets, and a damaged or foreign file is refused."""

import hashlib

import pytest
from msgspec.structs import replace
from worlds.channel_signers import DEALER, deal_book, dealt
from worlds.nested import fresh, number, scalar

from curve import SecretScalar, shachain
from frost.locks import make_lock, opening, unlock
from lightning import dealing
from lightning.book import BOOK_TAG, Purpose, check_header, check_proven, leaf_hash, lock_label, node_hash
from lightning.dealing import MAGIC, MAX_HEAD_SIZE, Book, read_header
from lightning.values import Refusal

SIZE = 512


@pytest.fixture(scope="module")
def key():
    return dealt()[0][0].key.thresh_pk.to_bytes()


@pytest.fixture(scope="module")
def data():
    return dealt()[1]


@pytest.fixture(scope="module")
def book(data, key):
    return Book.read(data, "regtest", key)


@pytest.fixture(scope="module")
def opened(book, key):
    def secret(purpose, n):
        lock, label = book.lock(purpose, n).data, lock_label(key, purpose, book.header.id, n)
        return unlock(
            2, {share.signer_id: opening(share, lock, label) for share in dealt()[0][1:]}, lock, label
        )

    return {purpose: [secret(purpose, n) for n in range(SIZE)] for purpose in Purpose}


def derive(seed, bits, index):
    """BOLT 3's `derive_secret`."""
    for bit in reversed(range(bits)):
        if index >> bit & 1:
            flipped = bytearray(seed)
            flipped[bit // 8] ^= 1 << bit % 8
            seed = hashlib.sha256(flipped).digest()
    return seed


def refusal(call, *args):
    with pytest.raises(Refusal) as caught:
        call(*args)
    assert caught.value.tag == BOOK_TAG
    assert caught.value.reason.isprintable()
    return caught.value.reason


def test_the_secrets_pass_the_check_of_a_bolt_3_receiver(book, opened):
    assert derive(bytes(32), 48, 2**48 - 1).hex().startswith("02a40c85b6f28da08dfdbe0926c53fab")
    known = {}
    for commitment, secret in enumerate(opened[Purpose.SECRET]):
        assert SecretScalar.from_bytes(secret).point().to_bytes() == book.point(commitment)
        index = 2**48 - 1 - commitment
        zeros = (index & -index).bit_length() - 1
        for earlier_index, earlier in (known[bucket] for bucket in range(zeros)):
            assert derive(secret, zeros, earlier_index) == earlier
        known[zeros] = index, secret


def test_no_secret_of_a_book_leads_to_an_exit_secret_by_the_shachain(opened):
    exits, everything = set(opened[Purpose.EXIT]), opened[Purpose.SECRET] + opened[Purpose.EXIT]
    assert len(set(everything)) == 2 * SIZE
    assert not exits & {derive(secret, 9, 1 << bit) for secret in everything for bit in range(9)}


def test_the_file_holds_no_secret(data, opened):
    assert not any(secret in data for secrets in opened.values() for secret in secrets)


def test_every_lock_has_a_branch_to_the_root(book, key):
    for purpose in Purpose:
        for n in range(SIZE):
            check_proven(book.header, key, purpose, book.proven(purpose, n))


@pytest.mark.parametrize("n", [-1, SIZE, 2**63 - 1])
def test_a_book_has_no_lock_beyond_its_size(book, key, n):
    proven = book.proven(Purpose.EXIT, 0)
    refusal(book.proven, Purpose.SECRET, n)
    refusal(book.point, n)
    refusal(
        check_proven, book.header, key, Purpose.SECRET, replace(proven, lock=replace(proven.lock, number=n))
    )


def test_a_wrong_branch_is_refused(book, key):
    proven = book.proven(Purpose.EXIT, 5)
    for branch in ((), proven.branch[:-1], (*proven.branch, fresh()), (fresh(), *proven.branch[1:])):
        refusal(check_proven, book.header, key, Purpose.EXIT, replace(proven, branch=branch))


def test_an_invalid_lock_is_refused_even_under_the_root(book, key):
    proven = book.proven(Purpose.SECRET, 0)
    lock = replace(proven.lock, data=book.lock(Purpose.SECRET, 1).data)
    root = leaf_hash(lock_label(key, Purpose.SECRET, book.header.id, 0), lock.data)
    for sibling in proven.branch:
        root = node_hash(root + sibling)
    header = replace(book.header, root=root)
    assert "invalid" in refusal(check_proven, header, key, Purpose.SECRET, replace(proven, lock=lock))


def test_a_leaf_is_never_an_inner_node():
    left, right = fresh(), fresh()
    assert leaf_hash(left, right) != node_hash(left + right)


def test_the_dealers_signature_covers_every_field(book, key):
    header = book.header
    check_header(header, "regtest", key)
    assert header.dealer == bytes(DEALER.verify_key)
    changes = {"id": fresh(), "bits": 10, "root": fresh(), "dealer": fresh(), "signature": bytes(64)}
    for name, value in (*changes.items(), ("bits", 64), ("dealer", b"")):
        refusal(check_header, replace(header, **{name: value}), "regtest", key)
    refusal(check_header, header, "signet", key)
    refusal(check_header, header, "regtest", scalar(number()).point().to_bytes())


def test_a_foreign_file_is_refused_with_its_cause(data, key):
    assert "for regtest, not signet" in refusal(Book.read, data, "signet", key)
    assert "another wallet" in refusal(Book.read, data, "regtest", scalar(number()).point().to_bytes())
    for other in (b"", b"psbt\xff" + data, data.replace(MAGIC, b"assent-book 2\n")):
        assert "not a book" in refusal(Book.read, other, "regtest", key)


def test_a_truncated_or_extended_file_is_refused(data, key):
    for size in (*range(MAX_HEAD_SIZE), len(data) - 129, len(data) - 1):
        refusal(Book.read, data[:size], "regtest", key)
    assert "instead of" in refusal(Book.read, data + b"\0", "regtest", key)


def test_a_file_with_a_changed_byte_is_refused(data, key):
    head = len(data) - 2 * SIZE * 129
    for i in (*range(head + 1), len(data) // 2, len(data) - 1):
        refusal(Book.read, data[:i] + bytes([data[i] ^ 1]) + data[i + 1 :], "regtest", key)


def test_the_header_is_read_from_the_start_of_a_file(data, book, key):
    assert read_header(data[:MAX_HEAD_SIZE], "regtest", key) == book.header


def test_two_books_share_neither_id_nor_point(book, key):
    other = Book.read(dealt()[2], "regtest", key)
    points = {
        each.lock(purpose, n).data[:33] for each in (book, other) for purpose in Purpose for n in range(SIZE)
    }
    assert other.header.id != book.header.id
    assert len(points) == 4 * SIZE


@pytest.fixture
def handled(monkeypatch):
    """Every secret that the dealer locks."""
    secrets = []
    monkeypatch.setattr(
        dealing, "make_lock", lambda secret, *rest: secrets.append(secret) or make_lock(secret, *rest)
    )
    return secrets


def test_dealing_reports_progress_and_wipes_its_secrets(key, handled, monkeypatch):
    entropy, reports, digests = bytearray(fresh()), [], []

    class Recorded:
        def __init__(self, data):
            digests.append(hashlib.sha256(data).digest())

        def digest(self):
            return digests[-1]

    monkeypatch.setattr(shachain, "sha256", Recorded)
    deal_book(key, entropy, progress=lambda *report: reports.append(report))
    assert reports == [(256, 1024), (512, 1024), (768, 1024), (1024, 1024)]
    assert entropy == bytes(32)
    assert [secret.is_wiped for secret in handled] == [True] * 2 * SIZE
    assert digests == [bytes(32)] * (SIZE - 1)


def test_an_interrupted_dealer_wipes_its_secrets(key, handled):
    def interrupt(*_):
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        deal_book(key, progress=interrupt)
    assert [secret.is_wiped for secret in handled] == [True] * 256


def test_a_lock_that_would_not_open_stops_the_dealer(key, monkeypatch):
    monkeypatch.setattr(dealing, "make_lock", lambda secret, point, *rest: make_lock(secret, -point, *rest))
    with pytest.raises(RuntimeError):
        deal_book(key)


@pytest.mark.parametrize(
    "wrong", [{"bits": 8}, {"bits": 25}, {"entropy": b"short"}, {"sign": lambda _: bytes(64)}]
)
def test_dealing_refuses_invalid_arguments(key, wrong):
    with pytest.raises(ValueError):
        deal_book(key, **wrong)
