"""What the coordinator passes on whole: freezes, heartbeats, clocks, trials and swaps. In memory only."""

from __future__ import annotations

from cluster.coordinator.mailbox import Mail, Mailbox
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message
from cluster.messages.freezes import FreezeReceipt, FreezeRelay, FreezeSaid
from cluster.messages.heads import BEATS_AT_ONCE
from cluster.messages.kinds import (
    Beats,
    Busy,
    ClockAsk,
    ClockRelay,
    ClockSaid,
    HeadAsk,
    HeadRelay,
    HeadSaid,
    Heartbeat,
    Kind,
    SignedMessage,
    TrialRelay,
    TrialSaid,
)
from cluster.messages.swaps import SwapsAsk, SwapsRelay, SwapsSaid
from cluster.requests.request_store import HasQuota
from cluster.requests.tries import Tries
from cluster.roster.roster import Roster

MAX_KEPT = 8
"""Of how many wallets one issuer's freeze is kept."""


class FreezeForwarder:
    """Carries freezes to nodes, and receipts back. An issuer says its freeze again, so none is written down."""

    def __init__(self, roster: Roster, mailbox: Mailbox) -> None:
        self._roster = roster
        self._mailbox = mailbox

    def carry(self, message: Message, turn: Turn) -> None:
        """Pass a letter on, whole; the receiver checks who signed it."""
        body = message.body
        if isinstance(body, FreezeSaid):
            self._said(message, body, turn)
        elif isinstance(body, FreezeReceipt) and self._roster.role_of(body.issuer) in {"node", "person"}:
            self._received(message, body, turn)
        else:
            raise BadMessage("freeze-stranger", "a receipt for nobody of this cluster")

    def greeted(self, node: bytes, turn: Turn) -> None:
        """A node started, or came back: it hears of every freeze that is still good."""
        for said in self._mailbox.of(Kind.FREEZE).values():
            for frozen in said.values():
                if frozen.letter.header.expires_at_ms >= turn.now.wall_ms:
                    self._relay(frozen.letter, node, turn)

    def _said(self, message: Message, said: FreezeSaid, turn: Turn) -> None:
        issuer, wallet_id = message.header.sender, message.header.wallet_id
        old = self._find(issuer, wallet_id, said.freeze_id)
        frozen = self._mailbox.put(message, wallet_id)
        frozen.receipts = {} if old is None else old.receipts
        others = sorted(
            (by[issuer].letter.header.expires_at_ms, wallet)
            for wallet, by in self._mailbox.of(Kind.FREEZE).items()
            if issuer in by and wallet != wallet_id
        )
        for _, wallet in others[: 1 - MAX_KEPT]:
            self._mailbox.drop(Kind.FREEZE, wallet, issuer)
        for node in self._roster.nodes:
            if node.identity != issuer and node.identity not in frozen.receipts:
                self._relay(message, node.identity, turn)
        for receipt in frozen.receipts.values():
            self._relay(receipt, issuer, turn)

    def _received(self, message: Message, receipt: FreezeReceipt, turn: Turn) -> None:
        frozen = self._find(receipt.issuer, message.header.wallet_id, receipt.freeze_id)
        if frozen is not None:
            frozen.receipts[message.header.sender] = message
        self._relay(message, receipt.issuer, turn)

    def _find(self, issuer: bytes, wallet_id: bytes, freeze_id: bytes) -> Mail | None:
        mail = self._mailbox.about(Kind.FREEZE, wallet_id).get(issuer)
        said = None if mail is None else mail.letter.body
        return mail if isinstance(said, FreezeSaid) and said.freeze_id == freeze_id else None

    def _relay(self, message: Message, addressee: bytes, turn: Turn) -> None:
        if addressee == message.header.sender:
            return
        relay = FreezeRelay(int(message.header.kind), message.signed)
        turn.send(Kind.FREEZE_RELAY, addressee, relay, wallet_id=message.header.wallet_id)


LIVES_KEPT = 4
"""Of how many boot ids of one node the newest heartbeat is kept: two that live at once must both be seen."""

ANSWER_AFTER_MS = 250
"""How long the answer to a heartbeat waits, so that two nodes that beat together hear each other whichever is first.

Answered at once, each would lose a heartbeat of the other whenever they change places.
"""


class HeadForwarder:
    """Keeps each node's newest heartbeats, and gives a node that speaks those of the others, a few letters at most."""

    def __init__(self, roster: Roster) -> None:
        self._nodes = tuple(entry.identity for entry in roster.nodes)
        self._newest: dict[bytes, dict[bytes, SignedMessage]] = {}
        self._given: dict[bytes, set[bytes]] = {}
        self._answer_at_ms: dict[bytes, int] = {}

    def newest(self, node: bytes) -> SignedMessage | None:
        """A node's newest heartbeat, if there was one."""
        return next(reversed(self._newest.get(node, {}).values()), None)

    def _beat(self, message: Message, turn: Turn) -> None:
        """Keep a heartbeat; its answer follows shortly."""
        node = message.header.sender
        kept = self._newest.setdefault(node, {})
        kept.pop(message.header.boot_id, None)
        kept[message.header.boot_id] = message.signed
        if len(kept) > LIVES_KEPT:
            kept.pop(next(iter(kept)))
        self._answer_at_ms.setdefault(node, turn.now.monotonic_ms + ANSWER_AFTER_MS)

    def tick(self, turn: Turn) -> int | None:
        """Answer the heartbeats that have waited; when to come again, on the monotonic clock."""
        for node in [node for node, at_ms in self._answer_at_ms.items() if at_ms <= turn.now.monotonic_ms]:
            del self._answer_at_ms[node]
            self._answer(node, turn)
        return min(self._answer_at_ms.values(), default=None)

    def _answer(self, node: bytes, turn: Turn) -> None:
        """Give a node the heartbeats that it has not been given."""
        others = [signed for other in self._nodes if other != node for signed in self._beats(other)]
        given = self._given.get(node, set())
        due = [signed for signed in others if signed.signature not in given]
        for start in range(0, len(due), BEATS_AT_ONCE):
            turn.send(Kind.BEATS, node, Beats(tuple(due[start : start + BEATS_AT_ONCE])))
        self._given[node] = {signed.signature for signed in others}

    def _beats(self, node: bytes) -> list[SignedMessage]:
        return list(self._newest.get(node, {}).values())

    def carry(self, message: Message, turn: Turn) -> None:
        """Keep a heartbeat; pass a question for heads on to every other node, and an answer to the asker."""
        body = message.body
        if isinstance(body, Heartbeat):
            self._beat(message, turn)
            return
        if isinstance(body, HeadAsk):
            addressees = [node for node in self._nodes if node != message.header.sender]
        elif isinstance(body, HeadSaid) and body.asker in self._nodes:
            addressees = [body.asker]
        else:
            raise BadMessage("head-stranger", "no node of this cluster asked")
        relay = HeadRelay(int(message.header.kind), message.signed)
        for node in addressees:
            turn.send(Kind.HEAD_RELAY, node, relay)


class ClockForwarder:
    """Carries a node's question to every other node, and an answer to the asker."""

    def __init__(self, roster: Roster) -> None:
        self._nodes = tuple(entry.identity for entry in roster.nodes)

    def carry(self, message: Message, turn: Turn) -> None:
        """Pass a letter on, whole; the receiver checks who signed it."""
        body = message.body
        if isinstance(body, ClockAsk):
            addressees = [node for node in self._nodes if node != message.header.sender]
        elif isinstance(body, ClockSaid) and body.asker in self._nodes:
            addressees = [body.asker]
        else:
            raise BadMessage("clock-stranger", "no node of this cluster asked for the time")
        relay = ClockRelay(int(message.header.kind), message.signed)
        for node in addressees:
            turn.send(Kind.CLOCK_RELAY, node, relay)


class TrialForwarder:
    """Carries a client's trial to every node, and what a node says of it to the asker.

    Each may be as large as a request, and goes to all: so a client has no more of them than a node would answer.
    """

    def __init__(self, roster: Roster, request_store: HasQuota) -> None:
        self._roster = roster
        self._tries = Tries(request_store)

    def carry(self, message: Message, turn: Turn) -> None:
        """Pass a letter on, whole; the receiver checks who signed it."""
        header, body = message.header, message.body
        addressees = [node.identity for node in self._roster.nodes]
        if isinstance(body, TrialSaid):
            if self._roster.client(body.client) is None:
                raise BadMessage("trial-stranger", "no client of this cluster asked")
            addressees = [body.client]
        elif not self._tries.one_more(header.sender, turn.now.wall_ms):
            turn.reply(message, Kind.BUSY, Busy(60_000))
            return
        for one in addressees:
            relay = TrialRelay(message.signed)
            turn.send_about(header, Kind.TRIAL_RELAY, one, relay)


class SwapForwarder:
    """Carries a client's question for swaps to the node that it names, and the answer back."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster

    def carry(self, message: Message, turn: Turn) -> None:
        """Pass a letter on, whole; the receiver checks who signed it."""
        header, body = message.header, message.body
        if isinstance(body, SwapsAsk) and self._roster.node(body.node) is not None:
            to = body.node
        elif isinstance(body, SwapsSaid) and self._roster.client(body.client) is not None:
            to = body.client
        else:
            raise BadMessage("swaps-stranger", "it is for nobody of this cluster")
        relay = SwapsRelay(message.signed)
        turn.send_about(header, Kind.SWAPS_RELAY, to, relay)
