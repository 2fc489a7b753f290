"""What a phone that joins a running cluster shows of the change, and of its own policies."""

from __future__ import annotations

from msgspec import to_builtins
from msgspec.structs import replace

from cluster.admin.member_edits import edits_shown
from cluster.admin.node_changes import node_change
from cluster.features.pairing.protocol.admission.plan import NodePlan, Plan
from cluster.features.pairing.protocol.admission.policies import StartingPolicy
from cluster.features.pairing.protocol.summary import policy_words
from cluster.features.phone.device.approval_table import approval_table
from cluster.features.phone.device.policy_sentences import policy_sentences
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.describing import lines
from cluster.protocol.members.holders import key_holders
from cluster.protocol.members.key_holders import KeyHolders
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.public_part import PublicPart
from policy.linting.membership import Membership, Signer
from policy.profile.profile import Profile

__all__ = ["change_shown", "terms_shown"]

Facts = dict[str, object]


def change_shown(plan: Plan, me: bytes) -> Facts:
    """Return a change's `edits`, the same as `lines`, and who will hold each key (`nodes`)."""
    roster_store, edits = plan.roster_store(me), plan.proposal.edits
    nodes = node_change(roster_store, edits)
    if nodes is not None:
        # A plan has no share links, so the present holders, and what follows from them, are unknown here.
        keys = tuple(replace(key, before=()) for key in nodes.keys)
        nodes = replace(nodes, keys=keys, newcomers=(), warnings=(), risks=())
    return {
        "lines": list(lines(edits, roster_store)),
        "edits": to_builtins(list(edits_shown(edits, roster_store))),
        "nodes": to_builtins(nodes),
    }


def terms_shown(plan: NodePlan, me: PublicPart, now_ms: int) -> Facts:
    """Return all that a new node's owner accepts: the change, and the node's `policies`."""
    names = {wallet.origin.wallet_id: wallet.origin.name for wallet in plan.proposal.edits.wallets}
    names[NO_WALLET] = ""
    keys = key_holders(plan.roster_store(me.identity), plan.proposal.edits)
    specific = {names.get(policy.wallet_id) for policy in plan.policies}
    policies = []
    for policy in plan.policies:
        profile = profile_of_texts(policy.text, policy.base, policy.payees)
        wallet = names.get(policy.wallet_id, policy.wallet_id.hex()[:8])
        governed = [key for key in keys if (key.wallet == wallet if wallet else key.wallet not in specific)]
        tables = [_own_table(profile, key, me, plan, now_ms) for key in governed]
        policies.append({**_policy_shown(policy, profile), "wallet": wallet, "tables": tables})
    return {**change_shown(plan, me.identity), "policies": policies}


def _own_table(profile: Profile, key: KeyHolders, me: PublicPart, plan: NodePlan, now_ms: int) -> Facts:
    """Return what this phone approves in one wallet. A plan does not have the other nodes' policies."""
    entries = (
        *plan.roster_store(me.identity).roster.nodes,
        *(new.entry for new in plan.proposal.edits.nodes),
    )
    roles = {entry.name: entry.role for entry in entries}
    nodes = tuple(
        Signer(name, roles.get(name, name), profile if name == me.name else None) for name in key.after
    )
    rows = approval_table(Membership(key.t_after, nodes, (), ()), me.name, now_ms, with_lists=False)
    return {"wallet": key.wallet, "rows": to_builtins(rows)}


def _policy_shown(policy: StartingPolicy, profile: Profile) -> Facts:
    return {
        "lines": list(policy_words(profile)),
        "rescue": [] if profile.rescue is None else list(profile.rescue.to.words),
        **policy_sentences(profile, f"{policy.text}\n{policy.base}"),
    }
