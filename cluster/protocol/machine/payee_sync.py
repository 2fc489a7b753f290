"""Keeps a machine's proposals to all nodes level with those of its peers, and signs its own statements about them.

Nothing is sent while nothing has been proposed. A peer acknowledges each dossier that it has read, also one that it
does not keep, so that the exchange always ends.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from cluster.errors import UsageError
from cluster.protocol.machine.pacing import transfer_ms
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.codec import BadMessage, Message, stored_message
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.messages.payees import (
    MAX_LISTED,
    MAX_SENT,
    PackedDossier,
    PayeeReply,
    PayeeReport,
    Payees,
    PayeeState,
)
from cluster.protocol.records.payees import LIFE_MS, PayeeStatement
from cluster.protocol.requests.payee_book import Dossier, PayeeBook, digest_of, is_worth_storing
from cluster.protocol.requests.payee_drafts import Draft, proposal_of, same_as
from cluster.protocol.requests.payee_proposals import MAX_OPEN, Action, message_kind, proposal_id
from cluster.protocol.roster.roster import Roster

RETRY_MS = 4_000
"""How long to wait before repeating a message although nothing has changed on either side.

It counts from when the message can have arrived. It does not grow, since these messages carry cancellations.
"""

_MAX_SENT_BYTES = 300 * 1024


@dataclass(slots=True)
class Link:
    """What one run of a peer holds, and what each side has read of the other's. `holds` is None until it has said."""

    boot_id: bytes
    holds: frozenset[bytes] | None = None
    got: frozenset[bytes] = frozenset()
    read: set[bytes] = field(default_factory=set)
    wants_reply: bool = False
    sent: object = None
    due_ms: int = 0

    def receive(self, body: Payees) -> None:
        """Note what a peer's message says. The caller reads its dossiers."""
        self.holds, self.got, self.wants_reply = frozenset(body.holds), frozenset(body.got), body.wants_reply
        self.read = self.read.union(map(digest_of, body.dossiers)) & self.holds

    def lacking(self, offered: Sequence[Dossier]) -> list[Dossier]:
        """Return the dossiers that the peer has not read."""
        return [it for it in offered if it.digest not in (self.holds or ()) and it.digest not in self.got]

    def is_level(self, offered: Sequence[Dossier]) -> bool:
        """Return True if each side has read all that the other holds."""
        if self.holds is None or self.lacking(offered):
            return False
        return self.holds <= self.read.union(dossier.digest for dossier in offered)

    def message(self, offered: Sequence[Dossier]) -> Payees:
        """Return the next message to the peer. One that has not said what it holds is only asked."""
        sent, room = list[PackedDossier](), _MAX_SENT_BYTES
        for dossier in [] if self.holds is None else self.lacking(offered)[:MAX_SENT]:
            room -= sum(len(it.letter) + 72 for it in (dossier.signed, *dossier.letters.values()))
            if room < 0 and sent:
                break
            sent.append(dossier.packed())
        holds = tuple(dossier.digest for dossier in offered)
        return Payees(holds, tuple(sorted(self.read)), tuple(sent), not self.is_level(offered))

    def send(self, peer: bytes, offered: Sequence[Dossier], turn: Turn) -> int | None:
        """Send a message if the two sides differ or the peer asked. Return when to try again, or None."""
        offered, now_ms = offered[-MAX_LISTED:], turn.now.monotonic_ms
        if self.is_level(offered) and not self.wants_reply:
            return None
        state = ([dossier.digest for dossier in offered], self.holds, self.got, len(self.read))
        if state != self.sent or now_ms >= self.due_ms:
            sent = turn.send(Kind.PAYEES, peer, self.message(offered))
            self.wants_reply, self.sent = False, state
            self.due_ms = now_ms + transfer_ms(len(sent.letter)) + RETRY_MS
        return self.due_ms


class PayeeSync:
    """A machine's book of proposals, and its link to each peer that reads `Payees`."""

    def __init__(self, me: bytes) -> None:
        self.me, self.book = me, PayeeBook()
        self.links: dict[bytes, Link] = {}

    def link(self, peer: bytes, boot_id: bytes) -> Link:
        """Return the link to a peer, which begins again if the peer has restarted."""
        if peer not in self.links or self.links[peer].boot_id != boot_id:
            self.links[peer] = Link(boot_id)
        return self.links[peer]

    def is_level(self, peer: bytes) -> bool:
        """Return True unless this machine or a peer may hold a dossier that the other has not read."""
        link, offered = self.links.get(peer), list(self.book.dossiers.values())[-MAX_LISTED:]
        return not offered if link is None or link.holds is None else link.is_level(offered)

    def receive(
        self, message: Message, roster: Roster, turn: Turn, take: Callable[[list[Message]], None]
    ) -> None:
        """Pass the news of each valid dossier in a peer's message to `take`, which may `keep` them."""
        assert isinstance(message.body, Payees)
        self.link(message.header.sender, message.header.boot_id).receive(message.body)
        for packed in message.body.dossiers:
            with suppress(BadMessage):  # the peer may know a newer roster
                if news := self.book.read(packed, roster, turn.now.wall_ms):
                    take(news)

    def keep(self, statements: Sequence[Message], turn: Turn) -> None:
        """Add verified statements to the book, and store those that last."""
        for message in statements:
            if is_worth_storing(message):
                turn.store(PayeeStatement(turn.now.wall_ms, message.header.request_id, message.signed))
            else:
                self.book.add(message)

    def say(self, dossier: Dossier, body: PayeeReply | PayeeReport, turn: Turn) -> None:
        """Sign and keep this machine's reply or report, unless it says nothing new."""
        kind = Kind.PAYEE_REPLY if isinstance(body, PayeeReply) else Kind.PAYEE_REPORT
        message = stored_message(turn.write(Topic(dossier.wallet_id, dossier.id), kind, NO_ID, body))
        self.keep([message] if dossier.is_news(message) else [], turn)

    def propose(self, draft: Draft, roster: Roster, turn: Turn) -> Dossier:
        """Sign and keep a proposal, or return the same one if it is pending. Raise UsageError if it cannot be made."""
        wall_ms = turn.now.wall_ms
        body = proposal_of(draft, self.book, roster, turn.random(), wall_ms)
        if (same := same_as(draft, self.book, roster, self.me, wall_ms)) is not None:
            return same
        topic = Topic(draft.wallet_id, proposal_id(roster.cluster_id, draft.wallet_id, self.me, body))
        message = stored_message(turn.write(topic, message_kind(body), NO_ID, body, life_ms=LIFE_MS))
        is_crowded = draft.kind is not Action.REMOVE and self._waiting(wall_ms) >= MAX_OPEN
        if is_crowded or not self.book.has_room(Dossier.of(message), roster, wall_ms):
            raise UsageError(
                f"{MAX_OPEN} of your proposals wait for consents, or you have made too many within 60 days; "
                "let some be answered, or propose on another device",
                code="too-many-proposals",
            )
        self.keep([message], turn)
        return self.book.dossiers[topic.request_id]

    def _waiting(self, wall_ms: int) -> int:
        """Count this machine's proposals that no node reports to have all its consents."""
        own = (it for it in self.book.dossiers.values() if it.proposer == self.me)
        return sum(
            dossier.state(wall_ms) == PayeeState.PENDING and all(map(lacks_consents, dossier.receipts()))
            for dossier in own
        )


def lacks_consents(report: PayeeReport) -> bool:
    """Return True if a node's receipt says that somebody must still consent."""
    return report.needs_owner or any(demand.lacking for demand in report.demands)
