"""Restores a new or wiped coordinator's state from the nodes.

Each node lists its wallets and requests, and the coordinator fetches the missing ones, a few at a time. All are
verified: a wallet by its members' acknowledgements, a request by its client's signature, a reply by its
approver's signature, and a result by finalising the transaction. A node that floods the coordinator gets no
extra queries, and can make it store only what an enrolled client signed, within that client's quota.

Complaints and the history of failed requests are not restored. Nor is a key generation that reached its second
message, because only the coordinator had all messages.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.coordinator.signing.people import PeopleHandler
from cluster.coordinator.signing.signing import SigningHandler
from cluster.coordinator.wallets.held_wallets import HeldWallets
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import (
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
from cluster.protocol.messages.states import Stage, StatusState

ASKED_AT_ONCE = 4
"""The maximum number of items requested from one node at a time."""

ANSWER_MS = 8_000
"""How long a node has to send an item before another node may be asked for it."""

FRESH_MS = 5_000
"""How long a node's report of used addresses is passed on to clients. Any new payment can make the report outdated."""

REPEAT_MS = 2_000
"""The interval between checks for items that still need requesting."""


@dataclass(frozen=True, slots=True)
class _Asked:
    """A note that `node` was asked for its copy of a lost wallet or request, and has until `until_ms` to reply."""

    node: bytes
    until_ms: int


class RebuildingHandler:
    """Restores a coordinator's lost wallets and requests by fetching them from the nodes that have copies."""

    def __init__(self, wallets: HeldWallets, signing: SigningHandler, people: PeopleHandler) -> None:
        self._wallets = wallets
        self._signing = signing
        self._people = people
        self._lists: dict[bytes, HeldList] = {}
        self._signed_lists: dict[bytes, tuple[SignedMessage, int]] = {}
        self._asked: dict[bytes, _Asked] = {}
        self._overdue: dict[bytes, list[bytes]] = {}

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a node's message that helps to restore lost data. Raise BadMessage if it is unrequested or invalid."""
        match message.body:
            case HeldList() as held:
                self._lists[message.header.sender] = held
                self._signed_lists[message.header.sender] = message.signed, turn.now.monotonic_ms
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
                raise BadMessage("letter-kind", "unexpected message kind for a restore")
        self._ask(turn)

    def remind(self, node: bytes, hello: Hello, turn: Turn) -> None:
        """Check a node's `Hello` for wallets that this coordinator lacks, and arrange to fetch them.

        A node sends its list of wallets and requests only once, and the list or a wallet may be lost in
        transit.
        """
        complete = [item.wallet_id for item in hello.wallets if item.stage == Stage.COMPLETE]
        if complete and node not in self._signed_lists:
            turn.send(Kind.HELD_ASK, node, HeldAsk((), ()))
        held = self._lists.get(node, HeldList((), ()))
        lost = [HeldWalletId(item, 0, 0) for item in complete if self._wallets.lacks(item)]
        if lost and not any(self._wallets.lacks(item.wallet_id) for item in held.wallets):
            self._lists[node] = HeldList(tuple(lost), held.requests)
        self._ask_for_acks(node, complete, turn)

    def _ask_for_acks(self, node: bytes, complete: list[bytes], turn: Turn) -> None:
        """Fetch the acknowledgements that a node has. Their signers may be away, or lost for good."""
        lacking = [
            item for item in complete if self._wallets.lacks_only_acks(item) and item not in self._asked
        ]
        if wanted := tuple(lacking[:ASKED_AT_ONCE]):
            self._lists.setdefault(node, HeldList((), ()))
            self._asked |= dict.fromkeys(wanted, _Asked(node, turn.now.monotonic_ms + ANSWER_MS))
            turn.send(Kind.HELD_ASK, node, HeldAsk(wanted, ()))

    def vouch(self, question: Message, turn: Turn) -> None:
        """Send a client each node's signed list of wallets and used addresses. If a node's list is stale, ask
        that node for a new one instead.
        """
        for node, (signed, heard_at_ms) in self._signed_lists.items():
            if turn.now.monotonic_ms - heard_at_ms > FRESH_MS:
                turn.send(Kind.HELD_ASK, node, HeldAsk((), ()))
            else:
                status = NodeStatus(node, "online", None, heard=signed)
                turn.reply(question, Kind.STATUS, Status(StatusState.RUNNING, (), (status,)))

    def tick(self, turn: Turn) -> int | None:
        """Ask again for lost wallets and requests that a node did not send in time. Return the next wake-up time."""
        now_ms = turn.now.monotonic_ms
        late = {item_id: entry.node for item_id, entry in self._asked.items() if entry.until_ms <= now_ms}
        for item_id, node in late.items():
            if any(entry.wallet_id == item_id for entry in self._lists[node].wallets):
                # Its next Hello will list the wallet again, so move this node behind the others.
                self._lists[node] = self._lists.pop(node)
            self._forget(node, item_id)
            del self._asked[item_id]
            self._overdue[node] = [*self._overdue.get(node, ()), item_id][-ASKED_AT_ONCE:]
        self._ask(turn)
        return now_ms + REPEAT_MS if self._asked else None

    def _was_asked(self, item_id: bytes, message: Message) -> None:
        """Raise BadMessage unless we asked the sender for this wallet or request. One late reply is accepted."""
        node, asked = message.header.sender, self._asked.get(item_id)
        if asked is not None and asked.node == node:
            del self._asked[item_id]
        elif item_id in self._overdue.get(node, ()):
            self._overdue[node].remove(item_id)
        else:
            raise BadMessage("held-unasked", "this node was not asked for that wallet or request")
        self._forget(node, item_id)

    def _forget(self, node: bytes, item_id: bytes) -> None:
        """Stop asking this node for the wallet or request with this id, until the node lists it again."""
        held = self._lists[node]
        self._lists[node] = HeldList(
            tuple(entry for entry in held.wallets if entry.wallet_id != item_id),
            tuple(entry for entry in held.requests if entry != item_id),
        )

    def _ask(self, turn: Turn) -> None:
        """Ask each node for the wallets and requests still missing here. Wallets come first, since requests
        need them.
        """
        for node, held in self._lists.items():
            lacking = [entry.wallet_id for entry in held.wallets if self._wallets.lacks(entry.wallet_id)]
            if not lacking and not held.requests:
                continue
            free_slots = max(0, ASKED_AT_ONCE - sum(entry.node == node for entry in self._asked.values()))
            wallets = [entry for entry in lacking if entry not in self._asked][:free_slots]
            wanted = [
                entry
                for entry in held.requests
                if entry not in self._asked and not self._signing.jobs.knows(entry)
            ]
            requests = [] if lacking else wanted[:free_slots]
            for item_id in (*wallets, *requests):
                self._asked[item_id] = _Asked(node, turn.now.monotonic_ms + ANSWER_MS)
            if wallets or requests:
                turn.send(Kind.HELD_ASK, node, HeldAsk(tuple(wallets), tuple(requests)))
