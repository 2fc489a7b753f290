"""Relays messages that the coordinator does not act on, such as wallet freezes and heartbeats. None is put on disk."""

from __future__ import annotations

from collections.abc import Container

from cluster.coordinator.mailbox import Mail, Mailbox
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.freezes import FreezeReceipt, FreezeRelay, FreezeRequest
from cluster.protocol.messages.codec import BadMessage, Message, WrongParty
from cluster.protocol.messages.heads import BEATS_AT_ONCE
from cluster.protocol.messages.kinds import (
    NO_ID,
    Beats,
    Busy,
    ClockAsk,
    ClockRelay,
    ClockReply,
    DryRunRelay,
    DryRunReply,
    HeadAsk,
    HeadRelay,
    HeadReply,
    Heartbeat,
    Kind,
    Request,
    SignedMessage,
)
from cluster.protocol.messages.spending.swaps import SwapsAsk, SwapsRelay, SwapsReply
from cluster.protocol.requests.bill_questions import QUESTIONS_PER_DRY_RUN, asked_script
from cluster.protocol.requests.query_limit import QueryLimit
from cluster.protocol.requests.request_store import HasQuota
from cluster.protocol.roster.roster import Roster

MAX_KEPT = 8
"""The most freezes of unknown wallets that are kept in memory for each node or approver that issues them."""


class FreezeForwarder:
    """Relays orders to freeze a wallet to the nodes, and their receipts back. It uses no disk, as senders retry."""

    def __init__(self, roster: Roster, mailbox: Mailbox, wallets: Container[bytes]) -> None:
        self._roster = roster
        self._mailbox = mailbox
        self._wallets = wallets

    def carry(self, message: Message, turn: Turn) -> None:
        """Relay a freeze or its receipt unchanged. The recipient verifies its signature."""
        body = message.body
        if isinstance(body, FreezeRequest):
            self._receive_freeze(message, body, turn)
            return
        assert isinstance(body, FreezeReceipt)
        if self._roster.role_of(body.issuer) not in {"node", "person"}:
            raise WrongParty(
                "freeze-stranger", "the receipt's issuer is not a node or approver in the roster", body.issuer
            )
        self._receive_receipt(message, body, turn)

    def greeted(self, node: bytes, turn: Turn, *, only_unconfirmed: bool = False) -> None:
        """Send a node that restarted or reconnected every unexpired freeze, or those that lack its receipt."""
        for by_issuer in self._mailbox.of(Kind.FREEZE).values():
            for frozen in by_issuer.values():
                is_wanted = not only_unconfirmed or node not in frozen.receipts
                if is_wanted and frozen.letter.header.expires_at_ms >= turn.now.wall_ms:
                    self._relay(frozen.letter, node, turn)

    def _receive_freeze(self, message: Message, freeze: FreezeRequest, turn: Turn) -> None:
        issuer, wallet_id = message.header.sender, message.header.wallet_id
        old = self._find(issuer, wallet_id, freeze.freeze_id)
        frozen = self._mailbox.put(message, wallet_id)
        frozen.receipts = {} if old is None else old.receipts
        others = sorted(
            (by[issuer].letter.header.expires_at_ms, wallet)
            for wallet, by in self._mailbox.of(Kind.FREEZE).items()
            if issuer in by and wallet not in {wallet_id, NO_ID} and wallet not in self._wallets
        )
        for _, wallet in others[: 1 - MAX_KEPT]:
            self._mailbox.drop(Kind.FREEZE, wallet, issuer)
        for node in self._roster.nodes:
            if node.identity != issuer and node.identity not in frozen.receipts:
                self._relay(message, node.identity, turn)
        for receipt in frozen.receipts.values():
            self._relay(receipt, issuer, turn)

    def _receive_receipt(self, message: Message, receipt: FreezeReceipt, turn: Turn) -> None:
        frozen = self._find(receipt.issuer, message.header.wallet_id, receipt.freeze_id)
        if frozen is not None:
            frozen.receipts[message.header.sender] = message
        self._relay(message, receipt.issuer, turn)

    def _find(self, issuer: bytes, wallet_id: bytes, freeze_id: bytes) -> Mail | None:
        mail = self._mailbox.about(Kind.FREEZE, wallet_id).get(issuer)
        freeze = None if mail is None else mail.letter.body
        return mail if isinstance(freeze, FreezeRequest) and freeze.freeze_id == freeze_id else None

    def _relay(self, message: Message, addressee: bytes, turn: Turn) -> None:
        if addressee == message.header.sender:
            return
        relay = FreezeRelay(int(message.header.kind), message.signed)
        turn.send(Kind.FREEZE_RELAY, addressee, relay, wallet_id=message.header.wallet_id)


LIVES_KEPT = 4
"""The number of boot ids per node whose latest heartbeat is kept, so that two running copies are both seen."""

ANSWER_AFTER_MS = 250
"""The delay before a heartbeat is answered with the other nodes' latest heartbeats.

It lets two nodes that send at about the same time each get the other's newest heartbeat. Without it, a node
would miss one whenever their order of arrival changed.
"""

_NEXT_BEAT_MS = 4_500
"""A node's next regular heartbeat is expected from this long after its last."""


class HeadForwarder:
    """Shares the nodes' heartbeats with each other, so that they can detect a node restored from an old backup."""

    def __init__(self, roster: Roster) -> None:
        self._nodes = tuple(entry.identity for entry in roster.nodes)
        self._newest: dict[bytes, dict[bytes, SignedMessage]] = {}
        self._given: dict[bytes, set[bytes]] = {}
        self._answer_at_ms: dict[bytes, int] = {}
        self._expected_ms = dict.fromkeys(self._nodes, 0)
        self.frozen: dict[bytes, dict[bytes, int]] = {}
        """By node, the wallets that its latest heartbeat calls frozen, with the monotonic time of that."""

    def newest(self, node: bytes) -> SignedMessage | None:
        """Return a node's latest signed heartbeat, or None."""
        return next(reversed(self._newest.get(node, {}).values()), None)

    def _beat(self, message: Message, turn: Turn) -> None:
        """Keep a node's heartbeat, and schedule a reply that carries the other nodes' heartbeats."""
        node = message.header.sender
        kept = self._newest.setdefault(node, {})
        kept.pop(message.header.boot_id, None)
        kept[message.header.boot_id] = message.signed
        if len(kept) > LIVES_KEPT:
            kept.pop(next(iter(kept)))
        now_ms = turn.now.monotonic_ms
        is_regular = 0 < self._expected_ms.get(node, 0) <= now_ms
        self._expected_ms[node] = now_ms + _NEXT_BEAT_MS
        self._answer_at_ms.setdefault(node, now_ms + ANSWER_AFTER_MS)
        if is_regular and now_ms < min(self._expected_ms.values()):  # the delay would only cost a wake-up
            self._answer_at_ms = dict.fromkeys(self._answer_at_ms, now_ms)

    def tick(self, turn: Turn) -> int | None:
        """Send the other nodes' heartbeats to each node whose reply is due. Return the next monotonic wake-up time."""
        for node in [node for node, at_ms in self._answer_at_ms.items() if at_ms <= turn.now.monotonic_ms]:
            del self._answer_at_ms[node]
            self._answer(node, turn)
        return min(self._answer_at_ms.values(), default=None)

    def _answer(self, node: bytes, turn: Turn) -> None:
        """Send a node the other nodes' heartbeats that it has not yet received."""
        others = [signed for other in self._nodes if other != node for signed in self._beats(other)]
        given = self._given.get(node, set())
        due = [signed for signed in others if signed.signature not in given]
        for start in range(0, len(due), BEATS_AT_ONCE):
            turn.send(Kind.BEATS, node, Beats(tuple(due[start : start + BEATS_AT_ONCE])))
        self._given[node] = {signed.signature for signed in others}

    def _beats(self, node: bytes) -> list[SignedMessage]:
        return list(self._newest.get(node, {}).values())

    def carry(self, message: Message, turn: Turn) -> None:
        """Handle a rollback-detection message: keep a heartbeat, or relay a query or reply about a node's log."""
        body = message.body
        if isinstance(body, Heartbeat):
            frozen = (wallet.wallet_id for wallet in body.wallets if wallet.frozen)
            self.frozen[message.header.sender] = dict.fromkeys(frozen, turn.now.monotonic_ms)
            self._beat(message, turn)
            return
        if isinstance(body, HeadAsk):
            addressees = [node for node in self._nodes if node != message.header.sender]
        else:
            assert isinstance(body, HeadReply)
            addressees = [_asker(body, self._nodes, "head-stranger")]
        relay = HeadRelay(int(message.header.kind), message.signed)
        for node in addressees:
            turn.send(Kind.HEAD_RELAY, node, relay)


def _asker(reply: HeadReply | ClockReply, nodes: tuple[bytes, ...], code: str) -> bytes:
    if reply.asker not in nodes:
        raise WrongParty(code, "the reply is addressed to a node that is not in the roster", reply.asker)
    return reply.asker


class ClockForwarder:
    """Relays a node's clock query to all other nodes, and their replies back."""

    def __init__(self, roster: Roster) -> None:
        self._nodes = tuple(entry.identity for entry in roster.nodes)

    def carry(self, message: Message, turn: Turn) -> None:
        """Relay a clock query or reply unchanged. The recipient verifies its signature."""
        body = message.body
        if isinstance(body, ClockAsk):
            addressees = [node for node in self._nodes if node != message.header.sender]
        else:
            assert isinstance(body, ClockReply)
            addressees = [_asker(body, self._nodes, "clock-stranger")]
        relay = ClockRelay(int(message.header.kind), message.signed)
        for node in addressees:
            turn.send(Kind.CLOCK_RELAY, node, relay)


class DryRunForwarder:
    """Relays a client's dry run of a payment to every node, and the nodes' replies back.

    A dry run can be as large as a request and goes to all nodes, so each client gets the same quota here as at
    the nodes.
    """

    def __init__(self, roster: Roster, request_store: HasQuota) -> None:
        self._roster = roster
        self._tries = QueryLimit(request_store)
        self._questions = QueryLimit(request_store, QUESTIONS_PER_DRY_RUN)

    def carry(self, message: Message, turn: Turn) -> None:
        """Relay a payment's dry run, or a node's reply to it, unchanged. The recipient verifies the signature."""
        header, body = message.header, message.body
        addressees = [node.identity for node in self._roster.nodes]
        is_question = isinstance(body, Request) and asked_script(body) is not None
        limit = self._questions if is_question else self._tries
        if isinstance(body, DryRunReply):
            if self._roster.client(body.client) is None:
                raise BadMessage(
                    "trial-stranger", "the reply is addressed to a client that is not in the roster"
                )
            addressees = [body.client]
        elif not limit.try_acquire(header.sender, turn.now.wall_ms):
            turn.reply(message, Kind.BUSY, Busy(60_000))
            return
        for addressee in addressees:
            relay = DryRunRelay(message.signed)
            turn.send_about(header, Kind.TRIAL_RELAY, addressee, relay)


class SwapForwarder:
    """Relays a client's query for a wallet's Lightning swaps to the node named in the query, and the reply back."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster

    def carry(self, message: Message, turn: Turn) -> None:
        """Relay a swap query or reply unchanged. The recipient verifies its signature."""
        header, body = message.header, message.body
        if isinstance(body, SwapsAsk) and self._roster.node(body.node) is not None:
            to = body.node
        elif isinstance(body, SwapsReply) and self._roster.client(body.client) is not None:
            to = body.client
        else:
            raise BadMessage("swaps-stranger", "the addressee is not in the roster")
        relay = SwapsRelay(message.signed)
        turn.send_about(header, Kind.SWAPS_RELAY, to, relay)
