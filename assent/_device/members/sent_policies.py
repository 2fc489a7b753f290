"""Reads, checks and describes the policies that are sent to a new node."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from assent._device.policies.profile_files import profile_of
from assent.node import Node
from cluster.errors import ConfigError, one_line
from cluster.features.pairing.protocol.admission.policies import Policies, StartingPolicy
from cluster.features.pairing.signer import starting_policy
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.profiles import Texts
from policy.linting.offline import offline
from policy.profile.profile import Profile

__all__ = ["check_needs_no_clock", "own_policies", "policy_lines", "profile_in"]


def own_policies(node: Node, roster_store: RosterStore) -> Policies:
    """Return a running node's default policy and its wallets' own, with their payee lists."""
    ids = {charter.name: wallet_id for wallet_id, charter in roster_store.charters.items()} | {
        None: NO_WALLET
    }
    payees, network = node.payee_lists(), roster_store.roster.network
    return tuple(
        starting_policy(Texts(shown.text, shown.base or "", payees), network, ids[shown.wallet])
        for shown in node.policies()
        if shown.wallet in ids
    )


def profile_in(policy: StartingPolicy) -> Profile:
    """Parse a policy."""
    return profile_of(Texts(policy.text, policy.base, policy.payees), "the policy")


def check_needs_no_clock(policies: Policies) -> None:
    """Raise ConfigError if a policy has a rule that an air-gapped signer cannot enforce."""
    for remark in (remark for policy in policies for remark in offline(profile_in(policy))):
        raise ConfigError(
            f"the new node's policy does not suit an air-gapped signer ({one_line(remark.path)} {remark.text}); "
            "invite it with --policy and a file that passes `assent policy lint --offline`",
            code="policy-needs-clock",
        )


def policy_lines(policies: Policies, wallets: Mapping[bytes, str]) -> Iterator[str]:
    """Yield each policy's digest, rescue address and number of payee files. `wallets` has names by wallet id."""
    for policy in policies:
        rescue, name = profile_in(policy).rescue, wallets.get(policy.wallet_id, policy.wallet_id.hex()[:16])
        scope = "policy" if policy.wallet_id == NO_WALLET else f"policy for wallet {name}"
        to = "NO rescue address" if rescue is None else f"rescue to {' '.join(rescue.to.words)}"
        files = f", payee files: {len(policy.payees)}" if policy.payees else ""
        yield f"{scope} {policy.digest.hex()[:16]}: {to}{files}"
