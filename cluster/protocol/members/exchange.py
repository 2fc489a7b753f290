"""Brings two roster stores level: what one lists, what it offers the other, and what it accepts.

The result of accepting is records, which the caller stores and applies one by one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.protocol.members.attempt import Said
from cluster.protocol.members.finality import final_rival
from cluster.protocol.members.history import id_of
from cluster.protocol.members.quorum import counted_signatures, majority, suffices_with
from cluster.protocol.members.roster_store import RosterStore, Signed, Versioned
from cluster.protocol.members.statements import (
    LINK,
    MAX_SERIAL,
    Answer,
    Countdown,
    Edits,
    Proposal,
    Vote,
    read_statement,
    statement_id,
)
from cluster.protocol.members.statements import Body as StatementBody
from cluster.protocol.messages.changes.members import (
    MAX_INVENTORY,
    MAX_SENT_LINKS,
    MAX_SENT_STATEMENTS,
    Held,
    Link,
    NodeSignature,
    Statement,
    WalletProof,
)
from cluster.protocol.messages.codec import Identity, decode, encode
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import LinkRecord, RosterSplit, StatementRecord
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.charter import Charter
from curve import tagged_hash

MAX_SENT_BYTES = 200 * 1024
"""The most bytes of links in one message, and of statements. One item is always sent."""

_COUNTDOWN_SLOT = b"countdn:"


Store = Callable[[Body], None]
"""Stores a record and applies it to the roster store at once."""

Item = Link | Statement


@dataclass(frozen=True, slots=True)
class Offer:
    """Links, parents first, and statements, proposals first."""

    links: tuple[Link, ...] = ()
    statements: tuple[Statement, ...] = ()


def catalogue(
    roster_store: RosterStore, *, with_statements: bool, with_countdowns: bool = False
) -> dict[Held, Item]:
    """Return what a roster store can offer, in the order in which it must be sent.

    Clients and viewers get only links, and the countdowns for those that a wallet still waits for.
    """
    history = roster_store.history
    needed = history.needed_links()
    links = [(key, link) for key, link in history.losers_first() if key in needed]
    links += (pair for chain in history.shares.values() for pair in chain.needed_links())
    items: dict[Held, Item] = {_held_link(key, link): link for key, link in links}
    if with_statements:
        items |= {held_statement(s): s.statement for s in _proposals_and_votes(roster_store)}
        items |= {
            Held(said.id[:16], 0, said.id[16:]): said.statement for said in roster_store.dealings.live()
        }
    for key in roster_store.open if with_countdowns else ():
        if with_statements or roster_store.linked(key):
            countdowns = (
                said
                for said in roster_store.countdowns(key).values()
                if roster_store.roster.node(said.author)
            )
            items |= {held_statement(said): said.statement for said in countdowns}
    return dict(list(items.items())[:MAX_INVENTORY])


def without_countdowns(inventory: Iterable[Held]) -> frozenset[Held]:
    """Return the entries of an inventory that matter for more than display."""
    return frozenset(held for held in inventory if not held.key.startswith(_COUNTDOWN_SLOT))


def is_countdown(statement: Statement) -> bool:
    """Return True if a statement is a well-formed countdown."""
    try:
        return isinstance(read_statement(statement), Countdown)
    except ValueError:
        return False


def _proposals_and_votes(roster_store: RosterStore) -> Iterator[Signed[Proposal | Vote]]:

    votes = (vote for change in roster_store.open.values() for vote in roster_store.votes(change.id).values())
    statements: tuple[Signed[Proposal | Vote], ...] = (*roster_store.proposals.values(), *votes)
    return (signed for signed in statements if roster_store.hears(signed.author))


def optional_slots(roster_store: RosterStore, listed: set[bytes]) -> set[bytes]:
    """Return the inventory keys of the statements that can stop no change at a node which lists these keys.

    A node outside some wallet never accepts those that only this wallet still needs.
    """
    slots = {said.id[:16] for said in roster_store.dealings.live()}
    # A node that still has a change open lists at least its own vote on it.
    finished = {
        key
        for key in filter(roster_store.linked, roster_store.open)
        if listed.isdisjoint(_slot(node.identity, key) for node in roster_store.roster.nodes)
    }
    for signed in _proposals_and_votes(roster_store):
        if isinstance(signed.body, Vote):
            is_optional = signed.body.answer != Answer.NO or signed.body.proposal_id in finished
        else:
            is_optional = not roster_store.history.current.has(signed.author)
        if is_optional:
            slots.add(held_statement(signed).key)
    return slots - listed


def _slot(author: bytes, proposal_id: bytes) -> bytes:
    return tagged_hash("assent/members/slot", author, proposal_id)[:16]


def _held_link(key: bytes, link: Link) -> Held:
    signers = b"".join(signed.node for signed in link.signatures)
    entered = b"".join(signed.node for signed in link.acknowledgements)
    return Held(
        key[:16], len(link.acknowledgements), tagged_hash("assent/members/held", signers, entered)[:16]
    )


def held_statement(signed: Versioned) -> Held:
    """Return the inventory entry of a proposal, vote or countdown."""
    body = signed.body
    slot = _slot(signed.author, b"" if isinstance(body, Proposal) else body.proposal_id)
    key = _COUNTDOWN_SLOT + slot if isinstance(body, Countdown) else slot
    return Held(key[:16], body.serial, signed.id[:16])


def lacking(items: dict[Held, Item], inventory: Iterable[Held]) -> Offer:
    """Return as many as fit in one message of the items that a peer with this inventory lacks."""
    theirs = {held.key: held for held in inventory}
    links, statements = [], []
    for held, item in items.items():
        other = theirs.get(held.key)
        if isinstance(item, Link) and other != held:
            links.append(item)
        elif isinstance(item, Statement) and (
            not other or (other.serial, other.version) < (held.serial, held.version)
        ):
            statements.append(item)
    return Offer(
        tuple(links[: _fitting(links[:MAX_SENT_LINKS])]),
        tuple(statements[: _fitting(statements[:MAX_SENT_STATEMENTS])]),
    )


def _fitting(items: Iterable[Item]) -> int:
    count = size = 0
    for item in items:
        size += len(encode(item))
        if count and size > MAX_SENT_BYTES:
            break
        count += 1
    return count


def everything(roster_store: RosterStore, *, with_statements: bool = True) -> Offer:
    """Return all that a roster store can offer, for a file or a newcomer."""
    items = catalogue(roster_store, with_statements=with_statements, with_countdowns=True).values()
    share_links = (link for chain in roster_store.history.shares.values() for link in chain.links.values())
    return Offer(
        (*_roster_links(roster_store), *share_links),
        tuple(item for item in items if isinstance(item, Statement)),
    )


def _roster_links(roster_store: RosterStore) -> Iterator[Link]:
    """Yield the roster links, losers first, so that a reader ends in the same final epoch even after a split."""
    history = roster_store.history
    rivals = []
    for key, link in history.losers_first():
        if history.is_final_rival(history.epochs[key], link):
            rivals.append(link)
            yield replace(link, acknowledgements=())
        else:
            yield link
    yield from rivals[:1]


def accept(roster_store: RosterStore, offer: Offer, wall_ms: int, store: Store) -> tuple[str, ...]:
    """Verify and store what is new in an offer. Return why any link was left out.

    An honest peer may offer what this device cannot use, such as a vote on a proposal that has been replaced.
    """
    faults = []
    for offered in offer.links:
        try:
            link = roster_store.history.verified(offered)
        except RosterError as error:
            faults.append(str(error))
            continue
        if link is not None:
            store(LinkRecord(wall_ms, link))
    if (
        faults
        and roster_store.history.split is None
        and (rival := final_rival(roster_store.history, offer.links))
    ):
        store(RosterSplit(wall_ms, rival))
    for statement in offer.statements:
        if _is_news(roster_store, statement, wall_ms):
            store(StatementRecord(wall_ms, statement))
    return tuple(faults)


def _is_news(roster_store: RosterStore, statement: Statement, wall_ms: int) -> bool:
    if not roster_store.hears(statement.author) and not roster_store.history.is_coordinator(statement.author):
        return False
    try:
        body = read_statement(statement)
    except ValueError:
        return False
    if not isinstance(body, Proposal | Vote | Countdown):
        is_authentic = roster_store.dealings.is_live(
            body.topic
        ) and roster_store.history.signatures.is_authentic(statement)
        return is_authentic and roster_store.dealings.admits(Said(statement_id(statement), statement, body))
    if not roster_store.hears(statement.author):
        return False
    if not isinstance(body, Proposal) and body.proposal_id not in roster_store.open:
        return False
    if isinstance(body, Countdown) and roster_store.roster.node(statement.author) is None:
        return False
    old = roster_store.replaced_by(statement, body)
    if old is not None and (old.rank >= (body.serial, statement_id(statement)) or old.is_crowded(wall_ms)):
        return False
    return roster_store.history.signatures.is_authentic(statement)


def next_serial(old: Versioned | None, wall_ms: int) -> int:
    """Return the serial number of the statement that replaces `old`. Raise ValueError if peers would not store it."""
    if old is None:
        return 1
    if old.body.serial == MAX_SERIAL:
        raise ValueError("this device's key was misused to end its say in this matter; use another device")
    if old.is_crowded(wall_ms):
        raise ValueError("this device has changed its mind too often; try again later, or use another device")
    return old.body.serial + 1


def publish(
    roster_store: RosterStore, body: StatementBody, identity: Identity, wall_ms: int, store: Store
) -> bytes:
    """Sign and store this device's own statement, and return its id."""
    statement = roster_store.history.signatures.statement(body, identity)
    store(StatementRecord(wall_ms, statement))
    return statement_id(statement)


def assembled(roster_store: RosterStore, proofs: Callable[[], Iterable[WalletProof]]) -> Iterator[Link]:
    """Yield the links that the signatures in votes complete or add to. `proofs` lists the finished wallets."""
    history = roster_store.history
    for change in list(roster_store.open.values()):
        by_parent: dict[bytes, list[NodeSignature]] = {}
        for author, vote in roster_store.votes(change.id).items():
            if (endorsement := vote.body.endorsement) and author in history.nodes:
                by_parent.setdefault(endorsement.parent, []).append(
                    NodeSignature(author, endorsement.signature)
                )
        for parent in sorted(by_parent.keys() & history.epochs.keys()):
            link = Link(parent, history.epochs[parent].number + 1, change.statement, ())
            if complete := _completed(roster_store, link, change.body.edits, by_parent[parent], proofs):
                yield complete


def assembled_shares(roster_store: RosterStore) -> Iterator[Link]:
    """Yield the share links that the certificates on a roster store complete."""
    for attempt in list(roster_store.dealings.attempts.values()):
        try:
            if (link := attempt.link()) and (verified := roster_store.history.verified(link)):
                yield verified
        except RosterError:
            continue


def _completed(
    roster_store: RosterStore,
    link: Link,
    edits: Edits,
    offered: list[NodeSignature],
    proofs: Callable[[], Iterable[WalletProof]],
) -> Link | None:
    history, key = roster_store.history, id_of(link)
    known = history.links.get(key)
    fresh = [signed for signed in offered if known is None or signed not in known.signatures]
    valid = tuple(signed for signed in fresh if history.signatures.verifies(LINK, key, signed))
    proof, parent = None, history.epochs[link.parent]
    signed = Link(link.parent, link.number, link.proposal, valid)
    if known is None and counted_signatures(signed, parent) < majority(parent.roster):
        fitting = (p for p in proofs() if suffices_with(decode(p.charter, Charter), signed, parent, edits))
        if (proof := next(fitting, None)) is None:
            return None
    try:
        return history.verified(Link(link.parent, link.number, link.proposal, valid, (), proof))
    except RosterError:
        return None
