"""A node's signing requests and its owner's and approvers' replies to them. All of this state comes from
records.

An ended request is reduced to a short summary (`cluster.signer.node.requests.ticket.TicketTrace`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from msgspec import structs

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, header_of, stored_message
from cluster.protocol.messages.kinds import (
    NO_ID,
    ApproverReply,
    Decision,
    Gone,
    HeldFinal,
    Kind,
    Nonces,
    PartialSignatures,
    Verdict,
    Withdraw,
)
from cluster.protocol.messages.spending.closing import REFUSED_BY_OTHERS, WITHDRAWN
from cluster.protocol.messages.spending.held import HeldParts, HeldReply, HeldRequest
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.held import SessionRecord
from cluster.protocol.records.journal import (
    AnswerRecord,
    ApproverReplyRecord,
    ClosedRecord,
    FinalRecord,
    JudgedRecord,
    NoticeRecord,
    PeerRefusedRecord,
    RequestRecord,
    SignedRecord,
    UnlockedAnswerRecord,
    WaitRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import (
    RecordLog,
    spend_mark,
    transfer_mark,
    transfer_of,
)
from cluster.protocol.records.rejections import RejectionLifted, RejectionRecord
from cluster.protocol.records.signer.payees_paid import PayeesPaid
from cluster.protocol.records.signer.precedents import ApprovalRecord, KeptReplyRecord, RefusalRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.tags import TagsSigned
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.precedents import EarlierRefusal
from cluster.protocol.requests.proof_requests import carries_proof, text_id_in
from cluster.protocol.requests.recent import RecentlySigned, RecentRequest
from cluster.protocol.requests.request_store import FAILED_WINDOW_MS, Purpose, RequestStore
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge, Judgement, OwnerReply, PeerReplies, PersonReply, Replies
from cluster.signer.node.requests.commitments import Commitments
from cluster.signer.node.requests.paid_payees import PaidPayees
from cluster.signer.node.requests.peer_refusals import PeerRefusals
from cluster.signer.node.requests.people_replies import PeopleReplies
from cluster.signer.node.requests.precedents import Precedents, Removed
from cluster.signer.node.requests.rejections import IsOverruled, Rejections
from cluster.signer.node.requests.signed_tags import SignedTags
from cluster.signer.node.requests.ticket import State, Ticket, TicketTrace, trace_of
from cluster.signer.node.requests.waits import Waits
from policy.judging.rescuing import is_rescue
from policy.judging.tags import ASK_DISTINCT, ASK_PEOPLE, HOURS, awaits_news

if TYPE_CHECKING:
    from cluster.signer.node.requests.booked import BookedPayments

MAX_REQUEST_LIFE_MS = 7 * 24 * 3_600_000
"""The longest lifetime of a request, regardless of the expiry in its header."""

MAX_NOTICES = 20
"""The number of recent notices that are shown."""


@dataclass(frozen=True, slots=True)
class StoredOwnerReply:
    """The owner's latest approval or rejection of a spend.

    A rejection never expires. An approval covers one PSBT until its request expires. `freezes` is the wallet's
    freeze count at the time, so that a later freeze voids the approval. `rejection` is the owner's earlier
    rejection of the transaction, which still applies to every PSBT but the one approved. `text_id` is set for a
    proof.
    """

    word: OwnerReply
    until_ms: int
    freezes: int
    psbt_id: bytes
    rejection: StoredOwnerReply | None
    text_id: bytes = b""
    request_id: bytes = b""

    @property
    def active_rejection(self) -> StoredOwnerReply | None:
        """The owner's rejection, if any, that still applies to other PSBTs of the same transaction."""
        return self.rejection if self.word.yes else self


class Tickets(RequestStore[Ticket, TicketTrace]):
    """The requests of one node, with the replies to them."""

    def __init__(
        self,
        wallets: Mapping[bytes, Wallet],
        judge: Judge,
        chain: RecordLog,
        may_ripen: Callable[[], bool],
        is_overruled: IsOverruled,
        removed: Removed,
    ) -> None:
        super().__init__(trace_of, chain)
        self._wallets = wallets
        self._judge = judge
        self._just_parsed: Subject | None = None
        self.people = PeopleReplies()
        self.refusals = PeerRefusals()
        self.precedents = Precedents(judge, wallets, chain, Rejections(is_overruled), removed)
        self.commitments = Commitments()
        self.signed_tags = SignedTags(judge, chain)
        self.paid_payees = PaidPayees(chain)
        self.recently_signed = RecentlySigned()
        self.booked: dict[bytes, BookedPayments] = {}  # by channel wallet
        self.answers: dict[bytes, StoredOwnerReply] = {}
        self._replied_spends: dict[bytes, bytes] = {}
        self._waits = Waits()
        self._may_ripen = may_ripen
        self._empty_copy = partial(Tickets, wallets, judge, chain, may_ripen, is_overruled, removed)
        self._notified: dict[tuple[bytes, str], None] = {}

    def is_behind(self) -> bool:
        """Return True while this node may have missed a stop."""
        return not self._may_ripen()

    def live(self) -> list[Ticket]:
        """Return the requests that can still be signed, oldest first."""
        return [ticket for ticket in self.whole.values() if ticket.live]

    def listed(self, wall_ms: int) -> list[Ticket]:
        """Return the unexpired requests to show. Of open ones with one PSBT, client and note, the last to expire.

        A client asks again to outlast a delay. Its first request stays open, since closing it could restart the delay.
        """
        latest: dict[object, Ticket] = {}
        for ticket in (ticket for ticket in self.live() if ticket.expires_at_ms >= wall_ms):
            subject = ticket.subject
            same = ticket.psbt_id, subject.client, subject.note, subject.names, ticket.judgement.asks_owner
            is_renewable = ticket.state is State.OPEN and not carries_proof(ticket.letter)
            key = same if is_renewable else ticket.request_id
            if ticket.expires_at_ms >= latest.get(key, ticket).expires_at_ms:
                latest[key] = ticket
        return [ticket for ticket in latest.values() if not self._was_signed_since(ticket)]

    def _was_signed_since(self, ticket: Ticket) -> bool:
        """Return True if an open, delayed request's transaction was signed under a later request."""
        spend_id = b"" if ticket.judged is None else ticket.judged.spend_id
        is_delayed = ticket.state is State.OPEN and self._waits.start_of(spend_id, ticket) is not None
        later = (item for item in self.ended.values() if item.made_at_ms >= ticket.made_at_ms)
        return is_delayed and any(item.final and item.spend_id == spend_id for item in later)

    def knows_spend(self, spend_ids: Collection[bytes]) -> bool:
        """Return True if this node received a request with one of these spend ids, whatever its verdict."""
        judged = (item.judged.spend_id for item in self.whole.values() if item.judged is not None)
        if any(i in spend_ids for i in (*judged, *(item.spend_id for item in self.ended.values()))):
            return True
        return any(True for spend_id in spend_ids for _ in self.chain.find(spend_mark(spend_id)))

    def knows_transfer(self, transfer_id: bytes, wallet_id: bytes) -> bool:
        """Like `knows_spend`, for a transaction whose spend id is unknown because some of its coins are."""
        wanted = wallet_id, transfer_id
        return (
            any((item.wallet_id, item.transfer_id) == wanted for item in self.ended.values())
            or any(True for _ in self.chain.find(transfer_mark(*wanted)))
            or any(
                (item.wallet.wallet_id, transfer_of(item.request)) == wanted for item in self.whole.values()
            )
        )

    def _another(self) -> Tickets:
        return self._empty_copy()

    def of(self, message: Message) -> Ticket:
        """Return the request that a message refers to. Raises BadMessage if it is unknown or for another wallet."""
        ticket = self.whole.get(message.header.request_id)
        if ticket is None:
            raise BadMessage("request-unknown", "unknown request")
        if ticket.wallet.wallet_id != message.header.wallet_id:
            raise BadMessage("letter-wallet", "the request belongs to another wallet")
        return ticket

    def take(self, subject: Subject, message: Message, turn: Turn) -> Ticket:
        """Store a new request that has just been parsed, and return the `Ticket` that tracks its state."""
        self._just_parsed = subject
        turn.store(RequestRecord(turn.now.wall_ms, message.signed), subject.wallet.wallet_id)
        return self.whole[subject.request_id]

    # Replies.

    def words(self, ticket: Ticket, wall_ms: int) -> Replies:
        """Return the owner's and approvers' replies that currently apply to a request, and when its delay
        began.

        An approval expires with the request that was shown, or a client could reuse it a year later. It does
        not expire once this node has signed. A freeze cancels earlier approvals, or a theft that the freeze
        stopped could simply be requested again. An approval covers only the PSBT that was shown, or a client
        could strip a swap's proof from the PSBT to evade the rules about swaps.
        """
        spend_id, freezes, psbt_id = ticket.subject.spend_id, self._freeze_count(ticket), ticket.psbt_id
        begun = ticket.state is State.MAY_BE_SIGNED
        reply = self.answers.get(spend_id)
        if reply is not None and reply.psbt_id != psbt_id:
            reply = reply.active_rejection
        is_valid = reply is not None and (
            not reply.word.yes or (reply.freezes >= freezes and (begun or wall_ms <= reply.until_ms))
        )
        people = self.people.of(spend_id, psbt_id, wall_ms, begun=begun, freezes=freezes)
        people = tuple(
            one for one in people if not one.yes or not self._has_rejected_since(spend_id, one.identity)
        )
        if rejections := self._rejections_of(ticket):
            people = (*(one for one in people if one.identity not in rejections), *rejections.values())
        refusals = self.precedents.refusals_of(ticket.subject)
        if ticket.subject.proof is not None:
            people = tuple(one for one in people if not self._is_outdated(one, spend_id, refusals))
        wait = self._waits.start_of(spend_id, ticket)
        peers = PeerReplies(
            ticket.votes.has_verdicts,
            ticket.votes.waits(wall_ms),
            self.refusals.roles(ticket.subject.rejection_id, ticket.request_id),
            self.refusals.roles(ticket.subject.rejection_id),
        )
        owner = reply.word if reply is not None and is_valid else None
        if owner is not None and begun:  # the owner can no longer answer
            owner = structs.replace(owner, is_contested=False)
        is_waiting = ticket.judged is not None and ticket.state is State.OPEN
        may_ripen = begun or ticket.judgement.has_ripened or self._may_ripen()
        open_until_ms = ticket.expires_at_ms if is_waiting else 0
        return Replies(owner, people, wait, peers, refusals, open_until_ms, may_ripen, self.is_behind())

    def note_paid(self, ticket: Ticket, turn: Turn) -> None:
        """Store whom a complete payment has paid, if a person has approved it and nobody has refused it."""
        names = self._names_seen(ticket) if self._is_approved(ticket, turn.now.wall_ms) else None
        self.paid_payees.note_signed(ticket.subject, turn, approved_as=names)

    def _names_seen(self, ticket: Ticket) -> list[ClaimedName]:
        """Return the names that all approvers saw. An approval also serves a request that renames the payees."""
        spend_id = ticket.subject.spend_id
        seen = self.people.approved_requests(spend_id, ticket.psbt_id)
        if (reply := self.answers.get(spend_id)) and reply.word.yes and reply.psbt_id == ticket.psbt_id:
            seen.add(reply.request_id)
        names = [set(self.whole[key].subject.names) for key in seen if key in self.whole]
        return list(set.intersection(*names)) if names else []

    def _is_approved(self, ticket: Ticket, wall_ms: int) -> bool:
        """An unlocked terminal may be the thief's, and so may an approver whom the policy did not ask for."""
        judged = ticket.judged
        if judged is None or Decision(judged.decision) is not Decision.APPROVE:
            return False
        has_people = not {ASK_PEOPLE, ASK_DISTINCT}.isdisjoint(judged.codes)
        if not has_people and judged.spend_id not in self.answers:
            return False
        replies = self.words(ticket, wall_ms)
        owner = replies.owner
        has_owner = owner is not None and owner.yes and not owner.unlocked
        return (has_people or has_owner) and not self.precedents.is_refused(ticket.subject)

    def _rejections_of(self, ticket: Ticket) -> dict[bytes, PersonReply]:
        """Return the rejections that refuse a request, by approver. No approval beats one without its release.

        Only once it has expired does a later approval suffice, since her device may no longer know it.
        """
        spend_id, refusing = ticket.subject.spend_id, {}
        for rejection in self.precedents.rejections.of_spend(ticket.wallet_id, spend_id):
            stated = self.people.stated(spend_id, rejection.person)
            is_later = stated is not None and stated.said_at_ms >= rejection.statement.until_ms
            is_approved = is_later and stated is not None and stated.psbt_id == ticket.psbt_id
            if rejection.is_standing and ticket.psbt_id not in rejection.approved and not is_approved:
                refusing[rejection.person] = PersonReply(rejection.person, False, rejection.record.at_ms)
        return refusing

    def _has_rejected_since(self, spend_id: bytes, person: bytes) -> bool:
        """Return True if an approver's latest reply is an old record's rejection, which `people` lacks."""
        stated = self.people.stated(spend_id, person)
        return stated is not None and self.precedents.has_rejected(person, spend_id, stated.said_at_ms)

    def _is_outdated(self, reply: PersonReply, spend_id: bytes, refusals: Iterable[EarlierRefusal]) -> bool:
        """Return True for the approval of a proof whose approver has since refused its text in another request."""
        stated = self.people.stated(spend_id, reply.identity)
        own = (refusal for refusal in refusals if refusal.identity == reply.identity)
        return reply.yes and stated is not None and any(it.said_at_ms >= stated.said_at_ms for it in own)

    def _freeze_count(self, ticket: Ticket) -> int:
        """Return how often the request's wallet has been frozen, since each freeze voids earlier approvals.
        Return 0 for an emergency sweep to the policy's rescue address, whose approvals survive a freeze.
        """
        wallet_id = ticket.subject.wallet.wallet_id
        profile = self._judge.profiles.profile_for(wallet_id)
        leaves_open = profile is not None and is_rescue(profile, ticket.subject.spend)
        return 0 if leaves_open else self._judge.holds.count(wallet_id)

    # Delays and notices.

    def starts_waiting(self, ticket: Ticket) -> bool:
        """Return True if the judgement imposes a delay that has not started yet."""
        judgement = ticket.judgement
        is_delayed = judgement.decision is Decision.WAIT and not awaits_news(judgement.codes)
        waits = (is_delayed and HOURS not in judgement.codes) or judgement.role_wait is not None
        return waits and self._waits.start_of(ticket.subject.spend_id, ticket) is None

    def unsent_notices(self, ticket: Ticket) -> tuple[str, ...]:
        """Return the request's notices that the owner has not yet been sent."""
        notices = dict.fromkeys(ticket.judgement.notices)
        return tuple(text for text in notices if (ticket.request_id, text) not in self._notified)

    @property
    def notices(self) -> tuple[str, ...]:
        """The latest notices to the owner, each prefixed with its shortened request id."""
        newest = list(self._notified)[-MAX_NOTICES:]
        return tuple(f"{request_id.hex()[:16]}: {text}" for request_id, text in newest)

    # Archiving.

    def choose(self, wall_ms: int) -> None:
        """Choose which ended requests to drop from memory when old log records are next archived.

        An approval or rejection applies to every request for one transaction, and a rejection never expires. So
        a request is dropped only when no request for its transaction is needed any more.
        """
        retained = {item.judged.spend_id for item in self.whole.values() if item.judged is not None}
        retained |= {spend_id for i, spend_id in self._replied_spends.items() if i in self.whole}
        since_ms = wall_ms - self.kept_ms
        recent = (item for item in self.ended.values() if item.expires_at_ms >= since_ms)
        retained |= {self._spend_of(item) for item in recent if item.state != State.BOOKED}
        retained |= {booked.spend_id for wallet in self.booked.values() for booked in wallet.open.values()}
        retained |= {
            spend_id for spend_id, reply in self.answers.items() if reply.active_rejection is not None
        }
        retained |= self.people.refused | self.precedents.rejections.spend_ids | self._waits.spend_ids
        notified = {request_id for request_id, _ in list(self._notified)[-MAX_NOTICES:]}
        retained |= {self._spend_of(item) for i, item in self.ended.items() if i in notified}
        self.chosen = frozenset(i for i, item in self.ended.items() if self._spend_of(item) not in retained)
        requested = {item.judged.spend_id for item in self.whole.values() if item.judged is not None}
        self.precedents.rejections.choose(requested.union(map(self._spend_of, self.ended.values())), wall_ms)

    def _spend_of(self, trace: TicketTrace) -> bytes:
        """Return the id of the spend (transaction) that an ended request asked for."""
        return self._replied_spends.get(trace.request_id, trace.spend_id)

    def needs(self, entry: Body) -> bool:
        """Return True if this log record is still needed and must not be archived. Call `choose` first."""
        match entry:
            case RequestRecord(request=word) | ApproverReplyRecord(word=word):
                request_id = header_of(word.letter).request_id
            case WaitRecord(spend_id=spend_id):
                return spend_id in self._waits.spend_ids
            case PeerRefusedRecord():
                return self.refusals.is_first(entry) or self.keeps(entry.request_id)
            case RefusalRecord() | ApprovalRecord() | TagsSigned() | PayeesPaid():
                return isinstance(entry, RefusalRecord) and self._needs_refusal(entry)
            case RejectionRecord() | RejectionLifted():
                return self.precedents.rejections.needs(entry)
            case KeptReplyRecord():
                return self.precedents.kept is not None and self.precedents.kept.needs(entry)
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

    def put_away(self, snapshot: SnapshotRecord) -> None:
        """Drop from memory the ended requests that `choose` selected, with their replies. They stay in the log."""
        spends = {self._spend_of(self.ended[request_id]) for request_id in self.chosen}
        self._replied_spends = {
            i: spend_id for i, spend_id in self._replied_spends.items() if i not in self.chosen
        }
        self._notified = {key: None for key in self._notified if key[0] not in self.chosen}
        super().put_away(snapshot)
        for spend_id in spends:
            self.answers.pop(spend_id, None)
            self.people.forget(spend_id)

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the signing requests and the replies to them from a new or replayed log record."""
        self.precedents.apply(entry)
        self.signed_tags.apply(entry)
        self.paid_payees.apply(entry)
        self._contest(entry, wallet_id)
        match entry:
            case RequestRecord():
                self._add(entry, wallet_id)
            case JudgedRecord():
                self._judged(self.whole[entry.request_id], entry)
            case AnswerRecord():
                self._answered(entry)
            case ApproverReplyRecord():
                self._replied(entry, wallet_id)
            case WaitRecord():
                self._waits.start(entry, self.live())
            case PeerRefusedRecord():
                self.refusals.add(entry)
            case NoticeRecord(request_id=request_id, text=text):
                self._notified[request_id, text] = None
            # The record of an archived request is retained only for its address indexes.
            case SignedRecord() if entry.request_id in self.whole:
                ticket = self.whole[entry.request_id]
                ticket.state, ticket.signed[entry.session_id] = State.MAY_BE_SIGNED, entry
            case SessionRecord():
                self._add_session(entry, wallet_id)
            case FinalRecord() if entry.request_id in self.whole:
                self._finished(self.whole[entry.request_id], entry)
            case PaymentBooked() if entry.request_id in self.whole:
                self.whole[entry.request_id].state = State.BOOKED
                self.end(self.whole[entry.request_id])
            case ClosedRecord():
                self._closed(self.whole[entry.request_id], entry)
            case SnapshotRecord():
                self.put_away(entry)
            case _:
                pass

    def _add(self, entry: RequestRecord, wallet_id: bytes) -> None:
        """Add a request. Its PSBT was either just parsed, or is parsed on first use."""
        self.sweep(entry.at_ms)
        message, subject = stored_message(entry.request), self._just_parsed
        self._just_parsed = None
        if subject is not None and subject.request_id != message.header.request_id:
            subject = None
        if wallet_id not in self._wallets:
            raise LookupError("the request's wallet is unknown")
        wallet = self._wallets[wallet_id] if subject is None else subject.wallet
        until_ms = min(message.header.expires_at_ms, entry.at_ms + MAX_REQUEST_LIFE_MS)
        ticket = Ticket(message, wallet, until_ms, entry.at_ms, _subject=subject)
        self.whole[ticket.request_id] = ticket

    def _finished(self, ticket: Ticket, entry: FinalRecord) -> None:
        client = ticket.letter.header.sender
        ticket.state, ticket.final = State.FINAL, HeldFinal(entry.signatures, entry.signers)
        signed = RecentRequest(ticket.request_id, client, ticket.made_at_ms, ticket.request, entry)
        self.recently_signed.add(ticket.wallet_id, signed)
        self.forgive(client, ticket.request_id)
        if carries_proof(ticket.letter):  # a client could repeat its nonce with another note
            self._expire_approvals(ticket)
        self.end(ticket)

    def _add_session(self, entry: SessionRecord, wallet_id: bytes) -> None:
        """Note which request used an external signer's nonces, so that no other request can reuse them."""
        self.commitments.add(entry, self._wallets[wallet_id].charter.n)
        if entry.request_id in self.whole:
            self.whole[entry.request_id].sessions[entry.session_id] = entry.signers

    def _judged(self, ticket: Ticket, entry: JudgedRecord) -> None:
        """Apply a stored verdict to its request. A refusal marks the request refused and counts as a failure."""
        has_waited = ticket.judged is not None
        ticket.judged = entry
        self._waits.judged(entry.spend_id, ticket)
        if Decision(entry.decision) is not Decision.REFUSE or ticket.state is not State.OPEN:
            return
        ticket.state = State.REFUSED
        if ticket.judgement.codes != entry.codes:
            ticket.judgement = Judgement.refusal(entry.codes, entry.policy_digest)
        # The owner may send it again after the freeze. Keeping those that arrive in a freeze would evade the quota.
        ticket.is_interrupted = has_waited and "policy-frozen" in entry.codes
        kept_until_ms = ticket.expires_at_ms if ticket.said_no or ticket.is_interrupted else 0
        self._failed(ticket, max(entry.at_ms + FAILED_WINDOW_MS, kept_until_ms))

    def _replied(self, entry: ApproverReplyRecord, wallet_id: bytes) -> None:
        message = stored_message(entry.word)
        assert isinstance(message.body, ApproverReply)
        if message.header.request_id in self.ended:  # the rejection of a booked payment
            self.people.keep(message, entry.policy_ms, 0, 0, b"")
            return
        freezes = self._judge.holds.count_at(wallet_id, message.body.said_at_ms)
        ticket = self.whole[message.header.request_id]
        self._replied_spends[ticket.request_id] = message.body.spend_id
        until_ms = 0 if ticket.state is State.CLOSED else ticket.expires_at_ms
        self.people.keep(message, entry.policy_ms, until_ms, freezes, ticket.psbt_id)

    def _answered(self, entry: AnswerRecord) -> None:
        """Apply the owner's reply. An approval reopens a request that the owner had rejected, unless it is closed."""
        reply = OwnerReply(
            entry.yes, entry.policy_ms, entry.matched, unlocked=isinstance(entry, UnlockedAnswerRecord)
        )
        if entry.request_id in self.ended:  # the rejection of a booked payment
            self.answers[entry.spend_id] = StoredOwnerReply(reply, 0, 0, b"", None)
            return
        ticket = self.whole[entry.request_id]
        freezes = self._judge.holds.count(ticket.wallet.wallet_id)
        before = self.answers.get(entry.spend_id)
        rejection = before.active_rejection if before is not None and entry.yes else None
        if rejection is not None and rejection.psbt_id == ticket.psbt_id:
            rejection = None
        text_id = text_id_in(ticket.letter)
        if text_id and not entry.yes:  # this ends the owner's approvals of the text in other requests too
            self.answers |= {
                i: replace(it, until_ms=0) for i, it in self.answers.items() if it.text_id == text_id
            }
        self.answers[entry.spend_id] = StoredOwnerReply(
            reply, ticket.expires_at_ms, freezes, ticket.psbt_id, rejection, text_id, ticket.request_id
        )
        self._replied_spends[ticket.request_id] = entry.spend_id
        ticket.said_no = not entry.yes
        if entry.yes and ticket.state is State.REFUSED and not ticket.closed:
            ticket.state, ticket.judgement = State.OPEN, Judgement.nothing_yet()
            ticket.reopened = True
            self.reopen(ticket.request_id)
            self.forgive(ticket.letter.header.sender, ticket.request_id)

    def _needs_refusal(self, entry: RefusalRecord) -> bool:
        reply = self.answers.get(
            entry.spend_id
        )  # an approval stays contested after the refusal is taken back
        return self.precedents.refused.needs(entry) or (reply is not None and reply.word.is_contested)

    def _contest(self, entry: Body, wallet_id: bytes) -> None:
        """Mark the owner's approval if this record says that another node's owner has refused its spend."""
        if not isinstance(entry, RefusalRecord) or entry.party in self._judge.suspensions.keys:
            return
        reply = self.answers.get(entry.spend_id)
        if reply and entry.payments and self._wallets[wallet_id].charter.participant(entry.party) is not None:
            self.answers[entry.spend_id] = replace(
                reply, word=structs.replace(reply.word, is_contested=reply.word.yes)
            )

    def _closed(self, ticket: Ticket, entry: ClosedRecord) -> None:
        """End a request for good. A refused one keeps its state, so that the owner can still take back a rejection."""
        ticket.closed = entry.code
        if ticket.state is State.REFUSED:
            return
        ticket.state = State.CLOSED
        self._failed(ticket, entry.at_ms + FAILED_WINDOW_MS)
        if entry.code in {WITHDRAWN, REFUSED_BY_OTHERS}:
            self._expire_approvals(ticket)

    def _expire_approvals(self, ticket: Ticket) -> None:
        """End the approvals of a closed request's PSBT, which nobody could take back, unless another request has it."""
        spend_id = (
            self._replied_spends.get(ticket.request_id) if ticket.judged is None else ticket.judged.spend_id
        )
        others = (t for t in self.live() if t.judged is not None and t.judged.spend_id == spend_id)
        if spend_id is None or any(other.psbt_id == ticket.psbt_id for other in others):
            return
        reply = self.answers.get(spend_id)
        if reply is not None and reply.psbt_id == ticket.psbt_id:
            self.answers[spend_id] = replace(reply, until_ms=0)
        self.people.expire(spend_id, ticket.psbt_id)

    def _failed(self, ticket: Ticket, until_ms: int) -> None:
        """Count a refused or expired request against its client's quota, and stop the request's delay timer."""
        size, purpose = len(ticket.request.letter), self._purpose(ticket)
        self.count_failure(ticket.letter.header.sender, ticket.request_id, ticket.made_at_ms, size, purpose)
        self.keep_until(ticket.request_id, until_ms)
        if ticket.judged is not None:
            self._waits.stop(ticket.judged.spend_id, ticket.request_id)

    def _client(self, item: Ticket) -> bytes:
        return item.letter.header.sender

    def _purpose(self, item: Ticket) -> Purpose:
        return Purpose.of(item.letter)

    def end(self, item: Ticket) -> None:
        """Replace an ended request's full state with a short summary."""
        if self.whole.pop(item.request_id, None) is not None:
            self.ended[item.request_id] = trace_of(item)
            if item.judged is not None:
                self._waits.stop(item.judged.spend_id, item.request_id)

    def settle(self, newest_ms: int) -> None:
        """Finish start-up by replacing ended requests with summaries. `newest_ms` is the last record's time.

        A stored request that no longer parses also ends. If it was signed, it stays charged to
        the budget.
        """
        for ticket in list(self.whole.values()):
            is_kept = (ticket.said_no or ticket.is_interrupted) and ticket.expires_at_ms >= newest_ms
            if not ticket.live and not is_kept:
                self.end(ticket)
            else:
                try:
                    ticket.read()
                except BadRequest as bad:
                    ticket.judgement = Judgement.refusal((bad.code,), NO_ID)
                    if ticket.state is State.OPEN:
                        ticket.state = State.REFUSED
                    self.end(ticket)


def reply_gone(message: Message, code: str, turn: Turn, about: bytes = NO_ID) -> None:
    """Reply that this node cannot sign, for the reason `code`. `about` names an unacceptable co-signer, if any."""
    header = message.header
    body = Gone(code, about)
    turn.send_about(header, Kind.GONE, header.sender, body)


def send_for_ticket(
    kind: Kind,
    body: Verdict | Nonces | PartialSignatures | Gone | Withdraw | HeldRequest | HeldReply | HeldParts,
    ticket: Ticket,
    coordinator: bytes,
    turn: Turn,
    *,
    session_id: bytes = NO_ID,
) -> None:
    """Send a coordinator a message whose header carries the wallet and request ids of `ticket`."""
    turn.send_about(ticket, kind, coordinator, body, session_id=session_id)
