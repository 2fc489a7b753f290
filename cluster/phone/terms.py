"""What a phone that joins a running cluster shows of the change, and of its own policies."""

from __future__ import annotations

from msgspec import to_builtins
from msgspec.structs import replace

from cluster.admin.node_changes import node_change
from cluster.joining.admission.plan import NodePlan, Plan
from cluster.joining.admission.policies import StartingPolicy
from cluster.joining.summary import policy_words
from cluster.members.describing import lines
from cluster.records.log import NO_WALLET
from cluster.settings.files import profile_of_texts

__all__ = ["change_shown", "terms_shown"]

Facts = dict[str, object]


def change_shown(plan: Plan, me: bytes) -> Facts:
    """Return the `lines` of a plan's change, and for a change of `nodes` who will hold each key, and the limit."""
    board, edits = plan.board(me), plan.proposal.edits
    nodes = node_change(board, edits)
    if nodes is not None:
        # A plan has no share links, so the present holders, and what follows from them, are unknown here.
        keys = tuple(replace(key, before=()) for key in nodes.keys)
        nodes = replace(nodes, keys=keys, newcomers=(), warnings=())
    return {"lines": list(lines(edits, board)), "nodes": to_builtins(nodes)}


def terms_shown(plan: NodePlan, me: bytes) -> Facts:
    """Return all that a new node's owner accepts: the change, and the node's `policies`."""
    names = {wallet.origin.wallet_id: wallet.origin.name for wallet in plan.proposal.edits.wallets}
    names[NO_WALLET] = ""
    policies = [_policy_shown(policy, names) for policy in plan.policies]
    return {**change_shown(plan, me), "policies": policies}


def _policy_shown(policy: StartingPolicy, names: dict[bytes, str]) -> Facts:
    profile = profile_of_texts(policy.text, policy.base, policy.payees)
    return {
        "wallet": names.get(policy.wallet_id, policy.wallet_id.hex()[:8]),
        "lines": list(policy_words(profile)),
        "rescue": [] if profile.rescue is None else list(profile.rescue.to.words),
        "text": f"{policy.text}\n{policy.base}".strip(),
    }
