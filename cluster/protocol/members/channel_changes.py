"""Decides from the links alone whether a change of nodes may give a channel wallet other members."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from cluster.protocol.members.effective import chain_of, current_charter
from cluster.protocol.members.nodes import Exit, Nodes
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, NodeEdits
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.channel_wallet import channel_quorum, channel_spec, is_channel_wallet
from cluster.protocol.wallets.charter import Charter

MAX_MEMBERS = 7
"""As in `lightning.values`, which only a machine with a channel wallet loads."""

CLOSE_FIRST = "close its channels first (`assent channel close`), and wait until their coins are back"

UNFINISHED = "its last change of members is not handed over yet"


def holders_obstacle(
    roster_store: RosterStore,
    first: Charter,
    nodes: Nodes,
    holders: Collection[bytes],
    t: int,
    renewing: Collection[bytes] = (),
) -> str:
    """Return why a channel wallet's log could not pass safely to `t` of these holders, or "".

    The holders in `renewing` would first take new seed phrases.
    """
    charter, spec = current_charter(roster_store.history, first), channel_spec(first)
    assert spec is not None  # the caller has checked
    chain, present = chain_of(roster_store.history, first), [member.identity for member in charter.members]
    ever = {
        *present,
        *(key for epoch in (chain.current.line() if chain else ()) for key in epoch.target.holders),
    }
    ways = {key: departure.exit for key, departure in nodes.departed.items() if key in ever}
    if Exit.STOLEN in ways.values():
        return "a member's seed was stolen, and its share stays valid for good"
    # A node that takes a new seed phrase loses its promises, like one that is lost.
    left = sum(ways.get(key, Exit.RETIRED) is Exit.RETIRED for key in present if key not in renewing)
    if left < (w := channel_quorum(charter)):
        return f"{w} of its present members must hand it over, and only {left} would be left"
    n, f = len(holders), spec.f
    if not 0 < f < t <= n - f or n > MAX_MEMBERS:
        rule = f"0 < hostile < threshold <= members - hostile, with at most {MAX_MEMBERS} members"
        return f"{t}-of-{n} with {f} hostile breaks the rule {rule}"
    # Members of both groups carry the certificate from one to the other, whatever the host does.
    if (staying := len(set(present).intersection(holders).difference(renewing))) < charter.t:
        return f"{charter.t} of its members must stay in one change, and only {staying} would"
    return ""


def change_obstacle(roster_store: RosterStore, first: Charter, edits: Edits) -> str:
    """Return why a change of nodes must not deal a channel wallet's key, or ""."""
    current, charter = roster_store.history.current, current_charter(roster_store.history, first)
    if any(new.replaces is None for new in edits.nodes):
        # A further node may be a phone, and raises the number of members that must stay on.
        return "a channel wallet takes successors, but no further nodes"
    try:
        nodes = current.nodes if is_made(roster_store, edits) else current.nodes.after(b"", edits)
    except RosterError:
        return ""  # the whole change is refused
    heirs = (nodes.heir_of(member.identity) for member in charter.members)
    t = next((wallet.t for wallet in edits.wallets), 0) or charter.t
    why = holders_obstacle(roster_store, first, nodes, [heir.identity for heir in heirs if heir], t)
    return why or ("" if is_handed_over(roster_store, first) else UNFINISHED)


def is_made(roster_store: RosterStore, edits: Edits) -> bool:
    """Return True if a change is part of the current epoch."""
    return any(epoch.edits == edits for epoch in roster_store.history.current.line())


def is_handed_over(roster_store: RosterStore, first: Charter) -> bool:
    """Return False if this device knows that a channel wallet's log has not resumed with the shares that count."""
    chain, kept = chain_of(roster_store.history, first), roster_store.kept.get(first.wallet_id)
    if chain is None or kept is None:
        return chain is None or chain.current is chain.final
    return kept.retiring is None and (kept.epoch or chain.origin.key_id) == chain.current.id


def without_unsafe(roster_store: RosterStore, edits: NodeEdits) -> NodeEdits:
    """Return a change without the channel wallets that it would deal unsafely."""
    charters = filter(is_channel_wallet, roster_store.charters.values())
    unsafe = {first.wallet_id for first in charters if change_obstacle(roster_store, first, edits)}
    return replace(
        edits, wallets=tuple(each for each in edits.wallets if each.origin.wallet_id not in unsafe)
    )
