"""A book: the locked per-commitment secrets and exit secrets of one channel, under a dealer's signature."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated

from msgspec import Meta
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from curve import tagged_hash
from frost.locks import check_lock
from lightning.values import U63, Bytes32, Bytes64, LockBytes, Refusal, Value, encode

MIN_BITS, DEFAULT_BITS, MAX_BITS = 9, 16, 24
"""A book has 2**bits locks of each kind."""

MAX_SMALL_BITS = 18
"""The most that members allow unless their policies say more, and that a peer's channel takes unasked."""

BOOK_TAG = "policy-channel-book"
"""The tag of every refusal of a book, or of a lock that is not in its book."""


class Purpose(IntEnum):
    """What a lock hides. A book has all locks of the first purpose, then all of the second."""

    SECRET = 0
    """A per-commitment secret. The lock's number is that of the commitment."""
    EXIT = 1


class BookHeader(Value, frozen=True):
    """What a dealer signs, together with the network and the wallet's key. `dealer` is its Ed25519 identity key."""

    id: Bytes32
    bits: Annotated[int, Meta(ge=MIN_BITS, le=MAX_BITS)]
    root: Bytes32
    dealer: Bytes32
    signature: Bytes64


class Lock(Value, frozen=True):
    """A lock, with its number among those of its kind."""

    number: U63
    data: LockBytes


class ProvenLock(Value, frozen=True):
    """A lock with its Merkle branch."""

    lock: Lock
    branch: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_BITS + 1)]


def lock_label(key: bytes, purpose: Purpose, book_id: bytes, number: int) -> bytes:
    """Return the label of a lock to the wallet's threshold key `key`. Every field has a fixed length."""
    if len(key) != 33 or len(book_id) != 32:
        raise ValueError("a label needs a key of 33 bytes and a book id of 32")
    return key + bytes([purpose]) + book_id + number.to_bytes(8)


def dealer_message(network: str, key: bytes, book_id: bytes, bits: int, root: bytes) -> bytes:
    """Return what a dealer signs with its identity key."""
    return b"assent/channel/book/v1" + encode((network, key, book_id, bits, root))


def leaf_position(bits: int, purpose: Purpose, number: int) -> int:
    """Return the position of a lock among the leaves of the Merkle tree. Raise Refusal if the book has no such lock."""
    if not 0 <= number < 1 << bits:
        raise Refusal(BOOK_TAG, f"the book has {1 << bits} locks of each kind, and no lock {number}")
    return (purpose << bits) + number


def leaf_hash(label: bytes, lock: bytes) -> bytes:
    """Return the hash of a leaf of the Merkle tree."""
    return tagged_hash("assent/channel/book/leaf", label, lock)


def node_hash(children: bytes) -> bytes:
    """Return the hash of an inner node of the Merkle tree from those of its left and right child (64 bytes)."""
    return tagged_hash("assent/channel/book/node", children)


def check_header(header: BookHeader, network: str, key: bytes) -> None:
    """Raise Refusal unless the header's dealer signed it for this network and wallet. Policy judges the dealer."""
    if not MIN_BITS <= header.bits <= MAX_BITS:
        raise Refusal(BOOK_TAG, f"a book has {MIN_BITS} to {MAX_BITS} bits, not {header.bits}")
    message = dealer_message(network, key, header.id, header.bits, header.root)
    try:
        VerifyKey(header.dealer).verify(message, header.signature)
    except (BadSignatureError, ValueError):
        reason = "the book's dealer did not sign it for this wallet and network"
        raise Refusal(BOOK_TAG, reason, "deal a new book") from None


def check_proven(header: BookHeader, key: bytes, purpose: Purpose, proven: ProvenLock) -> None:
    """Raise Refusal unless the lock has this purpose and its number in the book, whose header has been checked."""
    number, lock = proven.lock.number, proven.lock.data
    position = leaf_position(header.bits, purpose, number)
    label = lock_label(key, purpose, header.id, number)
    node = leaf_hash(label, lock)
    for level, sibling in enumerate(proven.branch):
        node = node_hash(sibling + node if position >> level & 1 else node + sibling)
    name = f"{purpose.name.lower()} lock {number}"
    if len(proven.branch) != header.bits + 1 or node != header.root:
        raise Refusal(BOOK_TAG, f"{name} is not in the channel's book")
    try:
        check_lock(lock, label)
    except ValueError:
        raise Refusal(BOOK_TAG, f"{name} of the channel's book is invalid") from None
