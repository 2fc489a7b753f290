"""The policies with which a new node starts, and the digest by which its proposal names them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.changes.policies import ProfileText
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.records.changes import Payees
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.table import note
from curve import tagged_hash

MAX_POLICIES = 65
"""A default policy, and one for each wallet that a change can name."""


class StartingPolicy(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A policy with its parent profile and payee lists. `wallet_id` is `NO_WALLET` for the default policy."""

    wallet_id: Bytes32
    digest: Bytes32
    text: ProfileText
    base: ProfileText = ""
    payees: Payees = ()


Policies = Annotated[tuple[StartingPolicy, ...], Meta(max_length=MAX_POLICIES)]

Adopt = Callable[[StartingPolicy, str, int], PolicyRecord]
"""Parses a policy for a network, and returns its record for a time. `cluster.features.pairing.signer` has one."""


def policies_digest(policies: Policies) -> bytes:
    """Return the value of `NewNode.policy`. For a default policy alone it is the digest that `policy show` prints."""
    return combined_digest([(policy.wallet_id, policy.digest) for policy in policies])


def combined_digest(digests: Sequence[tuple[bytes, bytes]]) -> bytes:
    """Return `policies_digest` for the policies with these wallet ids and digests, in this order."""
    if [wallet_id for wallet_id, _ in digests] == [NO_WALLET]:
        return digests[0][1]
    return tagged_hash("assent/admission/policies", *(wallet_id + digest for wallet_id, digest in digests))


def policy_records(policies: Policies, adopt: Adopt | None, network: str, wall_ms: int) -> tuple[Record, ...]:
    """Return the records that activate a new node's policies. Raise ValueError if one is invalid, or there is none."""
    if adopt is None:
        raise ValueError("this device cannot read a node's policy")
    places = [policy.wallet_id for policy in policies]
    if not places or len(set(places)) < len(places):
        raise ValueError("a new node needs a policy, and at most one for each wallet")
    entries = [adopt(policy, network, wall_ms) for policy in policies]
    if [entry.digest for entry in entries] != [policy.digest for policy in policies]:
        raise ValueError("a policy does not match its digest")
    return tuple(map(note, entries, places))
