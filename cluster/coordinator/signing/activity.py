"""Shows who has answered a request, and lists for a client a wallet's open and recently signed requests.

Everything shown is signed by its author, and the receiver verifies it.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.coordinator.presence import Presence
from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.jobs import Jobs
from cluster.coordinator.signing.people import PeopleHandler
from cluster.protocol.board.votes import is_owners_refusal
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message, encode
from cluster.protocol.messages.kinds import KINDS, Kind
from cluster.protocol.messages.spending.activity import MAX_ENTRIES, Activity, ActivityEntry, ActivityQuery
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.log import Body
from cluster.protocol.requests.payment_orders import is_order
from cluster.protocol.requests.recent import RecentlySigned, RecentRequest

PAGE_BYTES = KINDS[Kind.ACTIVITY].cap - 1_024
"""The most bytes of entries in one message, which leaves space for its header."""

OWN_ENTRIES = 16
"""The most entries in a page of a client's own requests."""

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

    def __init__(self, presence: Presence, jobs: Jobs, people: PeopleHandler) -> None:
        self._presence = presence
        self._jobs = jobs
        self._people = people
        self._signed = RecentlySigned()
        self._queries: dict[bytes, tuple[int, int]] = {}
        self._unsent: dict[bytes, dict[bytes, None]] = {}
        self._hello_at_ms: dict[bytes, int] = {}
        self._shown: dict[bytes, int] = {}
        self._due_ms: int | None = None

    # The list of requests.

    def apply(self, entry: Body) -> None:
        """Keep the request that a new or replayed record completes. Call this before `Jobs.apply` discards it."""
        if not isinstance(entry, FinalRecord):
            return
        item = self._jobs.whole.get(entry.request_id) or self._jobs.unread.get(entry.request_id)
        if item is not None and item.request is not None:
            signed = RecentRequest(entry.request_id, item.client, item.made_at_ms, item.request, entry)
            self._signed.add(item.wallet_id, signed)

    def carry(self, message: Message, turn: Turn) -> None:
        """Answer a client's query with one page of open and recently signed requests: the others', or its own."""
        query, header = message.body, message.header
        assert isinstance(query, ActivityQuery)
        if self._may_ask(header.sender, turn.now.monotonic_ms):
            page = self._own_page if query.own else self._others_page
            turn.reply(message, Kind.ACTIVITY, page(header.wallet_id, header.sender, query.after))

    def _may_ask(self, client: bytes, now_ms: int) -> bool:
        second, count = self._queries.get(client, (0, 0))
        count = count + 1 if second == now_ms // 1_000 else 1
        self._queries[client] = now_ms // 1_000, count
        return count <= MAX_QUERIES

    def _unsigned(self, wallet_id: bytes) -> list[Job]:
        jobs = (job for job in self._jobs.whole.values() if job.state in {State.OPEN, State.COSIGNING})
        payments = (job for job in jobs if job.subject.proof is None)
        return [job for job in payments if job.wallet_id == wallet_id and not job.withdrawn]

    def _others_page(self, wallet_id: bytes, asker: bytes, after: bytes) -> Activity:
        ended = self._jobs.ended
        signed = (item for item in self._signed.of(wallet_id) if item.request_id in ended)
        listed: list[Job | RecentRequest] = [item for item in signed if not ended[item.request_id].withdrawn]
        listed += self._unsigned(wallet_id)
        entries = (
            self._people.votes(item, item.request) if isinstance(item, Job) else item.entry()
            for item in sorted(listed, key=lambda item: item.request_id)
            if item.client != asker and item.request_id > after
        )
        return _page(entries, MAX_ENTRIES)

    def _own_page(self, wallet_id: bytes, asker: bytes, after: bytes) -> Activity:
        """Return the asker's on-chain requests that are older than `after`, newest first."""
        own = [item for item in self._signed.of(wallet_id) if item.client == asker]
        own += (
            RecentRequest(job.request_id, asker, job.made_at_ms, job.request)
            for job in self._unsigned(wallet_id)
            if job.client == asker and not is_order(job.subject.psbt)
        )
        own.sort(key=lambda item: (item.at_ms, item.request_id), reverse=True)
        times = {item.request_id: item.at_ms for item in own}
        first = list(times).index(after) + 1 if after in times else 0
        page = _page((item.entry() for item in own[first:]), OWN_ENTRIES)
        return replace(page, seen_ms=tuple(times[entry.request_id] for entry in page.entries))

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


def _page(entries: Iterable[ActivityEntry], most: int) -> Activity:
    page: list[ActivityEntry] = []
    size = 0
    for entry in entries:
        entry_size = len(encode(entry))
        if entry_size > PAGE_BYTES:
            continue
        if len(page) == most or size + entry_size > PAGE_BYTES:
            return Activity(tuple(page), more=True)
        page.append(entry)
        size += entry_size
    return Activity(tuple(page), more=False)


def _is_urgent(job: Job) -> bool:
    return job.is_urgent or any(is_owners_refusal(verdict) for verdict, _ in job.verdicts.values())


def _can_wait_for_verdict(job: Job, receiver: bytes) -> bool:
    """Return True if a node has yet to judge a request. Its verdict schedules the votes again."""
    return receiver in job.nodes and receiver not in job.verdicts and not _is_urgent(job)
