"""The one-time pads that encrypt a dealer's values, and the wiping of intermediate secrets."""

from typing import Self

from curve import Point, SecretBytes, SecretScalar
from frost.reshare.epoch import TAG, ReshareProposal


class Scratch:
    """Intermediate secrets, all wiped when the `with` block ends, also by an exception."""

    def __init__(self) -> None:
        self._secrets: list[SecretScalar | SecretBytes] = []

    def hold[Secret: (SecretScalar, SecretBytes)](self, secret: Secret) -> Secret:
        """Return `secret`, and wipe it at the end of the block."""
        self._secrets.append(secret)
        return secret

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for secret in self._secrets:
            secret.wipe()


def derive_pad(
    shared: SecretBytes, proposal: ReshareProposal, dealer: int, receiver: int, pubnonce: Point
) -> SecretScalar:
    """Return the pad for one dealer and one receiver, and wipe `shared`, their ECDH secret."""
    try:
        positions = bytes((dealer, receiver))
        return SecretScalar.derive(TAG + "pad", shared, pubnonce.to_bytes(), positions, proposal.id)
    finally:
        shared.wipe()
