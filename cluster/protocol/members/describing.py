"""Describes a proposal to change the roster in words, for the people who must approve it."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.members.history import History
from cluster.protocol.members.holders import chosen_by, key_holders, targets_of
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import Edits, Member
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import match_words

_EXITS = {
    Exit.RETIRED: "it still works",
    Exit.RENEWED: "it takes a new seed phrase",
    Exit.LOST: "LOST",
    Exit.STOLEN: "STOLEN",
}


def fingerprint(proposal_id: bytes, origin: bytes) -> tuple[str, ...]:
    """Return the twelve words that an approver compares with the newcomer's screen. Takes about a second.

    `origin` is the digest of the cluster's first roster.
    """
    return match_words("member", origin + proposal_id)


def epoch_fingerprint(history: History) -> tuple[str, ...]:
    """Return the twelve words of the current epoch, which in epoch 1 are the roster's. Takes about a second."""
    if not history.links:
        return match_words("roster", encode(history.first))
    return match_words("epoch", history.current.id)


def summary(change: Change, roster_store: RosterStore) -> str:
    """Return all of a proposal's edits in one line."""
    return "; ".join(lines(change.body.edits, roster_store))


def lines(edits: Edits, roster_store: RosterStore) -> Iterator[str]:
    """Yield one line for each edit, and one for each key that is dealt. The edits must be possible in this roster."""
    name_of = roster_store.roster.name_of
    yield from _node_lines(edits, roster_store)
    for member in edits.added:
        if member.replaces is None:
            yield f"add {_described(member)}"
        else:
            yield f"replace {name_of(member.replaces)} with a new {_described(member)}"
    replaced = {member.replaces for member in edits.added}
    yield from (
        f"remove {name_of(key)}"
        for key in edits.removed
        if key not in replaced | roster_store.history.nodes.keys()
    )
    yield from _key_lines(edits, roster_store) if edits.wallets else ()
    yield from (f"end the suspension of {name_of(key)}" for key in edits.resumed)
    if edits.spares:
        later = "; each holder must be on afterwards, to receive its share" if edits.wallets else ""
        spares = " and ".join(map(name_of, edits.spares))
        yield f"do not wait for {spares} as a spare, unless it must sign or was on lately{later}"


def overtaken_wallets(edits: Edits, roster_store: RosterStore) -> dict[str, int]:
    """Return, with the threshold that these edits chose, each wallet to which a later change gave other holders."""
    targets = ((chosen_by(roster_store, edits, last), last) for _, last in targets_of(roster_store, edits))
    return {
        key.wallet: own.t
        for key, (own, last) in zip(key_holders(roster_store, edits), targets, strict=True)
        if (own.t, own.holders) != (last.t, last.holders)
    }


def _key_lines(edits: Edits, roster_store: RosterStore) -> Iterator[str]:
    overtaken = overtaken_wallets(edits, roster_store)
    for key in key_holders(roster_store, edits):
        if key.wallet in overtaken:
            chose = f"this change chose any {overtaken[key.wallet]} of {', '.join(key.after)}"
            yield f"for wallet {key.wallet} {chose}; a later change has replaced that"
        else:
            yield str(key)


def _node_lines(edits: Edits, roster_store: RosterStore) -> Iterator[str]:
    nodes = roster_store.history.nodes
    leaving = {
        key: f"node {nodes[key].name} ({_EXITS[Exit.in_edits(edits, key)]})"
        for key in edits.removed
        if key in nodes
    }
    if edits.wallets and not leaving and not edits.nodes:
        yield "deal new shares to the present nodes"
    for new in edits.nodes:
        name, role = new.entry.name, new.entry.role
        newcomer = f"node {name}" if role == name else f"node {name} (role {role})"
        if new.replaces in leaving:
            yield f"replace {leaving.pop(new.replaces)} with a new {newcomer}"
        else:
            yield f"add {newcomer}"
    yield from (f"remove {node}" for node in leaving.values())


def _described(member: Member) -> str:
    details = (
        f" ({', '.join(member.roles)})" if member.roles else "",
        f" of {member.person}" if member.person else "",
        f" at {member.endpoint}" if member.endpoint else "",
        f", which can only receive in wallet {member.receives_for[0]}" if member.receives_for else "",
    )
    return f"{member.role} {member.name}{''.join(details)}"
