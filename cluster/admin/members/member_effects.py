"""What a change of members does to each wallet, and the refusal of one that leaves no way to pay or to change.

A device knows few policies besides its own. A change is refused only if the known ones prove the harm, because a
wrong guess would keep a thief in the roster.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import zip_longest

from msgspec import Struct

from cluster.errors import Refused
from cluster.protocol.members.effective import current_charter
from cluster.protocol.members.epoch import with_members
from cluster.protocol.members.holders import targets_of
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import NO_EDITS, Edits, NodeEdits
from cluster.protocol.roster.roster import NodeEntry
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.parties import membership_of
from policy.linting.losses import Abilities, Can, Membership, Signer, abilities
from policy.linting.overview import overview
from policy.profile.later_nodes import with_later_roles
from policy.profile.profile import Profile

__all__ = ["KnownPolicies", "WalletEffect", "check_effects", "effects", "harm_of", "suspension_warnings"]

KnownPolicies = Mapping[str, Mapping[str, Profile]]
"""The policies that a device knows, by wallet name and then by node name."""


class WalletEffect(Struct, frozen=True):
    """Who can do what with a wallet. `before` and `after` match line by line, and `assumed` says what is not known."""

    wallet: str
    before: tuple[str, ...]
    after: tuple[str, ...]
    assumed: str
    warnings: tuple[str, ...]


def check_effects(roster_store: RosterStore, edits: Edits, known: KnownPolicies, *, now_ms: int) -> None:
    """Raise Refused if a change certainly locks a wallet or its policies, or makes a locked wallet worse."""
    for charter in roster_store.charters.values():
        before, after = (_membership(roster_store, charter, e, known) for e in (NO_EDITS, edits))
        if before != after and before.profiles and (harm := harm_of(before, after, now_ms)):
            cannot_pay, why = harm
            # A channel wallet gets no successor nodes, so it would keep a thief in all other wallets for good.
            if is_channel_wallet(charter) and (edits.lost or edits.stolen or not cannot_pay):
                continue
            raise Refused(
                f"after this change, wallet {charter.name} {why}; {_advice(charter, edits)}",
                code="no-way-to-pay" if cannot_pay else "no-way-to-change",
            )


def _advice(first: Charter, edits: Edits) -> str:
    if not isinstance(edits, NodeEdits):
        return "replace the member instead, or only suspend it (`assent member suspend`)"
    if any(wallet.origin.describes(first) for wallet in edits.wallets):
        return "replace a node instead of removing it, choose another threshold, or change the policies first"
    if is_channel_wallet(first):
        return "it gets no new shares, so change its policies first (`assent policy set`)"
    return "it gets no new shares, so first move its coins (`assent wallet move`), and suspend the node meanwhile"


def effects(
    roster_store: RosterStore, edits: Edits, known: KnownPolicies, *, now_ms: int
) -> tuple[WalletEffect, ...]:
    """Return the effect on each wallet whose nodes, threshold, people or clients a change touches."""
    found = []
    for charter in roster_store.charters.values():
        before, after = (_membership(roster_store, charter, e, known) for e in (NO_EDITS, edits))
        if before != after:
            was, left = (_removed_holders(roster_store, charter, e) for e in (NO_EDITS, edits))
            lines = _side_by_side(_lines(before, was, now_ms), _lines(after, left, now_ms))
            warnings = tuple(_guesses(before, after, roster_store.roster.name_of(roster_store.me), now_ms))
            found.append(
                WalletEffect(charter.name, *lines, _assumed(after if after.profiles else before), warnings)
            )
    return tuple(found)


def suspension_warnings(
    roster_store: RosterStore, suspended: Collection[str], known: KnownPolicies, *, now_ms: int
) -> Iterator[str]:
    """Name each wallet that could not pay if every node suspended the parties with these names."""
    for charter in roster_store.charters.values():
        wallet = _membership(roster_store, charter, NO_EDITS, known)
        if not wallet.profiles:
            continue
        whole, left = abilities(wallet, now_ms=now_ms), abilities(wallet, suspended, now_ms=now_ms)
        if left.pay.can is Can.NO and (whole.pay.can is not Can.NO or _pays_less(whole, left)):
            yield (
                f"without {', '.join(suspended)}, wallet {charter.name} cannot pay every amount to a new payee "
                f"({left.pay.why}); ending a suspension takes as long as loosening the policy"
            )


def _membership(roster_store: RosterStore, first: Charter, edits: Edits, known: KnownPolicies) -> Membership:
    ever = {
        key: member for epoch in roster_store.history.epochs.values() for key, member in epoch.members.items()
    }
    members = {key: ever[key] for key in roster_store.roster.acting(ever, first.wallet_id)}
    members |= {member.identity: member for member in edits.added}
    staying = (member for key, member in members.items() if key not in edits.removed)
    charter = current_charter(roster_store.history, first)
    t, nodes = _holders(roster_store, first, edits)
    roles = {node.role for node in nodes}.difference(node.role for node in roster_store.history.first.nodes)
    signers = tuple(
        Signer(node.name, node.role, profile and with_later_roles(profile, roles))
        for node, profile in zip(nodes, _profiles(nodes, edits, known.get(first.name, {})), strict=True)
    )
    wallet = membership_of(with_members(roster_store.history.first, staying, ()), charter, {})
    return replace(wallet, threshold=t, nodes=signers)


def _holders(roster_store: RosterStore, first: Charter, edits: Edits) -> tuple[int, tuple[NodeEntry, ...]]:
    """Return a wallet's threshold and nodes once a change is done."""
    for _, target in targets_of(roster_store, edits) if edits.wallets else ():
        if target.origin.describes(first):
            return target.t, target.nodes
    charter = current_charter(roster_store.history, first)
    counted = roster_store.roster.acting((member.identity for member in charter.members), first.wallet_id)
    nodes = tuple(roster_store.history.nodes[key] for key in counted)
    staying = tuple(node for node in nodes if node.identity not in edits.removed)
    return charter.t, staying if len(staying) >= min(
        charter.t, charter.n
    ) else nodes  # it keeps those that it needs


def _removed_holders(roster_store: RosterStore, first: Charter, edits: Edits) -> str:
    """Name the nodes that no longer count in a wallet but hold one of its newest shares, as the end of a line."""
    if any(wallet.origin.describes(first) for wallet in edits.wallets):
        return ""
    counted = {node.identity for node in _holders(roster_store, first, edits)[1]}
    keys = (
        m.identity for m in current_charter(roster_store.history, first).members if m.identity not in counted
    )
    departed = roster_store.history.current.nodes.departed
    stolen = {*edits.stolen, *(key for key in departed if departed[key].exit is Exit.STOLEN)}
    return "".join(
        f"; the {'STOLEN' if key in stolen else 'removed'} node {roster_store.history.nodes[key].name} also holds a "
        "valid share"
        for key in keys
    )


def _profiles(
    nodes: Iterable[NodeEntry], edits: Edits, known: Mapping[str, Profile]
) -> Iterator[Profile | None]:
    """Yield each node's policy. A newcomer's is known by its digest, since it may have its predecessor's name."""
    by_digest = {profile.digest: profile for profile in known.values()}
    digests = {new.entry.identity: new.policy for new in edits.nodes}
    for node in nodes:
        yield by_digest.get(digests[node.identity]) if node.identity in digests else known.get(node.name)


def harm_of(before: Membership, after: Membership, now_ms: int) -> tuple[bool, str] | None:
    """Return whether the wallet could no longer pay, and the end of a sentence about it, or None if all is well."""
    was, left = abilities(before, now_ms=now_ms), abilities(after, now_ms=now_ms)
    loses_rescue = left.rescue.can is Can.NO and was.rescue.can is not Can.NO
    if left.is_locked and (not was.is_locked or _pays_less(was, left) or loses_rescue):
        return True, f"would have no way to pay a new payee ({left.pay.why})"
    if len(was.unchangeable) <= _spare_keys(before) and max(0, _spare_keys(after)) < len(left.unchangeable):
        return False, f"could never loosen the policies of {', '.join(left.unchangeable)}"
    return None


def _spare_keys(wallet: Membership) -> int:
    return len(wallet.nodes) + len(wallet.outsiders) - wallet.threshold


def _pays_less(was: Abilities, left: Abilities) -> bool:
    return left.most_sats is not None and (was.most_sats is None or left.most_sats < was.most_sats)


def _guesses(before: Membership, after: Membership, me: str, now_ms: int) -> Iterator[str]:
    own = next((node.profile for node in before.nodes if node.name == me), None)
    unknown = dict.fromkeys((*before.unknown, *after.unknown))
    if own is None or not unknown:
        return
    was, left = (
        replace(wallet, nodes=tuple(replace(node, profile=node.profile or own) for node in wallet.nodes))
        for wallet in (before, after)
    )
    if harm := harm_of(was, left, now_ms):
        yield f"if the policy of {', '.join(unknown)} is like this node's, the wallet {harm[1]}"


def _lines(wallet: Membership, removed_holders: str, now_ms: int) -> tuple[str, ...]:
    people = (f"{person.name} ({', '.join(person.roles) or 'no role'})" for person in wallet.people)
    keys = ", ".join((*(node.name for node in wallet.nodes), *wallet.outsiders))
    nodes = f"nodes: any {wallet.threshold} of {keys}"
    if wallet.profiles:
        true_threshold, *rest = overview(wallet, now_ms=now_ms).lines()
        spending = [nodes, true_threshold + removed_holders, *rest]
    else:
        spending = [nodes + removed_holders]
    return (
        f"people: {', '.join(people) or 'none'}",
        f"clients: {', '.join(client.name for client in wallet.clients) or 'none'}",
        *spending,
    )


def _side_by_side(before: tuple[str, ...], after: tuple[str, ...]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Pad the shorter list, which is that of a wallet whose only known policy joins or leaves."""
    pairs = list(zip_longest(before, after, fillvalue="not known here"))
    return tuple(line for line, _ in pairs), tuple(line for _, line in pairs)


def _assumed(wallet: Membership) -> str:
    if not wallet.profiles:
        return "this device knows no policy of this wallet; each node checks that it can still pay before it approves"
    if wallet.unknown:
        return f"the present policy of {', '.join(wallet.unknown)} is unverified, and might allow or refuse anything"
    return ""
