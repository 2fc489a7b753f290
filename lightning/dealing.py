"""Deals a book, and reads its file.

The file is public: a magic line, the size of a preamble in two bytes, the preamble, and then the locks in the order of
the Merkle tree's leaves. A dealer knows every secret of a book while it deals, and must be honest for that long.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from typing import Annotated

from msgspec import Meta

from curve import Point, SecretBytes, SecretScalar, tagged_hash
from curve.shachain import shachain_secret, shachain_secrets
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

BLOCK_BITS = 8
BLOCK_LOCKS = 1 << BLOCK_BITS
BLOCK_BYTES = BLOCK_LOCKS * LOCK_SIZE
"""A book is dealt, verified and read in blocks, each a subtree of its Merkle tree."""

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
    """Deal a book for the wallet with the threshold key `key`, and return its file, all in memory.

    Args:
        dealer: the dealer's Ed25519 identity key. `sign` returns its signature (64 bytes) of a message.
        entropy: at least 32 fresh random bytes. Every secret follows from them, so pass a bytearray: it is zeroed.
        progress: called now and then with the number of locks made, and their total.

    Raises:
        ValueError: an argument is invalid.
    """
    locks = bytearray()
    with closing(Dealing(network, key, bits, entropy)) as dealing:
        for number in range(dealing.blocks):
            locks += dealing.block(number)
            if progress is not None:
                progress(len(locks) // LOCK_SIZE, 2 << bits)
    root = lock_levels(key, dealing.book_id, bits, 0, bytes(locks))[-1]
    return dealing.head(root, dealer, sign) + locks


class Dealing:
    """The secrets of one book, until `close`. Blocks can be made in any order. `deal` has the arguments."""

    def __init__(self, network: str, key: bytes, bits: int, entropy: bytes | bytearray) -> None:
        self._seed = seed = SecretBytes(entropy)
        if isinstance(entropy, bytearray):
            entropy[:] = bytes(len(entropy))
        if len(seed) < 32 or not MIN_BITS <= bits <= MAX_BITS:
            self.close()
            raise ValueError(f"a book needs 32 random bytes and {MIN_BITS} to {MAX_BITS} bits")
        self._network, self._key, self._bits = network, key, bits
        self.book_id = SecretScalar.derive(
            "assent/channel/book/id", seed, encode((network, key, bits))
        ).expose()
        self.blocks = 2 << bits >> BLOCK_BITS

    def close(self) -> None:
        """Wipe the secrets."""
        self._seed.wipe()

    def block(self, number: int) -> bytes:
        """Return the locks of a block. Raise RuntimeError if one would not open."""
        point, locks, first = Point.from_bytes(self._key), bytearray(), number * BLOCK_LOCKS
        labels = _labels(self._key, self.book_id, self._bits, first, BLOCK_LOCKS)
        purpose, start = divmod(first, 1 << self._bits)
        with closing(self._exit_secrets(start) if purpose == Purpose.EXIT else self._chain(start)) as secrets:
            for label, secret in zip(labels, secrets, strict=True):
                lock = make_lock(secret, point, label, tagged_hash("assent/channel/book/aux", label))
                # No lock is ever opened as a test, so a fault would show only when the channel needs this one.
                if not holds_secret(lock, secret, point, label):
                    raise RuntimeError("a lock failed its own check, and no book was made: faulty hardware?")
                locks += lock
        return bytes(locks)

    def head(self, root: bytes, dealer: bytes, sign: Callable[[bytes], bytes]) -> bytes:
        """Return what precedes the locks in the file. This needs no secret of the book."""
        network, key, bits = self._network, self._key, self._bits
        signature = sign(dealer_message(network, key, self.book_id, bits, root))
        header = BookHeader(self.book_id, bits, root, dealer, signature)
        try:
            check_header(header, network, key)
        except Refusal:
            raise ValueError("the signature of the book is not by the dealer's key") from None
        return _head(network, key, header)

    def _chain(self, start: int) -> Generator[SecretScalar]:
        root = SecretScalar.derive("assent/channel/book/shachain", self._seed, self.book_id)
        last = shachain_secret(root, self._bits, start + BLOCK_LOCKS - 1)
        root.wipe()
        try:
            yield from shachain_secrets(last, BLOCK_BITS)
        finally:
            last.wipe()

    def _exit_secrets(self, start: int) -> Generator[SecretScalar]:
        for number in range(start, start + BLOCK_LOCKS):
            # Not a chain: an exit secret that gave an earlier one would complete a revoked commitment.
            secret = SecretScalar.derive(
                "assent/channel/book/exit", self._seed, self.book_id, number.to_bytes(8)
            )
            try:
                yield secret
            finally:
                secret.wipe()


def head_size(network: str, key: bytes, bits: int) -> int:
    """Return the offset of the first lock in such a book's file."""
    return len(_head(network, key, BookHeader(bytes(32), bits, bytes(32), bytes(32), bytes(64))))


def _head(network: str, key: bytes, header: BookHeader) -> bytes:
    preamble = encode(_Preamble(network, key, header))
    return MAGIC + len(preamble).to_bytes(2) + preamble


def lock_levels(key: bytes, book_id: bytes, bits: int, first: int, locks: bytes) -> list[bytes]:
    """Return the `merkle_levels` of the subtree with these locks, whose first leaf is at position `first`."""
    labels = _labels(key, book_id, bits, first, len(locks) // LOCK_SIZE)
    return merkle_levels(b"".join(map(leaf_hash, labels, _chunks(locks, LOCK_SIZE))))


def merkle_levels(hashes: bytes) -> list[bytes]:
    """Return the concatenated hashes of each level of a Merkle tree, from these to the root."""
    levels = [hashes]
    while len(levels[-1]) > 32:
        levels.append(b"".join(map(node_hash, _chunks(levels[-1], 64))))
    return levels


def merkle_branch(levels: list[bytes], position: int) -> tuple[bytes, ...]:
    """Return the siblings on the way from a leaf to the root."""
    starts = ((level, 32 * (position >> height ^ 1)) for height, level in enumerate(levels[:-1]))
    return tuple(level[start : start + 32] for level, start in starts)


def merkle_root(hashes: Iterable[bytes]) -> bytes:
    """Return the root above a power of two of hashes. This holds one hash for each level."""
    stack: list[bytes] = []
    for count, node in enumerate(hashes, start=1):
        stack.append(node)
        while len(stack) > count.bit_count():
            stack[-2:] = [node_hash(stack[-2] + stack[-1])]
    [root] = stack
    return root


def _labels(key: bytes, book_id: bytes, bits: int, first: int, count: int) -> Iterator[bytes]:
    places = (divmod(position, 1 << bits) for position in range(first, first + count))
    return (lock_label(key, Purpose(purpose), book_id, number) for purpose, number in places)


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
        raise Refusal(BOOK_TAG, "the book's header is truncated or damaged", f"{_AGAIN}") from None
    if preamble.network != network:
        raise Refusal(
            BOOK_TAG, f"the book is for {preamble.network}, not {network}", "deal one for this wallet"
        )
    if preamble.key != key:
        raise Refusal(BOOK_TAG, "the book was dealt for another wallet", "deal one for this wallet")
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
            raise Refusal(BOOK_TAG, f"the book has {len(data):,} bytes instead of {size:,}", f"{_AGAIN}")
        locks = data[start:]
        levels = lock_levels(key, header.id, header.bits, 0, locks)
        if levels[-1] != header.root:
            raise Refusal(BOOK_TAG, "the book's locks are not those that its dealer signed", f"{_AGAIN}")
        return cls(header, locks, levels)

    def lock(self, purpose: Purpose, number: int) -> Lock:
        """Return a lock. Raise Refusal if the book has none with this number."""
        start = leaf_position(self.header.bits, purpose, number) * LOCK_SIZE
        return Lock(number, self._locks[start : start + LOCK_SIZE])

    def proven(self, purpose: Purpose, number: int) -> ProvenLock:
        """Return a lock with its Merkle branch. Raise Refusal if the book has none with this number."""
        position = leaf_position(self.header.bits, purpose, number)
        return ProvenLock(self.lock(purpose, number), merkle_branch(self._levels, position))

    def point(self, number: int) -> bytes:
        """Return the per-commitment point (33 bytes) of our commitment `number`. Raise Refusal if there is none."""
        return self.lock(Purpose.SECRET, number).data[:33]
