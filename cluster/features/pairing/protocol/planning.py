"""Builds the pairing plan for the devices that joined: the roster, the charter and each node's built-in policy."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.errors import Misbehaviour
from cluster.features.pairing.protocol.plan import PLAN_VERSION, CheckedPlan, Plan
from cluster.features.pairing.protocol.set_ups import (
    COMPANY,
    LEAST_TREASURERS,
    SET_UPS,
    TREASURER,
    built_in_name,
    is_last_a_spare,
    node_policies,
    ready_policy,
)
from cluster.features.pairing.protocol.tiers import TIERS, Tiers, with_tiers
from cluster.protocol.members.device_members import coordinator_name
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.public_part import PublicPart, own_entry, roster_of
from cluster.protocol.roster.roster import PAIRED_VERSION, ROSTER_VERSION, Roster, RosterError
from cluster.protocol.wallets.charter import FROST_SCHEME, Charter, CharterMember
from cluster.protocol.wallets.scheme_table import spec_of

__all__ = [
    "COMPANY",
    "LEAST_TREASURERS",
    "SET_UPS",
    "TREASURER",
    "PairingSetup",
    "RequestedWallet",
    "built_in_name",
    "make_plan",
    "ready_policy",
]


@dataclass(frozen=True, slots=True)
class RequestedWallet:
    """The wallet that the user requested with `assent start`."""

    set_up: str
    wallet: str
    threshold: int
    offline: tuple[str, ...] = ()
    """The names of the air-gapped signers."""
    rescue: str = ""
    """The rescue address, or "" for none."""
    tiers: Tiers | None = None


@dataclass(frozen=True, slots=True)
class PairingSetup:
    """The wallet settings that the user gave to `assent start`, kept to verify the pairing server's proposal.

    The server is exposed to unauthenticated peers. If it were compromised and sent all devices the same wrong
    proposal, their confirmation codes would still match, so only this check would notice.
    """

    wish: RequestedWallet
    nodes: int
    people: int
    beside: tuple[PublicPart, ...]
    profiles: Mapping[str, str]
    """The text of each built-in policy, by name."""

    def check(self, read: CheckedPlan) -> None:
        """Raise Misbehaviour unless the plan has the requested wallet, policies, coordinator and client."""
        planned = dataclasses.replace(
            self.wish, set_up=read.plan.set_up, wallet=read.charter.name, threshold=read.charter.t
        )
        if (planned, len(read.roster.nodes), len(read.roster.people)) != (self.wish, self.nodes, self.people):
            raise Misbehaviour(
                "the plan is for a different wallet than this device requested", code="plan-other-wallet"
            )
        policies = (_policies(planned, node.name, read.roster, self.profiles) for node in read.roster.nodes)
        if read.plan.policies not in policies:
            raise Misbehaviour(
                "the plan has other policies than the built-in ones for this set-up",
                code="plan-other-policies",
            )
        try:
            for part in self.beside:
                if own_entry(read.roster, part) not in (read.roster.coordinators[0], read.roster.clients[0]):
                    raise RosterError(f"{part.name} is not listed first")
        except RosterError as error:
            raise Misbehaviour(
                f"the plan misstates this device's coordinator or client: {error}", code="plan-other-parties"
            ) from None


def make_plan(
    wish: RequestedWallet,
    parts: Sequence[PublicPart],
    beside: Sequence[PublicPart],
    commitments: Sequence[bytes],
    profiles: Mapping[str, str],
    *,
    cluster_id: bytes,
    wallet_id: bytes,
) -> Plan:
    """Return the pairing plan (roster, charter and policies) for the devices that joined.

    Args:
        parts: each device's public keys, name and role, in order of arrival, and the clients and coordinators that
            they introduced.
        beside: the coordinator and client of the device that ran `assent start`.
        commitments: one per device: the nodes sorted by name, then the approvers.
        profiles: the text of each built-in policy, by name.
        cluster_id: 32 random bytes.
        wallet_id: 32 random bytes.
    """
    others = [part for part in parts if part.role != "coordinator"]
    roster = roster_of((*others, *_second_coordinator(wish, parts), *beside), cluster_id)
    # The first device's client comes first, so that the first address, which set-up shows, is one of its own.
    first = {part.identity for part in beside}
    clients = tuple(sorted(roster.clients, key=lambda client: client.identity not in first))
    coordinators = tuple(sorted(roster.coordinators, key=lambda entry: entry.identity not in first))
    roster = replace(roster, version=PAIRED_VERSION, clients=clients, coordinators=coordinators)
    last = [part.name for part in parts if part.role == "node"][-1]
    policies = _policies(wish, last, roster, profiles)
    charter = _charter(wish, roster, wallet_id)
    return Plan(PLAN_VERSION, wish.set_up, encode(roster), encode(charter), policies, tuple(commitments))


def _second_coordinator(wish: RequestedWallet, parts: Sequence[PublicPart]) -> list[PublicPart]:
    """Return the coordinator of the first computer that offers one and is not the spare, if there is any.

    A stolen first device can then not hide a freeze or a rejection from the other nodes.
    """
    nodes = [part.name for part in parts if part.role == "node"]
    staying = nodes[:-1] if is_last_a_spare(len(nodes), wish.offline) else nodes
    offers = {part.name: part for part in parts if part.role == "coordinator"}
    return [offers[name] for name in map(coordinator_name, staying) if name in offers][:1]


def _policies(
    wish: RequestedWallet, latest: str, roster: Roster, profiles: Mapping[str, str]
) -> tuple[str, ...]:
    """Return each node's policy text. Air-gapped nodes and the last to join (`latest`) may get a different policy."""
    if wish.set_up == TIERS:
        profiles = with_tiers(profiles, wish.tiers or Tiers())
    return node_policies(wish.set_up, roster, profiles, last=latest, offline=wish.offline, rescue=wish.rescue)


def _charter(wish: RequestedWallet, roster: Roster, wallet_id: bytes) -> Charter:
    """Return the charter of a FROST wallet whose members are all the roster's nodes, without recovery leaves."""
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
