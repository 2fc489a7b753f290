"""What the members of a channel wallet send each other about the chain.

The receiver trusts none of it. Queries for headers, proofs, blocks and attestations are those that a coordinator takes.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta
from msgspec.structs import astuple, replace

from cluster.protocol.messages.blocks import (
    BlockPiece,
    BlockQuery,
    ChainUnavailable,
    HeadersAnswer,
    HeadersQuery,
    ProofsAnswer,
    ProofsQuery,
    ProvenTx,
)
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery
from lightning.values import U32, Bytes32, Value

MAX_LISTED = 4_096
"""The most transactions that one member shows another."""

MAX_SHOWN_COINS = 64

_Txids = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_LISTED)]


class ChainOffer(Value, frozen=True):
    """A member's tip, or 0, and what it can be asked for.

    Any backend gives headers and branches, and all but Electrum give blocks. `oracle` is its key for attestations.
    """

    tip: U32 = 0
    has_backend: bool = False
    serves_blocks: bool = False
    oracle: Bytes32 | None = None


class BranchesQuery(Value, frozen=True):
    """A query for the mined transactions that claims depend on, except those that the asker has."""

    known: _Txids = ()


class ShownCoin(Value, frozen=True):
    """A coin of the wallet, at the address with this branch and index."""

    txid: Bytes32
    vout: U32
    branch: Annotated[int, Meta(ge=0, le=1)]
    index: Annotated[int, Meta(ge=0, lt=2**31)]


class BranchesAnswer(Value, frozen=True):
    """The txids of all those transactions, as many of them as fit, each with its height, and coins for fees."""

    listed: _Txids = ()
    transactions: Annotated[tuple[tuple[U32, ProvenTx], ...], Meta(max_length=MAX_LISTED)] = ()
    coins: Annotated[tuple[ShownCoin, ...], Meta(max_length=MAX_SHOWN_COINS)] = ()


class ChainTalk(Value, frozen=True, tag="chain"):
    """One offer, query or answer. An answer has the `session` of its query."""

    session: Annotated[bytes, Meta(max_length=32)] = b""
    offer: ChainOffer | None = None
    headers_query: HeadersQuery | None = None
    headers: HeadersAnswer | None = None
    proofs_query: ProofsQuery | None = None
    proofs: ProofsAnswer | None = None
    block_query: BlockQuery | None = None
    block: BlockPiece | None = None
    branches_query: BranchesQuery | None = None
    branches: BranchesAnswer | None = None
    attestations_query: AttestationsQuery | None = None
    attestations: AttestationsAnswer | None = None
    unavailable: ChainUnavailable | None = None

    @property
    def body(self) -> object:
        """The offer, query or answer, or None if there is none."""
        return next((value for value in astuple(self)[1:] if value is not None), None)


_FIELDS: dict[type, str] = {
    ChainOffer: "offer",
    HeadersQuery: "headers_query",
    HeadersAnswer: "headers",
    ProofsQuery: "proofs_query",
    ProofsAnswer: "proofs",
    BlockQuery: "block_query",
    BlockPiece: "block",
    BranchesQuery: "branches_query",
    BranchesAnswer: "branches",
    AttestationsQuery: "attestations_query",
    AttestationsAnswer: "attestations",
    ChainUnavailable: "unavailable",
}


def talk(body: object, session: bytes = b"") -> ChainTalk:
    """Wrap an offer, a query or an answer."""
    return replace(ChainTalk(session), **{_FIELDS[type(body)]: body})
