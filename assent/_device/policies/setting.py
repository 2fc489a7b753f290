"""Sets a node's policy, whether the node is running or stopped."""

from __future__ import annotations

from contextlib import suppress

from assent._device.policies.channel_rescues import ChannelRescue, RescuePlan, plan_rescues, propose_rescue
from assent._device.policies.noted import warn_of_departures
from assent._device.policies.policies import (
    CooldownRestarted,
    PolicyCompared,
    Unlock,
    set_at_stopped_node,
    warn_of_pitfalls,
)
from assent._device.policies.profile_files import profile_of
from assent.events import Progress
from assent.node import Node, Signer
from cluster.admin.pending import PolicySet
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.signer.judge.profiles import Texts

__all__ = ["rescues_after", "set_at_running_node", "set_policy"]


def set_policy(
    datadir: DataDir, texts: Texts, wallet: str, unlock: Unlock, progress: Progress
) -> tuple[PolicySet, list[ChannelRescue]]:
    """Propose a profile as the node's policy. A tighter one applies at once; a looser one is left pending.

    If the node is stopped, raises StateError for a profile that is looser or that applies to a single wallet.
    """
    node = Node(datadir)
    warn_of_pitfalls(datadir, texts, progress)
    if not wallet:
        warn_of_departures(datadir, profile_of(texts), progress)
    if not node.is_running():
        return set_at_stopped_node(datadir, texts, wallet, unlock, progress), []
    seed = unlock(datadir)
    identity = seed.keys(datadir.network).identity()
    seed.wipe()
    result, rescues = set_at_running_node(node, texts, wallet, identity.sign)
    progress(PolicyCompared(result.direction, result.changes))
    if result.replaced:
        progress(CooldownRestarted(result.replaced))
    return result, rescues


def set_at_running_node(
    node: Node, texts: Texts, wallet: str, signer: Signer
) -> tuple[PolicySet, list[ChannelRescue]]:
    """Propose a policy. Without a `wallet`, also propose a change of its rescue for the channel wallets."""
    plans = rescues_after(node, texts, wallet)
    result = node.set_policy(texts, signer, wallet=wallet)
    return result, [propose_rescue(node, plan, signer) for plan in plans]


def rescues_after(node: Node, texts: Texts, wallet: str) -> list[RescuePlan]:
    """Return what setting this policy would mean for the rescues of the channel wallets."""
    with suppress(ClusterError):  # nothing may hold up a tightening, and the node reports an invalid policy
        return [] if wallet else plan_rescues(node, texts)
    return []
