"""Asks oracles for coin statements under fresh challenges, and keeps the newest ones that agree.

While answers differ, it waits a few seconds for the rest, or a liar could get a request refused by answering first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.oracles import MAX_STATED_COINS, CoinsAnswer, CoinsQuery
from cluster.protocol.oracles.statements import Agreed, agreement, is_authentic
from policy.judging import tags
from policy.judging.facts import ChainUnknown
from policy.profile.oracles import MAX_AGE_MS, OracleRule
from policy.profile.wording import duration
from taproot import OutPoint

RENEW_MS = 60_000
"""How often statements are renewed."""

RETRY_MS = 5_000
"""How long the first attempt may take. After each failure the wait doubles, up to `RENEW_MS`."""

SETTLE_MS, _SETTLE_RETRY_MS = 15_000, 2_000
"""Oracles see a new block some seconds apart, so answers that differ are asked for again, often and for this long."""


def elapsed_ms(since: Now, now: Now) -> int:
    """Return the time between two readings by whichever clock shows more, so that neither can hide an age."""
    awake_ms = now.monotonic_ms - since.monotonic_ms
    return max(now.wall_ms - since.wall_ms, awake_ms + now.asleep_ms - since.asleep_ms)


@dataclass(slots=True)
class _Round:
    query: CoinsQuery
    asked: Now
    answers: dict[bytes, CoinsAnswer] = field(default_factory=dict)


class Rounds:
    """The statements about one request, or about a wallet's balance alone."""

    def __init__(self, rule: OracleRule, network: str, wallet_id: bytes) -> None:
        self.rule, self._network, self._wallet_id = rule, network, wallet_id
        self._rounds: list[_Round] = []
        self._open_since: Now | None = None
        """When the oracles were first asked without agreeing since."""
        self._agreed: tuple[Agreed, Now] | None = None

    def is_due(self, now: Now) -> bool:
        """Return True if it is time to ask again."""
        if not self._rounds:
            return True
        last, wait_ms = self._rounds[-1].asked, RENEW_MS
        # Asking again accepts what agrees so far, so in that case the other oracles get their full time.
        if self._is_settling(now) and agreement(self._rounds[-1].answers.values(), self.rule.need) is None:
            wait_ms = _SETTLE_RETRY_MS
        elif self._open_since is not None:
            wait_ms = min(RENEW_MS, RETRY_MS + elapsed_ms(self._open_since, last))
        return elapsed_ms(last, now) >= wait_ms

    def _answered(self) -> int:
        return max((len(round_.answers) for round_ in self._rounds), default=0)

    def _is_settling(self, now: Now) -> bool:
        since = self._open_since
        return since is not None and self._answered() >= self.rule.need and elapsed_ms(since, now) < SETTLE_MS

    def _has_slept(self, now: Now) -> bool:
        """Return True if no query was sent lately, as when the device was asleep."""
        return not self._rounds or elapsed_ms(self._rounds[-1].asked, now) > 2 * RENEW_MS

    def ask(self, asker: bytes, coins: Iterable[OutPoint], challenge: bytes, now: Now) -> CoinsQuery:
        """Begin a round, and return its query. Late answers to the round before it still count."""
        if self._has_slept(now) or self._open_since is None:
            self._rounds, self._open_since = [], now
        else:
            self._accept(self._rounds[-1])
        asked = tuple((coin.txid, coin.vout) for coin in dict.fromkeys(coins))[:MAX_STATED_COINS]
        query = CoinsQuery(asker, self.rule.keys, challenge, asked)
        self._rounds = [*self._rounds[-1:], _Round(query, now)]
        return query

    def receive(self, answer: CoinsAnswer) -> Now | None:
        """Take an answer, and return when it was asked for. Return None if it is a repeat, or not what was asked."""
        statement = answer.statement
        round_ = next((open_ for open_ in self._rounds if open_.query.challenge == statement.challenge), None)
        if (
            round_ is None
            or answer.key not in self.rule.keys
            or answer.key in round_.answers
            or tuple((coin.txid, coin.vout) for coin in statement.coins) != round_.query.coins
            or not is_authentic(answer, self._network, self._wallet_id, round_.query.challenge)
        ):
            return None
        round_.answers[answer.key] = answer
        # While answers differ, wait for the rest, or one liar could get a request refused by answering first.
        said = Counter(
            (each.statement.tip_height, each.statement.balance_sats) for each in round_.answers.values()
        )
        is_complete = len(round_.answers) == len(self.rule.oracles) or round_ is not self._rounds[-1]
        is_accepted = (is_complete or max(said.values()) >= self.rule.need) and self._accept(round_)
        if is_accepted and round_ is self._rounds[-1]:
            self._rounds, self._open_since = [round_], None
        return round_.asked

    def _accept(self, round_: _Round) -> bool:
        agreed = agreement(round_.answers.values(), self.rule.need)
        if agreed is not None:
            self._agreed = agreed, round_.asked
        return agreed is not None

    def view(self, now: Now) -> Agreed | ChainUnknown:
        """Return what the oracles agree on, or why nothing recent is known."""
        if self._agreed is not None and elapsed_ms(self._agreed[1], now) <= MAX_AGE_MS:
            return self._agreed[0]
        need, answered, since = self.rule.need, self._answered(), self._open_since
        if (
            since is None
            or self._has_slept(now)
            or elapsed_ms(since, now) < RETRY_MS
            or self._is_settling(now)
        ):
            return ChainUnknown(tags.CHAIN_QUORUM, "the oracles have not agreed yet", is_pending=True)
        if answered >= need:
            return ChainUnknown(
                tags.CHAIN_QUORUM, f"{answered} oracles answered, but no {need} of them agree"
            )
        if self._agreed is not None:
            text = f"the oracles' last statements are older than {duration(MAX_AGE_MS)}"
            return ChainUnknown(tags.CHAIN_FRESH, text)
        return ChainUnknown(tags.CHAIN_QUORUM, f"{answered} of the {need} needed oracles answered")
