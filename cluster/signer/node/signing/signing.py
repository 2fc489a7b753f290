"""Dispatch of a node's signing messages, and the handling of open requests after a restart or rollback."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.votes import Votes
from cluster.protocol.machine.step import Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import (
    NO_ID,
    Busy,
    Decision,
    Final,
    Gone,
    Kind,
    NonceRequest,
    Order,
    PersonRelay,
    Propose,
    SignedMessage,
)
from cluster.protocol.messages.spending.activity import Activity, ActivityEntry
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.requests.precedents import coins_in
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.intake import Intake
from cluster.signer.node.deciding.peer_votes import PeerVotes
from cluster.signer.node.deciding.people import People
from cluster.signer.node.deciding.request_stops import RequestStops
from cluster.signer.node.deciding.verdicts import Verdicts
from cluster.signer.node.requests.known_payees import KnownPayees
from cluster.signer.node.requests.stopped_tags import STOP_CODES, stop_codes
from cluster.signer.node.requests.ticket import State, Ticket
from cluster.signer.node.requests.tickets import Tickets
from cluster.signer.node.signing.orders import Orders
from cluster.signer.node.vault import Vault
from cluster.signer.peers.heads import ROLLBACK, HeadHandler
from cluster.signer.peers.heartbeats import BeatHandler

MACHINE_COPIED = "machine-copied"
"""The alarm code for when the operating system reports that this virtual machine was cloned."""

ASK_AGAIN_MS = 2_000
"""The retry delay that a node restored from its seed phrase gives until it has numbered its new log generation."""


class SigningHandler:
    """Handles a node's signing messages."""

    def __init__(
        self,
        roster: Roster,
        board: Board,
        vault: Vault,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        heads: HeadHandler,
        beats: BeatHandler,
        tickets: Tickets,
        expects_date: Callable[[Now], bool],
        load_proofs: Callable[[], bool],
    ) -> None:
        me = board.me
        self._roster = roster
        self._judge = judge
        self._heads = heads
        self.tickets = tickets
        self.payees = KnownPayees(roster, board, judge, wallets, self.tickets.paid_payees)
        self.verdicts = Verdicts(roster, board, vault, judge, self.tickets, heads, self.payees, expects_date)
        self._peer_votes = PeerVotes(roster, me, judge, self.tickets, self.verdicts, heads)
        self._stops = RequestStops(board, judge, wallets, self.tickets, self.verdicts, self._peer_votes)
        obey_tag_stops(board, self.tickets, self.verdicts)
        self.intake = Intake(
            roster, me, judge, wallets, self.tickets, self.verdicts, self._stops, load_proofs
        )
        self.orders = Orders(roster, me, vault, judge, self.tickets, self.verdicts, beats)
        self._early_finals: dict[bytes, Message] = {}
        self.people = People(roster, judge, self.tickets, self.verdicts)

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a signing message from a coordinator. Raises BadMessage if it is invalid."""
        if isinstance(message.body, Propose) and not self._heads.speaks:
            # A verdict states the log head. In the wrong lineage, peers would take it as proof of a fork.
            turn.reply(message, Kind.BUSY, Busy(ASK_AGAIN_MS))
            return
        ended = self.tickets.trace(message.header.request_id)
        if ended is not None and isinstance(message.body, NonceRequest | Order | Final):
            self.orders.after_end(ended, message, turn)
            return
        if ended is not None and ended.final is not None and isinstance(message.body, Propose):
            self.orders.send_final(ended, message.header.sender, turn)
            return
        match message.body:
            case Propose(request=request):
                self._propose(message, request, turn)
            case NonceRequest():
                self.verdicts.nonces(message, turn)
            case Order():
                self._order(message, message.body, turn)
            case Final() if message.header.request_id not in self.tickets.whole:
                self._early_finals[message.header.sender] = (
                    message  # signed without this node; the request itself follows
                )
            case Final():
                self.orders.final(message, message.body, turn)
            case PersonRelay(word=word):
                self.people.receive(message, word, turn)
            case Activity():
                self._activity(message.body, turn)
            case Busy() | Gone():
                pass
            case _:
                raise BadMessage("letter-kind", f"a node does not accept {message.header.kind.name} messages")

    def _order(self, message: Message, order: Order, turn: Turn) -> None:
        ticket = self.tickets.whole.get(message.header.request_id)
        was_signed = ticket is not None and bool(ticket.signed)
        self.orders.order(message, order, turn)
        if ticket is not None and ticket.signed and not was_signed:
            self.verdicts.warn_of_repeats(ticket.subject, turn)
            self.verdicts.note_spending(ticket.wallet_id)

    def _activity(self, activity: Activity, turn: Turn) -> None:
        # A node is sent one request at a time, and each costs many signature checks.
        for entry in activity.entries[:1]:
            self.receive_votes(entry, turn)
            if (ticket := self.tickets.whole.get(entry.request_id)) is not None:
                ticket.votes.air_gap = activity.air_gap

    def receive_votes(self, entry: ActivityEntry, turn: Turn) -> None:
        """Keep the other nodes' verdicts on a request."""
        self._peer_votes.receive(entry, turn)

    def votes(self, ticket: Ticket, wall_ms: int) -> Votes:
        """Return the votes on a request that coordinators have shown, with the replies that this node has stored."""
        replies = self.tickets.people.letters(ticket.subject.spend_id, ticket.request_id)
        rejections = self.tickets.precedents.rejections.of_spend(ticket.wallet_id, ticket.subject.spend_id)
        standing = {it.person: it.record.signed for it in rejections if it.is_standing}
        stored = ActivityEntry(ticket.request_id, None, (), replies, None, tuple(standing.values()))
        ticket.votes.add(stored, ticket.subject, self._roster, wall_ms)
        return ticket.votes

    def has_early_final(self, message: Message) -> bool:
        """Return True if the finished transaction for this request has already arrived from the coordinator.

        The coordinator will not resend such a request, so the caller must handle it now.
        """
        end = self._early_finals.get(message.header.sender)
        return end is not None and end.header.request_id == message.header.request_id

    def _propose(self, message: Message, request: SignedMessage, turn: Turn) -> None:
        """Judge a new request and send the verdict, unless other nodes have already signed the payment.

        In that case the finished transaction arrived first, and the verdict is only stored. If the transaction
        proves invalid, the verdict is sent after all.
        """
        has_ended = self.has_early_final(message)
        end = self._early_finals.pop(message.header.sender, None)
        self.intake.propose(message, request, turn, silently=has_ended)
        ticket = self.tickets.whole.get(message.header.request_id)
        if end is None or not has_ended or ticket is None:
            return
        assert isinstance(end.body, Final)
        try:
            self.orders.final(end, end.body, turn)
        except BadMessage:
            self.verdicts.speak(ticket, message.header.sender, turn)
            raise

    def on_rollback_status(self, turn: Turn) -> None:
        """Judge open requests again once this node learns whether its records were restored from an old backup."""
        for ticket in self.tickets.live():
            held = self._heads.held(ticket.subject.wallet.wallet_id)
            judgement = ticket.judgement
            was_held = judgement.codes in {(ROLLBACK,), (UNPROVEN,)}
            if held is None and was_held:
                self.verdicts.again(ticket, turn)
            elif held is not None and held.codes != judgement.codes and (was_held or judgement.approves):
                self.verdicts.again(ticket, turn, held.codes[0])

    def resume(self, turn: Turn) -> None:
        """After a restart, find the open requests that still wait for an approval or a delay, and mark them so."""
        for ticket in self.tickets.live():
            if ticket.state is State.OPEN and ticket.expires_at_ms >= turn.now.wall_ms:
                replies = self.tickets.words(ticket, turn.now.wall_ms)
                judgement = self._judge.judge(ticket.subject, replies, turn.now)
                if judgement.decision in {Decision.ASK, Decision.WAIT}:
                    ticket.judgement = judgement
                self._stops.close_if_ended(ticket.request_id, turn)  # a new roster may leave it no quorum

    def copied(self, turn: Turn) -> None:
        """Wipe all nonces and alert the owner. Call this when the VM was cloned or restored from a snapshot."""
        self.forget_nonces()
        text = "this machine was cloned or restored from a snapshot; its nonces were discarded and will be replaced"
        turn.notify(Notice(NO_ID, "", text, MACHINE_COPIED))

    def forget_nonces(self) -> None:
        """Wipe the nonces of all requests, for example because this process's memory may have been cloned."""
        for ticket in self.tickets.whole.values():
            self.verdicts.drop_nonces(ticket)


# Makes a node obey its clients' revocations and withdrawals, in the requests that are open.


def obey_tag_stops(board: Board, tickets: Tickets, verdicts: Verdicts) -> None:
    """Judge the open requests again whenever a new stop names one of their tags."""

    def refuse_stopped(stops: Sequence[Kept], turn: Turn) -> None:
        for ticket in tickets.live():
            subject = ticket.subject
            codes = stop_codes(board, subject.client, subject.tags, turn.now)
            if codes and ticket.judgement.decision is not Decision.REFUSE:
                verdicts.again(ticket, turn, codes[0])
            if codes and ticket.signed:  # an air-gapped signer has counted it
                tickets.paid_payees.note_stopped(coins_in(subject.spend), ticket.wallet_id, turn)

    board.watch(STOP_CODES, refuse_stopped)
