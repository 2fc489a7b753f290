"""From the devices that came to the plan that is put before them: roster, charter, and each node's ready policy."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cluster.errors import Misbehaviour
from cluster.joining.plan import PLAN_VERSION, Plan, Read
from cluster.messages.codec import encode
from cluster.roster.public_part import PublicPart, own_entry, roster_of
from cluster.roster.roster import ROSTER_VERSION, NodeEntry, Roster, RosterError
from cluster.wallets.charter import FROST_SCHEME, Charter, CharterMember
from cluster.wallets.scheme_table import spec_of

__all__ = [
    "COMPANY",
    "LEAST_TREASURERS",
    "SET_UPS",
    "TREASURER",
    "PairingSetup",
    "Wish",
    "is_ready",
    "make_plan",
    "ready_policy",
]

SET_UPS: Mapping[str, tuple[str, str]] = {
    "solo": ("solo", "drawer"),
    "couple": ("couple", "drawer"),
    "company": ("company", "company"),
    "shop": ("solo", "shop"),
}
"""The ready profile of each device, and that of the one which comes last, where three or more come."""

_DRAWER = "drawer"

COMPANY = "company"
"""The set-up in which people with devices of their own decide too."""

TREASURER = "treasurer"
"""The role that they hold."""

LEAST_TREASURERS = 2
"""So many must say yes."""


@dataclass(frozen=True, slots=True)
class Wish:
    """What the first device's owner asked for."""

    set_up: str
    wallet: str
    threshold: int
    offline: tuple[str, ...] = ()
    """The devices without network, by name."""


@dataclass(frozen=True, slots=True)
class PairingSetup:
    """What the first device knows of the plan before it sees one: the wish, how many come, and its other parties.

    Strangers reach the process that makes the plan. One that gave all devices the same wrong plan would show in no
    words, and no other device could know better.
    """

    wish: Wish
    nodes: int
    people: int
    beside: tuple[PublicPart, ...]
    profiles: Mapping[str, str]
    """The texts of the ready profiles, by name."""

    def check(self, read: Read) -> None:
        """Misbehaviour unless the plan is for the wallet that was asked for here, with this device's own parties."""
        made = Wish(read.plan.set_up, read.charter.name, read.charter.t, self.wish.offline)
        if (made, len(read.roster.nodes), len(read.roster.people)) != (self.wish, self.nodes, self.people):
            raise Misbehaviour("the plan is not taken: this device asked for another wallet")
        policies = (_policies(made, node.name, read.roster, self.profiles) for node in read.roster.nodes)
        if read.plan.policies not in policies:
            raise Misbehaviour("the plan is not taken: it has other policies than this device gives")
        try:
            for part in self.beside:
                own_entry(read.roster, part)
        except RosterError as wrong:
            raise Misbehaviour(f"the plan is not taken: {wrong}") from None


def make_plan(
    wish: Wish,
    parts: Sequence[PublicPart],
    beside: Sequence[PublicPart],
    commitments: Sequence[bytes],
    profiles: Mapping[str, str],
    *,
    cluster_id: bytes,
    wallet_id: bytes,
) -> Plan:
    """The plan for these devices.

    Args:
        parts: who sits at the table, in the order in which they came.
        beside: the first device's coordinator and client.
        commitments: by seat: the nodes by name, then the people.
        profiles: the texts of the ready profiles, by name.
        cluster_id: 32 random bytes.
        wallet_id: 32 random bytes.
    """
    roster = roster_of((*parts, *beside), cluster_id)
    last = [part.name for part in parts if part.role == "node"][-1]
    policies = _policies(wish, last, roster, profiles)
    charter = _charter(wish, roster, wallet_id)
    return Plan(PLAN_VERSION, wish.set_up, encode(roster), encode(charter), policies, tuple(commitments))


def _policies(wish: Wish, latest: str, roster: Roster, profiles: Mapping[str, str]) -> tuple[str, ...]:
    """The policy of each node, if this one came last; the one that needs no clock goes to those that are offline."""
    each, last = SET_UPS[wish.set_up]
    has_last = len(roster.nodes) > 2 and not (wish.offline and last == _DRAWER)
    kinds = ({latest: last} if has_last else {}) | dict.fromkeys(wish.offline, _DRAWER)
    return tuple(
        ready_policy(profiles[kinds.get(node.name, each)], node.name, roster) for node in roster.nodes
    )


def _charter(wish: Wish, roster: Roster, wallet_id: bytes) -> Charter:
    """Any so many of all nodes, and no other way to spend."""
    return Charter(
        version=ROSTER_VERSION,
        network=roster.network,
        cluster_id=roster.cluster_id,
        wallet_id=wallet_id,
        name=wish.wallet,
        scheme=FROST_SCHEME,
        spec=spec_of(FROST_SCHEME),
        index=0,
        t=wish.threshold,
        members=tuple(
            CharterMember(node.identity, node.host_pubkeys[0], node.signing_pubkeys[0])
            for node in roster.nodes
        ),
    )


def ready_policy(profile: str, name: str, roster: Roster) -> str:
    """A ready profile for this node: its name, network and neighbours in it, and the golden cases left out."""
    text = profile.partition("\ntests:\n")[0].rstrip() + "\n"
    text = re.sub(r"^name: .*", f"name: {name}", text, count=1, flags=re.MULTILINE)
    text = re.sub(r"^network: \w+", f"network: {roster.network}", text, count=1, flags=re.MULTILINE)
    others = ", ".join(node.role for node in roster.nodes if node.name != name)
    return re.sub(r"^(change: \{nodes: )\[[^]]*\]", rf"\g<1>[{others}]", text, count=1, flags=re.MULTILINE)


def is_ready(set_up: str, node: NodeEntry, text: str, roster: Roster, profiles: Mapping[str, str]) -> bool:
    """Whether a node's policy is one that this very program gives to a device of this set-up."""
    treasurers = sum(TREASURER in person.roles for person in roster.people)
    if set_up == COMPANY and treasurers < LEAST_TREASURERS:
        return False  # nobody could say the yes that it waits for
    return text in {ready_policy(profiles[kind], node.name, roster) for kind in SET_UPS.get(set_up, ())}
