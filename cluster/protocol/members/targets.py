"""Who is to hold a wallet's key in one roster epoch, and how many of them together (`Target`).

A target is derived from the proposals, so changes that were made at the same time add up.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

from msgspec import Struct

from cluster.protocol.members.nodes import Exit, Nodes
from cluster.protocol.members.statements import Edits, Resharing
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import NodeEntry, RosterError, distinct, wallet_keys
from cluster.protocol.wallets.origin import MAX_HOLDERS, Origin
from curve import tagged_hash
from frost import ThresholdInfo, validate_threshold_info

MAX_NUMBER_STEP = 2**20
"""The most by which a change may raise the number. With at most 1,024 links, the numbers cannot be used up."""


class _Fields(Struct, array_like=True, frozen=True):
    key_id: bytes
    number: int
    t: int
    nodes: tuple[NodeEntry, ...]
    changes: tuple[bytes, ...]
    exits: tuple[tuple[bytes, int], ...]


@dataclass(frozen=True)
class Target:
    """The nodes that are to hold a key, in the order of their shares, and their threshold `t`.

    `changes` has the ids of all proposals that led here. `exits` says how each earlier holder left. A key's first
    holders are its target with the number 0.
    """

    origin: Origin
    number: int
    t: int
    nodes: tuple[NodeEntry, ...]
    changes: frozenset[bytes]
    exits: Mapping[bytes, Exit]

    @cached_property
    def key_id(self) -> bytes:
        """The id of the key."""
        return self.origin.key_id

    @cached_property
    def id(self) -> bytes:
        """The 32-byte digest of all fields, which every dealer and receiver signs."""
        exits = tuple(sorted((key, int(way)) for key, way in self.exits.items()))
        fields = _Fields(self.key_id, self.number, self.t, self.nodes, tuple(sorted(self.changes)), exits)
        return tagged_hash("assent/shares/target", encode(fields))

    @cached_property
    def holders(self) -> tuple[bytes, ...]:
        """The identity keys of `nodes`."""
        return tuple(node.identity for node in self.nodes)

    @cached_property
    def hostpubkeys(self) -> tuple[bytes, ...]:
        """The host keys of `nodes` for this wallet."""
        return tuple(wallet_keys(node, self.origin.index)[0] for node in self.nodes)

    def gone(self, way: Exit) -> frozenset[bytes]:
        """Return the earlier holders that left in this way or a worse one."""
        return frozenset(key for key, left in self.exits.items() if left >= way)


def first_target(origin: Origin, nodes: Nodes) -> Target:
    """Return a key's holders after key generation. Raise RosterError if the origin is invalid."""
    entries = tuple(entry for key in origin.members if (entry := nodes.entry(key)))
    if not len(entries) == len(set(origin.members)) == len(origin.members) == len(origin.pubshares):
        raise RosterError(f"the members of wallet {origin.name} are not nodes of this cluster")
    try:
        validate_threshold_info(ThresholdInfo(origin.t, origin.thresh_pk, origin.pubshares))
    except ValueError:
        raise RosterError(f"the public key of wallet {origin.name} is invalid") from None
    return _checked(Target(origin, 0, origin.t, entries, frozenset(), {}))


def targets_after(
    targets: Mapping[bytes, Target], nodes: Nodes, proposal_id: bytes, edits: Edits
) -> Mapping[bytes, Target]:
    """Return the targets by key id after a change that led to `nodes`. Raise RosterError if it cannot be made."""
    if not edits.wallets:
        return targets
    distinct("wallet", (wallet.origin.wallet_id for wallet in edits.wallets))
    if edits.number > highest_number(targets) + MAX_NUMBER_STEP:
        raise RosterError("the change's number is too far above the last one; check the proposer's clock")
    result = dict(targets)
    for wallet in edits.wallets:
        key_id = wallet.origin.key_id
        before = targets.get(key_id) or first_target(wallet.origin, nodes)
        result[key_id] = _next_target(before, wallet, nodes, proposal_id, edits)
    return result


def highest_number(targets: Mapping[bytes, Target]) -> int:
    """Return the number of the newest target, or 0."""
    return max((target.number for target in targets.values()), default=0)


def _next_target(before: Target, wallet: Resharing, nodes: Nodes, proposal_id: bytes, edits: Edits) -> Target:
    earlier = {*before.holders, *before.exits}
    heirs = (nodes.heir_of(key) for key in before.holders)
    joining = (new.entry for new in edits.nodes if new.replaces is None or new.replaces in earlier)
    holders = tuple(dict.fromkeys(entry for entry in (*heirs, *joining) if entry is not None))
    departed = {key: nodes.departed[key] for key in earlier if key in nodes.departed}
    t, name = wallet.t or before.t, wallet.origin.name
    if t > len(holders):
        other = "replace the node" if len(holders) < len(before.holders) else "add nodes"
        raise RosterError(
            f"the threshold is too high: wallet {name} would need {t} of only {len(holders)} nodes to sign; "
            f"give a --threshold of at most {len(holders)}, or {other} instead"
        )
    if t == 1 < before.t:
        raise RosterError(
            f"with threshold 1 each node would hold the whole key of wallet {name}; choose at least 2"
        )
    if len(holders) > MAX_HOLDERS:
        raise RosterError(f"at most {MAX_HOLDERS} nodes can hold wallet {name} after a change")
    changes = before.changes.union((proposal_id,), _changes_of_seats(earlier, nodes))
    exits = {key: departure.exit for key, departure in departed.items()}
    return _checked(Target(wallet.origin, max(before.number + 1, edits.number), t, holders, changes, exits))


def _changes_of_seats(holders: set[bytes], nodes: Nodes) -> set[bytes]:
    """Return the proposals that removed these holders or their successors, even if they did not name the wallet."""
    changes = set()
    for holder in holders:
        key: bytes | None = holder
        while key is not None and key in nodes.departed:
            changes.add(nodes.departed[key].proposal_id)
            key = nodes.departed[key].successor
    return changes


def _checked(target: Target) -> Target:
    try:
        distinct("host key", (key[1:] for key in target.hostpubkeys))
    except ValueError as error:
        raise RosterError(str(error)) from None
    return target
