"""Records of air-gapped signing, at the signer itself and at a coordinator."""

from __future__ import annotations

from cluster.messages.kinds import Bytes32, Count, SignedMessage
from cluster.records.log import Body


class OfflineRunRecord(Body, frozen=True):
    """An air-gapped signer processed a bundle dated `at_ms`, about this request (zeros if none)."""

    request_id: Bytes32


class KeygenDealt(Body, frozen=True):
    """The sealed randomness of an air-gapped signer's first ChillDKG message, since it is off between steps."""

    charter_digest: Bytes32
    sealed: bytes


class PoolMoved(Body, frozen=True):
    """The current position of an air-gapped signer's nonce pool. A pool file that disagrees is not used."""

    mark: Bytes32


class OfflineAnswerReceived(Body, frozen=True):
    """A coordinator received an answer from this air-gapped signer, which becomes the default for bundles."""

    node: Bytes32


class PoolRecord(Body, frozen=True):
    """A nonce pool that a coordinator received. It replaces the signer's previous pool for the wallet."""

    pool: SignedMessage


class PoolDrawn(Body, frozen=True):
    """A coordinator has put a signer's pool nonces into bundles, up to the index `drawn`."""

    node: Bytes32
    drawn: Count
