"""Roster links, proposals and votes inside a bundle for an air-gapped signer.

They travel as `MEMBERS` messages, each wrapped in a `POLICY_RELAY`. A signer of an older release skips a relayed
message that it cannot read, so the coordinator need not know which release the signer runs.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.machine.turn import Topic, Turn
from cluster.members.board import Board
from cluster.members.exchange import Item, Offer, Store, accept, catalogue
from cluster.messages.codec import Message, encode, open_inner
from cluster.messages.kinds import Kind
from cluster.messages.members import MAX_SENT_LINKS, MAX_SENT_STATEMENTS, Held, Link, Members, Statement
from cluster.messages.policies import PolicyRelay

ALL_LINKS_BYTES = 16 * 1024
"""Up to this size a bundle has every link, so that a signer that was restored from an old backup catches up too."""

MAX_BYTES = 128 * 1024
"""The most bytes of links, proposals and votes in one bundle or answer. Links come first."""


@dataclass(frozen=True, slots=True)
class BundledMembers:
    """The unverified items in a bundle. `omitted` lists the links that the coordinator has but left out.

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

    def accept_links(self, board: Board, wall_ms: int, store: Store) -> tuple[str, ...]:
        """Verify and store the links that are new, and return why any was left out."""
        final, links = board.history.final.number, self.offer.links
        # Acknowledgements come last. A final epoch would shut out a rival that lost, whose removals still count.
        new = (replace(link, acknowledgements=()) for link in links if link.number > final)
        faults = accept(board, Offer(tuple(new)), wall_ms, store)
        accept(board, Offer(links), wall_ms, store)
        return faults

    def reply(self, board: Board, *, with_statements: bool) -> list[Members]:
        """Return the messages with what a signer's board has beyond these items."""
        brought, omitted = {*self.offer.links, *self.offer.statements}, set(self.omitted)
        items = catalogue(board, with_statements=with_statements).items()
        # The signer's own statements come before the others, so that a flood cannot push them out.
        news = sorted(
            (item for held, item in items if item not in brought and held not in omitted),
            key=lambda item: isinstance(item, Statement) and 1 + (item.author != board.me),
        )
        return list(_in_messages(news)) if self.wants_reply else []


def is_wrapper(message: Message) -> bool:
    """Return True if a message of a bundle holds roster changes."""
    return isinstance(message.body, PolicyRelay) and message.body.kind == Kind.MEMBERS


def brief(board: Board, node: bytes, turn: Turn, *, with_statements: bool, wants_reply: bool) -> None:
    """Queue the messages that bring the air-gapped signer `node` up to date, or none if nothing was ever proposed."""
    items, entered = catalogue(board, with_statements=with_statements), _entered(board, node)
    is_large = sum(len(encode(link)) for link in board.history.links.values()) > ALL_LINKS_BYTES
    omitted = tuple(held for held, item in items.items() if is_large and item in entered)
    for held in omitted:
        del items[held]
    for part in _in_messages(items.values()):
        body, omitted = replace(part, inventory=omitted, wants_reply=wants_reply), ()
        inner = turn.write(Topic(), Kind.MEMBERS, node, body)
        turn.send(Kind.POLICY_RELAY, node, PolicyRelay(Kind.MEMBERS, inner))


def _entered(board: Board, node: bytes) -> set[Link]:
    """Return the links before the newest epoch that a node has acknowledged."""
    links = [board.history.links[epoch.id] for epoch in board.history.current.line() if epoch.parent]
    for position, link in enumerate(links):
        if any(signed.node == node for signed in link.acknowledgements):
            return set(links[position + 1 :])
    return set()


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
