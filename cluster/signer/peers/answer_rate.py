"""Rate limiting of replies to peers' queries, applied separately to each run (boot id) of a peer.

A coordinator can replay a peer's old queries, even from earlier runs, and a peer can ask endlessly. Neither
must use up the replies that an honest peer's current query needs.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.messages.codec import Message

LIVES_ANSWERED = 8
"""The most runs (boot ids) of one peer whose queries are answered within one rate-limit interval."""


@dataclass(frozen=True, slots=True)
class _Answer:
    """The attempt number of the last query answered for one peer process, and the monotonic time of the answer."""

    attempt: int
    monotonic_ms: int


class ReplyLimiter:
    """Decides which queries to answer, and which are replays or over the rate limit."""

    def __init__(self, every_ms: int) -> None:
        """Create a limiter that answers each run (boot id) of a peer at most once in `every_ms` milliseconds."""
        self._every_ms = every_ms
        self._answers: dict[bytes, dict[bytes, _Answer]] = {}

    def due(self, query: Message, attempt: int, now_ms: int) -> bool:
        """Return True if this query should be answered, and then count it as answered."""
        boot_id = query.header.boot_id
        by_boot = self._answers.setdefault(query.header.sender, {})  # ordered by time of the last answer
        answer = by_boot.get(boot_id)
        if answer is None:
            allowed = len(by_boot) < LIVES_ANSWERED or self._interval_passed(
                next(iter(by_boot.values())), now_ms
            )
        else:
            allowed = attempt > answer.attempt and self._interval_passed(answer, now_ms)
        if allowed:
            by_boot.pop(boot_id, None)
            by_boot[boot_id] = _Answer(attempt, now_ms)
            if len(by_boot) > LIVES_ANSWERED:
                del by_boot[next(iter(by_boot))]
        return allowed

    def _interval_passed(self, answer: _Answer, now_ms: int) -> bool:
        return now_ms - answer.monotonic_ms >= self._every_ms
