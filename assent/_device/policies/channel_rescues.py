"""Proposes a change of the node's rescue for its channel wallets too, each under its own `change` section."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from assent._device.policies.allow_payee import own_changes
from assent._device.policies.channel_policies import PolicyState, channel_policies, policy_state
from assent._device.policies.copied_rules import (
    Copied,
    rescue_addresses,
    rescue_rules,
    with_copies,
    with_rescue_to,
)
from assent._device.policies.policies import change_waits
from assent._device.policies.profile_files import profile_of
from assent.node import Node, Signer
from cluster.admin.control.pending import ChangeShown, Difference, PolicySet
from cluster.errors import ClusterError, StateError, one_line
from cluster.signer.judge.profiles import Texts
from policy.comparing.diff import compare
from policy.profile.profile import Profile

__all__ = ["ChannelRescue", "RescuePlan", "check_copied", "plan_rescues", "propose_rescue", "replace_policy"]


class ChannelRescue(Struct, frozen=True):
    """What a change of the node's rescue means for one channel wallet.

    Attributes:
        state: `available`, `pending` or `active` as for an upgrade, `kept` if the wallet has another address,
            `cancelled` if its pending change ends with the node's, or `failed` for the `reason` given.
        replaces: the id of the wallet's pending change that this one replaces.
    """

    wallet: str
    state: Literal["available", "pending", "active", "kept", "cancelled", "failed"]
    changes: tuple[Difference, ...] = ()
    change: ChangeShown | None = None
    replaces: str | None = None
    reason: str | None = None

    def describe(self) -> str:
        """Return one line with the state, and what the owner can do."""
        command = f"`assent policy upgrade --wallet {self.wallet} --copy rescue --force`"
        if self.state == "cancelled":
            return f"channel wallet {self.wallet} keeps its rescue: its pending change ends with this node's"
        if self.change is not None:
            text = f"has a change of its own to approve or cancel: {change_waits(self.change)}"
        elif self.state == "kept":
            text = f"keeps another rescue address; to replace it, run {command} once this node's is active"
        elif self.state == "failed":
            text = f"keeps its rescue ({self.reason}); `assent doctor` says how to change it later"
        else:
            changes = "; ".join(change.text for change in self.changes)
            text = f"gets the change too: {changes}" if changes else "keeps its active policy"
        replaced = f"; this replaces its pending change {self.replaces[:16]}" if self.replaces else ""
        return one_line(f"channel wallet {self.wallet} {text}{replaced}")


@dataclass(frozen=True, slots=True)
class RescuePlan:
    """`texts` is the policy to propose for a channel wallet, if there is one."""

    shown: ChannelRescue
    texts: Texts | None = None


def plan_rescues(node: Node, new: Texts, *, is_named: bool = False) -> list[RescuePlan]:
    """Plan what follows from the node's `new` policy. Call this before that is proposed.

    Nothing follows unless the rescue changes, a pending change of it ends, or the owner has named its address.
    """
    if not (wallets := channel_policies(node)):
        return []
    own = policy_state(node, "")
    earlier = [profile_of(own.active), profile_of(own.latest)]
    if not is_named and rescue_rules(profile_of(new)) == rescue_rules(earlier[0]):
        is_same = (new.text, new.base) == (own.active.text, own.active.base)  # that ends no pending change
        return [] if is_same else list(_cancellations(wallets, own))
    plans = []
    for name, state in wallets.items():
        try:
            plans.append(_plan(name, state, earlier, new))
        except (ClusterError, ValueError) as error:  # this must not hold up the node's own change
            plans.append(RescuePlan(ChannelRescue(name, "failed", reason=str(error))))
    return [plan for plan in plans if plan is not None]


def propose_rescue(node: Node, plan: RescuePlan, signer: Signer) -> ChannelRescue:
    """Propose a planned change, and return its state. A refusal is a state too, so that other wallets get theirs."""
    try:
        if plan.shown.state == "cancelled":
            _cancel_pending(node, plan.shown.wallet)
        if plan.texts is None:
            return plan.shown
        result = replace_policy(node, plan.texts, plan.shown.wallet, signer)
    except ClusterError as error:
        return ChannelRescue(plan.shown.wallet, "failed", reason=str(error))
    return replace(plan.shown, state="active" if result.in_force else "pending", change=result.change)


def replace_policy(node: Node, texts: Texts, wallet: str, signer: Signer) -> PolicySet:
    """Propose a policy in place of any pending change, which a node would keep if `texts` is its active policy."""
    result = node.set_policy(texts, signer, wallet=wallet)
    if result.in_force:
        _cancel_pending(node, wallet)
    return result


def check_copied(rescues: Iterable[ChannelRescue], own: ChangeShown | None) -> None:
    """Raise StateError if a channel wallet's change has failed. `own` is the node's change, if that is pending."""
    if failures := "; ".join(rescue.describe() for rescue in rescues if rescue.state == "failed"):
        others = change_waits(own) if own else "the new policy is active"
        raise StateError(f"{failures}; for the other wallets, {others}", code="rescue-not-copied")


def _cancel_pending(node: Node, wallet: str) -> None:
    for change in own_changes(node.changes(), wallet):
        node.refuse(change.id)


def _cancellations(wallets: dict[str, PolicyState], own: PolicyState) -> Iterator[RescuePlan]:
    """Yield the end of each pending change to the rescue that the node's own pending change would have set."""
    if (addresses := _pending_addresses(own)) is None:
        return
    for name, state in wallets.items():
        if state.pending and _pending_addresses(state) == addresses:
            yield RescuePlan(ChannelRescue(name, "cancelled", replaces=state.pending.id))


def _pending_addresses(state: PolicyState) -> list[str] | None:
    """Return the rescue addresses after the pending change, or None if that leaves the rescue as it is."""
    latest = profile_of(state.latest)
    return (
        None if rescue_rules(latest) == rescue_rules(profile_of(state.active)) else rescue_addresses(latest)
    )


def _plan(name: str, state: PolicyState, earlier: list[Profile], new: Texts) -> RescuePlan | None:
    active, latest = profile_of(state.active), profile_of(state.latest)
    if not latest.rescue_scripts and latest.receive_only.value:
        return None
    if latest.rescue_scripts and all(
        latest.rescue_scripts != own.rescue_scripts for own in (*earlier, profile_of(new))
    ):
        return RescuePlan(ChannelRescue(name, "kept"))
    texts = state.edited(partial(_with_new_rescue, earlier, new))
    changes = tuple(Difference.all_of(compare(active, profile_of(texts))))
    if texts != state.latest:
        replaces = state.pending.id if state.pending else None
        return RescuePlan(ChannelRescue(name, "available", changes, replaces=replaces), texts)
    if rescue_rules(active) == rescue_rules(latest):
        return None
    return RescuePlan(ChannelRescue(name, "pending", changes, state.pending))


def _with_new_rescue(earlier: list[Profile], new: Texts, wallet: Texts) -> Texts:
    """Copy the whole rescue, or only its address if the owner has given the wallet another fee or other approvers."""
    rules, addresses = rescue_rules(profile_of(wallet)), rescue_addresses(profile_of(new))
    if rules and addresses and rules not in map(rescue_rules, earlier):
        return with_rescue_to(wallet, addresses)
    return with_copies(wallet, new, [Copied.RESCUE])
