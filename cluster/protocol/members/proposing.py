"""Makes and withdraws a device's own proposal to change the roster, and an approver's votes."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.members.exchange import Store, next_serial, publish
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import (
    MAX_SERIAL,
    NO_EDITS,
    Answer,
    Edits,
    Proposal,
    Vote,
    proposal_of,
)
from cluster.protocol.messages.changes.members import MAX_LINKS, MAX_STATEMENT_BYTES
from cluster.protocol.messages.codec import Identity, decode, encode


class ChangeOpen(ValueError):
    """The proposer already has an open change."""


def propose(
    roster_store: RosterStore,
    edits: Edits,
    waiting: Iterable[Change],
    identity: Identity,
    wall_ms: int,
    store: Store,
) -> bytes:
    """Sign and store a proposal, and return its id. `waiting` has the proposals that are open at this device.

    Raises:
        ChangeOpen: an earlier proposal of this device is still open.
        ValueError: the edits cannot be made.
    """
    check_free(roster_store, waiting)
    if len(roster_store.history.links) >= MAX_LINKS:
        raise ValueError(
            f"the members have been changed {MAX_LINKS} times, which is the limit; start a new cluster"
        )
    if len(encode(proposal_of(MAX_SERIAL, edits))) > MAX_STATEMENT_BYTES:
        raise ValueError("the change is too large; make it in several steps")
    roster_store.check(decode(encode(edits), type(edits)))
    serial = next_serial(roster_store.proposals.get(roster_store.me), wall_ms)
    return publish(roster_store, proposal_of(serial, edits), identity, wall_ms, store)


def check_free(roster_store: RosterStore, waiting: Iterable[Change]) -> None:
    """Raise ChangeOpen if one of the `waiting` proposals is this device's own and has no link yet."""
    for change in waiting:
        if change.author == roster_store.me and not roster_store.linked(change.id):
            raise ChangeOpen(
                f"this device's change {change.id.hex()[:8]} is still open; wait for it, or withdraw it with "
                f"`assent member refuse {change.id.hex()[:8]}`"
            )


def withdraw(roster_store: RosterStore, identity: Identity, wall_ms: int, store: Store) -> None:
    """Withdraw this device's proposal. Signatures that nodes have already given stay valid."""
    serial = next_serial(roster_store.proposals.get(roster_store.me), wall_ms)
    publish(roster_store, Proposal(serial, NO_EDITS), identity, wall_ms, store)


def answer(
    roster_store: RosterStore, proposal_id: bytes, yes: bool, identity: Identity, wall_ms: int, store: Store
) -> None:
    """Store an approver's vote. Refusing one's own proposal withdraws it. Raise ValueError if it is not open."""
    change = roster_store.open.get(proposal_id)
    if change is None:
        raise ValueError("there is no open change of members with that id")
    if not yes and change.author == roster_store.me and not roster_store.linked(proposal_id):
        withdraw(roster_store, identity, wall_ms, store)
        return
    old, said = roster_store.votes(proposal_id).get(roster_store.me), Answer.YES if yes else Answer.NO
    if old is None or old.body.answer is not said:
        publish(roster_store, Vote(next_serial(old, wall_ms), proposal_id, said), identity, wall_ms, store)
