"""Deals a book, and reads its file.

The file is public: a magic line, the size of a preamble in two bytes, the preamble, and then the locks in the order of
the Merkle tree's leaves. A dealer knows every secret of a book while it deals, and must be honest for that long.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from itertools import product
from typing import Annotated

from msgspec import Meta

from curve import Point, SecretBytes, SecretScalar, tagged_hash
from curve.shachain import shachain_secrets
from frost.locks import LOCK_SIZE, holds_secret, make_lock
from lightning.book import (
    BOOK_TAG,
    MAX_BITS,
    MIN_BITS,
    BookHeader,
    Lock,
    ProvenLock,
    Purpose,
    check_header,
    dealer_message,
    leaf_hash,
    leaf_position,
    lock_label,
    node_hash,
)
from lightning.values import Bytes33, Refusal, Value, decode, encode

MAGIC = b"assent-book 1\n"
MAX_HEAD_SIZE = 512
"""`read_header` needs no more than this many bytes of a file."""

MAX_FILE_SIZE = MAX_HEAD_SIZE + (2 * LOCK_SIZE << MAX_BITS)

_PROGRESS_STEP = 256
_AGAIN = "copy it again from the dealer, or deal a new book"


class _Preamble(Value, frozen=True):
    network: Annotated[str, Meta(max_length=20, pattern=r"^[a-z0-9]+\Z")]
    key: Bytes33
    header: BookHeader


def deal(
    network: str,
    key: bytes,
    bits: int,
    dealer: bytes,
    sign: Callable[[bytes], bytes],
    entropy: bytes | bytearray,
    progress: Callable[[int, int], object] | None = None,
) -> bytes:
    """Deal a book for the wallet with the threshold key `key`, and return its file.

    Args:
        dealer: the dealer's Ed25519 identity key. `sign` returns its signature (64 bytes) of a message.
        entropy: at least 32 fresh random bytes. Every secret follows from them, so pass a bytearray: it is zeroed.
        progress: called now and then with the number of locks made, and their total.

    Raises:
        ValueError: an argument is invalid.
    """
    seed = SecretBytes(entropy)
    if isinstance(entropy, bytearray):
        entropy[:] = bytes(len(entropy))
    try:
        if not MIN_BITS <= bits <= MAX_BITS:
            raise ValueError(f"a book has {MIN_BITS} to {MAX_BITS} bits, not {bits}")
        if len(seed) < 32:
            raise ValueError("a book needs at least 32 random bytes")
        book_id = SecretScalar.derive("assent/channel/book/id", seed, encode((network, key, bits))).expose()
        locks = _make_locks(seed, key, book_id, bits, progress)
    finally:
        seed.wipe()
    root = _merkle_levels(key, book_id, bits, locks)[-1]
    header = BookHeader(book_id, bits, root, dealer, sign(dealer_message(network, key, book_id, bits, root)))
    try:
        check_header(header, network, key)
    except Refusal:
        raise ValueError("the signature of the book is not by the dealer's key") from None
    preamble = encode(_Preamble(network, key, header))
    return MAGIC + len(preamble).to_bytes(2) + preamble + locks


def _make_locks(
    seed: SecretBytes, key: bytes, book_id: bytes, bits: int, progress: Callable[[int, int], object] | None
) -> bytes:
    point, locks = Point.from_bytes(key), bytearray()
    places = product(Purpose, range(1 << bits))
    secrets = _secrets(seed, book_id, bits)
    try:
        for made, ((purpose, number), secret) in enumerate(zip(places, secrets, strict=True), start=1):
            label = lock_label(key, purpose, book_id, number)
            lock = make_lock(secret, point, label, tagged_hash("assent/channel/book/aux", label))
            # No lock is ever opened as a test, so a fault would show only when the channel needs this one.
            if not holds_secret(lock, secret, point, label):
                raise RuntimeError("a lock failed its own check, and no book was made: faulty hardware?")
            locks += lock
            if progress is not None and made % _PROGRESS_STEP == 0:
                progress(made, 2 << bits)
    finally:
        secrets.close()
    return bytes(locks)


def _secrets(seed: SecretBytes, book_id: bytes, bits: int) -> Generator[SecretScalar, None, None]:
    """Yield the secrets in the order of the book, and wipe each after its use."""
    secret = SecretScalar.derive("assent/channel/book/shachain", seed, book_id)
    try:
        yield from shachain_secrets(secret, bits)
        for number in range(1 << bits):
            secret.wipe()
            # Not a chain: an exit secret that gave an earlier one would complete a revoked commitment.
            secret = SecretScalar.derive("assent/channel/book/exit", seed, book_id, number.to_bytes(8))
            yield secret
    finally:
        secret.wipe()


def _merkle_levels(key: bytes, book_id: bytes, bits: int, locks: bytes) -> list[bytes]:
    """Return the concatenated hashes of each level of the Merkle tree, from the leaves to the root."""
    labels = (lock_label(key, purpose, book_id, n) for purpose, n in product(Purpose, range(1 << bits)))
    levels = [b"".join(map(leaf_hash, labels, _chunks(locks, LOCK_SIZE)))]
    while len(levels[-1]) > 32:
        levels.append(b"".join(map(node_hash, _chunks(levels[-1], 64))))
    return levels


def _chunks(data: bytes, size: int) -> Iterator[bytes]:
    return (data[start : start + size] for start in range(0, len(data), size))


def read_header(data: bytes, network: str, key: bytes) -> BookHeader:
    """Return the verified header from the start of a book's file. Raise Refusal as `Book.read` does."""
    return _read_head(data, network, key)[0]


def _read_head(data: bytes, network: str, key: bytes) -> tuple[BookHeader, int]:
    """Return the verified header, and the offset of the first lock."""
    if not data.startswith(MAGIC):
        reason = "the file is not a book that this release reads; make one with `assent channel deal`"
        raise Refusal(BOOK_TAG, reason)
    start = len(MAGIC) + 2
    end = start + int.from_bytes(data[len(MAGIC) : start])
    try:
        preamble = decode(data[start : min(end, MAX_HEAD_SIZE + 1)], _Preamble)
    except ValueError:
        raise Refusal(BOOK_TAG, f"the book's header is truncated or damaged; {_AGAIN}") from None
    if preamble.network != network:
        raise Refusal(
            BOOK_TAG, f"the book is for {preamble.network}, not {network}; deal one for this wallet"
        )
    if preamble.key != key:
        raise Refusal(BOOK_TAG, "the book was dealt for another wallet; deal one for this wallet")
    check_header(preamble.header, network, key)
    return preamble.header, end


class Book:
    """A verified book with its Merkle tree. It holds no secret."""

    __slots__ = ("_levels", "_locks", "header")

    def __init__(self, header: BookHeader, locks: bytes, levels: list[bytes]) -> None:
        """Wrap verified parts. Use `read` instead of calling this directly."""
        self.header, self._locks, self._levels = header, locks, levels

    @classmethod
    def read(cls, data: bytes, network: str, key: bytes) -> Book:
        """Parse a book's file, and verify its signature, size and root. Policy judges who the dealer is.

        Raises:
            Refusal: the file is no book, is truncated or damaged, or is for another wallet or network.
        """
        header, start = _read_head(data, network, key)
        size = start + (2 * LOCK_SIZE << header.bits)
        if len(data) != size:
            raise Refusal(BOOK_TAG, f"the book has {len(data):,} bytes instead of {size:,}; {_AGAIN}")
        locks = data[start:]
        levels = _merkle_levels(key, header.id, header.bits, locks)
        if levels[-1] != header.root:
            raise Refusal(BOOK_TAG, f"the book's locks are not those that its dealer signed; {_AGAIN}")
        return cls(header, locks, levels)

    def lock(self, purpose: Purpose, number: int) -> Lock:
        """Return a lock. Raise Refusal if the book has none with this number."""
        start = leaf_position(self.header.bits, purpose, number) * LOCK_SIZE
        return Lock(number, self._locks[start : start + LOCK_SIZE])

    def proven(self, purpose: Purpose, number: int) -> ProvenLock:
        """Return a lock with its Merkle branch. Raise Refusal if the book has none with this number."""
        position, branch = leaf_position(self.header.bits, purpose, number), []
        for height, level in enumerate(self._levels[:-1]):
            start = 32 * (position >> height ^ 1)
            branch.append(level[start : start + 32])
        return ProvenLock(self.lock(purpose, number), tuple(branch))

    def point(self, number: int) -> bytes:
        """Return the per-commitment point (33 bytes) of our commitment `number`. Raise Refusal if there is none."""
        return self.lock(Purpose.SECRET, number).data[:33]
