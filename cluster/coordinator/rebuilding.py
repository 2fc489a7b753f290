"""How a coordinator that has lost its memory, or is new, gets it back from the nodes.

Nodes say what they hold, it asks for what it lacks, a little at a time, and each desk believes only what proves
itself: a wallet with every member's acknowledgement, a request with its client's signature, a word with its
person's, an end with signatures that finish the transaction. A node that floods it is asked for no more than any
other, and can have it keep nothing that an enrolled client did not sign, within that client's quota.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.coordinator.held_wallets import HeldWallets
from cluster.coordinator.people import PeopleHandler
from cluster.coordinator.signing import SigningHandler
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message
from cluster.messages.kinds import (
    HeldAsk,
    HeldFinal,
    HeldList,
    HeldParts,
    HeldReply,
    HeldRequest,
    HeldWallet,
    HeldWalletId,
    Hello,
    Kind,
    NodeStatus,
    RecoveryAck,
    SignedMessage,
    Status,
)
from cluster.messages.states import Stage, Told

ASKED_AT_ONCE = 4
"""How many things one node is asked for at a time."""

ANSWER_MS = 8_000
"""How long a node has to answer before somebody else may be asked for the same."""

FRESH_MS = 5_000
"""What a node said of used addresses is passed on for so long: it may sign for others at any moment."""

REPEAT_MS = 2_000
"""When to look again whether something is still to be asked for."""


@dataclass(frozen=True, slots=True)
class _Asked:
    """Who was asked for a thing, and until when nobody else is."""

    node: bytes
    until_ms: int


class RebuildingHandler:
    """What nodes say they hold, and what they were asked for; in memory only."""

    def __init__(self, wallets: HeldWallets, signing: SigningHandler, people: PeopleHandler) -> None:
        self._wallets = wallets
        self._signing = signing
        self._people = people
        self._lists: dict[bytes, HeldList] = {}
        self._said: dict[bytes, tuple[SignedMessage, int]] = {}
        self._asked: dict[bytes, _Asked] = {}
        self._overdue: dict[bytes, list[bytes]] = {}

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle one such letter from a node; raises BadMessage when it proves nothing."""
        match message.body:
            case HeldList() as held:
                self._lists[message.header.sender] = held
                self._said[message.header.sender] = message.signed, turn.now.monotonic_ms
                self._wallets.receive_used(message.header.sender, held.wallets, turn)
            case HeldWallet() as held:
                self._was_asked(message.header.wallet_id, message)
                self._wallets.take(message.header.sender, held, turn)
            case RecoveryAck(ack=ack):
                self._wallets.acknowledged(message, ack, turn)
            case HeldRequest(request=request):
                self._was_asked(message.header.request_id, message)
                self._signing.held.request(message.header.request_id, request, turn)
            case HeldReply(word=word):
                self._people.held(word, turn)
            case HeldParts() as parts:
                self._signing.held.parts(message, parts, turn)
            case HeldFinal() as final:
                self._signing.held.final(message, final, turn)
            case _:
                raise BadMessage("letter-kind", "it is none of what nodes hold")
        self._ask(turn)

    def remind(self, node: bytes, hello: Hello, turn: Turn) -> None:
        """A node says what it holds only once; its Hello shows whether that, or a wallet, was lost on the way."""
        complete = [one.wallet_id for one in hello.wallets if one.stage == Stage.COMPLETE]
        if complete and node not in self._said:
            turn.send(Kind.HELD_ASK, node, HeldAsk((), ()))
        held = self._lists.get(node, HeldList((), ()))
        lost = [HeldWalletId(one, 0, 0) for one in complete if self._wallets.lacks(one)]
        if lost and not any(self._wallets.lacks(one.wallet_id) for one in held.wallets):
            self._lists[node] = HeldList(tuple(lost), held.requests)

    def vouch(self, question: Message, turn: Turn) -> None:
        """Pass on to a client what each node signed of used addresses just now, or have it say that for the next time.

        A node of release 1 says nothing to that.
        """
        for node, (said, heard_at_ms) in self._said.items():
            if turn.now.monotonic_ms - heard_at_ms > FRESH_MS:
                turn.send(Kind.HELD_ASK, node, HeldAsk((), ()))
            else:
                word = NodeStatus(node, "online", None, heard=said)
                turn.reply(question, Kind.STATUS, Status(Told.RUNNING, (), (word,)))

    def tick(self, turn: Turn) -> int | None:
        """Ask again for what did not come; when to come again."""
        now_ms = turn.now.monotonic_ms
        late = {thing: one.node for thing, one in self._asked.items() if one.until_ms <= now_ms}
        for thing, node in late.items():
            if any(one.wallet_id == thing for one in self._lists[node].wallets):
                # Its next Hello names the wallet again, so all others come first.
                self._lists[node] = self._lists.pop(node)
            self._forget(node, thing)
            del self._asked[thing]
            self._overdue[node] = [*self._overdue.get(node, ()), thing][-ASKED_AT_ONCE:]
        self._ask(turn)
        return now_ms + REPEAT_MS if self._asked else None

    def _was_asked(self, thing: bytes, message: Message) -> None:
        """One answer is taken for each question, also a late one: a slow line may bring no other."""
        node, asked = message.header.sender, self._asked.get(thing)
        if asked is not None and asked.node == node:
            del self._asked[thing]
        elif thing in self._overdue.get(node, ()):
            self._overdue[node].remove(thing)
        else:
            raise BadMessage("held-unasked", "nobody asked this node for it")
        self._forget(node, thing)

    def _forget(self, node: bytes, thing: bytes) -> None:
        """This node is not asked for it again, unless it names it once more."""
        held = self._lists[node]
        self._lists[node] = HeldList(
            tuple(one for one in held.wallets if one.wallet_id != thing),
            tuple(one for one in held.requests if one != thing),
        )

    def _ask(self, turn: Turn) -> None:
        """Ask each node for what it has and nobody was asked for: wallets first, as requests need them."""
        for node, held in self._lists.items():
            room = max(0, ASKED_AT_ONCE - sum(one.node == node for one in self._asked.values()))
            lacking = [one.wallet_id for one in held.wallets if self._wallets.lacks(one.wallet_id)]
            wallets = [one for one in lacking if one not in self._asked][:room]
            wanted = [
                one for one in held.requests if one not in self._asked and not self._signing.jobs.knows(one)
            ]
            requests = [] if lacking else wanted[:room]
            for thing in (*wallets, *requests):
                self._asked[thing] = _Asked(node, turn.now.monotonic_ms + ANSWER_MS)
            if wallets or requests:
                turn.send(Kind.HELD_ASK, node, HeldAsk(tuple(wallets), tuple(requests)))
