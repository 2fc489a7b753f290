"""Messages between nodes and UTXO oracles, which a coordinator routes.

A query and its answer each travel twice, to the coordinator and from it. Only the oracle's signature inside an
answer is trusted. Hashes are in internal byte order.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Bytes64, Code, Count

MAX_ORACLES = 16
"""The most oracles in one profile or query."""

MAX_STATED_COINS = 4_000
"""The most coins in one statement."""

MAX_ATTESTED = 144
"""The most blocks whose attestations one query asks for."""

U32 = Annotated[int, Meta(ge=0, le=2**32 - 1)]
_Sats = Annotated[int, Meta(ge=0, le=21 * 10**14)]
_Keys = Annotated[tuple[Bytes32, ...], Meta(min_length=1, max_length=MAX_ORACLES)]
_Backends = Annotated[tuple[Annotated[bytes, Meta(min_length=8, max_length=8)], ...], Meta(max_length=8)]


class OracleOffer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's periodic notice to a coordinator that it answers queries for the oracle key `key`."""

    key: Bytes32


class CoinsQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A query to the oracles with `keys` about `coins` (txid and index) of the wallet in the header.

    `asker` is the identity key of the party that gets the answers.
    """

    asker: Bytes32
    keys: _Keys
    challenge: Bytes32
    coins: Annotated[tuple[tuple[Bytes32, U32], ...], Meta(max_length=MAX_STATED_COINS)]


class Unspent(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A confirmed and unspent coin, with the height and timestamp of its block."""

    amount_sats: _Sats
    script: Annotated[bytes, Meta(max_length=64)]
    height: Count
    time_s: U32


class StatedCoin(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An outpoint that was asked about. `unspent` is None unless it is the wallet's, confirmed and unspent.

    `is_spent` is True if a recent block spent it. A coin that is neither may be unconfirmed, or may not exist.
    """

    txid: Bytes32
    vout: U32
    unspent: Unspent | None
    is_spent: bool


class CoinStatement(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What an oracle says about a wallet. `sixth_s` is the timestamp of the sixth newest block, or 0."""

    network: Code
    wallet_id: Bytes32
    challenge: Bytes32
    tip_height: Count
    tip_hash: Bytes32
    tip_s: U32
    sixth_s: U32
    balance_sats: _Sats
    coins: Annotated[tuple[StatedCoin, ...], Meta(max_length=MAX_STATED_COINS)]


class CoinsAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coin statement with the BIP 340 signature of the oracle `key`.

    `backends` has an unsigned tag for each of the oracle's chain backends, so that owners can notice a shared one.
    """

    asker: Bytes32
    key: Bytes32
    statement: CoinStatement
    signature: Bytes64
    backends: _Backends


class BundledStatements(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Answers for an air-gapped signer that agree on `coins`. Their statements' own lists of coins are left empty."""

    coins: Annotated[tuple[StatedCoin, ...], Meta(max_length=MAX_STATED_COINS)]
    answers: Annotated[tuple[CoinsAnswer, ...], Meta(min_length=1, max_length=MAX_ORACLES)]


class AttestationsQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A query to the oracles with `keys` for their tips, and for `count` blocks from height `first`."""

    asker: Bytes32
    keys: _Keys
    first: Count
    count: Annotated[int, Meta(ge=0, le=MAX_ATTESTED)]


class Attested(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A signed attestation in txoo's bytes, with the two hashes from which its filter header follows."""

    attestation: Annotated[bytes, Meta(min_length=140, max_length=140)]
    filter_hash: Bytes32
    previous_header: Bytes32


class AttestationsAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An oracle's newest attestation of its tip, and those of the queried blocks that it has, with time zero.

    `first`, the height of the oracle's first block, and `backends` are not signed.
    """

    asker: Bytes32
    key: Bytes32
    first: Count
    tip: Attested
    blocks: Annotated[tuple[Attested, ...], Meta(max_length=MAX_ATTESTED)]
    backends: _Backends
