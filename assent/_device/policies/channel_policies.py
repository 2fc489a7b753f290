"""Finds the policies that a running node has for its channel wallets, with their pending changes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from assent._device.policies.allow_payee import own_changes
from assent._device.policies.policies import active_texts
from assent._device.policies.profile_files import profile_of
from assent.node import Node
from cluster.admin.control.pending import ChangeShown
from cluster.protocol.wallets.channel_wallet import is_channel_scheme
from cluster.signer.judge.profiles import Texts
from policy.comparing.diff import compare

__all__ = ["PolicyState", "channel_policies", "policy_state"]


@dataclass(frozen=True, slots=True)
class PolicyState:
    """A wallet's `active` policy. `latest` is that of its `pending` change, or else the active one."""

    active: Texts
    latest: Texts
    pending: ChangeShown | None

    def edited(self, edit: Callable[[Texts], Texts]) -> Texts:
        """Return the policy to propose. It includes the pending change, unless that would delay a tightening."""
        alone = edit(self.active)
        if (
            self.pending is None
            or compare(profile_of(self.active), profile_of(alone)).direction.value == "tighter"
        ):
            return alone
        return edit(self.latest)


def policy_state(node: Node, wallet: str) -> PolicyState:
    """Return the policy of a wallet, or for "" the node's own. A stopped node shows no pending change."""
    active = active_texts(node.datadir, wallet)
    for pending in own_changes(node.changes(), wallet) if node.is_running() else ():
        proposed = node.change_texts(pending.id)
        return PolicyState(active, Texts(proposed.text, proposed.base, active.payees), pending)
    return PolicyState(active, active, None)


def channel_policies(node: Node) -> dict[str, PolicyState]:
    """Return the policy of each channel wallet that has one beside the node's own, or none if the node is stopped."""
    places = {policy.wallet for policy in node.policies()} if node.is_running() else set()
    if None not in places or len(places) == 1:
        return {}
    names = (wallet.name for wallet in node.wallets() if is_channel_scheme(wallet.scheme))
    return {name: policy_state(node, name) for name in names if name in places}
