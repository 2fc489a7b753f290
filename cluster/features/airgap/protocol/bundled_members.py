"""Chooses the links, proposals, votes and dealings for a bundle and its answer, and takes them from a bundle.

A payment's bundle has no votes, because completing a link would restart the online nodes and wipe its nonces.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from cluster.protocol.members.exchange import Item, Offer, Store, accept, catalogue
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.share_chain import ShareChain, is_share_link
from cluster.protocol.messages.changes.members import Link, Statement
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.spending.offline import MAX_ITEMS, Bundle

ALL_LINKS_BYTES = 16 * 1024
"""Up to this size a bundle has every link, so that a signer that was restored from an old backup catches up too."""

MAX_BYTES = 128 * 1024
"""The most bytes of links and statements in one bundle or answer. Links come first, and copies of wallets last.

Freezes and notes each have as much room.
"""


def with_members(bundle: Bundle, roster_store: RosterStore, node: bytes, *, with_statements: bool) -> Bundle:
    """Return a bundle with the items that bring the air-gapped signer `node` up to date."""
    items = catalogue(roster_store, with_statements=with_statements, with_countdowns=with_statements)
    needless = set(_needless(roster_store, node))
    omitted = tuple(held for held, item in items.items() if item in needless)
    offer = _offer(item for item in items.values() if item not in needless)
    return replace(bundle, links=offer.links, statements=offer.statements, omitted=omitted)


def accept_links(bundle: Bundle, roster_store: RosterStore, store: Store) -> tuple[str, ...]:
    """Verify and store a bundle's links that are new, and return why any was left out."""
    final = roster_store.history.final.number
    # Acknowledgements come last. A final epoch would shut out a rival that lost, whose removals still count.
    new = (link for link in bundle.links if is_share_link(link) or link.number > final)
    unacknowledged = tuple(replace(link, acknowledgements=()) for link in new)
    faults = accept(roster_store, Offer(unacknowledged), bundle.made_at_ms, store)
    accept(roster_store, Offer(bundle.links), bundle.made_at_ms, store)
    return faults


def items_beyond(bundle: Bundle, roster_store: RosterStore, *, with_statements: bool) -> Offer:
    """Return what a signer's roster store has beyond the items that a bundle brings or omits."""
    brought = {*bundle.links, *bundle.statements}
    omitted = set(bundle.omitted)
    items = catalogue(roster_store, with_statements=with_statements, with_countdowns=with_statements).items()
    # The signer's own statements come before the others, so that a flood cannot push them out.
    news = sorted(
        (item for held, item in items if item not in brought and held not in omitted),
        key=lambda item: isinstance(item, Statement) and 1 + (item.author != roster_store.me),
    )
    return _offer(news)


def within_limit[T](items: Iterable[T], most: int, room: int = MAX_BYTES) -> tuple[T, ...]:
    """Return up to `most` of the items, skipping each that does not fit into what is left of `room` bytes."""
    fitting = []
    for item in items:
        if (size := len(encode(item))) <= room:
            fitting.append(item)
            room -= size
    return tuple(fitting[:most])


def _offer(items: Iterable[Item]) -> Offer:
    fitting = within_limit(items, MAX_ITEMS)
    return Offer(
        tuple(item for item in fitting if isinstance(item, Link)),
        tuple(item for item in fitting if isinstance(item, Statement)),
    )


def _needless(roster_store: RosterStore, node: bytes) -> Iterator[Item]:
    """Yield the copies of wallets that a node has, and if all links are too large, those that it has."""
    history = roster_store.history
    if sum(len(encode(link)) for link in history.all_links()) > ALL_LINKS_BYTES:
        yield from _entered([history.links[e.id] for e in history.current.line() if e.parent], node)
        for chain in history.shares.values():
            yield from _entered([chain.links[e.id] for e in chain.current.line() if e.parent], node)
    copies = {
        copy
        for key_id, chain in history.shares.items()
        if not _lacks_wallet(chain, node)
        for _, copy in roster_store.dealings.copies(key_id)
    }
    yield from (said.statement for said in roster_store.dealings.live() if said.body in copies)


def _entered(newest_first: list[Link], node: bytes) -> list[Link]:
    """Return the links before the newest one that a node has acknowledged."""
    for position, link in enumerate(newest_first):
        if any(signed.node == node for signed in link.acknowledgements):
            return newest_first[position + 1 :]
    return []


def _lacks_wallet(chain: ShareChain, node: bytes) -> bool:
    has_confirmed = any(node in chain.acknowledgers(epoch) for epoch in chain.epochs.values())
    return node not in chain.origin.members and not has_confirmed
