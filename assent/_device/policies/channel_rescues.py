"""Proposes a change of the node's rescue for its channel wallets too, each under its own `change` section."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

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
from cluster.admin.pending import ChangeShown, Difference
from cluster.errors import ClusterError, one_line
from cluster.signer.judge.profiles import Texts
from policy.comparing.diff import compare
from policy.profile.profile import Profile

__all__ = ["ChannelRescue", "RescuePlan", "plan_rescues", "propose_rescue"]


class ChannelRescue(Struct, frozen=True):
    """What a change of the node's rescue means for one channel wallet.

    Attributes:
        state: `available`, `pending` or `active` as for an upgrade, `kept` if the wallet has another address, or
            `failed` for the `reason` given.
        replaces: the id of the wallet's pending change that this one replaces.
    """

    wallet: str
    state: Literal["available", "pending", "active", "kept", "failed"]
    changes: tuple[Difference, ...] = ()
    change: ChangeShown | None = None
    replaces: str | None = None
    reason: str | None = None

    def describe(self) -> str:
        """Return one line with the state, and what the owner can do."""
        command = f"`assent policy upgrade --wallet {self.wallet} --copy rescue --force`"
        if self.change is not None:
            text = f"has a change of its own to approve or cancel: {change_waits(self.change)}"
        elif self.state == "kept":
            text = f"keeps another rescue address; to replace it, run {command} once this node's is active"
        elif self.state == "failed":
            text = f"keeps its rescue ({self.reason}); `assent doctor` says how to change it later"
        else:
            text = "gets the change too: " + "; ".join(change.text for change in self.changes)
        replaced = f"; this replaces its pending change {self.replaces[:16]}" if self.replaces else ""
        return one_line(f"channel wallet {self.wallet} {text}{replaced}")


@dataclass(frozen=True, slots=True)
class RescuePlan:
    """`texts` is the policy to propose for a channel wallet, if there is one."""

    shown: ChannelRescue
    texts: Texts | None = None


def plan_rescues(node: Node, new: Texts, *, is_named: bool = False) -> list[RescuePlan]:
    """Plan what follows from the node's `new` policy. Call this before that is proposed.

    Nothing follows unless the rescue changes, or the owner has named its address (`is_named`).
    """
    if not (wallets := channel_policies(node)):
        return []
    own = policy_state(node, "")
    earlier = [profile_of(own.active), profile_of(own.latest)]
    if not is_named and rescue_rules(profile_of(new)) == rescue_rules(earlier[0]):
        return []
    plans = []
    for name, state in wallets.items():
        try:
            plans.append(_plan(name, state, earlier, new))
        except (ClusterError, ValueError) as error:  # this must not hold up the node's own change
            plans.append(RescuePlan(ChannelRescue(name, "failed", reason=str(error))))
    return [plan for plan in plans if plan is not None]


def propose_rescue(node: Node, plan: RescuePlan, signer: Signer) -> ChannelRescue:
    """Propose a planned change, and return its state. A refusal is a state too, so that other wallets get theirs."""
    if plan.texts is None:
        return plan.shown
    try:
        result = node.set_policy(plan.texts, signer, wallet=plan.shown.wallet)
    except ClusterError as error:
        return ChannelRescue(plan.shown.wallet, "failed", reason=str(error))
    return replace(plan.shown, state="active" if result.in_force else "pending", change=result.change)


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
