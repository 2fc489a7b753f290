"""The orders for nonces and partial signatures of commitments, closes and claims, and their replies."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import SignedMessage
from lightning.log.steps import Offered, Steps
from lightning.values import (
    MAX_HTLCS,
    MAX_MEMBERS,
    U32,
    U63,
    Bytes32,
    Bytes66,
    Members,
    RawTx,
    Sats,
    Script,
    Value,
)
from lightning.views import MAX_FEE_COINS, Claim

PubNonces = Annotated[tuple[Bytes66, ...], Meta(min_length=1, max_length=1 + 2 * MAX_HTLCS)]
"""One signer's nonces. For a commitment: the funding nonce, then one for each HTLC output."""

SignerNonces = Annotated[tuple[PubNonces, ...], Meta(min_length=2, max_length=MAX_MEMBERS)]
"""The nonces of all signers, in the order of their indexes."""


class Place(StrEnum):
    """What a funding nonce is for. A member holds one for each place of a channel, besides its exit nonce."""

    THEIR_COMMITMENT = "their-commitment"
    CLOSEE = "closee"
    CLOSER = "closer"


class AskExitNonce(Value, frozen=True, tag="ask-exit-nonce"):
    """Asks for the public nonce that the member made for this exit lock. Answered by `Nonces`; it makes none."""

    channel: Bytes32
    lock: U63


class Draft(Value, frozen=True, tag="draft"):
    """Asks for a part of the pre-signature of a `take` that follows the steps `before`. Answered by `Parts`."""

    before: Steps
    offered: Offered
    nonces: SignerNonces


class AskNonces(Value, frozen=True, tag="ask-nonces"):
    """Asks for fresh nonces, which replace those of this place. Answered by `Nonces`."""

    channel: Bytes32
    place: Place
    signers: Members
    htlcs: Annotated[int, Meta(ge=0, le=2 * MAX_HTLCS)] = 0


class SignCommitment(Value, frozen=True, tag="sign-commitment"):
    """Asks to sign the peer's newest commitment in the certified state. Answered by `Parts`."""

    channel: Bytes32
    number: U63
    nonces: SignerNonces
    peer_nonce: Bytes66


class SignClose(Value, frozen=True, tag="sign-close"):
    """Asks to sign a mutual close. Answered by `Parts`.

    The peer's offer comes with `peer_psig`, and the peer pays the fee. Ours comes with the client's `request`,
    unless the member's certified state shows that the channel must close.
    """

    channel: Bytes32
    fee_sats: Sats
    locktime: U32
    their_script: Script
    has_their_output: bool
    nonces: SignerNonces
    peer_nonce: Bytes66
    peer_psig: Bytes32 | None = None
    request: SignedMessage | None = None


class AskClaimNonces(Value, frozen=True, tag="ask-claim-nonces"):
    """Answered by `Nonces`, one for each input, if the member finds the same duty by its own view."""

    claim: Claim
    signers: Members


class SignClaim(Value, frozen=True, tag="sign-claim"):
    """Answered by `ClaimParts`."""

    claim: Claim
    nonces: SignerNonces


class Nonces(Value, frozen=True, tag="nonces"):
    """A signer's public nonces."""

    nonces: PubNonces


class Parts(Value, frozen=True, tag="parts"):
    """A signer's partial signatures, in the order of its nonces."""

    psigs: Annotated[tuple[Bytes32, ...], Meta(min_length=1, max_length=1 + 2 * MAX_HTLCS)]


class ClaimParts(Value, frozen=True, tag="claim-parts"):
    """A signer's partial signature for each input, and an encoding of the transaction that it built."""

    psigs: Annotated[tuple[Bytes32, ...], Meta(min_length=1, max_length=MAX_HTLCS + MAX_FEE_COINS)]
    built: RawTx
