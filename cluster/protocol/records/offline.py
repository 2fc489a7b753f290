"""Records of air-gapped signing, at the signer itself and at a coordinator."""

from __future__ import annotations

from cluster.protocol.messages.kinds import Bytes32
from cluster.protocol.records.log import Body


class OfflineRunRecord(Body, frozen=True):
    """An air-gapped signer processed an input file dated `at_ms`. `request_id` is the request in it, or zeros."""

    request_id: Bytes32


class KeygenDealt(Body, frozen=True):
    """An air-gapped signer began key generation. Its randomness is stored encrypted so that it can resume later."""

    charter_digest: Bytes32
    sealed: bytes


class OfflineAnswerReceived(Body, frozen=True):
    """The coordinator imported a reply from the air-gapped signer `node`, so later exports may default to it."""

    node: Bytes32


class StatementsWanted(Body, frozen=True):
    """The last answer of the air-gapped signer `node` showed whether its policy names oracles."""

    node: Bytes32
    is_wanted: bool


class StopsLacked(Body, frozen=True):
    """The last answer of the air-gapped signer `node` asked for the stops whose ids start with these `prefixes`."""

    node: Bytes32
    prefixes: bytes
