"""The signing half of a node: which letter goes where, and what a start or an older disk means for what is open."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.judge.judgement import Judge
from cluster.machine.step import Notice
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message
from cluster.messages.kinds import (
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
from cluster.node.orders import Orders
from cluster.node.people import People
from cluster.node.ticket import State
from cluster.node.tickets import Tickets
from cluster.node.vault import Vault
from cluster.node.verdicts import Verdicts
from cluster.peers.heads import ROLLBACK, UNPROVEN, HeadHandler
from cluster.peers.heartbeats import BeatHandler
from cluster.records.past import RecordLog
from cluster.roster.roster import Roster
from cluster.wallets.wallet import Wallet

MACHINE_COPIED = "machine-copied"
"""The alarm that the system says that this virtual machine is a copy."""

ASK_AGAIN_MS = 2_000
"""When to ask a recovered node again that does not know yet which lineage it is."""


class SigningHandler:
    """The signing half of a node."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        vault: Vault,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        heads: HeadHandler,
        beats: BeatHandler,
        chain: RecordLog,
    ) -> None:
        self._judge = judge
        self._heads = heads
        self.tickets = Tickets(wallets, judge, chain)
        self.verdicts = Verdicts(roster, me, vault, judge, wallets, self.tickets, heads)
        self.orders = Orders(roster, me, vault, judge, self.tickets, self.verdicts, beats)
        self._ends: dict[bytes, Message] = {}
        self._people = People(roster, judge, self.tickets, self.verdicts)

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle one signing letter from a coordinator; raises BadMessage when it makes no sense."""
        if isinstance(message.body, Propose) and not self._heads.speaks:
            # A verdict says where the chain stands: in a lineage that is not its own it would look like a second end.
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
                self.orders.order(message, message.body, turn)
            case Final() if message.header.request_id not in self.tickets.whole:
                self._ends[message.header.sender] = (
                    message  # it was signed without this node: what it was follows
                )
            case Final():
                self.orders.final(message, message.body, turn)
            case PersonRelay(word=word):
                self._people.receive(message, word, turn)
            case Busy() | Gone():
                pass
            case _:
                raise BadMessage("letter-kind", f"a node has no use for a {message.header.kind.name}")

    def has_end(self, message: Message) -> bool:
        """Whether the coordinator has said how this request ended: so it asks for no judgement, and comes only once."""
        end = self._ends.get(message.header.sender)
        return end is not None and end.header.request_id == message.header.request_id

    def _propose(self, message: Message, request: SignedMessage, turn: Turn) -> None:
        """Judge a request and say so; of one that has its transaction already, only keep what this node thinks.

        An unneeded node hears of a payment once it is made, its end first. A coordinator that lies about the end
        gets the verdict after all.
        """
        has_ended = self.has_end(message)
        end = self._ends.pop(message.header.sender, None)
        self.verdicts.propose(message, request, turn, silently=has_ended)
        ticket = self.tickets.whole.get(message.header.request_id)
        if end is None or not has_ended or ticket is None:
            return
        assert isinstance(end.body, Final)
        try:
            self.orders.final(end, end.body, turn)
        except BadMessage:
            self.verdicts.speak(ticket, message.header.sender, turn)
            raise

    def heed_head(self, turn: Turn) -> None:
        """What is known of this node's own chain has changed: say so of every request that it concerns."""
        for ticket in self.tickets.live():
            held = self._heads.held(ticket.subject.wallet.wallet_id)
            judgement = ticket.judgement
            was_held = judgement.codes in {(ROLLBACK,), (UNPROVEN,)}
            if held is None and was_held:
                self.verdicts.again(ticket, turn)
            elif held is not None and held.codes != judgement.codes and (was_held or judgement.approves):
                self.verdicts.again(ticket, turn, held.codes[0])

    def resume(self, turn: Turn) -> None:
        """After a start: judge what is open, so that the owner is asked again; anything else waits to be proposed."""
        for ticket in self.tickets.live():
            if ticket.state is State.OPEN and ticket.expires_at_ms >= turn.now.wall_ms:
                words = self.tickets.words(ticket, turn.now.wall_ms)
                judgement = self._judge.judge(ticket.subject, words, turn.now)
                if judgement.decision in {Decision.ASK, Decision.WAIT}:
                    ticket.judgement = judgement

    def copied(self, turn: Turn) -> None:
        """The system says that this machine is a copy: its owner is told, and no nonce of before is used."""
        self.forget_nonces()
        text = "this machine was copied or put back: its nonces are dropped, and requests get fresh ones"
        turn.notify(Notice(NO_ID, "", text, MACHINE_COPIED))

    def forget_nonces(self) -> None:
        """Drop every nonce in memory: the clocks jumped, so this memory may have been copied."""
        for ticket in self.tickets.whole.values():
            self.verdicts.drop_nonces(ticket)
