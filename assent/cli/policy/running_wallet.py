"""The policies of a running node's wallet, for `assent policy who-can` without files."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from assent._device.checks.losses import WalletView, wallet_views
from assent.cli.common.call import Call
from assent.cli.policy.losses import own_node
from cluster.admin.facts import no_wallet, several_wallets
from cluster.errors import StateError, UsageError
from cluster.protocol.wallets.charter_summary import leaf_line, participant_names
from cluster.protocol.wallets.leaf_locks import ChainPosition
from policy.profile.profile import Profile
from taproot import payee_text

__all__ = ["RunningWallet", "running_wallet"]


@dataclass(frozen=True, slots=True)
class RunningWallet:
    """A wallet as the running node knows it. This node's policy stands in for each that it does not know."""

    view: WalletView
    unheard: frozenset[str]
    """The peers that have reported no policy since this node started."""

    @property
    def threshold(self) -> int:
        """The number of nodes that must sign."""
        return self.view.membership.threshold

    @property
    def profiles(self) -> dict[str, Profile]:
        """The profile of each role."""
        return {node.role: node.profile or self.view.profile for node in self.view.membership.nodes}

    def rescues(self) -> dict[str, list[str]]:
        """Return each rescue address, with the nodes whose policies are known to name it."""
        nodes = defaultdict[str, list[str]](list)
        for node in self.view.membership.nodes:
            for script in sorted(node.profile.rescue_scripts) if node.profile else ():
                address = payee_text(script, self.view.profile.network) or f"script:{script.hex()}"
                nodes[address].append(node.name)
        return dict(nodes)

    def facts(self) -> dict[str, object]:
        """Return the further fields of `--json`."""
        return {
            "wallet": self.view.name,
            "unknown_policies": list(self.view.membership.unknown),
            "unheard": sorted(self.unheard),
            "outsiders": list(self.view.membership.outsiders),
            "leaves": list(self._leaf_facts()),
            "rescue_addresses": [{"address": to, "nodes": nodes} for to, nodes in self.rescues().items()],
        }

    def _leaf_facts(self) -> Iterator[dict[str, object]]:
        names = participant_names(self.view.charter, self.view.roster)
        for leaf in self.view.charter.leaves:
            yield {
                "name": leaf.name,
                "keys": [names[index] for index in leaf.keys],
                "needed": None if leaf.kind == "frost" else leaf.needed,
                "wallet_id": leaf.wallet.hex() if leaf.kind == "frost" else None,
                "older": leaf.older,
                "after": leaf.after,
            }

    def leaf_lines(self) -> list[str]:
        """Return who can spend by each recovery leaf, and when."""
        names = participant_names(self.view.charter, self.view.roster)
        position = ChainPosition.estimated(self.view.profile.network, int(time.time()))
        return [leaf_line(leaf, names, position) for leaf in self.view.charter.leaves]

    def assumptions(self) -> Iterator[str]:
        """Yield the sentences that say what the report rests on."""
        membership = self.view.membership
        known = ", ".join(node.name for node in membership.nodes if node.profile is not None)
        yield f"Wallet {self.view.name}. This node knows the policies of {known}."
        if noted := sorted(self.unheard.difference(membership.unknown)):
            yield f"It has not heard from {', '.join(noted)} since its start, so what it knows of them may be outdated."
        if membership.unknown:
            yield (
                f"It cannot know those of {', '.join(membership.unknown)}, and ASSUMES that they equal its own. "
                "If they differ, every figure below may be wrong; give each node's policy as a file."
            )
        if membership.outsiders:
            yield f"Left out are the keys of {', '.join(membership.outsiders)}, which sign without a policy."

    def rescue_sentences(self) -> Iterator[str]:
        """Yield where a rescue can send everything, and which nodes can sign it."""
        for address, nodes in self.rescues().items():
            names = ", ".join(nodes)
            if len(nodes) >= self.threshold:
                yield f"Rescue: everything can go to {address}, signed by any {self.threshold} of {names}."
            else:
                yield f"Rescue: {address} is known to be named only by {names}, and {self.threshold} must sign."


def running_wallet(call: Call, name: str) -> RunningWallet:
    """Return the running node's wallet with this name, or its only one. Raise ClusterError if there is none."""
    node = own_node(call)
    node.require_running()
    status = node.status()
    views = [view for view in wallet_views(node, status) if name in {"", view.name}]
    if not views and name:
        raise no_wallet(name)
    if not views:
        raise StateError("this node has no wallet with a policy yet; name the policy files", code="no-wallet")
    if len(views) > 1:
        raise several_wallets(view.name for view in views)
    roles = [node.role for node in views[0].membership.nodes]
    if shared := next((role for role in roles if roles.count(role) > 1), None):
        raise UsageError(
            f"two nodes have the role {shared}; give each node's policy as a file, and its own role with --roles",
            code="duplicate-role",
        )
    heard = {
        status.name,
        *(peer.name for peer in status.heads.peers if views[0].name in (peer.policies or {})),
    }
    return RunningWallet(views[0], frozenset(node.name for node in views[0].membership.nodes) - heard)
