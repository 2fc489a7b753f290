"""Parses the policies with which a node joins a running cluster."""

from __future__ import annotations

from cluster.features.pairing.protocol.admission.policies import StartingPolicy
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.profiles import Profiles, Texts
from policy.profile.payee_lists import payees_digest

__all__ = ["adopt_first", "starting_policy"]


def starting_policy(texts: Texts, network: str, wallet_id: bytes = NO_WALLET) -> StartingPolicy:
    """Return a policy as it is sent to a new node. Raise ValueError if it is invalid or lacks a payee list."""
    profiles = Profiles(profile_of_texts, network)
    digest = profiles.weigh(texts, wallet_id).digest
    return StartingPolicy(wallet_id, digest, texts.text, texts.base, profiles.lists_of(texts))


def adopt_first(policy: StartingPolicy, network: str, wall_ms: int) -> PolicyRecord:
    """Return the record that activates a policy at a new node. Raise ValueError if it is invalid."""
    if any(payees_digest(packed) != digest for digest, packed in policy.payees):
        raise ValueError("a payee list does not match its digest")
    profiles, texts = Profiles(profile_of_texts, network), Texts(policy.text, policy.base, policy.payees)
    profiles.weigh(texts, policy.wallet_id)
    return profiles.entry_of(texts, policy.wallet_id, at_ms=wall_ms, policy_ms=wall_ms)
