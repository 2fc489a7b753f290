"""What every screen shows of a change of nodes, and the acknowledgement that mainnet demands for one."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from cluster.admin.control.resharing_replies import NewcomerShown, NodeChange, Risk, WalletLeftOut
from cluster.admin.members.resharing_advice import for_distrusted, too_few_dealers
from cluster.errors import Refused
from cluster.protocol.members.describing import overtaken_wallets
from cluster.protocol.members.effective import current_charter
from cluster.protocol.members.holders import key_holders, targets_of
from cluster.protocol.members.limit import LIMIT
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, NewNode, NodeEdits
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.origin import Origin, resharing_obstacle

if TYPE_CHECKING:
    from cluster.admin.members.member_effects import KnownPolicies

__all__ = ["UNREVIEWED", "check_acknowledged", "dealers_left", "needs_acknowledgement", "node_change"]

UNREVIEWED = (
    "Nobody outside the project has reviewed the protocol that deals new shares. A flaw in it could reveal the key "
    "or lock the coins. `assent wallet move` does not depend on it."
)

_CALLED_LOST = (
    "this change says that THIS DEVICE is lost or stolen; refuse it unless you have reported that yourself"
)


def needs_acknowledgement(roster_store: RosterStore, edits: Edits) -> bool:
    """Return True if proposing or approving these edits needs the owner to acknowledge `UNREVIEWED`."""
    return isinstance(edits, NodeEdits) and roster_store.history.first.network == "mainnet"


def check_acknowledged(roster_store: RosterStore, edits: Edits, *, is_accepted: bool) -> None:
    """Raise Refused for a change of nodes on mainnet, unless the owner has acknowledged `UNREVIEWED`."""
    if needs_acknowledgement(roster_store, edits) and not is_accepted:
        raise Refused(
            "nobody outside the project has reviewed the protocol for changing nodes; to use it on mainnet, "
            "acknowledge that at the prompt or with --accept-unreviewed",
            code="unreviewed-protocol",
        )


def node_change(
    roster_store: RosterStore,
    edits: Edits,
    known: KnownPolicies | None = None,
    named: Mapping[bytes, str] | None = None,
    suspended: Collection[bytes] = (),
) -> NodeChange | None:
    """Describe a change of nodes that is possible on this roster store, or return None for any other change.

    `known` has the nodes' policies, and `named` a description of any further policies by their digest.
    `suspended` has the parties that are suspended at this node.
    """
    if not isinstance(edits, NodeEdits):
        return None
    policies = {
        profile.digest: f"the same as {node}'s"
        for profiles in (known or {}).values()
        for node, profile in profiles.items()
    } | dict(named or {})
    warnings = list(_warnings(roster_store, edits, suspended)) if roster_store.knows_holders else []
    if roster_store.me in {*edits.lost, *edits.stolen}:
        warnings.insert(0, (Risk("called-lost", ""), _CALLED_LOST))
    return NodeChange(
        key_holders(roster_store, edits),
        tuple(_newcomer(new, policies) for new in edits.nodes),
        tuple(_left_out(roster_store, edits)),
        tuple(text for _, text in warnings),
        LIMIT,
        UNREVIEWED if needs_acknowledgement(roster_store, edits) else "",
        tuple(risk for risk, _ in warnings),
        bool(overtaken_wallets(edits, roster_store)),
    )


def dealers_left(roster_store: RosterStore, origin: Origin, gone: Collection[bytes]) -> tuple[int, int]:
    """Return how many holders of a key may deal once the nodes in `gone` are lost too, and how many must."""
    chain = roster_store.history.shares.get(origin.key_id)
    holders, t = (
        (origin.members, origin.t)
        if chain is None
        else (chain.current.target.holders, chain.current.target.t)
    )
    return _count_left(roster_store, holders, gone), t


def _count_left(roster_store: RosterStore, holders: Collection[bytes], gone: Collection[bytes]) -> int:
    departed = roster_store.history.current.nodes.departed
    return len(set(holders).difference(gone, (key for key in departed if departed[key].exit >= Exit.LOST)))


def _newcomer(new: NewNode, policies: Mapping[bytes, str]) -> NewcomerShown:
    return NewcomerShown(new.entry.name, new.entry.role, new.policy.hex(), policies.get(new.policy, ""))


def _left_out(roster_store: RosterStore, edits: Edits) -> Iterator[WalletLeftOut]:
    """Yield the wallets that lose a holder or miss a newcomer, and are not dealt again."""
    is_growing = any(new.replaces is None for new in edits.nodes)
    for first in roster_store.charters.values():
        charter = current_charter(roster_store.history, first)
        is_concerned = is_growing or charter.participants(edits.removed)
        if not is_concerned or any(wallet.origin.describes(first) for wallet in edits.wallets):
            continue
        left = _count_left(
            roster_store, [member.identity for member in charter.members], (*edits.lost, *edits.stolen)
        )
        if is_channel_wallet(first):
            from cluster.protocol.members.channel_changes import CLOSE_FIRST, change_obstacle

            why = change_obstacle(roster_store, first, edits) or (
                "a successor or the threshold does not allow it, or the proposer is no member"
            )
            do = f"for other members, {CLOSE_FIRST}; then empty it, and make another with `assent channel setup`"
        elif why := resharing_obstacle(first) or (
            "too few of its holders are left" if left < charter.t else ""
        ):
            do = f"it keeps its old keys until you run `assent wallet move --wallet {first.name}`"
        else:
            why = "the change does not name it"
            do = (
                f"for new nodes to hold it, run `assent wallet move --wallet {first.name}`"
                if is_growing
                else f"run `assent wallet refresh --wallet {first.name}` afterwards"
            )
        yield WalletLeftOut(first.name, why, do)


def _warnings(
    roster_store: RosterStore, edits: Edits, suspended: Collection[bytes]
) -> Iterator[tuple[Risk, str]]:
    departed = roster_store.history.current.nodes.departed
    stolen = {*edits.stolen, *(key for key in departed if departed[key].exit is Exit.STOLEN)}
    for before, after in targets_of(roster_store, edits):
        name, lowest = after.origin.name, _lowest_threshold(roster_store, after.key_id, before.t)
        left, needed = dealers_left(roster_store, after.origin, (*edits.lost, *edits.stolen))
        if left < needed:
            yield Risk("too-few-dealers", name), too_few_dealers(name, left, needed)
        for node in after.nodes:
            if node.identity in suspended:
                text = f"wallet {name} gets no new shares for now: {for_distrusted(node.name)}"
                yield Risk("suspended", name, name=node.name), text
        if after.t > lowest:
            text = (
                f"the threshold of {after.t} does not bind old shares: {lowest} old seed phrases still spend"
            )
            yield Risk("old-threshold", name, lowest), f"{text} wallet {name}"
        if after.t < before.t:
            text = f"the threshold of wallet {name} FALLS from {before.t} to {after.t}"
            yield Risk("threshold-falls", name, after.t), text
        if (newcomers := len(set(after.holders) - set(before.holders))) >= after.t:
            text = f"the {newcomers} new nodes ALONE will be able to spend wallet {name}"
            yield Risk("newcomers-alone", name, newcomers), text
        if after.t == len(after.holders):
            text = f"wallet {name} will need all {after.t} nodes: if one is lost with its seed phrase, so are the coins"
            yield Risk("needs-all", name, after.t), text
        if stolen.intersection(before.holders):
            text = f"the thief's share of wallet {name} stays valid; move the coins with `assent wallet move`"
            yield Risk("stolen", name), text


def _lowest_threshold(roster_store: RosterStore, key_id: bytes, t: int) -> int:
    chain = roster_store.history.shares.get(key_id)
    return t if chain is None else min(epoch.target.t for epoch in chain.epochs.values())
