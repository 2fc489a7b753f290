"""Shows who has answered a request, and lists for a client what the wallet's other clients are paying.

Everything shown is signed by its author, and the receiver verifies it.
"""

from __future__ import annotations

from cluster.coordinator.job import Job, State
from cluster.coordinator.jobs import Jobs
from cluster.coordinator.people import PeopleHandler
from cluster.coordinator.presence import Presence
from cluster.coordinator.refusals import RefusalKeeper
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.activity import MAX_ENTRIES, Activity, ActivityEntry, ActivityQuery
from cluster.protocol.messages.codec import Message, encode
from cluster.protocol.messages.kinds import KINDS, Kind, SignedMessage
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.log import Body
from cluster.protocol.requests.votes import is_owners_refusal
from cluster.protocol.roster.roster import Roster

PAGE_BYTES = KINDS[Kind.ACTIVITY].cap - 1_024
"""The most bytes of entries in one message, which leaves space for its header."""

MAX_SIGNED, MAX_SIGNED_BYTES = 256, 4 * 1024 * 1024
"""How many of a client's newest signed requests, and how many bytes of them, are kept for listing."""

MAX_QUERIES = 32
"""The most queries that are answered for one client in a second."""

ROUND_MS, PER_ROUND = 250, 16
"""New votes are sent after 250 ms, by when most requests are signed, and for at most 16 requests per receiver."""

VERDICTS_PER_HELLO = 128
"""How many verdicts a node is shown between two of its greetings, apart from those on rescues and refused requests.

Votes get no answer, so the greetings set the pace: a node that is too busy to greet is sent no more.
"""

MISSED_HELLO_MS = 7_500
"""A node whose greetings are this far apart has missed one, and so may have missed votes too."""

_VOTING_KINDS = frozenset({Kind.VERDICT, Kind.PERSON_SAYS, Kind.HELD_WORD})


class ActivityHandler:
    """The part of the coordinator that sends `Activity` messages to nodes and clients."""

    def __init__(
        self, roster: Roster, presence: Presence, jobs: Jobs, people: PeopleHandler, refusals: RefusalKeeper
    ) -> None:
        self._refusals = refusals
        self._has_several_clients = roster.has_had_several_clients
        self._presence = presence
        self._jobs = jobs
        self._people = people
        self._signed: dict[bytes, dict[bytes, SignedMessage]] = {}
        self._queries: dict[bytes, tuple[int, int]] = {}
        self._unsent: dict[bytes, dict[bytes, None]] = {}
        self._hello_at_ms: dict[bytes, int] = {}
        self._shown: dict[bytes, int] = {}
        self._due_ms: int | None = None

    # The list of requests.

    def apply(self, entry: Body) -> None:
        """Keep the request that a new or replayed record completes. Call this before `Jobs.apply` discards it."""
        if not isinstance(entry, FinalRecord) or not self._has_several_clients:
            return
        item = self._jobs.whole.get(entry.request_id) or self._jobs.unread.get(entry.request_id)
        if item is not None and item.request is not None:
            kept = self._signed.setdefault(item.client, {})
            kept[entry.request_id] = item.request
            while (
                len(kept) > MAX_SIGNED
                or sum(len(signed.letter) for signed in kept.values()) > MAX_SIGNED_BYTES
            ):
                del kept[next(iter(kept))]

    def carry(self, message: Message, turn: Turn) -> None:
        """Answer a client's query with one page of the other clients' open and recently signed requests."""
        query, header = message.body, message.header
        assert isinstance(query, ActivityQuery)
        if not self._may_ask(header.sender, turn.now.monotonic_ms):
            return
        ids = sorted(i for i in self._listed(header.wallet_id, header.sender) if i > query.after)
        page, size, more = list[ActivityEntry](), 0, False
        for entry in map(self._entry, ids):
            entry_size = len(encode(entry))
            if entry_size > PAGE_BYTES:
                continue
            more = len(page) == MAX_ENTRIES or size + entry_size > PAGE_BYTES
            if more:
                break
            page.append(entry)
            size += entry_size
        turn.reply(message, Kind.ACTIVITY, Activity(tuple(page), more))

    def _may_ask(self, client: bytes, now_ms: int) -> bool:
        second, count = self._queries.get(client, (0, 0))
        count = count + 1 if second == now_ms // 1_000 else 1
        self._queries[client] = now_ms // 1_000, count
        return count <= MAX_QUERIES

    def _listed(self, wallet_id: bytes, asker: bytes) -> list[bytes]:
        jobs = self._jobs
        unsigned = [job for job in jobs.whole.values() if job.state in {State.OPEN, State.COSIGNING}]
        signed = [jobs.ended[i] for kept in self._signed.values() for i in kept if i in jobs.ended]
        return [
            item.request_id
            for items in (unsigned, signed)
            for item in items
            if item.wallet_id == wallet_id and item.client != asker and not item.withdrawn
        ]

    def _entry(self, request_id: bytes) -> ActivityEntry:
        job = self._jobs.whole.get(request_id)
        if job is not None:
            return self._people.votes(job, job.request)
        trace = self._jobs.ended[request_id]
        return ActivityEntry(request_id, self._signed[trace.client][request_id], (), (), trace.final)

    # Votes.

    def observe(self, message: Message, turn: Turn) -> None:
        """Schedule the sending of votes if `message` may have changed them, or shows that a node has missed some."""
        header, now_ms = message.header, turn.now.monotonic_ms
        if header.kind in _VOTING_KINDS and (job := self._jobs.whole.get(header.request_id)):
            has_replies = header.kind is not Kind.VERDICT  # a client gets the verdicts with its status
            self._schedule(job, (*job.nodes, job.client) if has_replies else job.nodes, now_ms)
        elif header.kind is Kind.HELLO:
            self._shown.pop(header.sender, None)
        elif header.kind is Kind.HEARTBEAT:  # only nodes send these, one with each greeting
            if now_ms - self._hello_at_ms.get(header.sender, -MISSED_HELLO_MS) >= MISSED_HELLO_MS:
                self._refusals.show_to(header.sender)
                for job in self._jobs.open():
                    self._schedule(job, (header.sender,) if header.sender in job.nodes else (), now_ms)
            self._hello_at_ms[header.sender] = now_ms

    def _schedule(self, job: Job, receivers: tuple[bytes, ...], now_ms: int) -> None:
        for receiver in receivers:
            self._unsent.setdefault(receiver, {})[job.request_id] = None
        self._due_ms = self._due_ms or now_ms + ROUND_MS

    def tick(self, turn: Turn) -> int | None:
        """Send the changed votes on open requests to their nodes and clients. Return the next wake-up time."""
        now_ms = turn.now.monotonic_ms
        if self._due_ms is not None and now_ms >= self._due_ms:
            for receiver, request_ids in self._unsent.items():
                jobs = [
                    job for i in request_ids if (job := self._jobs.whole.get(i)) and job.state == State.OPEN
                ]
                waiting = jobs if self._presence.serves(receiver, now_ms) else []
                if len(waiting) > PER_ROUND:
                    waiting = [job for job in waiting if not _can_wait_for_verdict(job, receiver)]
                self._unsent[receiver] = dict.fromkeys(job.request_id for job in waiting)
                self._send_round(waiting, receiver, turn)
            self._due_ms = now_ms + ROUND_MS if any(self._unsent.values()) else None
        return self._due_ms

    def _send_round(self, jobs: list[Job], receiver: bytes, turn: Turn) -> None:
        """Send the votes on the urgent requests first, and then on the newest."""
        for job in sorted(jobs, key=lambda job: (not _is_urgent(job), -job.made_at_ms))[:PER_ROUND]:
            shown = self._shown.get(receiver, 0)
            if shown >= VERDICTS_PER_HELLO and receiver in job.nodes and not _is_urgent(job):
                return
            self._shown[receiver] = shown + max(1, len(job.verdicts))
            self._people.send_votes(job, receiver, turn)
            del self._unsent[receiver][job.request_id]


def _is_urgent(job: Job) -> bool:
    return job.is_urgent or any(is_owners_refusal(verdict) for verdict, _ in job.verdicts.values())


def _can_wait_for_verdict(job: Job, receiver: bytes) -> bool:
    """Return True if a node has yet to judge a request. Its verdict schedules the votes again."""
    return receiver in job.nodes and receiver not in job.verdicts and not _is_urgent(job)
