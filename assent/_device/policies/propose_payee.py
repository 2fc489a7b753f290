"""Make a proposal to all nodes from a running node, and say what the proposal waits for."""

from __future__ import annotations

import time

from assent._device.policies.allow_payee import Payee
from assent._device.policies.policies import policy_for, proposed
from assent.node import Node, Signer
from cluster.admin.control.pending import AmountsProposed, PayeeProposed, RemovalProposed
from cluster.admin.dates import local_date
from cluster.errors import ClusterError, Refused, UsageError, Waiting
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.board.payee_words import ASKS_LATER
from cluster.protocol.inputs.proposed_payees import check_name
from cluster.protocol.requests.changes.policy_changes import rule_of

__all__ = [
    "check_removal",
    "with_receipts",
    "check_payee_name",
    "proposal_waits",
    "propose_at_node",
    "shares_its_policy",
    "takes_proposals",
]

_RECEIPTS_S, _POLL_S = 3.0, 0.1


def takes_proposals(node: Node, wallet: str, list_name: str) -> bool:
    """Return True if the node's policy has `change.payees`, and `list_name` is that list or empty."""
    policy = policy_for(wallet, node.policies())
    growing = "" if policy is None else rule_of(profile_of_texts(policy.text, policy.base or "")).payees
    return bool(growing) and list_name in {"", growing}


def shares_its_policy(node: Node, wallet: str) -> bool:
    """Return True if a named wallet shares the default policy with another, which no proposal for it may change."""
    own = {policy.wallet for policy in node.policies()}
    sharing = {other.name for other in node.wallets()} - own
    return wallet in sharing and len(sharing) > 1


def check_payee_name(name: str) -> None:
    """Raise UsageError if a proposal cannot have this name."""
    try:
        check_name(name)
    except ValueError as error:
        raise UsageError(f"--name: {error}", code="invalid-payee") from None


def propose_at_node(node: Node, payee: Payee, wallet: str, signer: Signer) -> PayeeProposed:
    """Propose a payee, or consent if the same proposal is pending, and wait briefly for the other nodes' receipts."""
    return with_receipts(node, node.propose_payee([payee.address], payee.note, signer, wallet=wallet))


def with_receipts[P: PayeeProposed](node: Node, proposal: P) -> P:
    """Return a proposal once every node has reported on it, or after a few seconds."""
    deadline = time.monotonic() + _RECEIPTS_S
    while any(other.state == "unknown" for other in proposal.nodes) and time.monotonic() < deadline:
        time.sleep(_POLL_S)
        proposal = next((it for it in node.find(proposal.id) if isinstance(it, type(proposal))), proposal)
    return proposal


def proposal_waits(proposal: PayeeProposed) -> ClusterError:
    """Return the error for a proposal that is not in force: who must do what and by when, or that no node takes it."""
    short_id, states = proposal.id[:16], {node.state for node in proposal.nodes}
    is_amounts = isinstance(proposal, AmountsProposed)
    is_awaited = states == {"unknown"} or (is_amounts and {"in-force", "unknown"} <= states)
    if "pending" not in states and not is_awaited:
        change = (
            "change its amounts with `assent policy set`"
            if is_amounts
            else "add the payee there with `assent policy allow ADDRESS --here`"
        )
        return Refused(
            f"no node that has answered takes the proposal {short_id}, for the reasons above; a node's owner can "
            f"{change} (on a phone, use Limits)",
            code="payee-not-taken",
        )
    text = f"the {'change of amounts' if is_amounts else 'payee'} waits as proposal {short_id}"
    if proposal.missing or states == {"unknown"}:
        who = ", and ".join(proposal.missing) or "those whom the nodes' policies name"
        text += f"; {who} must run `assent approve {short_id}`"
        is_lowering = isinstance(proposal, AmountsProposed) and proposal.is_lowering
        text += "" if is_lowering else f" before {local_date(proposal.expires_at_ms)}"
    elif silent := [node.node for node in proposal.nodes if is_awaited and node.state == "unknown"]:
        text += f"; it is not confirmed by {', '.join(silent)}, and `assent pending` shows when it is"
    if proposal.takes_effect_at_ms:
        text += f"; it takes effect on {local_date(proposal.takes_effect_at_ms)} at the earliest"
    if later := [node.node for node in proposal.nodes if node.why == ASKS_LATER]:
        text += f"; approve it then on {' and '.join(later)}"
    return proposed(text)


def check_removal(removal: RemovalProposed) -> None:
    """Raise Waiting if the nodes that may still list a removed payee can sign without the others."""
    if not removal.is_enough:
        raise Waiting(
            f"{', '.join(removal.unconfirmed)} may still list the payee, for the reasons above, and can sign without "
            "the others; to check again, repeat this command with the address; to stop all payments, run "
            "`assent freeze --everywhere`",
            code="policy-change-pending",
        )
