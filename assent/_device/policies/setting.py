"""Sets a node's policy, whether the node is running or stopped."""

from __future__ import annotations

from contextlib import suppress
from typing import ClassVar

from msgspec.structs import replace

from assent._device.policies.channel_rescues import ChannelRescue, RescuePlan, plan_rescues, propose_rescue
from assent._device.policies.endings import ended_among, ended_by_policy, waiting_permits, warn_of_ends
from assent._device.policies.noted import warn_of_departures
from assent._device.policies.policies import (
    CooldownRestarted,
    PolicyCompared,
    Unlock,
    set_at_stopped_node,
    warn_of_pitfalls,
)
from assent._device.policies.profile_files import profile_of
from assent.events import Event, Level, Progress
from assent.node import Node, Signer
from cluster.admin.control.pending import ChangeShown, PolicySet
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.signer.judge.profiles import Texts

__all__ = ["rescues_after", "set_at_running_node", "set_policy"]


class ChangeStillWaits(Event, frozen=True):
    """The looser policy or the proposal with the id `change` has been carried over a tightening."""

    level: ClassVar[Level] = Level.WARNING
    change: str
    name: str

    def describe(self) -> str:
        """Return that the change goes on, and how to stop it."""
        return (
            f"{self.name} {self.change[:16]} still waits, and will keep this tightening; "
            f"to stop it: assent policy cancel {self.change[:16]}"
        )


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
    warn_of_ends(ended_by_policy(node, texts, wallet), progress)
    seed = unlock(datadir)
    identity = seed.keys(datadir.network).identity()
    seed.wipe()
    result, rescues = set_at_running_node(node, texts, wallet, identity.sign)
    progress(PolicyCompared(result.direction, result.changes))
    if result.replaced:
        progress(CooldownRestarted(result.replaced))
    for proposal in waiting_permits(node) if result.in_force and result.changes else ():
        if proposal.wallet == (wallet or proposal.wallet):
            name = "the looser policy" if isinstance(proposal, ChangeShown) else "the proposal"
            progress(ChangeStillWaits(proposal.id, name))
    return result, rescues


def set_at_running_node(
    node: Node, texts: Texts, wallet: str, signer: Signer
) -> tuple[PolicySet, list[ChannelRescue]]:
    """Propose a policy. Without a `wallet`, also propose a change of its rescue for the channel wallets."""
    plans = rescues_after(node, texts, wallet)
    waiting = [proposal.id for proposal in waiting_permits(node)]
    result = node.set_policy(texts, signer, wallet=wallet)
    if result.in_force:
        result = replace(result, ended=ended_among(node, waiting))
    return result, [propose_rescue(node, plan, signer) for plan in plans]


def rescues_after(node: Node, texts: Texts, wallet: str) -> list[RescuePlan]:
    """Return what setting this policy would mean for the rescues of the channel wallets."""
    with suppress(ClusterError):  # nothing may hold up a tightening, and the node reports an invalid policy
        return [] if wallet else plan_rescues(node, texts)
    return []
