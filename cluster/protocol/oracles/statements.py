"""Signs and verifies coin statements, and finds what k of them agree on.

Each query has a random challenge, and a statement's age counts from that query, so no oracle's clock matters. Of m
oracles, k liars can deceive a node, and m-k+1 silent ones can stop it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from hashlib import sha256

from msgspec import msgpack

from cluster.protocol.messages.oracles import CoinsAnswer, CoinStatement, StatedCoin
from cluster.protocol.oracles.freshness import WINDOW_MS
from curve import SecretScalar, schnorr_sign, schnorr_verify, tagged_hash


@dataclass(frozen=True, slots=True)
class Agreed:
    """What k oracles said about a wallet. Each number is one that k of them reached, so fewer cannot raise it.

    Fewer can lower it. So unless k state the same balance, it `is_lower_bound`, and cannot trigger a freeze.
    """

    keys: frozenset[bytes]
    tip_height: int
    tip_s: int
    sixth_s: int
    balance_sats: int
    coins: tuple[StatedCoin, ...]
    is_lower_bound: bool


def sign_statement(secret: SecretScalar, statement: CoinStatement, aux_rand: bytes) -> bytes:
    """Return the oracle's signature of a statement."""
    return schnorr_sign(secret, _digest(statement), aux_rand)


def is_authentic(answer: CoinsAnswer, network: str, wallet_id: bytes, challenge: bytes) -> bool:
    """Return True if the oracle `answer.key` signed the statement, for this wallet and challenge."""
    statement = answer.statement
    return (statement.network, statement.wallet_id, statement.challenge) == (
        network,
        wallet_id,
        challenge,
    ) and schnorr_verify(answer.key, _digest(statement), answer.signature)


def agreement(answers: Iterable[CoinsAnswer], need: int) -> Agreed | None:
    """Return what `need` different oracles agree on: every coin, with tips at most one block apart.

    The answers must be authentic, and from oracles that the profile names.
    """
    by_coins: dict[tuple[StatedCoin, ...], dict[bytes, CoinStatement]] = defaultdict(dict)
    for answer in answers:
        by_coins[answer.statement.coins][answer.key] = answer.statement
    for coins, group in by_coins.items():
        for height in sorted({statement.tip_height for statement in group.values()}, reverse=True):
            near = {key: said for key, said in group.items() if 0 <= said.tip_height - height <= 1}
            if len(near) >= need:
                return _lowest(near.keys(), list(near.values()), need, coins)
    return None


def backend_tag(host: str) -> bytes:
    """Return the tag by which oracles behind the chain backend at `host` can be told to share it."""
    return sha256(b"assent/oracle/backend" + host.lower().encode()).digest()[:8]


def _lowest(
    keys: Collection[bytes], statements: Sequence[CoinStatement], need: int, coins: tuple[StatedCoin, ...]
) -> Agreed:
    def reached(values: Iterable[int]) -> int:
        return sorted(values, reverse=True)[need - 1]

    tip_s = reached(said.tip_s for said in statements)
    balance_sats = reached(said.balance_sats for said in statements)
    # An old tip lowers the balance too, since long-confirmed spends then count as unconfirmed.
    alike = [
        s for s in statements if s.balance_sats == balance_sats and (s.tip_s - tip_s) * 1000 <= WINDOW_MS
    ]
    return Agreed(
        frozenset(keys),
        reached(said.tip_height for said in statements),
        tip_s,
        reached(said.sixth_s for said in statements),
        balance_sats,
        coins,
        is_lower_bound=len(alike) < need,
    )


def _digest(statement: CoinStatement) -> bytes:
    return tagged_hash("assent/oracle/coins", msgpack.encode(statement))
