"""Stores the owners' refusals, and shows them to each other node when it connects, also after the request has ended.

A closed phone or an air-gapped signer cannot be asked for its verdict again. Each node has its own limit, so a
stolen one cannot displace another's refusals.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from cluster.coordinator.jobs import Jobs
from cluster.coordinator.presence import Presence
from cluster.protocol.machine.parts import Pace, Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.activity import Activity, ActivityEntry
from cluster.protocol.messages.codec import BadMessage, Message, stored_message
from cluster.protocol.messages.kinds import Decision, Header, Kind, Verdict
from cluster.protocol.records.log import Body
from cluster.protocol.records.precedents import KeptVerdictRecord
from cluster.protocol.requests.approvals import read_verdict
from cluster.protocol.requests.precedents import WARNS_MS
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.protocol.requests.votes import is_owners_refusal, is_policy_refusal, verdict_order
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

MAX_KEPT, MAX_REQUEST_BYTES = 16, 32 * 1024
"""How many of a node's latest refused transactions are kept (and as many proofs), and the longest request kept."""

MAX_STORED = 5
"""How many of a node's verdicts on one request are stored in one run, so that it cannot fill the disk."""

ROUND_MS, PER_ROUND = 250, 4
"""A node is sent at most 4 refusals in 250 ms, the newest first."""


@dataclass(frozen=True, slots=True)
class _Kept:
    record: KeptVerdictRecord
    header: Header
    verdict: Verdict
    is_proof: bool


class RefusalKeeper(Part):
    """Each node's latest refusals, by spend id."""

    pace = Pace.LATE

    def __init__(
        self,
        roster: Roster,
        presence: Presence,
        jobs: Jobs,
        wallets: Mapping[bytes, Wallet],
        air_gapped: Container[bytes],
    ) -> None:
        self._roster, self._presence, self._jobs = roster, presence, jobs
        self._wallets, self._air_gapped = wallets, air_gapped
        self._by_node: dict[bytes, dict[bytes, _Kept]] = {}
        self._unsent: dict[bytes, list[_Kept]] = {}
        self._next_round_ms = 0

    def note(self, message: Message, turn: Turn) -> None:
        """Store a node's message if it is a verdict that newly refuses a request, or takes a refusal back."""
        verdict, node, job = (
            message.body,
            message.header.sender,
            self._jobs.whole.get(message.header.request_id),
        )
        if not isinstance(verdict, Verdict) or job is None or verdict.spend_id != job.subject.spend_id:
            return
        if (count := job.kept_verdicts.get(node, 0)) >= MAX_STORED or not self._is_news(
            message.header, verdict
        ):
            return
        with suppress(BadMessage):
            read_verdict(message.signed, job.subject.wallet.charter, job.request_id, turn.now.wall_ms)
            job.kept_verdicts[node] = count + 1
            request = job.request if len(job.request.letter) <= MAX_REQUEST_BYTES else None
            turn.store(KeptVerdictRecord(turn.now.wall_ms, message.signed, request), job.wallet_id)
            self._show_new(self._by_node[node][verdict.spend_id], job.nodes)

    def _show_new(self, new: _Kept, nodes: tuple[bytes, ...]) -> None:
        current = list(self._all())
        for node in nodes:
            if self._concerns(new.header, node):
                self._unsent[node] = [new, *(kept for kept in self._unsent.get(node, ()) if kept in current)]

    def _is_news(self, header: Header, verdict: Verdict) -> bool:
        old = self._by_node.get(header.sender, {}).get(verdict.spend_id)
        if old is not None and verdict_order(verdict) <= verdict_order(old.verdict):
            return False
        was_refused = old is not None and old.verdict.decision is Decision.REFUSE
        is_repeat = was_refused and old is not None and old.header.request_id == header.request_id
        if verdict.decision is not Decision.REFUSE:
            return is_repeat or (was_refused and verdict.decision is Decision.APPROVE)
        is_kept = is_policy_refusal if header.sender in self._air_gapped else is_owners_refusal
        return is_kept(verdict) and not is_repeat

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Keep the verdict in a new or replayed record."""
        if isinstance(entry, KeptVerdictRecord):
            message = stored_message(entry.verdict)
            assert isinstance(message.body, Verdict)
            by_spend = self._by_node.setdefault(message.header.sender, {})
            by_spend.pop(message.body.spend_id, None)
            is_proof = entry.request is not None and carries_proof(stored_message(entry.request))
            by_spend[message.body.spend_id] = _Kept(entry, message.header, message.body, is_proof)
            alike = [spend_id for spend_id, kept in by_spend.items() if kept.is_proof == is_proof]
            if len(alike) > MAX_KEPT:
                del by_spend[alike[0]]

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a verdict that a newer one has displaced."""
        return not isinstance(entry, KeptVerdictRecord) or any(kept.record == entry for kept in self._all())

    def restore(self) -> None:
        """Give the requests their stored refusals after a restart."""
        for kept in self._all():
            job = self._jobs.whole.get(kept.header.request_id)
            if (
                job is not None
                and kept.verdict.decision is Decision.REFUSE
                and kept.header.sender in job.nodes
            ):
                job.verdicts.setdefault(kept.header.sender, (kept.verdict, kept.record.verdict))

    def show_to(self, node: bytes) -> None:
        """Schedule the other nodes' refusals for a node that may have missed some."""
        others = [kept for kept in self._all() if self._concerns(kept.header, node)]
        if others:
            self._unsent[node] = sorted(others, key=lambda kept: -kept.record.at_ms)

    def has_backlog(self, node: bytes) -> bool:
        """Return True if refusals are scheduled for a node."""
        return node in self._unsent

    def tick(self, turn: Turn) -> int | None:
        """Send the online nodes what is scheduled for them. Return the next wake-up time."""
        now_ms, presence = turn.now.monotonic_ms, self._presence
        ready = [node for node in self._unsent if presence.serves(node, now_ms) and presence.hello(node)]
        if ready and now_ms >= self._next_round_ms:
            self._next_round_ms = now_ms + ROUND_MS
            for node in ready:
                self._send(node, turn)
        return self._next_round_ms if ready else None

    def _send(self, node: bytes, turn: Turn) -> None:
        recent = [kept for kept in self._unsent.pop(node) if kept.record.at_ms > turn.now.wall_ms - WARNS_MS]
        for kept in recent[:PER_ROUND]:
            entry = ActivityEntry(
                kept.header.request_id, kept.record.request, (kept.record.verdict,), (), None
            )
            turn.send_about(kept.header, Kind.ACTIVITY, node, Activity((entry,), more=False))
        if rest := recent[PER_ROUND:]:
            self._unsent[node] = rest

    def _concerns(self, header: Header, node: bytes) -> bool:
        wallet = self._wallets.get(header.wallet_id)
        return node != header.sender and wallet is not None and wallet.charter.participant(node) is not None

    def _all(self) -> Iterator[_Kept]:
        for node in self._roster.nodes:
            yield from self._by_node.get(node.identity, {}).values()
