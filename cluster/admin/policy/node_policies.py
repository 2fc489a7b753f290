"""The policies that a wallet's nodes have shown to an approver, on a computer or a phone."""

from __future__ import annotations

from contextlib import suppress
from functools import lru_cache
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.devices.approver.policy_search import PolicySearch
from cluster.errors import PeerError, Refused, StateError
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.profile import Profile

__all__ = ["ANSWER_S", "NodePolicies", "NodePolicy", "NotShown", "collect_policies"]

ANSWER_S = 10.0
"""How long an approver waits for the answers through one coordinator."""

_REASONS = {
    "no-answer": "did not answer: it is off, or it or the coordinator needs an upgrade, or the answer was withheld",
    "refused": "has suspended you, or does not count you in this wallet",
    "no-policy": "has no policy for this wallet",
}


class NodePolicy(Struct, frozen=True):
    """One node's active policy. `digest` is computed here, and is None if this release cannot read the text."""

    node: str
    version: int
    digest: str | None
    since_ms: int
    text: str
    base: str | None

    @property
    def whole_text(self) -> str:
        """The text, followed by that of the base."""
        return f"{self.text}\n{self.base or ''}"

    @property
    def profile(self) -> Profile | None:
        """The parsed policy, without the content of its payee files."""
        return _parsed(self.text, self.base or "")


class NotShown(Struct, frozen=True):
    """A node whose policy is unknown."""

    node: str
    reason: Literal["no-answer", "refused", "no-policy"]

    def __str__(self) -> str:
        return f"{self.node} {_REASONS[self.reason]}"


class NodePolicies(Struct, frozen=True):
    """The policies of a wallet's nodes, of which `threshold` can sign."""

    wallet: str
    threshold: int
    policies: tuple[NodePolicy, ...]
    missing: tuple[NotShown, ...]

    def with_digests(self) -> NodePolicies:
        """Parse the policies, and return a copy in which each readable one has its digest."""
        policies = (
            policy if (profile := policy.profile) is None else replace(policy, digest=profile.digest.hex())
            for policy in self.policies
        )
        return replace(self, policies=tuple(policies))

    def groups(self) -> list[list[NodePolicy]]:
        """Group the policies that have exactly the same texts."""
        groups: dict[tuple[str, str | None], list[NodePolicy]] = {}
        for policy in self.policies:
            groups.setdefault((policy.text, policy.base), []).append(policy)
        return list(groups.values())

    def require_any(self) -> None:
        """Raise Refused, PeerError or StateError if no node has shown a policy."""
        if self.policies:
            return
        if nodes := self._missing_for("refused"):
            raise Refused(
                f"you are suspended at {nodes}, or do not count in this wallet; ask a node's owner",
                code="member-suspended",
            )
        if nodes := self._missing_for("no-answer"):
            raise PeerError(
                f"no policy came from {nodes}; have the nodes and the coordinator started or upgraded",
                code="policies-unanswered",
            )
        raise StateError(f"no node has a policy for wallet {self.wallet}; ask their owners", code="no-policy")

    def _missing_for(self, reason: str) -> str:
        return ", ".join(entry.node for entry in self.missing if entry.reason == reason)


def collect_policies(wallet: Wallet, roster: Roster, search: PolicySearch) -> NodePolicies:
    """Sort the nodes' answers into policies and gaps. Nothing is parsed, so the digests are None."""
    policies = []
    missing = []
    for key in search.nodes:
        node = roster.name_of(key)
        answer = search.answers.get(key)
        if answer is None:
            missing.append(NotShown(node, "no-answer"))
        elif answer.state != "shown":
            missing.append(NotShown(node, answer.state))
        else:
            base = answer.base or None
            policies.append(NodePolicy(node, answer.version, None, answer.since_ms, answer.text, base))
    return NodePolicies(wallet.charter.name, wallet.charter.t, tuple(policies), tuple(missing))


@lru_cache(maxsize=8)
def _parsed(text: str, base: str) -> Profile | None:
    with suppress(ValueError):
        return profile_of_texts(text, base)
    return None
