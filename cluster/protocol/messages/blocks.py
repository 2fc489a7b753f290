"""Messages by which a node fetches headers, block proofs and blocks from a coordinator.

The node trusts nothing in them. An answer has the session id of its query. Hashes are in internal byte order.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Count

MAX_HEADERS = 500
"""The most headers in one answer."""

MAX_PROOFS = 144
"""The most block proofs in one answer."""

MAX_PROOFS_BYTES = 256 * 1024
"""The most that the encoded proofs of one answer may take. A block whose proof is larger is sent whole."""

MAX_PROVEN_TXS = 2_000
"""The most transactions in one proof."""

MAX_ADDRESSES = 200_000
"""The most addresses on each of a wallet's two branches that proofs cover."""

MAX_TAGGED_COINS = 32_000
"""The most coins that a query names. The spend of any other coin makes the node fetch the whole block."""

COIN_TAG_BYTES = 8

PIECE_BYTES, MAX_PIECES = 500_000, 8
"""A whole block is sent in pieces of this size. Only the last is shorter."""

_Addresses = Annotated[int, Meta(ge=0, le=MAX_ADDRESSES)]


class HeadersQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A query for the headers after the first block of `locator` (height and hash) that is in the best chain."""

    locator: Annotated[tuple[tuple[Count, Bytes32], ...], Meta(min_length=1, max_length=64)]


class HeadersAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Consecutive block headers. Fewer than 500 mean that the coordinator has no more."""

    headers: Annotated[
        tuple[Annotated[bytes, Meta(min_length=80, max_length=80)], ...], Meta(max_length=MAX_HEADERS)
    ]


class ProofsQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A query for the proofs of `count` blocks from height `first`, for the wallet in the header.

    `addresses` is the number of receive and of change addresses to look for. `coins` has 8 bytes for each unspent
    coin: the first 6 of its txid, and the low 2 of its index.
    """

    first: Count
    count: Annotated[int, Meta(ge=1, le=MAX_PROOFS)]
    addresses: tuple[_Addresses, _Addresses]
    coins: Annotated[bytes, Meta(max_length=MAX_TAGGED_COINS * COIN_TAG_BYTES)]


class ProvenTx(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A transaction without witnesses, with its index in the block and its merkle branch."""

    raw: Annotated[bytes, Meta(max_length=MAX_PROOFS_BYTES)]
    index: Count
    branch: Annotated[tuple[Bytes32, ...], Meta(max_length=15)]


class BlockProof(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A block's header, the filter of the outpoints that it spends, and a wallet's transactions in block order."""

    header: Annotated[bytes, Meta(min_length=80, max_length=80)]
    spend_filter: Annotated[bytes, Meta(max_length=66 * 1024)]
    transactions: Annotated[tuple[ProvenTx, ...], Meta(max_length=MAX_PROVEN_TXS)]


class ProofsAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The proofs of the first blocks that were asked for. If there is none, the first block must be fetched whole."""

    proofs: Annotated[tuple[BlockProof, ...], Meta(max_length=MAX_PROOFS)]


class BlockQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A query for one piece of the block at `height`, with its witnesses."""

    height: Count
    piece: Annotated[int, Meta(ge=0, lt=MAX_PIECES)]


class BlockPiece(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A piece of a block. The last piece has fewer than 500,000 bytes, or is the eighth."""

    data: Annotated[bytes, Meta(max_length=PIECE_BYTES)]


class ChainUnavailable(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The reason why a coordinator cannot answer a query for headers, proofs or a block."""

    reason: Annotated[str, Meta(max_length=200)]


ChainQuery = HeadersQuery | ProofsQuery | BlockQuery
ChainAnswer = HeadersAnswer | ProofsAnswer | BlockPiece | ChainUnavailable
