"""Records of air-gapped signing, at the signer itself and at a coordinator."""

from __future__ import annotations

from cluster.messages.kinds import Bytes32, Count, SignedMessage
from cluster.records.log import Body


class OfflineRunRecord(Body, frozen=True):
    """An air-gapped signer processed a bundle dated `at_ms`. `request_id` is the bundle's request, or zeros."""

    request_id: Bytes32


class KeygenDealt(Body, frozen=True):
    """The encrypted randomness of an air-gapped signer's first ChillDKG message, kept until its next round trip."""

    charter_digest: Bytes32
    sealed: bytes


class PoolMoved(Body, frozen=True):
    """A marker of an air-gapped signer's position in its pre-generated nonces, to detect an outdated nonce file."""

    mark: Bytes32


class OfflineAnswerReceived(Body, frozen=True):
    """A coordinator heard from this air-gapped signer, making it a default recipient of later data to sign offline."""

    node: Bytes32


class PoolRecord(Body, frozen=True):
    """A coordinator received an air-gapped signer's pre-generated nonces, which replace its earlier ones."""

    pool: SignedMessage


class PoolDrawn(Body, frozen=True):
    """A coordinator has used an air-gapped signer's pre-generated nonces up to the index `drawn`."""

    node: Bytes32
    drawn: Count
