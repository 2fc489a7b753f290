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
    """How far an air-gapped signer has used its pre-generated nonces. A nonce file that disagrees is not used."""

    mark: Bytes32


class OfflineAnswerReceived(Body, frozen=True):
    """A coordinator received an answer from this air-gapped signer, so later bundles go to that signer by default."""

    node: Bytes32


class PoolRecord(Body, frozen=True):
    """A coordinator received an air-gapped signer's pre-generated nonces, which replace its earlier ones."""

    pool: SignedMessage


class PoolDrawn(Body, frozen=True):
    """A coordinator has used an air-gapped signer's pre-generated nonces up to the index `drawn`."""

    node: Bytes32
    drawn: Count
