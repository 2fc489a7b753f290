"""Decides which nodes are sent a request first: the previous payment's signers if possible, otherwise all.

A node that is not asked saves the work of a policy check and nonces, and learns of the payment once it is
signed. The remaining nodes are asked after any verdict other than an approval, so that their owners can approve
or object. They are also asked after a failed session, for the first request after a restart, and after a
timeout. The timeout is three times the last payment's duration, but between 1 and 5 seconds, to avoid adding
load to busy machines.
"""

from __future__ import annotations

from cluster.coordinator.presence import Presence
from cluster.coordinator.signing.choice import QuorumSelector
from cluster.coordinator.signing.job import Job, State, nodes_of
from cluster.coordinator.signing.news import PaymentNotifier
from cluster.coordinator.signing.node_calls import NodeCalls
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import Decision, Final
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.wallet import Wallet

PATIENCE_MS = 1_000
"""The minimum time that the first nodes have to complete the signature before the others are asked."""

MAX_WAIT_MS = 5_000


class ProposalFanout:
    """Chooses which nodes get a signing request first. It tries the previous payment's signers before the others."""

    def __init__(
        self, presence: Presence, choice: QuorumSelector, calls: NodeCalls, news: PaymentNotifier
    ) -> None:
        self._presence = presence
        self._choice = choice
        self._calls = calls
        self._last_signers: dict[tuple[bytes, str], tuple[bytes, ...]] = {}
        self._patience_ms = PATIENCE_MS
        self._news = news

    def first(self, wallet: Wallet, route: Route, now: Now) -> tuple[bytes, ...]:
        """Return the nodes to ask for a signature first: the previous payment's signers if online, else all nodes."""
        last = self._last_signers.get((wallet.wallet_id, route.name))
        if last is None or not all(self._presence.serves(node, now.monotonic_ms) for node in last):
            return nodes_of(wallet, route)
        return last

    def go_on(self, job: Job, turn: Turn) -> None:
        """Propose the request to the remaining nodes if those asked first have not approved promptly."""
        if job.state != State.OPEN:
            return
        if not self._agree(job, turn.now):
            self._last_signers.pop(_key(job), None)
            for node in sorted(job.spared):
                self._calls.propose_first(job, node, turn)
            job.spared = frozenset()

    def due_ms(self, job: Job) -> int:
        """Return the monotonic time at which to send the request to the nodes that were not asked at first."""
        return job.begun_at_ms + self._patience_ms

    def ended(self, job: Job, final: Final, turn: Turn) -> None:
        """Notify all nodes that a request is signed, and remember its signers so as to ask them first next time."""
        agreed = self._agree(job, turn.now)
        if agreed:  # only a request with no delays adjusts the timeout
            took_ms = turn.now.monotonic_ms - job.begun_at_ms
            self._patience_ms = min(max(PATIENCE_MS, 3 * took_ms), MAX_WAIT_MS)
        signers = tuple(
            member.identity
            for i, member in enumerate(job.subject.wallet.charter.members)
            if i in final.signers and i in job.subject.route.nodes
        )
        quorums = job.subject.quorums
        is_preferred = quorums is None or frozenset(final.signers) == quorums[0]
        is_preferred = is_preferred and self._choice.retiring(job).isdisjoint(signers)
        if is_preferred and agreed and set(signers) <= job.verdicts.keys():
            self._last_signers[_key(job)] = signers
        else:
            self._last_signers.pop(_key(job), None)
        self._news.ended(job, final, turn)

    def _agree(self, job: Job, now: Now) -> bool:
        """Return True if the nodes asked so far may be enough to sign the request. Any failure, timeout or
        verdict other than an approval makes this False.
        """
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
