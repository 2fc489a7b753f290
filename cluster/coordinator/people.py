"""The coordinator's side of people: it shows them what is open, keeps what they say, and carries it to every node.

It decides nothing: a person reads wallets and requests alone, and a node believes a person's signature only. What
was said is on the disk before it is passed on, and is said again until each node has given its receipt.
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster.coordinator.job import Job, State
from cluster.coordinator.jobs import Jobs, JobTrace
from cluster.coordinator.mailbox import Mail, Mailbox
from cluster.coordinator.plans import Keygens
from cluster.coordinator.presence import Presence
from cluster.coordinator.signing_replies import REPEAT_MS, SigningReplies
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import (
    NO_ID,
    Kind,
    NodeStatus,
    OpenList,
    OpenRequest,
    PersonReceipt,
    PersonRelay,
    PersonSays,
    Propose,
    SignedMessage,
    Status,
    StatusQuery,
)
from cluster.records.journal import PersonSaidRecord
from cluster.records.log import Body
from cluster.requests.approvals import check_person_about, read_person
from cluster.roster.roster import Roster

MAX_WORDS = 16
"""How often one person may say something new of one request; then only a no is taken."""

MAX_LISTED = 512
"""How many requests are listed: those that are open, then the newest of the others."""

ENDED_FOR_MS = 10 * 60_000
"""How long the receipts of a request that has ended are kept, for a person who said something of it just before."""

LOOK_EVERY_MS = 100
"""While letters come in, what must be said again is looked at this often, and not with every letter."""


def _said(word: Mail) -> PersonSays:
    assert isinstance(word.letter.body, PersonSays)
    return word.letter.body


class PeopleHandler:
    """What people ask and say, at one coordinator."""

    def __init__(
        self, roster: Roster, presence: Presence, jobs: Jobs, wallets: Keygens, mailbox: Mailbox
    ) -> None:
        self._roster = roster
        self._presence = presence
        self._jobs = jobs
        self._wallets = wallets
        self._voice = SigningReplies(presence)
        self._mailbox = mailbox
        self._ended_at_ms: dict[bytes, int] = {}
        self._looked_at_ms: int | None = None

    @property
    def _words(self) -> Mapping[bytes, Mapping[bytes, Mail]]:
        return self._mailbox.of(Kind.PERSON_SAYS)

    # What people ask.

    def query(self, message: Message, turn: Turn) -> None:
        """A person asks for what is open, for a wallet, for a request, or how a request stands."""
        assert isinstance(message.body, StatusQuery)
        header = message.header
        job, trace = self._jobs.whole.get(header.request_id), self._jobs.trace(header.request_id)
        if trace is not None:
            self._tell_ended(trace, header.sender, turn)
        elif header.request_id != NO_ID and job is None:
            self._voice.reject(message.header, "request-unknown", turn)
        elif job is not None:
            if message.body.want == "request":
                self._send(Kind.PROPOSE, Propose(job.request), job, header.sender, turn)
            self._tell(job, header.sender, turn)
        elif header.wallet_id != NO_ID:
            if header.wallet_id in self._wallets.listed(whole=True):
                turn.reply(message, Kind.WALLET_SHOWN, self._wallets.shown(header.wallet_id))
        else:
            turn.send(Kind.OPEN_LIST, header.sender, self._list())

    def _list(self) -> OpenList:
        jobs = sorted(self._jobs.whole.values(), key=lambda job: (job.state != State.OPEN, -job.made_at_ms))
        return OpenList(
            self._wallets.listed(whole=True),
            tuple(
                OpenRequest(job.subject.request_id, job.subject.wallet.wallet_id, job.state)
                for job in jobs[:MAX_LISTED]
            ),
        )

    # What people say.

    def says(self, message: Message, turn: Turn) -> None:
        """A person's yes or no: keep it, pass it on, and tell them how the request stands."""
        body, person = message.body, message.header.sender
        assert isinstance(body, PersonSays)
        job = self._jobs.whole.get(message.header.request_id)
        trace = self._jobs.trace(message.header.request_id)
        if trace is not None:
            self._tell_ended(trace, person, turn)
            return
        if job is None:
            self._voice.reject(message.header, "request-unknown", turn)
            return
        fault = self._fault(message, body, job, turn)
        if fault:
            self._voice.reject(message.header, fault, turn)
            return
        self._receive(message, body, job, turn)
        self._tell(job, person, turn)

    def held(self, word: SignedMessage, turn: Turn) -> None:
        """A node has a person's word that may not be here: taken as if the person had brought it."""
        message = open_inner(word, Kind.PERSON_SAYS)
        body = message.body
        assert isinstance(body, PersonSays)
        job = self._jobs.whole.get(message.header.request_id)
        if job is not None and not self._fault(message, body, job, turn):
            self._receive(message, body, job, turn)

    def _receive(self, message: Message, body: PersonSays, job: Job, turn: Turn) -> None:
        """Keep a word that is newer than what is here, and pass it on."""
        old = self._words.get(job.subject.request_id, {}).get(message.header.sender)
        if old is None or (body.said_at_ms, not body.yes) > (_said(old).said_at_ms, not _said(old).yes):
            turn.store(PersonSaidRecord(turn.now.wall_ms, message.signed, 0), job.subject.wallet.wallet_id)
            self._carry(job, turn)

    def _fault(self, message: Message, body: PersonSays, job: Job, turn: Turn) -> str:
        """Why no node would take this word, as a code; "" when each should."""
        subject = job.subject
        if job.state not in {State.OPEN, State.REFUSED}:
            return f"request-{job.state}"
        try:
            read_person(message.signed, self._roster, turn.now.wall_ms)
            check_person_about(
                message,
                request_id=subject.request_id,
                wallet_id=subject.wallet.wallet_id,
                spend_id=subject.spend_id,
            )
        except BadMessage as bad:
            return bad.code
        old = self._words.get(subject.request_id, {}).get(message.header.sender)
        is_repeat = old is not None and old.letter.signed == message.signed
        if old is not None and old.count >= MAX_WORDS and (body.yes or not _said(old).yes) and not is_repeat:
            return "person-too-often"
        return ""

    @property
    def busy(self) -> bool:
        """Whether there is any word left to carry, or receipts to show."""
        return bool(self._words)

    def who_said(self, request_id: bytes) -> frozenset[bytes]:
        """The people who have said something of a request."""
        return frozenset(self._words.get(request_id, {}))

    # What nodes answer.

    def receipt(self, message: Message, turn: Turn) -> None:
        """A node has it; when what it has is newer, or the same, nothing is to be said again."""
        body, node = message.body, message.header.sender
        assert isinstance(body, PersonReceipt)
        word = self._words.get(message.header.request_id, {}).get(body.person)
        if word is not None and body.said_at_ms >= _said(word).said_at_ms:
            word.receipts[node] = message

    # Going on.

    def tick(self, turn: Turn) -> int | None:
        """Say again what a node has not acknowledged; when to come again."""
        now_ms = turn.now.monotonic_ms
        if not self._words:
            return None
        if self._looked_at_ms is None or now_ms - self._looked_at_ms >= LOOK_EVERY_MS:
            self._looked_at_ms = now_ms
            for request_id in list(self._words):
                job = self._jobs.whole.get(request_id)
                if job is not None:
                    self._carry(job, turn)
                elif now_ms - self._ended_at_ms.setdefault(request_id, now_ms) >= ENDED_FOR_MS:
                    del self._ended_at_ms[request_id]
                    self._mailbox.drop(Kind.PERSON_SAYS, request_id)
        return self._looked_at_ms + REPEAT_MS if self._words else None

    def greeted(self, node: bytes) -> None:
        """A node started, or came back: it may have an older disk, so it is told everything again."""
        for words in self._words.values():
            for word in words.values():
                word.receipts.pop(node, None)
                word.told_at_ms.pop(node, None)
        self._looked_at_ms = None

    def brief(self, job: Job, node: bytes, turn: Turn) -> None:
        """Say a request to an offline node, and all that people said of it."""
        self._send(Kind.PROPOSE, Propose(job.request), job, node, turn)
        for word in self._words.get(job.request_id, {}).values():
            self._send(Kind.PERSON_RELAY, PersonRelay(word.letter.signed), job, node, turn)

    def _carry(self, job: Job, turn: Turn) -> None:
        if job.state not in {State.OPEN, State.REFUSED}:
            return
        for word in self._words.get(job.subject.request_id, {}).values():
            for node in self._lacking(job, word, turn):
                word.told_at_ms[node] = turn.now.monotonic_ms
                if node not in job.verdicts:
                    self._send(Kind.PROPOSE, Propose(job.request), job, node, turn)
                self._send(Kind.PERSON_RELAY, PersonRelay(word.letter.signed), job, node, turn)

    def _lacking(self, job: Job, word: Mail, turn: Turn) -> list[bytes]:
        """Who can take the word now and has given no receipt: each node that has read the request.

        One that was refused waits for nobody's verdict any more: it goes to the others with the request.
        """
        now_ms = turn.now.monotonic_ms
        spends = {node: verdict.spend_id for node, (verdict, _) in job.verdicts.items()}
        unheard = job.subject.spend_id if job.state == State.REFUSED else b""
        return [
            node
            for node in (member.identity for member in job.subject.wallet.charter.members)
            if node not in word.receipts
            and spends.get(node, unheard) == job.subject.spend_id
            and self._presence.online(node, now_ms)
            and now_ms - word.told_at_ms.get(node, now_ms - REPEAT_MS) >= REPEAT_MS
        ]

    def _tell(self, job: Job, person: bytes, turn: Turn) -> None:
        """How a request stands, with each node's receipt for what this person said of it."""
        nodes = tuple(
            NodeStatus(
                member.identity,
                self._voice.reach(job, member.identity, turn.now),
                job.verdicts[member.identity][1] if member.identity in job.verdicts else None,
                self._receipt_of(job.subject.request_id, person, member.identity),
            )
            for member in job.subject.wallet.charter.members
        )
        self._send(Kind.STATUS, Status(job.state_now(turn.now), job.codes, nodes), job, person, turn)

    def _tell_ended(self, trace: JobTrace, person: bytes, turn: Turn) -> None:
        """How a request ended."""
        nodes = tuple(
            NodeStatus(
                member.identity,
                "online" if self._presence.online(member.identity, turn.now.monotonic_ms) else "unreachable",
                None,
                self._receipt_of(trace.request_id, person, member.identity),
            )
            for member in self._wallets.wallets[trace.wallet_id].charter.members
        )
        status = Status(trace.state, trace.codes, nodes)
        turn.send_about(trace, Kind.STATUS, person, status)

    def _receipt_of(self, request_id: bytes, person: bytes, node: bytes) -> SignedMessage | None:
        word = self._words.get(request_id, {}).get(person)
        return word.receipts[node].signed if word is not None and node in word.receipts else None

    def _send(
        self, kind: Kind, body: Propose | PersonRelay | Status, job: Job, addressee: bytes, turn: Turn
    ) -> None:
        turn.send_about(job, kind, addressee, body)

    # How it changes.

    def apply(self, entry: Body) -> None:
        """Change by one record: as it is written, and again when a restart reads it."""
        if isinstance(entry, PersonSaidRecord):
            message = open_inner(entry.word, Kind.PERSON_SAYS)
            self._mailbox.put(message, message.header.request_id)
