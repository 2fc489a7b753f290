"""Coin statements inside a bundle for an air-gapped signer.

Statements that agree on every coin form one group, which lists the coins once.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from cluster.protocol.messages.oracles import BundledStatements, CoinsAnswer, StatedCoin


def grouped(answers: Iterable[CoinsAnswer]) -> list[BundledStatements]:
    """Return one group for each set of answers with the same coins, the largest set first."""
    groups: dict[tuple[StatedCoin, ...], list[CoinsAnswer]] = {}
    for answer in answers:
        bare = replace(answer, statement=replace(answer.statement, coins=()), backends=())
        groups.setdefault(answer.statement.coins, []).append(bare)
    bodies = (BundledStatements(coins, tuple(group)) for coins, group in groups.items())
    return sorted(bodies, key=lambda body: -len(body.answers))


def answers_in(groups: Iterable[BundledStatements]) -> Iterator[CoinsAnswer]:
    """Yield the unverified answers in a bundle's groups."""
    for group in groups:
        for answer in group.answers:
            yield replace(answer, statement=replace(answer.statement, coins=group.coins))
