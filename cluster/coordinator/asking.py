"""Whom the coordinator asks first: the nodes that signed last, while they agree at once; else everybody.

A node that is not asked saves its judgement, its nonces and their letters until the payment is made; then it hears of
it. Whatever somebody must say yes to, or may object to while it waits, goes to all: one verdict that is no approval
is enough. So it does after a quorum that failed, in the first request of each life, and when the whole takes too long:
a second, or where payments take longer, three times as long as the last. Machines that are busy would get more to do.
"""

from __future__ import annotations

from cluster.coordinator.choice import Choice
from cluster.coordinator.job import Job, State, nodes_of
from cluster.coordinator.news import News
from cluster.coordinator.presence import Presence
from cluster.coordinator.signing_replies import SigningReplies
from cluster.machine.step import Now
from cluster.machine.turn import Turn
from cluster.messages.kinds import Decision, Final, Kind, Propose
from cluster.wallets.routes import Route
from cluster.wallets.wallet import Wallet

PATIENCE_MS = 1_000
"""How long those who were asked first have at least for the whole signature before the others are asked too."""

MOST_PATIENCE_MS = 5_000


class Asking:
    """For each wallet, and each way to spend it, who signed last."""

    def __init__(self, presence: Presence, choice: Choice, voice: SigningReplies) -> None:
        self._presence = presence
        self._choice = choice
        self._voice = voice
        self._signed: dict[tuple[bytes, str], tuple[bytes, ...]] = {}
        self._patience_ms = PATIENCE_MS
        self.news = News(voice)

    def first(self, wallet: Wallet, route: Route, now: Now) -> tuple[bytes, ...]:
        """Who is asked at once."""
        last = self._signed.get((wallet.wallet_id, route.name))
        if last is None or not all(self._presence.serves(node, now.monotonic_ms) for node in last):
            return nodes_of(wallet, route)
        return last

    def go_on(self, job: Job, turn: Turn) -> None:
        """Something was heard, or time has passed: ask the others as soon as those who were asked do not agree."""
        if job.state != State.OPEN:
            return
        if not self._agree(job, turn.now):
            self._signed.pop(_key(job), None)
            self.news.before_asking(job.spared, turn)
            for node in sorted(job.spared):
                self._voice.resend(Kind.PROPOSE, node, Propose(job.request), job, turn)
            job.spared = frozenset()

    def due_ms(self, job: Job) -> int:
        """When the others are asked too (on the monotonic clock)."""
        return job.begun_at_ms + self._patience_ms

    def ended(self, job: Job, final: Final, turn: Turn) -> None:
        """A request has its transaction: all nodes hear of it, and those who signed are asked first the next time."""
        agreed = self._agree(job, turn.now)
        if agreed:  # nobody was waited for
            took_ms = turn.now.monotonic_ms - job.begun_at_ms
            self._patience_ms = min(max(PATIENCE_MS, 3 * took_ms), MOST_PATIENCE_MS)
        signers = tuple(
            member.identity
            for i, member in enumerate(job.subject.wallet.charter.members)
            if i in final.signers and i in job.subject.route.nodes
        )
        quorums = job.subject.quorums
        is_preferred = quorums is None or frozenset(final.signers) == quorums[0]
        if is_preferred and agreed and set(signers) <= job.verdicts.keys():
            self._signed[_key(job)] = signers
        else:
            self._signed.pop(_key(job), None)
        self.news.ended(job, final, turn)

    def _agree(self, job: Job, now: Now) -> bool:
        """Whether all who were asked approved, or may yet, and are enough."""
        if job.culprits or job.stalled or job.losses or job.doubts:
            return False
        asked = [node for node in job.nodes if node not in job.spared]
        if any(verdict.decision is not Decision.APPROVE for verdict, _ in job.verdicts.values()):
            return False
        if job.spared and now.monotonic_ms >= self.due_ms(job):
            return False
        if any(node not in job.verdicts for node in asked):
            return True
        return self._choice.quorum(job, asked, now) is not None


def _key(job: Job) -> tuple[bytes, str]:
    return job.subject.wallet.wallet_id, job.subject.route.name
