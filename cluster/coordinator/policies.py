"""The coordinator's part in changes of policy: it passes on what nodes and people signed, and shows it to people.

In memory only, as every node announces its change again: the newest announcement of each wallet id, while it is good,
and what people said of it. So much may be of one node, whatever it announces: `MAX_ANNOUNCED` changes and
`MAX_KEPT_BYTES`, so that a node which floods the coordinator only makes its own older announcements be forgotten.

An offline node repeats nothing until its next visit, so its announcements and people's noes to them are written down.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass

from cluster.coordinator.mailbox import Mail, Mailbox
from cluster.machine.step import Now
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, stored_message
from cluster.messages.kinds import (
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
from cluster.messages.offline import ROUND_TRIP_MS
from cluster.messages.policies import MAX_ANNOUNCED, OpenChange
from cluster.messages.states import Told
from cluster.records.changes import ChangeEnded, ChangeHeard, ConsentRecord
from cluster.records.log import Body
from cluster.requests.policy_changes import Terms, terms_of
from cluster.roster.roster import Roster

KEPT_MS = 15 * 60_000
"""How long an announcement is kept at most; a node repeats it three times in this time."""

MAX_KEPT_BYTES = 1024 * 1024
"""How much of one node is kept: two of the largest announcements, or many of the usual size."""

MAX_VETOES = 64
"""So many of one person, for one node, wait on the disk."""

MAX_A_DAY = 8
"""So many announcements of one offline node are written down in 24 hours."""

_DAY_MS = 24 * 3_600_000


@dataclass(slots=True)
class _Announced:
    """The newest announcement of a change, and how it ended."""

    terms: Terms
    letter: Message
    until_ms: int
    ended: Message | None = None
    is_written: bool = False


class PolicyForwarder:
    """Carries announcements to every other node and to people who ask, and consents to the node that they are for."""

    def __init__(self, roster: Roster, mailbox: Mailbox, offline: Container[bytes] = ()) -> None:
        """Nodes that are `offline` announce only when they are visited, so their word is kept longer."""
        self._offline = offline
        self._roster = roster
        self._nodes = tuple(entry.identity for entry in roster.nodes)
        self._announced: dict[bytes, list[_Announced]] = {}
        self._mailbox = mailbox
        self._vetoes: dict[tuple[bytes, bytes, bytes], Message] = {}
        self._written_at_ms: dict[bytes, tuple[int, ...]] = {}

    def apply(self, entry: Body) -> None:
        """Change by one record: as it is written, and again when a restart reads it."""
        if isinstance(entry, ConsentRecord):
            message = stored_message(entry.letter)
            assert isinstance(message.body, PolicyConsent)
            self._vetoes[message.body.node, entry.change_id, entry.who] = message
        elif isinstance(entry, ChangeHeard):
            message = stored_message(entry.letter)
            before = self._written_at_ms.get(message.header.sender, ())
            self._written_at_ms[message.header.sender] = (*before, entry.at_ms)[-MAX_A_DAY:]
            self._take(message, entry.at_ms, is_written=True)
        elif isinstance(entry, ChangeEnded):
            found = self._find(entry.change_id)
            if found is not None and found.ended is None:  # a restart lacks the letter that proves its end
                self._announced[found.terms.node].remove(found)
            self._vetoes = {key: one for key, one in self._vetoes.items() if key[1] != entry.change_id}

    @staticmethod
    def needs(entry: Body, wall_ms: int) -> bool:
        """False for an announcement that a start would forget at once."""
        return not isinstance(entry, ChangeHeard) or entry.at_ms + ROUND_TRIP_MS >= wall_ms

    def carry(self, message: Message, turn: Turn) -> None:
        """Pass a letter on, whole; the receiver checks who signed it."""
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
                self._said(message, turn)
            case _:
                raise BadMessage("change-node", "it is about the policy of no node of this cluster")
        for addressee in addressees:
            self._relay(message, addressee, turn)

    def brief(self, node: bytes, turn: Turn) -> None:
        """Say to an offline node what others want to change, and what people said of its own changes."""
        self._forget_old(turn)
        messages = [veto for (whose, _, _), veto in self._vetoes.items() if whose == node]
        for one in (one for kept in self._announced.values() for one in kept if one.ended is None):
            messages += (
                [word.letter for word in self._words(one).values()]
                if one.terms.node == node
                else [one.letter]
            )
        for message in dict.fromkeys(messages):
            self._relay(message, node, turn)

    def greeted(self, node: bytes, turn: Turn) -> None:
        """A node started: it hears what offline nodes announced while it was away."""
        for maker, kept in self._announced.items():
            for one in kept if maker in self._offline and maker != node else ():
                if one.until_ms >= turn.now.wall_ms:
                    self._relay(one.ended or one.letter, node, turn)

    # What people ask.

    def query(self, message: Message, turn: Turn) -> bool:
        """A person asks which changes were announced, or for one of them; whether it is such a question."""
        assert isinstance(message.body, StatusQuery)
        person, change_id = message.header.sender, message.header.request_id
        self._forget_old(turn)
        if message.body.want == "changes":
            listed = (one.terms for kept in self._announced.values() for one in kept)
            changes = tuple(OpenChange(terms.id, terms.node, terms.wallet_id) for terms in listed)
            turn.send(Kind.CHANGE_LIST, person, ChangeList(changes))
        elif message.body.want == "change":
            found = self._find(change_id)
            if found is None:
                unknown = Status(Told.REJECTED, ("change-unknown",), ())
                turn.send(Kind.STATUS, person, unknown, request_id=change_id)
            else:
                self._show(found, person, turn)
        else:
            return False
        return True

    def _show(self, found: _Announced, person: bytes, turn: Turn) -> None:
        # The announcement last: a party that has it has all.
        word = self._words(found).get(person)
        for message in (
            found.ended,
            None if word is None else word.receipts.get(found.terms.node),
            found.letter,
        ):
            if message is not None:
                self._relay(message, person, turn)

    def awaited(self, now: Now) -> Mapping[bytes, frozenset[bytes]]:
        """For each change that has not ended, who may have to say something of it."""
        everybody = frozenset((*self._nodes, *(person.identity for person in self._roster.people)))
        return {
            one.terms.id: everybody - {one.terms.node} - self._words(one).keys()
            for kept in self._announced.values()
            for one in kept
            if one.ended is None and one.until_ms >= now.wall_ms
        }

    # What is kept.

    def _announce(self, message: Message, turn: Turn) -> None:
        """Keep it; what people said of it is carried again."""
        self._forget_old(turn)
        node, wall_ms, change_id = message.header.sender, turn.now.wall_ms, terms_of(message).id
        old = self._find(change_id)
        is_new = old is None or (old.letter != message and old.ended is None)
        today = sum(at_ms > wall_ms - _DAY_MS for at_ms in self._written_at_ms.get(node, ()))
        if node in self._offline and is_new and today < MAX_A_DAY:
            turn.store(ChangeHeard(wall_ms, message.signed), message.header.wallet_id)
        else:
            self._take(message, wall_ms)
        for word in self._words(old).values() if old is not None and old.ended is None else ():
            if not word.receipts:
                self._relay(word.letter, node, turn)

    def _take(self, message: Message, at_ms: int, *, is_written: bool = False) -> None:
        """An announcement takes the place of its node's older one for that wallet id."""
        terms, header = terms_of(message), message.header
        until_ms = min(
            header.expires_at_ms, at_ms + (ROUND_TRIP_MS if header.sender in self._offline else KEPT_MS)
        )
        old = self._find(terms.id)
        new = _Announced(terms, message, until_ms, None if old is None else old.ended)
        new.is_written = is_written or (old is not None and old.is_written)
        kept = self._announced.get(header.sender, [])
        kept = [*(one for one in kept if one.terms.wallet_id != terms.wallet_id), new]
        while len(kept) > MAX_ANNOUNCED or sum(map(_size, kept)) > MAX_KEPT_BYTES:
            kept = kept[1:]
        self._keep_only(header.sender, kept)

    def _keep_only(self, node: bytes, kept: list[_Announced]) -> None:
        """What people said of a change goes with its announcement."""
        for gone in {one.terms.id for one in self._announced.get(node, ())} - {one.terms.id for one in kept}:
            self._mailbox.drop(Kind.POLICY_CONSENT, gone)
        self._announced[node] = kept

    def _words(self, one: _Announced) -> Mapping[bytes, Mail]:
        return self._mailbox.about(Kind.POLICY_CONSENT, one.terms.id)

    def _said(self, message: Message, turn: Turn) -> None:
        """A person's newest word of a change is kept, so that a node that is away hears of it too."""
        body, sender = message.body, message.header.sender
        assert isinstance(body, PolicyConsent)
        found = self._find(body.change_id)
        if found is None or found.terms.node != body.node or self._roster.person(sender) is None:
            return
        self._mailbox.put(message, body.change_id)
        kept = [change for node, change, who in self._vetoes if (node, who) == (body.node, sender)]
        waits = body.node in self._offline and found.ended is None and not body.yes
        if waits and body.change_id not in kept and len(kept) < MAX_VETOES:
            veto = ConsentRecord(turn.now.wall_ms, body.change_id, sender, yes=False, letter=message.signed)
            turn.store(veto, found.terms.wallet_id)

    def _received(self, message: Message) -> list[bytes]:
        """A node has a person's consent: the person is told."""
        body = message.body
        assert isinstance(body, PolicyReceipt)
        if self._roster.person(body.person) is None:
            raise BadMessage("change-stranger", "a receipt for nobody of this cluster")
        found = self._find(body.change_id)
        if (
            found is not None
            and found.terms.node == message.header.sender
            and body.person in self._words(found)
        ):
            self._words(found)[body.person].receipts[found.terms.node] = message
        return [body.person]

    def _ended(self, message: Message, turn: Turn) -> list[bytes]:
        """A node says how its change ended; who else than the nodes is told: the people who said something of it."""
        body = message.body
        assert isinstance(body, PolicyEnded)
        node, found = message.header.sender, self._find(body.change_id)
        is_written = any(key[:2] == (node, body.change_id) for key in self._vetoes)
        people: list[bytes] = []
        if found is not None and found.terms.node == node:
            is_written |= found.is_written and found.ended is None
            found.ended, people = found.ended or message, list(self._words(found))
        if is_written:
            turn.store(
                ChangeEnded(turn.now.wall_ms, body.change_id, body.code, body.by), message.header.wallet_id
            )
        return people

    def _find(self, change_id: bytes) -> _Announced | None:
        return next(
            (one for kept in self._announced.values() for one in kept if one.terms.id == change_id), None
        )

    def _forget_old(self, turn: Turn) -> None:
        for node, kept in list(self._announced.items()):
            # What people said of an offline node's change waits for its next visit, however late that is.
            waits = node in self._offline
            good = (
                one
                for one in kept
                if one.until_ms >= turn.now.wall_ms or (waits and self._words(one) and not one.ended)
            )
            self._keep_only(node, list(good))

    def _relay(self, message: Message, addressee: bytes, turn: Turn) -> None:
        relay = PolicyRelay(int(message.header.kind), message.signed)
        turn.send(Kind.POLICY_RELAY, addressee, relay, wallet_id=message.header.wallet_id)


def _size(announced: _Announced) -> int:
    return len(announced.letter.signed.letter)
