"""The requests of a node, what its owner and people said of them, and how records change all of it.

What has ended is kept as a trace (`cluster/node/ticket.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from cluster.judge.judgement import Judge, Judgement, OwnerReply, Words
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, header_of, stored_message
from cluster.messages.held import HeldParts, HeldReply, HeldRequest
from cluster.messages.kinds import (
    NO_ID,
    Decision,
    Gone,
    HeldFinal,
    Kind,
    Nonces,
    PartialSignatures,
    PersonSays,
    Verdict,
    Withdraw,
)
from cluster.node.commitments import Commitments
from cluster.node.people_replies import PeopleReplies
from cluster.node.ticket import State, Ticket, TicketTrace, trace_of
from cluster.node.waits import Waits
from cluster.records.held import SessionRecord
from cluster.records.journal import (
    AnswerRecord,
    ClosedRecord,
    FinalRecord,
    JudgedRecord,
    NoticeRecord,
    PersonSaidRecord,
    RequestRecord,
    SignedRecord,
    UnlockedAnswerRecord,
    WaitRecord,
    read,
)
from cluster.records.log import Body
from cluster.records.past import RecordLog, coin_mark, spend_mark
from cluster.records.snapshots import SnapshotRecord
from cluster.requests.bad_request import BadRequest
from cluster.requests.request_store import FAILED_WINDOW_MS, RequestStore
from cluster.requests.subject import Subject
from cluster.wallets.wallet import Wallet
from policy.judging.rescuing import is_rescue
from taproot import OutPoint

MAX_REQUEST_LIFE_MS = 7 * 24 * 3_600_000
"""No request is good for longer than this, whatever its letter says."""

MAX_NOTICES = 20
"""How many notices are shown."""


@dataclass(frozen=True, slots=True)
class Said:
    """The owner's newest answer about a spend: a no for good, a yes for one PSBT until its request expires.

    `freezes` counts the freezes before it. `rejection` is an earlier no to another PSBT of the spend, which this yes
    lifts for its own PSBT only.
    """

    word: OwnerReply
    until_ms: int
    freezes: int
    psbt_id: bytes
    rejection: Said | None

    @property
    def standing_no(self) -> Said | None:
        """The no that holds for the spend's other PSBTs, if there is one."""
        return self.rejection if self.word.yes else self


class Tickets(RequestStore[Ticket, TicketTrace]):
    """The requests of one node, and the words of its owner."""

    def __init__(self, wallets: Mapping[bytes, Wallet], judge: Judge, chain: RecordLog) -> None:
        super().__init__(trace_of, chain)
        self._wallets = wallets
        self._judge = judge
        self._read: Subject | None = None
        self.people = PeopleReplies()
        self.commitments = Commitments()
        self._answers: dict[bytes, Said] = {}
        self._spoken_of: dict[bytes, bytes] = {}
        self._waits = Waits()
        self._told: dict[tuple[bytes, str], None] = {}

    def live(self) -> list[Ticket]:
        """Those that can still be signed, oldest first."""
        return [ticket for ticket in self.whole.values() if ticket.live]

    def knows_spend(self, names: Collection[bytes], wallet_id: bytes, coins: Iterable[OutPoint]) -> bool:
        """Whether this node was asked for a spend that goes by one of these ids, whatever it answered."""
        judged = (one.judged.spend_id for one in self.whole.values() if one.judged is not None)
        if any(i in names for i in (*judged, *(one.spend_id for one in self.ended.values()))):
            return True
        if any(True for name in names for _ in self.chain.find(spend_mark(name))):
            return True
        signed = (  # an index of an earlier release has no marks of spends
            read(record)
            for coin in coins
            for record in self.chain.find(coin_mark(wallet_id, coin.txid, coin.vout))
        )
        return any(isinstance(one, SignedRecord) and one.spend_id in names for one in signed)

    def _another(self) -> Tickets:
        return Tickets(self._wallets, self._judge, self.chain)

    def of(self, message: Message) -> Ticket:
        """The ticket that a letter is about; BadMessage when there is none."""
        ticket = self.whole.get(message.header.request_id)
        if ticket is None:
            raise BadMessage("request-unknown", "no such request was proposed here")
        if ticket.wallet.wallet_id != message.header.wallet_id:
            raise BadMessage("letter-wallet", "the request is about another wallet")
        return ticket

    def take(self, subject: Subject, message: Message, turn: Turn) -> Ticket:
        """Remember a request that is new, and was read just now."""
        self._read = subject
        turn.store(RequestRecord(turn.now.wall_ms, message.signed), subject.wallet.wallet_id)
        return self.whole[subject.request_id]

    # The owner's words.

    def words(self, ticket: Ticket, wall_ms: int) -> Words:
        """What was said of this spend and counts now, and since when it waits.

        A yes must not outlive the request that was shown: a client could keep it and have a forgotten payment
        made a year later. What may be signed already is finished under the yes it began with. Nor must a yes outlive
        a freeze: a theft that was stopped by it would only have to be asked for again. And a yes holds only for the
        PSBT that was shown: without its proof, for example, the same lockup would escape every rule about swaps.
        """
        spend_id, freezes, psbt_id = ticket.subject.spend_id, self._since(ticket), ticket.psbt_id
        begun = ticket.state is State.MAY_BE_SIGNED
        said = self._answers.get(spend_id)
        if said is not None and said.psbt_id != psbt_id:
            said = said.standing_no
        stands = said is not None and (
            not said.word.yes or (said.freezes >= freezes and (begun or wall_ms <= said.until_ms))
        )
        people = self.people.of(spend_id, psbt_id, wall_ms, begun=begun, freezes=freezes)
        since_ms = self._waits.since_ms(spend_id, ticket)
        return Words(said.word if said is not None and stands else None, people, since_ms)

    def _since(self, ticket: Ticket) -> int:
        """After how many freezes a yes must have come: all that there were, but for a rescue, which they leave open."""
        wallet_id = ticket.subject.wallet.wallet_id
        profile = self._judge.profiles.profile_for(wallet_id)
        leaves_open = profile is not None and is_rescue(profile, ticket.subject.spend)
        return 0 if leaves_open else self._judge.holds.count(wallet_id)

    # Waits and notices.

    def starts_waiting(self, ticket: Ticket) -> bool:
        """Whether its judgement lets it wait, and nothing waited for before."""
        waits = ticket.judgement.decision is Decision.WAIT
        return waits and self._waits.since_ms(ticket.subject.spend_id, ticket) is None

    def untold(self, ticket: Ticket) -> tuple[str, ...]:
        """What the owner is to be told of a request and was not told yet."""
        notices = dict.fromkeys(ticket.judgement.notices)
        return tuple(text for text in notices if (ticket.request_id, text) not in self._told)

    @property
    def notices(self) -> tuple[str, ...]:
        """The newest things that the owner was told, each with the start of its request's id."""
        newest = list(self._told)[-MAX_NOTICES:]
        return tuple(f"{request_id.hex()[:16]}: {text}" for request_id, text in newest)

    # What the disk alone goes on with.

    def choose(self, wall_ms: int) -> None:
        """Find the ended requests that the next snapshot puts away: nothing that may still happen depends on them.

        What was said of a spend counts for every request for it, and a no for good. So all of a spend go at once.
        """
        kept = {one.judged.spend_id for one in self.whole.values() if one.judged is not None}
        kept |= {spend_id for i, spend_id in self._spoken_of.items() if i in self.whole}
        since_ms = wall_ms - self.kept_ms
        kept |= {self._spend_of(one) for one in self.ended.values() if one.expires_at_ms >= since_ms}
        kept |= {spend_id for spend_id, said in self._answers.items() if said.standing_no is not None}
        kept |= self.people.refused | self._waits.spend_ids
        told = {request_id for request_id, _ in list(self._told)[-MAX_NOTICES:]}
        kept |= {self._spend_of(one) for i, one in self.ended.items() if i in told}
        self.chosen = frozenset(i for i, one in self.ended.items() if self._spend_of(one) not in kept)

    def _spend_of(self, trace: TicketTrace) -> bytes:
        """A request that was never judged names no spend; what the owner or a person said of it does."""
        return self._spoken_of.get(trace.request_id, trace.spend_id)

    def needs(self, entry: Body) -> bool:
        """Whether a start must read a record about requests, once those that were chosen are put away."""
        match entry:
            case RequestRecord(request=word) | PersonSaidRecord(word=word):
                request_id = header_of(word.letter).request_id
            case WaitRecord(spend_id=spend_id):
                return spend_id in self._waits.spend_ids
            case SessionRecord() if self.commitments.needs(entry):
                return True
            case (
                JudgedRecord()
                | AnswerRecord()
                | NoticeRecord()
                | SignedRecord()
                | SessionRecord()
                | FinalRecord()
                | ClosedRecord()
            ):
                request_id = entry.request_id
            case _:
                return True
        return self.keeps(request_id)

    def put_away(self, kept: SnapshotRecord) -> None:
        """What was said of them goes with them."""
        spends = {self._spend_of(self.ended[request_id]) for request_id in self.chosen}
        self._spoken_of = {i: spend_id for i, spend_id in self._spoken_of.items() if i not in self.chosen}
        self._told = {told: None for told in self._told if told[0] not in self.chosen}
        super().put_away(kept)
        for spend_id in spends:
            self._answers.pop(spend_id, None)
            self.people.forget(spend_id)

    # How records change all this.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change the state by one record: as it is noted, and again when a restart reads it."""
        match entry:
            case RequestRecord():
                self._add(entry, wallet_id)
            case JudgedRecord():
                self._judged(self.whole[entry.request_id], entry)
            case AnswerRecord():
                self._answered(self.whole[entry.request_id], entry)
            case PersonSaidRecord(word=word):
                message = stored_message(word)
                assert isinstance(message.body, PersonSays)
                freezes = self._judge.holds.count_at(wallet_id, message.body.said_at_ms)
                ticket = self.whole[message.header.request_id]
                self._spoken_of[ticket.request_id] = message.body.spend_id
                self.people.keep(message, entry.policy_ms, ticket.expires_at_ms, freezes, ticket.psbt_id)
            case WaitRecord():
                self._waits.start(entry, self.live())
            case NoticeRecord(request_id=request_id, text=text):
                self._told[request_id, text] = None
            case SignedRecord():
                if (
                    entry.request_id in self.whole
                ):  # else it was put away, and stands for the addresses it used
                    ticket = self.whole[entry.request_id]
                    ticket.state, ticket.signed[entry.session_id] = State.MAY_BE_SIGNED, entry
            case SessionRecord():
                self._signed_with(entry, wallet_id)
            case FinalRecord():
                if entry.request_id in self.whole:
                    ticket = self.whole[entry.request_id]
                    ticket.state, ticket.final = State.FINAL, HeldFinal(entry.signatures, entry.signers)
                    self.forgive(ticket.letter.header.sender, ticket.request_id)
                    self.end(ticket)
            case ClosedRecord():
                ticket = self.whole[entry.request_id]
                ticket.state = State.CLOSED
                self._failed(ticket, entry.at_ms + FAILED_WINDOW_MS)
            case SnapshotRecord():
                self.put_away(entry)
            case _:
                pass

    def _add(self, entry: RequestRecord, wallet_id: bytes) -> None:
        """A new request; what its PSBT says was read just now, or is read when it is needed."""
        self.sweep(entry.at_ms)
        message, subject = stored_message(entry.request), self._read
        self._read = None
        if subject is not None and subject.request_id != message.header.request_id:
            subject = None
        if wallet_id not in self._wallets:
            raise LookupError("no such wallet exists")
        wallet = self._wallets[wallet_id] if subject is None else subject.wallet
        until_ms = min(message.header.expires_at_ms, entry.at_ms + MAX_REQUEST_LIFE_MS)
        ticket = Ticket(message, wallet, until_ms, entry.at_ms, _subject=subject)
        self.whole[ticket.request_id] = ticket

    def _signed_with(self, entry: SessionRecord, wallet_id: bytes) -> None:
        """A session of a wallet of outsiders: their nonces serve its request alone, also when that is put away."""
        self.commitments.add(entry, self._wallets[wallet_id].charter.n)
        if entry.request_id in self.whole:
            self.whole[entry.request_id].sessions[entry.session_id] = entry.signers

    def _judged(self, ticket: Ticket, entry: JudgedRecord) -> None:
        """A refusal stands, but for the owner's own no, which they may take back; anything milder is judged again."""
        ticket.judged = entry
        self._waits.judged(entry.spend_id, ticket)
        if Decision(entry.decision) is not Decision.REFUSE or ticket.state is not State.OPEN:
            return
        ticket.state = State.REFUSED
        if ticket.judgement.codes != entry.codes:
            ticket.judgement = Judgement.refusal(entry.codes, entry.policy_digest)
        until_ms = entry.at_ms + FAILED_WINDOW_MS
        self._failed(ticket, max(until_ms, ticket.expires_at_ms) if ticket.said_no else until_ms)

    def _answered(self, ticket: Ticket, entry: AnswerRecord) -> None:
        """Keep the answer; a yes opens again what only the owner's own no had refused."""
        word = OwnerReply(
            entry.yes, entry.policy_ms, entry.matched, unlocked=isinstance(entry, UnlockedAnswerRecord)
        )
        freezes = self._judge.holds.count(ticket.wallet.wallet_id)
        before = self._answers.get(entry.spend_id)
        rejection = before.standing_no if before is not None and entry.yes else None
        if rejection is not None and rejection.psbt_id == ticket.psbt_id:
            rejection = None
        self._answers[entry.spend_id] = Said(word, ticket.expires_at_ms, freezes, ticket.psbt_id, rejection)
        self._spoken_of[ticket.request_id] = entry.spend_id
        ticket.said_no = not entry.yes
        if entry.yes and ticket.state is State.REFUSED:
            ticket.state, ticket.judgement = State.OPEN, Judgement.nothing_yet()
            self.keep_on(ticket.request_id)
            self.forgive(ticket.letter.header.sender, ticket.request_id)

    def _failed(self, ticket: Ticket, until_ms: int) -> None:
        """It came to nothing; so did its wait, unless another request with the same PSBT goes on with it."""
        size = len(ticket.request.letter)
        self.count_failure(ticket.letter.header.sender, ticket.request_id, ticket.made_at_ms, size)
        self.keep_until(ticket.request_id, until_ms)
        if ticket.judged is not None:
            self._waits.stop(ticket.judged.spend_id, ticket.request_id)

    def _client(self, item: Ticket) -> bytes:
        return item.letter.header.sender

    def end(self, item: Ticket) -> None:
        """Keep no more than its trace."""
        if self.whole.pop(item.request_id, None) is not None:
            self.ended[item.request_id] = trace_of(item)
            if item.judged is not None:
                self._waits.stop(item.judged.spend_id, item.request_id)

    def settle(self, newest_ms: int) -> None:
        """All records are read, the last was written then: of what has ended only traces are kept.

        A request that an earlier release took and this one cannot read ends here; what was signed of it stays booked.
        """
        for ticket in list(self.whole.values()):
            if not ticket.live and not (ticket.said_no and ticket.expires_at_ms >= newest_ms):
                self.end(ticket)
            else:
                try:
                    ticket.read()
                except BadRequest as bad:
                    ticket.judgement = Judgement.refusal((bad.code,), NO_ID)
                    if ticket.state is State.OPEN:
                        ticket.state = State.REFUSED
                    self.end(ticket)


def gone(message: Message, code: str, turn: Turn, about: bytes = NO_ID) -> None:
    """Say that what a letter asks for no longer exists, or is not done with the node that it is `about`."""
    header = message.header
    body = Gone(code, about)
    turn.send_about(header, Kind.GONE, header.sender, body)


def tell(
    kind: Kind,
    body: Verdict | Nonces | PartialSignatures | Gone | Withdraw | HeldRequest | HeldReply | HeldParts,
    ticket: Ticket,
    coordinator: bytes,
    turn: Turn,
    *,
    session_id: bytes = NO_ID,
) -> None:
    """Say something about a ticket."""
    turn.send_about(ticket, kind, coordinator, body, session_id=session_id)
