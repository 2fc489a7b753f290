"""The records around a device without network: its own, and what a coordinator knows of it."""

from __future__ import annotations

from cluster.messages.kinds import Bytes32, Count, SignedMessage
from cluster.records.log import Body


class OfflineRunRecord(Body, frozen=True):
    """An offline node took a bundle that says it was made at this time, about this request (zeros: none)."""

    request_id: Bytes32


class KeygenDealt(Body, frozen=True):
    """The randomness of an offline node's first message, sealed: it is switched off between the steps."""

    charter_digest: Bytes32
    sealed: bytes


class PoolMoved(Body, frozen=True):
    """Where an offline node's pool stands; a file of the pool that says otherwise is not used."""

    mark: Bytes32


class OfflineHeard(Body, frozen=True):
    """A coordinator was handed an answer of this node, so bundles are for it unless another is named."""

    node: Bytes32


class PoolRecord(Body, frozen=True):
    """A coordinator has this Pool, in the place of its maker's older one for the wallet."""

    pool: SignedMessage


class PoolDrawn(Body, frozen=True):
    """A coordinator has put a node's pool into bundles up to this number."""

    node: Bytes32
    drawn: Count
