"""Relays signed policy change announcements and consents, and lists the changes for approvers.

The coordinator keeps the latest announcement per node and wallet, with the approvers' replies. Each node
is limited to `MAX_ANNOUNCED` changes and `MAX_KEPT_BYTES`, so a flood evicts only that node's own older
announcements. A cooldown runs on while its node is off, so a change is listed until it ends, and announcements,
vetoes and ends are stored on disk.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from cluster.coordinator.mailbox import Mail, Mailbox
from cluster.coordinator.policy_outcomes import OUTCOME_KEPT_MS, Outcomes
from cluster.coordinator.presence import Presence
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, header_of, stored_message
from cluster.protocol.messages.hello import may_include
from cluster.protocol.messages.kinds import (
    ChangeList,
    Kind,
    PolicyChange,
    PolicyConsent,
    PolicyEnded,
    PolicyReceipt,
    PolicyRelay,
    Status,
    StatusQuery,
)
from cluster.protocol.messages.offline import ROUND_TRIP_MS
from cluster.protocol.messages.policies import CANCELLABLE_MS, MAX_ANNOUNCED, OpenChange
from cluster.protocol.messages.states import StatusState
from cluster.protocol.records.changes import ChangeAnnounced, ChangeEnded, ConsentRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.requests.policy_changes import Terms, terms_of
from cluster.protocol.roster.roster import Roster

RETENTION_MS = 15 * 60_000
"""How long a change that has ended is still listed for approvers."""

MAX_KEPT_BYTES = 1024 * 1024
"""The total size of announcements kept per node. It fits two announcements of the maximum size."""

MAX_VETOES = 64
"""The maximum number of vetoes stored per node or approver against one node's policy changes."""

MAX_A_DAY = 8
"""The maximum number of announcements stored on disk per node in 24 hours."""

_DAY_MS = 24 * 3_600_000


@dataclass(slots=True)
class _Announced:
    """A policy change that a node has announced. `ended` holds the node's later message giving the outcome."""

    terms: Terms
    letter: Message
    until_ms: int
    ended: Message | None = None
    written_at_ms: int | None = None
    ended_at_ms: int = 0


class PolicyForwarder:
    """Relays a node's planned policy change to the other nodes and approvers, and returns their consents or vetoes."""

    def __init__(self, roster: Roster, mailbox: Mailbox, presence: Presence) -> None:
        self._presence = presence
        self._offline = presence.air_gapped
        self._roster = roster
        self._nodes = tuple(entry.identity for entry in roster.nodes)
        self._announced: dict[bytes, list[_Announced]] = {}
        self._mailbox = mailbox
        self._vetoes: dict[tuple[bytes, bytes, bytes], Message] = {}
        self._written_at_ms: dict[bytes, tuple[int, ...]] = {}
        self._late_at_ms: dict[bytes, list[int]] = {}
        self._outcomes = Outcomes()

    def apply(self, entry: Body) -> None:
        """Update the announcements and vetoes from one record, either newly written or replayed at start."""
        if isinstance(entry, ConsentRecord):
            message = stored_message(entry.letter)
            assert isinstance(message.body, PolicyConsent)
            self._vetoes[message.body.node, entry.change_id, entry.who] = message
        elif isinstance(entry, ChangeAnnounced) and _is_end(entry):
            self._outcomes.add(stored_message(entry.letter), entry.at_ms)
        elif isinstance(entry, ChangeAnnounced):
            message = stored_message(entry.letter)
            before = self._written_at_ms.get(message.header.sender, ())
            self._written_at_ms[message.header.sender] = (*before, entry.at_ms)[-MAX_A_DAY:]
            self._add(message, entry.at_ms, is_written=True)
        elif isinstance(entry, ChangeEnded):
            announced = self._find(entry.change_id)
            # after a restart, the signed message that ended it is gone
            if announced is not None and announced.ended is None:
                self._announced[announced.terms.node].remove(announced)
            self._vetoes = {key: veto for key, veto in self._vetoes.items() if key[1] != entry.change_id}

    def needs(self, entry: Body, wall_ms: int) -> bool:
        """Return True if this record must be replayed at start-up. Only expired policy change notices need not be."""
        if not isinstance(entry, ChangeAnnounced):
            return True
        kept = self._announced.get(header_of(entry.letter.letter).sender, ())
        if any(announced.written_at_ms == entry.at_ms and not announced.ended for announced in kept):
            return True
        return entry.at_ms + (OUTCOME_KEPT_MS if _is_end(entry) else ROUND_TRIP_MS) >= wall_ms

    def carry(self, message: Message, turn: Turn) -> None:
        """Relay a policy message unchanged. The recipient verifies its signature."""
        header, body = message.header, message.body
        others = [node for node in self._nodes if node != header.sender]
        match body:
            case PolicyChange():
                addressees = [*others]
                self._announce(message, turn)
            case PolicyEnded():
                addressees = [*others, *self._ended(message, turn)]
            case PolicyReceipt():
                addressees = self._received(message)
            case PolicyConsent() if body.node in self._nodes:
                addressees = [body.node]
                self._store_reply(message, turn)
            case PolicyConsent():
                raise WrongParty(
                    "change-node", "the consent is for a node that is not in the roster", body.node
                )
            case _:
                raise BadMessage(
                    "change-node", "the message is not about the policy of a node in this cluster"
                )
        for addressee in addressees:
            self._relay(message, addressee, turn)

    def brief(self, node: bytes, turn: Turn, ends_within_ms: int = OUTCOME_KEPT_MS) -> None:
        """Send an air-gapped signer the replies to its own changes, and the other nodes' changes and their ends."""
        self._forget_old(turn)
        messages = [veto for (target, _, _), veto in self._vetoes.items() if target == node]
        for announced in self._announced.get(node, ()):
            if announced.ended is None:
                messages += (reply.letter for reply in self._replies(announced).values())
        for message in dict.fromkeys((*messages, *self._news(node, turn.now.wall_ms, ends_within_ms))):
            self._relay(message, node, turn)

    def greeted(self, node: bytes, turn: Turn) -> None:
        """Send a node that starts or returns the vetoes of its changes, and the other nodes' changes and their ends."""
        vetoes = (veto for (target, _, _), veto in self._vetoes.items() if target == node)
        for message in dict.fromkeys((*vetoes, *self._news(node, turn.now.wall_ms, OUTCOME_KEPT_MS))):
            self._relay(message, node, turn)

    def remind(self, node: bytes, turn: Turn) -> None:
        """Send a node that is catching up the cancellations of its pending changes."""
        for message in self._unread(node):
            self._relay(message, node, turn)

    def has_backlog(self, node: bytes) -> bool:
        """Return True if a node has yet to end a change that was cancelled."""
        return bool(self._unread(node))

    def _unread(self, node: bytes) -> list[Message]:
        """Return the vetoes of a node's pending changes, and its own ends of them from before a restore."""
        pending = self._presence.pending(node)
        vetoes = (
            (change_id, veto)
            for (target, change_id, who), veto in self._vetoes.items()
            if target == node and not self._roster.has_left(who)
        )
        return [
            message
            for change_id, message in (*vetoes, *self._outcomes.given_up(node))
            if pending is None or may_include(pending.changes, change_id)
        ]

    def _news(self, reader: bytes, wall_ms: int, ends_within_ms: int) -> Iterator[Message]:
        for node in (node for node in self._nodes if node != reader):
            yield from self._outcomes.since(node, wall_ms - ends_within_ms)
            for announced in self._announced.get(node, ()):
                if announced.until_ms >= wall_ms:
                    yield announced.ended or announced.letter

    def _relay_vetoes(self, terms: Terms, turn: Turn) -> None:
        for key, veto in self._vetoes.items():
            if key[:2] == (terms.node, terms.id):
                self._relay(veto, terms.node, turn)

    # Queries from approvers.

    def query(self, message: Message, turn: Turn) -> bool:
        """Answer an approver's query for the list of changes or for one change. Return False for any other query."""
        assert isinstance(message.body, StatusQuery)
        person, change_id = message.header.sender, message.header.request_id
        self._forget_old(turn)
        if message.body.want == "changes":
            entries = (entry for kept in self._announced.values() for entry in kept)
            listed = (entry.terms for entry in entries if self._is_listed(entry, turn.now))
            changes = tuple(OpenChange(terms.id, terms.node, terms.wallet_id) for terms in listed)
            turn.send(Kind.CHANGE_LIST, person, ChangeList(changes))
        elif message.body.want == "change":
            announced = self._find(change_id)
            if announced is None or not self._is_listed(announced, turn.now):
                unknown = Status(StatusState.REJECTED, ("change-unknown",), ())
                turn.send(Kind.STATUS, person, unknown, request_id=change_id)
            else:
                self._show(announced, person, turn)
        else:
            return False
        return True

    def _is_listed(self, announced: _Announced, now: Now) -> bool:
        node = announced.terms.node
        is_recent = node in self._offline or announced.ended_at_ms + RETENTION_MS >= now.wall_ms
        return node in self._nodes and (announced.ended is None or is_recent)

    def _show(self, announced: _Announced, person: bytes, turn: Turn) -> None:
        # Send the announcement last, so that whoever has it also has the rest.
        reply = self._replies(announced).get(person)
        for message in (
            announced.ended,
            None if reply is None else reply.receipts.get(announced.terms.node),
            announced.letter,
        ):
            if message is not None:
                self._relay(message, person, turn)

    def awaited(self, now: Now) -> Mapping[bytes, frozenset[bytes]]:
        """Map each pending change to the nodes and approvers who may still need to reply."""
        everybody = frozenset((*self._nodes, *(person.identity for person in self._roster.people)))
        return {
            announced.terms.id: everybody - {announced.terms.node} - self._replies(announced).keys()
            for kept in self._announced.values()
            for announced in kept
            if announced.ended is None
            and announced.until_ms >= now.wall_ms
            and announced.terms.node in self._nodes
        }

    # Stored announcements.

    def _announce(self, message: Message, turn: Turn) -> None:
        """Store a node's notice of a policy change. Resend to that node any replies that it has missed."""
        self._forget_old(turn)
        node, wall_ms, change_id = message.header.sender, turn.now.wall_ms, terms_of(message).id
        old = self._find(change_id)
        is_new = old is None or (old.letter != message and old.ended is None)
        today = sum(at_ms > wall_ms - _DAY_MS for at_ms in self._written_at_ms.get(node, ()))
        is_due = old is None or (old.written_at_ms or 0) <= wall_ms - _DAY_MS
        if is_new and (is_due or node in self._offline) and today < MAX_A_DAY:
            turn.store(ChangeAnnounced(wall_ms, message.signed), message.header.wallet_id)
        else:
            self._add(message, wall_ms)
        self._relay_vetoes(terms_of(message), turn)
        for reply in self._replies(old).values() if old is not None and old.ended is None else ():
            receipt = reply.receipts.get(node)
            # A receipt from an earlier run proves nothing, since the node may have been restored.
            if receipt is None or receipt.header.boot_id != message.header.boot_id:
                self._relay(reply.letter, node, turn)

    def _add(self, message: Message, at_ms: int, *, is_written: bool = False) -> None:
        """Keep a node's policy change announcement, replacing that node's earlier one for the same wallet."""
        terms, header = terms_of(message), message.header
        until_ms = min(header.expires_at_ms, at_ms + ROUND_TRIP_MS)
        old = self._find(terms.id)
        ended = self._outcomes.find(terms.node, terms.id) if old is None else old.ended
        new = _Announced(terms, message, until_ms, ended, ended_at_ms=at_ms)
        new.written_at_ms = at_ms if is_written else None if old is None else old.written_at_ms
        kept = self._announced.get(header.sender, [])
        kept = [*(other for other in kept if other.terms.wallet_id != terms.wallet_id), new]
        while len(kept) > MAX_ANNOUNCED or sum(map(_size, kept)) > MAX_KEPT_BYTES:
            kept = kept[1:]
        self._keep_only(header.sender, kept)

    def _keep_only(self, node: bytes, kept: list[_Announced]) -> None:
        """Set a node's announced policy changes to `kept`, and delete approvers' replies to its other changes."""
        for gone in {announced.terms.id for announced in self._announced.get(node, ())} - {
            announced.terms.id for announced in kept
        }:
            self._mailbox.drop(Kind.POLICY_CONSENT, gone)
        self._announced[node] = kept

    def _replies(self, announced: _Announced) -> Mapping[bytes, Mail]:
        return self._mailbox.about(Kind.POLICY_CONSENT, announced.terms.id)

    def _store_reply(self, message: Message, turn: Turn) -> None:
        """Keep an approver's latest reply to a policy change, and store any veto, until its node is reachable."""
        body, sender = message.body, message.header.sender
        assert isinstance(body, PolicyConsent)
        announced = self._find(body.change_id)
        if announced is not None and announced.terms.node != body.node:
            return
        is_person = self._roster.person(sender) is not None
        if is_person and announced is not None:
            self._mailbox.put(message, body.change_id)
        kept = [change for node, change, who in self._vetoes if (node, who) == (body.node, sender)]
        ended = self._outcomes.find(body.node, body.change_id) if announced is None else announced.ended
        if body.yes or ended is not None or body.change_id in kept or len(kept) >= MAX_VETOES:
            return
        if announced is None or announced.written_at_ms is None:  # a change outlasts its announcement
            is_stored = len(kept) < MAX_ANNOUNCED and self._admit_late(sender, turn.now.wall_ms)
        else:
            is_stored = True
        if is_stored:
            veto = ConsentRecord(turn.now.wall_ms, body.change_id, sender, yes=False, letter=message.signed)
            turn.store(veto, NO_WALLET if announced is None else announced.terms.wallet_id)

    def _admit_late(self, sender: bytes, wall_ms: int) -> bool:
        """Count a veto of a change that is not stored here. Return False beyond its daily limit."""
        today = [at_ms for at_ms in self._late_at_ms.get(sender, ()) if at_ms > wall_ms - _DAY_MS]
        self._late_at_ms[sender] = [*today, wall_ms][:MAX_A_DAY]
        return len(today) < MAX_A_DAY

    def _received(self, message: Message) -> list[bytes]:
        """Note that a node received an approver's consent to a policy change. Return that approver, to be notified."""
        body = message.body
        assert isinstance(body, PolicyReceipt)
        if self._roster.person(body.person) is None:
            raise BadMessage("change-stranger", "the receipt is for an approver who is not in the roster")
        announced = self._find(body.change_id)
        if (
            announced is not None
            and announced.terms.node == message.header.sender
            and body.person in self._replies(announced)
        ):
            self._replies(announced)[body.person].receipts[announced.terms.node] = message
        return [body.person]

    def _ended(self, message: Message, turn: Turn) -> list[bytes]:
        """Mark a node's policy change as ended. Return the approvers who replied to it and must now be notified."""
        body = message.body
        assert isinstance(body, PolicyEnded)
        node, announced = message.header.sender, self._find(body.change_id)
        is_written = any(key[:2] == (node, body.change_id) for key in self._vetoes)
        people: list[bytes] = []
        if announced is not None and announced.terms.node == node:
            is_written |= announced.written_at_ms is not None and announced.ended is None
            if announced.ended is None:
                announced.ended_at_ms = turn.now.wall_ms
            announced.ended, people = announced.ended or message, list(self._replies(announced))
        self._outcomes.store(message, turn)
        if is_written:
            turn.store(
                ChangeEnded(turn.now.wall_ms, body.change_id, body.code, body.by), message.header.wallet_id
            )
        return people

    def _find(self, change_id: bytes) -> _Announced | None:
        return next(
            (
                announced
                for kept in self._announced.values()
                for announced in kept
                if announced.terms.id == change_id
            ),
            None,
        )

    def _forget_old(self, turn: Turn) -> None:
        for node, kept in list(self._announced.items()):
            # Replies to an air-gapped signer's change are kept until its next round trip, however late that is.
            waits = node in self._offline
            live = (
                announced
                for announced in kept
                if announced.until_ms + (0 if announced.ended else CANCELLABLE_MS) >= turn.now.wall_ms
                or (waits and self._replies(announced) and not announced.ended)
            )
            self._keep_only(node, list(live))

    def _relay(self, message: Message, addressee: bytes, turn: Turn) -> None:
        relay = PolicyRelay(int(message.header.kind), message.signed)
        turn.send(Kind.POLICY_RELAY, addressee, relay, wallet_id=message.header.wallet_id)


def _is_end(entry: ChangeAnnounced) -> bool:
    return header_of(entry.letter.letter).kind is Kind.POLICY_ENDED


def _size(announced: _Announced) -> int:
    return len(announced.letter.signed.letter)
