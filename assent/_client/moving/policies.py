"""Checks that each node gives the successor the policy of the old wallet.

A node's default policy covers every wallet, but one that was set for the old wallet alone does not carry over. A
client sees only the policies' digests, in the nodes' signed heartbeats, so it cannot tell which of two is stricter.
"""

from __future__ import annotations

from typing import ClassVar

from msgspec import Struct

from assent._client.session import ClientSession
from assent.events import Event, Level
from cluster.devices.client_views import NodeView
from cluster.errors import ConfigError
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.wallets.charter import Charter

__all__ = ["PoliciesCompared", "PoliciesUnchecked", "check_policies"]

_HEARTBEAT_S = 20.0
"""How long to wait for the online nodes' first heartbeats that list the successor."""


class _Comparison(Struct, frozen=True):
    same: list[str]
    different: list[str]
    unknown: list[str]


class PoliciesCompared(Event, frozen=True):
    """These nodes have the same policy for both wallets."""

    nodes: tuple[str, ...]
    successor: str

    def describe(self) -> str:
        """Return the nodes, and what an equal policy does not cover."""
        return (
            f"wallet {self.successor} has the old wallet's policy at {', '.join(self.nodes)}; "
            "its budgets start unused, except at new or recovered nodes, and grants do not carry over"
        )


class PoliciesUnchecked(Event, frozen=True):
    """These nodes may have a looser policy for the successor, and the move goes on."""

    level: ClassVar[Level] = Level.WARNING
    nodes: tuple[str, ...]
    old: str
    successor: str

    def describe(self) -> str:
        """Return the nodes, and how their owners can check."""
        return (
            f"cannot confirm that wallet {self.successor} has the old wallet's policy at {', '.join(self.nodes)}; "
            f"a policy for one wallet does not carry over; check `assent policy show --wallet {self.successor}` there "
            "(on a phone, Limits)"
        )


def check_policies(client: ClientSession, old: Charter, new: Charter, *, are_accepted: bool) -> None:
    """Report how the two wallets' policies compare at the successor's nodes.

    Unless the policies `are_accepted`, raise ConfigError if they differ at a node, or if they are unknown at enough
    nodes to sign. Fewer may be unknown, because an air-gapped signer sends no heartbeat.
    """
    found = _compare(client, old, new)
    if found.different and not are_accepted:
        raise ConfigError(
            f"wallet {new.name} does not have the policy of wallet {old.name} at {', '.join(found.different)}, so "
            f"nothing was moved; there, run `assent policy show --wallet {old.name} > old.yaml` and "
            f"`assent policy set old.yaml --wallet {new.name}` (on a phone, use Limits), "
            "then run this command again",
            code="successor-policy-differs",
        )
    if len(found.unknown) >= new.t - (len(new.cosigners) - new.n) and not are_accepted:
        raise ConfigError(
            f"cannot compare the policies of wallets {old.name} and {new.name} at {', '.join(found.unknown)}, which "
            "can sign without the others, so nothing was moved; start those that are off, and run this command again",
            code="successor-policy-unknown",
        )
    if found.same:
        client.progress(PoliciesCompared(tuple(found.same), new.name))
    if unchecked := (*found.different, *found.unknown):
        client.progress(PoliciesUnchecked(unchecked, old.name, new.name))


def _compare(client: ClientSession, old: Charter, new: Charter) -> _Comparison:
    members = [member.identity for member in new.members]
    with client.line() as connection:
        view = connection.client.cluster

        def have_reported() -> bool:
            online = (node for key, node in view.nodes.items() if key in members and node.reach == "online")
            return bool(view.nodes) and all(new.wallet_id in _digests(node) for node in online)

        connection.wait(have_reported, _HEARTBEAT_S)
    roster, found = client.party.need_roster(), _Comparison([], [], [])
    for identity in members:
        digests = _digests(view.nodes.get(identity))
        before, after = digests.get(old.wallet_id), digests.get(new.wallet_id)
        if after == NO_ID or (before and after and before != after):
            found.different.append(roster.name_of(identity))
        else:
            (found.same if before and after else found.unknown).append(roster.name_of(identity))
    return found


def _digests(node: NodeView | None) -> dict[bytes, bytes]:
    wallets = () if node is None or node.beat is None else node.beat.wallets
    return {wallet.wallet_id: wallet.policy_digest for wallet in wallets}
