"""Links, proposals, votes and dealings inside a bundle for an air-gapped signer.

They travel as `MEMBERS` messages, each wrapped in a `POLICY_RELAY`. A signer of an older release skips a relayed
message that it cannot read, so the coordinator need not know which release the signer runs. Running freezes,
rejections and the nodes' notes travel as statements too, since only those are skipped without an error on the screen.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice

from msgspec.structs import replace

from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.members.board import Board
from cluster.protocol.members.exchange import READS_COUNTDOWNS, Item, Offer, Store, accept, catalogue
from cluster.protocol.members.share_chain import ShareChain, is_share_link
from cluster.protocol.messages.codec import Message, encode, open_inner
from cluster.protocol.messages.device_notes import MAX_NOTE_BYTES, SignedNote
from cluster.protocol.messages.freezes import MAX_PASSED
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.members import (
    MAX_SENT_LINKS,
    MAX_SENT_STATEMENTS,
    Held,
    Link,
    Members,
    Statement,
)
from cluster.protocol.messages.policies import PolicyRelay
from cluster.protocol.messages.types import MAX_NODES

ALL_LINKS_BYTES = 16 * 1024
"""Up to this size a bundle has every link, so that a signer that was restored from an old backup catches up too."""

MAX_BYTES = 128 * 1024
"""The most bytes of links and statements in one bundle or answer. Links come first, and copies of wallets last."""

FREEZE = bytes(32)
REJECTION = b"rejection".ljust(32, b"\0")
NOTE = b"device note".ljust(32, b"\0")
"""The authors of the statements that hold a signed freeze, a signed rejection and a note. No board accepts them."""


@dataclass(frozen=True, slots=True)
class BundledMembers:
    """The unverified items in a bundle. `omitted` lists the items that the coordinator has but left out.

    `wants_reply` is False if the coordinator or the carrying device could not read such items in the answer.
    """

    offer: Offer
    omitted: tuple[Held, ...]
    wants_reply: bool

    @classmethod
    def of(cls, messages: Iterable[Message]) -> BundledMembers:
        """Collect the items from a bundle's messages. Raise BadMessage if a wrapped message is invalid."""
        relays = (message.body for message in messages if is_wrapper(message))
        bodies = (open_inner(r.letter, Kind.MEMBERS).body for r in relays if isinstance(r, PolicyRelay))
        parts = [body for body in bodies if isinstance(body, Members)]
        links = tuple(link for part in parts for link in part.links)
        statements = tuple(statement for part in parts for statement in part.statements)
        omitted = tuple(held for part in parts for held in part.inventory)
        return cls(Offer(links, statements), omitted, any(part.wants_reply for part in parts))

    @property
    def freezes(self) -> Iterator[SignedMessage]:
        """The statements that may be signed freezes, which are not verified yet."""
        return self._signed(FREEZE)

    @property
    def rejections(self) -> Iterator[SignedMessage]:
        """The statements that may be approvers' signed rejections, which are not verified yet."""
        return self._signed(REJECTION)

    def _signed(self, author: bytes) -> Iterator[SignedMessage]:
        named = (one for one in self.offer.statements if one.author == author)
        return (SignedMessage(one.body, one.signature) for one in islice(named, MAX_PASSED))

    def accept_links(self, board: Board, wall_ms: int, store: Store) -> tuple[str, ...]:
        """Verify and store the links that are new, and return why any was left out."""
        final, links = board.history.final.number, self.offer.links
        # Acknowledgements come last. A final epoch would shut out a rival that lost, whose removals still count.
        new = (link for link in links if is_share_link(link) or link.number > final)
        faults = accept(
            board, Offer(tuple(replace(link, acknowledgements=()) for link in new)), wall_ms, store
        )
        accept(board, Offer(links), wall_ms, store)
        return faults

    def reply(self, board: Board, *, with_statements: bool) -> list[Members]:
        """Return the messages with what a signer's board has beyond these items."""
        brought, omitted = {*self.offer.links, *self.offer.statements}, set(self.omitted)
        is_read = with_statements and READS_COUNTDOWNS in omitted
        items = catalogue(board, with_statements=with_statements, with_countdowns=is_read).items()
        # The signer's own statements come before the others, so that a flood cannot push them out.
        news = sorted(
            (item for held, item in items if item not in brought and held not in omitted),
            key=lambda item: isinstance(item, Statement) and 1 + (item.author != board.me),
        )
        return list(_in_messages(news)) if self.wants_reply else []


def note_statement(note: SignedNote) -> Statement:
    """Return a node's note as a statement."""
    return Statement(NOTE, note.node + note.body, note.signature)


def notes_among(statements: Iterable[Statement]) -> Iterator[SignedNote]:
    """Yield the statements that may be notes, which are not verified yet."""
    for statement in islice((one for one in statements if one.author == NOTE), MAX_NODES):
        if len(statement.body) <= 32 + MAX_NOTE_BYTES:
            yield SignedNote(statement.body[:32], statement.body[32:], statement.signature)


def is_wrapper(message: Message) -> bool:
    """Return True if a message of a bundle holds roster changes."""
    return isinstance(message.body, PolicyRelay) and message.body.kind == Kind.MEMBERS


def brief(board: Board, node: bytes, turn: Turn, *, with_statements: bool) -> None:
    """Queue the messages that bring the air-gapped signer `node` up to date, or none if nothing was ever proposed."""
    items = catalogue(board, with_statements=with_statements, with_countdowns=with_statements)
    needless = set(_needless(board, node))
    omitted = tuple(held for held, item in items.items() if item in needless)
    for held in omitted:
        del items[held]
    omitted += (READS_COUNTDOWNS,) if with_statements and board.open else ()
    for part in _in_messages(items.values()):
        body, omitted = replace(part, inventory=omitted, wants_reply=True), ()
        inner = turn.write(Topic(), Kind.MEMBERS, node, body)
        turn.send(Kind.POLICY_RELAY, node, PolicyRelay(Kind.MEMBERS, inner))


def brief_signed(author: bytes, messages: Iterable[SignedMessage], node: bytes, turn: Turn) -> None:
    """Queue the message that brings the air-gapped signer `node` these freezes or rejections, if there are any."""
    brief_statements((Statement(author, one.letter, one.signature) for one in messages), node, turn)


def brief_statements(statements: Iterable[Statement], node: bytes, turn: Turn) -> None:
    """Queue the message that brings the air-gapped signer `node` statements that are not for its board."""
    for part in _in_messages(statements):
        turn.send(
            Kind.POLICY_RELAY, node, PolicyRelay(Kind.MEMBERS, turn.write(Topic(), Kind.MEMBERS, node, part))
        )


def _needless(board: Board, node: bytes) -> Iterator[Item]:
    """Yield the copies of wallets that a node has, and if all links are too large, those that it has."""
    history = board.history
    if sum(len(encode(link)) for link in history.all_links()) > ALL_LINKS_BYTES:
        yield from _entered([history.links[e.id] for e in history.current.line() if e.parent], node)
        for chain in history.shares.values():
            yield from _entered([chain.links[e.id] for e in chain.current.line() if e.parent], node)
    copies = {
        copy
        for key_id, chain in history.shares.items()
        if not _lacks_wallet(chain, node)
        for _, copy in board.dealings.copies(key_id)
    }
    yield from (said.statement for said in board.dealings.live() if said.body in copies)


def _entered(newest_first: list[Link], node: bytes) -> list[Link]:
    """Return the links before the newest one that a node has acknowledged."""
    for position, link in enumerate(newest_first):
        if any(signed.node == node for signed in link.acknowledgements):
            return newest_first[position + 1 :]
    return []


def _lacks_wallet(chain: ShareChain, node: bytes) -> bool:
    has_confirmed = any(node in chain.acknowledgers(epoch) for epoch in chain.epochs.values())
    return node not in chain.origin.members and not has_confirmed


def _in_messages(items: Iterable[Item]) -> Iterator[Members]:
    fitting, room = [], MAX_BYTES
    for item in items:
        if (size := len(encode(item))) <= room:
            fitting.append(item)
            room -= size
    links = tuple(item for item in fitting if isinstance(item, Link))
    statements = tuple(item for item in fitting if isinstance(item, Statement))
    while links or statements:
        is_last = len(links) <= MAX_SENT_LINKS  # a statement counts only after the link that adds its author
        count = MAX_SENT_STATEMENTS if is_last else 0
        yield Members((), links[:MAX_SENT_LINKS], statements[:count], False)
        links, statements = links[MAX_SENT_LINKS:], statements[count:]
