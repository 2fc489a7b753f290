"""Coin statements inside a bundle for an air-gapped signer.

Statements that agree on every coin share one message, which lists the coins once. It is wrapped in a
`POLICY_RELAY`, which an older signer skips and an older device still carries.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from cluster.protocol.messages.codec import Message, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import BundledStatements, CoinsAnswer, StatedCoin
from cluster.protocol.messages.policies import PolicyRelay


def grouped(answers: Iterable[CoinsAnswer]) -> list[BundledStatements]:
    """Return one message for each set of answers with the same coins, the largest set first."""
    groups: dict[tuple[StatedCoin, ...], list[CoinsAnswer]] = {}
    for answer in answers:
        bare = replace(answer, statement=replace(answer.statement, coins=()), backends=())
        groups.setdefault(answer.statement.coins, []).append(bare)
    bodies = (BundledStatements(coins, tuple(group)) for coins, group in groups.items())
    return sorted(bodies, key=lambda body: -len(body.answers))


def answers_in(wrappers: Iterable[Message]) -> Iterator[CoinsAnswer]:
    """Yield the unverified answers in a bundle's wrapped messages. Raise BadMessage if one is malformed."""
    for wrapper in wrappers:
        assert isinstance(wrapper.body, PolicyRelay)
        body = open_inner(wrapper.body.letter, Kind.BUNDLED_STATEMENTS).body
        assert isinstance(body, BundledStatements)
        for answer in body.answers:
            yield replace(answer, statement=replace(answer.statement, coins=body.coins))
