"""The findings of `assent doctor` about a wallet's rescue, and about the rules that a channel wallet has copied."""

from __future__ import annotations

from collections.abc import Iterator

from assent._device.checks.losses import WalletView
from assent._device.policies.channel_policies import PolicyState, channel_policies, policy_state
from assent._device.policies.copied_rules import Copied, differs, rescue_addresses
from assent._device.policies.own_addresses import wallet_with
from assent._device.policies.policies import active_texts, change_waits
from assent._device.policies.profile_files import profile_of, wall_ms
from assent._device.problems import Problem, ProblemCode
from assent.node import Node
from cluster.errors import one_line
from cluster.io.settings.strict_yaml import SettingsError
from cluster.signer.judge.profiles import Texts
from policy.linting.losses import Can, abilities
from policy.profile.wording import shown

__all__ = ["copy_problems", "rescue_problems"]

_DIFFERENCES = {
    Copied.DENY: "lacks a deny rule of this node's own policy, or has another version of it",
    Copied.APPROVERS: "asks for other approvals than this node's own policy",
    Copied.DENY_REMOVALS: "has a deny rule that this node's own policy lacks",
    Copied.RESCUE: "has another rescue than this node's own policy",
}
"""What usually tightens comes first, because a tightening ends a pending change."""


def rescue_problems(node: Node, view: WalletView) -> Iterator[Problem]:
    """Yield a reminder if no rescue would save a wallet's coins."""
    rescue = abilities(view.membership, now_ms=wall_ms()).rescue
    if not view.profile.rescue_scripts and not view.profile.receive_only.value:
        text = f"wallet {view.name} has no rescue address at this node, so it cannot be swept in an emergency"
    elif rescue.can is Can.NO:
        text = f"wallet {view.name} cannot be rescued ({rescue.why})"
    elif any(wallet_with(script, node, view.name) for script in view.profile.rescue_scripts):
        text = f"the rescue address of wallet {view.name} is one of its own, so a rescue would save nothing"
    else:
        return
    fix = (
        f"run `{_rescue_command(node, view)}` on each device (on a phone, use Limits), with an "
        "address of another wallet; for a policy of your own, see "
        "`assent pages rescue-everything#set-a-rescue-address-in-advance`"
    )
    yield Problem(ProblemCode.NO_RESCUE, text, fix)


def _rescue_command(node: Node, view: WalletView) -> str:
    is_separate = any(policy.wallet == view.name for policy in node.policies())
    if view.name in channel_policies(node):  # it follows the node's policy if they have the same address
        is_separate = view.profile.rescue_scripts != profile_of(active_texts(node.datadir, "")).rescue_scripts
    wallet = f" --wallet {view.name}" if is_separate else ""
    force = " --force" if view.profile.rescue_scripts else ""
    return f"assent policy upgrade{wallet} --rescue-to ADDRESS{force}"


def copy_problems(node: Node) -> Iterator[Problem]:
    """Yield a reminder for each copied part of a channel wallet's policy that differs from the node's own."""
    for name, state in channel_policies(node).items():
        own = policy_state(node, "")
        for part, text in _DIFFERENCES.items():
            if fix := _copy_advice(name, state, own, part):
                detail = _rescues(state.active, own.active) if part is Copied.RESCUE else ""
                yield Problem(ProblemCode.COPIED_RULES_DIFFER, f"channel wallet {name} {text}{detail}", fix)


def _copy_advice(name: str, state: PolicyState, own: PolicyState, part: Copied) -> str:
    """Return how to remove a difference, or "" if there is none."""
    try:
        # A wallet whose change took effect before the node's must not be set back.
        if not differs(state.active, own.active, part) or not differs(state.active, own.latest, part):
            return ""
        if state.pending and not differs(state.latest, own.latest, part):
            return str(change_waits(state.pending))
    except SettingsError as error:
        return (
            f"it cannot be copied ({one_line(str(error))}), so edit the output of "
            f"`assent policy show --wallet {name}`, and run `assent policy set FILE --wallet {name}`"
        )
    force = " --force" if part is Copied.RESCUE else ""
    return f"unless you want that, run `assent policy upgrade --wallet {name} --copy {part}{force}` on each member"


def _rescues(wallet: Texts, own: Texts) -> str:
    its, nodes = (", ".join(rescue_addresses(profile_of(texts))) or "no address" for texts in (wallet, own))
    return (
        ": the fee or the approvals differ"
        if its == nodes
        else f": {shown(its, 200)} instead of {shown(nodes, 200)}"
    )
