"""Records of signing sessions and wallets, used to rebuild a coordinator that has lost its database."""

from __future__ import annotations

from cluster.protocol.messages.kinds import Bytes32, SignedMessage, SignerPart
from cluster.protocol.records.log import Body


class SessionRecord(Body, frozen=True):
    """A signing session that awaits external signers: every signer's nonces, and this node's partial signatures."""

    request_id: Bytes32
    session_id: Bytes32
    signers: tuple[SignerPart, ...]


class WalletHeld(Body, frozen=True):
    """A wallet that a coordinator received from a node. `request` is the client's proposal, if known."""

    charter: bytes
    recovery_data: bytes
    request: tuple[SignedMessage, ...]
