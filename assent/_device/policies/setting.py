"""Sets a node's policy, whether the node is running or stopped."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import ClassVar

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
from assent.events import Event, Level, Progress
from assent.node import Node, Signer
from cluster.admin.payee_views import title_of
from cluster.admin.pending import ChangeShown, PayeeProposed, PolicySet
from cluster.errors import ClusterError, one_line
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.payees import PayeeState
from cluster.protocol.messages.states import ChangeState
from cluster.signer.judge.profiles import Texts

__all__ = ["rescues_after", "set_at_running_node", "set_policy"]


class ProposalsCancelled(Event, frozen=True):
    """A tightening has cancelled these waiting proposals at its node. A stopped node cannot name them."""

    level: ClassVar[Level] = Level.WARNING
    titles: tuple[str, ...] = ()

    def describe(self) -> str:
        """Return what is cancelled, and what to do."""
        if not self.titles:
            return "a tightening may cancel here a waiting change of this policy; see `assent pending` later"
        lead = "this tightening has cancelled at this node; propose again what you still want:"
        return "\n  ".join([lead, *self.titles])


class ChangeStillWaits(Event, frozen=True):
    """The looser policy with the id `change` has been carried over a tightening."""

    level: ClassVar[Level] = Level.WARNING
    change: str

    def describe(self) -> str:
        """Return that the change goes on, and how to stop it."""
        return (
            f"the looser policy {self.change[:16]} still waits, and will keep this tightening; "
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
        result = set_at_stopped_node(datadir, texts, wallet, unlock, progress)
        if result.changes:
            progress(ProposalsCancelled())
        return result, []
    seed = unlock(datadir)
    identity = seed.keys(datadir.network).identity()
    seed.wipe()
    waiting = _waiting_proposals(node)
    result, rescues = set_at_running_node(node, texts, wallet, identity.sign)
    progress(PolicyCompared(result.direction, result.changes))
    if result.replaced:
        progress(CooldownRestarted(result.replaced))
    if result.in_force and (cancelled := _cancelled(node, waiting)):
        progress(ProposalsCancelled(cancelled))
    for proposal in _waiting_proposals(node) if result.in_force and result.changes and waiting else ():
        if isinstance(proposal, ChangeShown) and proposal.wallet == (wallet or proposal.wallet):
            progress(ChangeStillWaits(proposal.id))
    return result, rescues


def _waiting_proposals(node: Node) -> list[PayeeProposed | ChangeShown]:
    with suppress(ClusterError):  # nothing may hold up a tightening
        proposals: list[PayeeProposed | ChangeShown] = [*node.payees()]
        proposals += [change for change in node.changes() if change.own]
        return [it for it in proposals if it.state == PayeeState.PENDING]
    return []


def _cancelled(node: Node, waiting: Sequence[PayeeProposed | ChangeShown]) -> tuple[str, ...]:
    """Name those of the proposals that waited before a tightening which the node has now ended."""
    titles = []
    with suppress(ClusterError):
        for proposal in (found for before in waiting for found in node.find(before.id)):
            if isinstance(proposal, PayeeProposed) and proposal.state == PayeeState.CANCELLED:
                name = f", “{one_line(proposal.name)}”" if proposal.name else ""
                titles.append(f"{title_of(proposal)}{name}")
            elif isinstance(proposal, ChangeShown) and proposal.state == ChangeState.OVERTAKEN:
                titles.append(f"the policy change {proposal.id[:16]}")
    return tuple(titles)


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
