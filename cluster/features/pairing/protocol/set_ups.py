"""The ready set-ups: which policy each node gets, and how a device recognises such a policy by its text.

Throughout, `profiles` maps the name of each ready policy to the text of its file in `configs/`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from cluster.features.pairing.protocol.tiers import POLICIES, TIERS
from cluster.protocol.roster.roster import NodeEntry, Roster
from policy.quorum import MAX_ROLES

__all__ = [
    "COMPANY",
    "LEAST_TREASURERS",
    "PARTNERS",
    "READY_NAMES",
    "SELLER",
    "SET_UPS",
    "SPARE",
    "SPARES",
    "TILL",
    "TREASURER",
    "built_in_name",
    "every_ready_text",
    "is_last_a_spare",
    "is_plain_address",
    "node_policies",
    "policy_names",
    "ready_policy",
    "shared_rescue",
    "with_rescue",
]

SELLER = "seller"
"""The set-up that also makes a channel wallet and adds a web server. It has no spare, since all members stay on."""

SET_UPS: Mapping[str, tuple[str, str]] = {
    "solo": ("solo", "drawer"),
    TIERS: POLICIES,
    "couple": ("couple", "couple-spare"),
    "company": ("company", "company"),
    "shop": ("solo", "drawer"),
    SELLER: ("solo", "solo"),
}
"""For each kind of set-up, two ready policies: the default, and the one for the last of three or more nodes."""

SPARE = "drawer"
"""The policy of a device that is air-gapped or usually switched off."""

_COUPLE_SPARE = "couple-spare"

SPARES = frozenset({SPARE, _COUPLE_SPARE})
"""The policies of the devices that are usually switched off."""

TILL = "shop"
"""The policy of a node that signs nothing."""

READY_NAMES = tuple(sorted({TILL, *(name for pair in SET_UPS.values() for name in pair)}))
"""The names of all ready policies."""

COMPANY = "company"
"""The set-up in which approvers with their own devices also decide on payments."""

TREASURER = "treasurer"
"""The policy role of the approvers in the company set-up."""

LEAST_TREASURERS = 2
"""The number of treasurers that the company policy requires to approve."""

_ADDRESS = "[0-9A-Za-z]{26,90}"
PARTNERS = "[ann, bob]"
"""Stands for the roles of the partners' devices in a couple's policies."""

_PARTNERS_FILLED_IN = re.compile(r"^change: \{nodes: \[([^]]*)\]", re.MULTILINE)
_RESCUE_TO = re.compile(rf"^rescue:\n  to: ({_ADDRESS})$", re.MULTILINE)
_COMMENTED_RESCUE = re.compile(r"^# rescue:\n#   to: ADDRESS\n((?:#   .*\n)+)", re.MULTILINE)
_DEFAULT_RESCUE = "# rescue:\n#   to: ADDRESS\n#   fee: 5_000_000sat\n#   then: {ask: {match: true}}\n"


def every_ready_text(profiles: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return the name and text of each version of a ready policy that a node may hold, today's first."""
    from assent_migrations.ready_policies import replaced_versions

    versions = (profiles, *replaced_versions(profiles))
    return tuple(dict.fromkeys(pair for texts in versions for pair in texts.items()))


def is_last_a_spare(nodes: int, offline: Sequence[str]) -> bool:
    """Return True if the node that joins last is the spare, which may stay switched off."""
    return nodes > 2 and not offline


def policy_names(set_up: str, roster: Roster, *, last: str, offline: Sequence[str] = ()) -> tuple[str, ...]:
    """Return the name of each node's ready policy, in the roster's order.

    Args:
        last: the name of the node that joined last.
        offline: the names of the air-gapped signers.
    """
    default, for_last = SET_UPS[set_up]
    has_last = is_last_a_spare(len(roster.nodes), offline)
    air_gapped = for_last if for_last == _COUPLE_SPARE else SPARE
    special = ({last: for_last} if has_last else {}) | dict.fromkeys(offline, air_gapped)
    return tuple(special.get(node.name, default) for node in roster.nodes)


def node_policies(
    set_up: str,
    roster: Roster,
    profiles: Mapping[str, str],
    *,
    last: str,
    offline: Sequence[str] = (),
    rescue: str = "",
) -> tuple[str, ...]:
    """Return each node's policy text, in the roster's order. `rescue` is the rescue address, if there is one."""
    names = policy_names(set_up, roster, last=last, offline=offline)
    partners = [node.role for name, node in zip(names, roster.nodes, strict=True) if name != _COUPLE_SPARE]
    return tuple(
        ready_policy(profiles[name], node.name, roster, rescue, partners)
        for name, node in zip(names, roster.nodes, strict=True)
    )


def ready_policy(
    profile: str, name: str, roster: Roster, rescue: str = "", partners: Sequence[str] = ()
) -> str:
    """Adapt a ready policy to a node: fill in its name, network, peers and rescue address, and drop the tests.

    A couple's policies also get `partners`, the roles of the nodes that are not spares; by default the first two.

    Raises:
        ValueError: `rescue` is not a plain address. Its checksum and network are checked when the policy is parsed.
    """
    if rescue and not is_plain_address(rescue):
        raise ValueError("the rescue address must be a plain Bitcoin address")
    text = with_rescue(profile, rescue).partition("\ntests:\n")[0].rstrip() + "\n"
    text = re.sub(r"^name: .*", f"name: {name}", text, count=1, flags=re.MULTILINE)
    text = re.sub(r"^network: \w+", f"network: {roster.network}", text, count=1, flags=re.MULTILINE)
    if PARTNERS in text:
        roles = [*dict.fromkeys(partners or (node.role for node in roster.nodes[:2]))][:MAX_ROLES]
        return text.replace(PARTNERS, f"[{', '.join(roles)}]")
    others = ", ".join(node.role for node in roster.nodes if node.name != name)
    return re.sub(r"^(change: \{nodes: )\[[^]]*\]", rf"\g<1>[{others}]", text, count=1, flags=re.MULTILINE)


def is_plain_address(text: str) -> bool:
    """Return True if `text` has the form of an address, and so cannot add rules to a policy."""
    return re.fullmatch(_ADDRESS, text) is not None


def with_rescue(profile: str, address: str) -> str:
    """Turn a ready policy's commented `rescue` section into a rule that pays `address`, unless that is "".

    A policy without such a section gets one that asks its owner, and a receive-only policy gets none.
    """
    if not address or "\nreceive_only: true" in profile:
        return profile
    if not _COMMENTED_RESCUE.search(profile):
        profile = profile.replace("\nchange:", f"\n{_DEFAULT_RESCUE}\nchange:", 1)
    return _COMMENTED_RESCUE.sub(
        lambda match: f"rescue:\n  to: {address}\n" + re.sub("(?m)^# ", "", match[1]), profile, count=1
    )


def built_in_name(
    set_up: str, node: NodeEntry, text: str, roster: Roster, profiles: Mapping[str, str], rescue: str = ""
) -> str:
    """Return the name of the ready policy from which `node`'s policy `text` was made, or "" if it is custom.

    The policy must have exactly the rescue address `rescue`.
    """
    treasurers = sum(TREASURER in person.roles for person in roster.people)
    if set_up == COMPANY and treasurers < LEAST_TREASURERS:
        return ""  # there are too few treasurers to approve a payment
    partners = _partners_in(text, roster)
    for name in SET_UPS.get(set_up, ()):
        ready = profiles[name]
        is_placed = PARTNERS not in ready or _is_placed(name, node, partners, roster)
        if is_placed and text == ready_policy(ready, node.name, roster, rescue, partners):
            return name
    return ""


def _partners_in(text: str, roster: Roster) -> list[str]:
    """Return the roles of the nodes that a policy's `change` names."""
    match = _PARTNERS_FILLED_IN.search(text)
    return [node.role for node in roster.nodes if match and node.role in match[1].split(", ")]


def _is_placed(name: str, node: NodeEntry, partners: Sequence[str], roster: Roster) -> bool:
    """Return True if a couple's policy `name` suits `node`, and waits for two partners if the cluster has a third node.

    Otherwise the first device could leave the other partner out of a policy that still counts as ready.
    """
    has_enough = len(set(partners)) >= min(2, len(roster.nodes) - 1)
    return has_enough and (node.role in partners) != (name == _COUPLE_SPARE)


def shared_rescue(set_up: str, texts: Sequence[str], roster: Roster, profiles: Mapping[str, str]) -> str:
    """Return the rescue address if every node's policy is a ready one with that same address, and otherwise ""."""
    address = next((match[1] for text in texts if (match := _RESCUE_TO.search(text))), "")
    nodes = zip(roster.nodes, texts, strict=True)
    is_ready = all(built_in_name(set_up, node, text, roster, profiles, address) for node, text in nodes)
    return address if is_ready else ""
