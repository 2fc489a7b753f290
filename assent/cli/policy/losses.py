"""The part of `assent policy lint` that finds the single losses which lock a wallet."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from assent._device.policies.profile_files import wall_ms
from assent._device.policies.vacancies import names_in
from assent.cli.common.call import Call
from assent.node import Node
from cluster.errors import ClusterError, StateError, UsageError
from cluster.protocol.roster.roster import Roster
from cluster.signer.node.requests.tickets import MAX_REQUEST_LIFE_MS
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from policy.linting.remarks import Remark

__all__ = ["lint_file_losses", "lint_node", "own_node"]


def lint_file_losses(
    profiles: Mapping[str, Profile], roles: Sequence[str], threshold: int, roster: Roster | None
) -> tuple[Remark, ...]:
    """Check the losses of a wallet whose nodes have `roles`. `profiles` has the known profiles, by role."""
    from policy.linting.locks import lint_losses, lint_node_losses
    from policy.linting.membership import Client, Membership, Person, Signer

    names = {node.role: node.name for node in roster.nodes} if roster else {}
    nodes = tuple(Signer(names.get(role, role), role, profiles.get(role)) for role in roles)
    if roster is None:
        return lint_node_losses(threshold, nodes, now_ms=wall_ms())
    people = tuple(Person(person.name, person.roles) for person in roster.people)
    clients = tuple(Client(client.name, client.person) for client in roster.clients)
    return lint_losses(Membership(threshold, nodes, people, clients), now_ms=wall_ms())


def lint_node(call: Call) -> list[tuple[str, tuple[Remark, ...]]]:
    """Return, for each wallet of the running node, the remarks on its policy there and on single losses."""
    from assent._device.checks.losses import wallet_views
    from assent._device.policies.policies import has_only_electrum
    from policy.linting.attempts import wallet_facts
    from policy.linting.locks import lint_losses
    from policy.linting.profile import Known, lint

    node = own_node(call)
    node.require_running()
    by_wallet = []
    for view in wallet_views(node, node.status()):
        known = Known(
            wallet_facts(view.membership),
            names_in(view.roster),
            wall_ms(),
            MAX_REQUEST_LIFE_MS,
            has_only_electrum=has_only_electrum(node.datadir),
        )
        remarks = (*lint(view.profile, known), *lint_losses(view.membership, now_ms=wall_ms()))
        by_wallet.append((f"wallet {view.name}", remarks))
    if not by_wallet:
        raise StateError(
            "this node has no wallet with a policy yet; name the policy files to check",
            code="no-wallet",
        )
    return by_wallet


def own_node(call: Call) -> Node:
    """Return this device's node. Raise UsageError, which asks for files, if it has no data directory."""
    try:
        return Node(call.locate())
    except ClusterError as error:
        if error.code != "no-datadir":
            raise
        text = "Missing argument 'FILES...': this device has no node, so name the policy files to check"
        raise UsageError(text) from None
