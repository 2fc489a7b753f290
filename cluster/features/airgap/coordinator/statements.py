"""Collects the oracles' coin statements for one export to an air-gapped signer."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, islice

from cluster.coordinator.signing.job import Job
from cluster.coordinator.signing.jobs import Jobs
from cluster.features.airgap.protocol.bundled_members import within_limit
from cluster.features.oracles.coordinator import OracleRouter
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import Header, Kind
from cluster.protocol.messages.oracles import (
    MAX_ORACLES,
    MAX_STATED_COINS,
    BundledStatements,
    CoinsAnswer,
    CoinsQuery,
)
from cluster.protocol.oracles.bundled import grouped
from cluster.protocol.oracles.statements import is_authentic
from cluster.protocol.requests.proof_requests import is_proof
from taproot.framing import Cursor

PATIENCE_MS = 3_000
"""How long an export waits for an oracle. One whose own view is not fresh never answers."""

MAX_EARLIER_COINS = 64
"""The most coins of earlier payments that are asked about. Each adds 38 bytes to the bundle once it is spent."""

_RECENT_MS = 21 * 86_400_000
"""A signer counts a payment for 14 days after it signed, which may be 7 days after the request."""

_Coin = tuple[bytes, int]


class StatementPoll:
    """One query to the oracles, and their answers.

    The challenge is the request id in every export, so only the session id tells an answer to this query from
    an older one.
    """

    def __init__(self, router: OracleRouter, jobs: Jobs, job: Job, signer: bytes, turn: Turn) -> None:
        """Ask the oracles that are online about the inputs of `job`, on behalf of `signer`."""
        self._job, self._session_id = job, turn.random()
        self._until_ms = turn.now.monotonic_ms + PATIENCE_MS
        self._awaited = dict(islice(router.online(turn).items(), MAX_ORACLES))
        self._offering = router.offering()
        self._answers: dict[bytes, CoinsAnswer] = {}
        self._senders: dict[bytes, bytes] = {}
        inputs = ((coin.outpoint.txid, coin.outpoint.vout) for coin in job.subject.spend.inputs)
        earlier = islice(_earlier_coins(jobs, job, signer, turn.now.wall_ms), MAX_EARLIER_COINS)
        self._coins = tuple(dict.fromkeys(chain(inputs, earlier)))[:MAX_STATED_COINS]
        for node, key in self._awaited.items():
            query = CoinsQuery(signer, (key,), job.request_id, self._coins)
            turn.send_about(job, Kind.COINS_QUERY, node, query, session_id=self._session_id)

    def receive(self, header: Header, answer: CoinsAnswer) -> None:
        """Keep a node's first answer to this query, if it is valid."""
        if header.session_id != self._session_id or self._awaited.pop(header.sender, None) != answer.key:
            return
        job, coins = self._job, tuple((coin.txid, coin.vout) for coin in answer.statement.coins)
        network = job.subject.wallet.charter.network
        if coins == self._coins and is_authentic(answer, network, job.wallet_id, job.request_id):
            self._answers[answer.key], self._senders[answer.key] = answer, header.sender

    def waits_until(self, monotonic_ms: int) -> int | None:
        """Return until when an answer is still awaited, or None."""
        return self._until_ms if self._awaited and monotonic_ms < self._until_ms else None

    def packed(self, signer: bytes, room: int) -> tuple[tuple[BundledStatements, ...], tuple[bytes, ...]]:
        """Return the groups of answers that fit into `room` bytes of a bundle, and `BundleReply.nodes`."""
        groups = within_limit(grouped(self._answers.values()), MAX_ORACLES, room)
        senders = (self._senders[answer.key] for group in groups for answer in group.answers)
        return groups, tuple(dict.fromkeys((signer, *senders, *self._offering)))


def _earlier_coins(jobs: Jobs, job: Job, signer: bytes, wall_ms: int) -> Iterator[_Coin]:
    """Yield the inputs of the wallet's recent payments, first of those that `signer` completed.

    The signer takes a payment that it signed for unconfirmed, and deducts it from the balance, unless the oracles
    say otherwise. It may also have signed one that other nodes completed.
    """
    index = job.subject.wallet.charter.participant(signer)
    finals = [
        trace.final
        for trace in reversed(jobs.ended.values())
        if trace.final is not None
        and trace.wallet_id == job.wallet_id
        and trace.made_at_ms > wall_ms - _RECENT_MS
    ]
    for final in sorted(finals, key=lambda final: index not in final.signers):
        if final.transaction and not is_proof(final.transaction):
            yield from _inputs(final.transaction)


def _inputs(transaction: bytes) -> Iterator[_Coin]:
    """Yield the outpoints of a signed transaction that this coordinator has verified."""
    cursor = Cursor(transaction, "signed transaction")
    cursor.take(6)  # the version, and SegWit's marker and flag
    for _ in range(cursor.compact_size()):
        yield cursor.take(32), cursor.number(4)
        cursor.sized()
        cursor.take(4)
