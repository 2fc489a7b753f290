"""The reason codes (tags) for deny rules, tiers, approvals and quorums. `policy.judging.registry` describes each."""

from __future__ import annotations

from collections.abc import Collection

DENY = "policy-deny"
UNLESS = "policy-unless"
NO_TIER = "policy-no-tier"
TIER = "policy-tier"
FREEZE = "policy-freeze"
ASK = "policy-ask"
ASK_NUMBER = "policy-ask-number"
ASK_PEOPLE = "policy-ask-people"
ASK_DISTINCT = "policy-ask-distinct"
OWNER_NO = "policy-owner-no"
PERSON_NO = "policy-person-no"
WAIT = "policy-wait"
WAIT_EXPIRED = "policy-wait-expired"
WAIT_CANCELLED = "policy-wait-cancelled"
HOURS = "policy-hours"
GRANT = "policy-grant"
GRANT_SUM = "policy-grant-sum"
GRANT_COUNT = "policy-grant-count"
GRANT_EXPIRED = "policy-grant-expired"
QUORUM_NODES = "policy-quorum-nodes"
QUORUM_ROLES = "policy-quorum-roles"
QUORUM_NEVER = "policy-quorum-never"
QUORUM_POLICY = "policy-quorum-policy"
QUORUM_REJECTED = "policy-quorum-rejected"
CHAIN_QUORUM = "policy-chain-quorum"
CHAIN_FRESH = "policy-chain-fresh"
CHAIN_BEHIND = "policy-chain-behind"
CHAIN_SLOW = "policy-chain-slow"

NODE_BEHIND = "node-behind"
"""A node would approve, but may have missed a freeze or a rejection. The node adds this code, not its policy."""

CHAIN_TAGS = frozenset({CHAIN_QUORUM, CHAIN_FRESH, CHAIN_BEHIND, CHAIN_SLOW})
APPROVER_CODES = frozenset({ASK_PEOPLE, ASK_DISTINCT})


def needs_owner(codes: Collection[str]) -> bool:
    """Return False if a verdict that asks, with these codes, lacks only approvers and not the node's owner."""
    lacking = set(codes) - CHAIN_TAGS
    return not lacking or not lacking <= APPROVER_CODES


def awaits_chain(codes: Collection[str]) -> bool:
    """Return True if a verdict with these codes waits only for a fresh view of the chain, and not for a delay."""
    return bool(codes) and CHAIN_TAGS.issuperset(codes)


def awaits_news(codes: Collection[str]) -> bool:
    """Return True if a verdict waits only for the chain or for its node to catch up, which usually takes seconds."""
    return awaits_chain(codes) or NODE_BEHIND in codes
