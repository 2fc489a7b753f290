"""Public evidence that a dealer sent a wrong value.

The receiver publishes its ECDH point with the dealer's nonce, and a Chaum-Pedersen proof that the point is correct.
Anybody can then decrypt that one value. Layout: accuser (1), point (33), challenge (32), response (32).
"""

from hashlib import sha256

from curve import InternalFault, Point, Scalar, SecretBytes, SecretScalar
from frost.reshare.contribution import Contribution
from frost.reshare.epoch import TAG, ReshareProposal
from frost.reshare.pads import Scratch
from frost.vss import hash_to_scalar, read_scalars, write_points

_SIZE = 98


def accuse(proposal: ReshareProposal, contribution: Contribution, hostkey: SecretScalar) -> bytes:
    """Return 98 bytes with which anybody can decrypt this member's value in `contribution`.

    Call it only for a dealer that `BadShare` names: it would also publish the value of an honest dealer. It
    reveals nothing else, because the dealer has proved that it knows its nonce and so already knows the point.

    Raises:
        ValueError: the contribution is for another proposal, or the host key is not of a new member.
    """
    contribution.check_is_for(proposal)
    position = proposal.position_of(hostkey)
    shared = hostkey.public_ecdh(contribution.pubnonce)
    statement = _statement(proposal, contribution, position, shared)
    with Scratch() as scratch:
        # The nonce depends on all that the challenge does. Two challenges for one nonce reveal the host key.
        nonce = scratch.hold(SecretScalar.derive(TAG + "accusation nonce", hostkey, statement))
        challenge = _challenge(statement, nonce.point(), nonce.public_ecdh(contribution.pubnonce))
        response = scratch.hold(nonce.add(scratch.hold(hostkey.mul(challenge))))
        accusation = bytes((position,)) + shared.to_bytes() + challenge.to_bytes() + response.expose()
    # A miscomputed challenge would be such a second one.
    if _proven_point(proposal, contribution, accusation) is None:
        raise InternalFault("a proof that was just made does not verify")
    return accusation


def convicts(proposal: ReshareProposal, contribution: Contribution, accusation: bytes) -> bool:
    """Return True only if `accusation` proves that the dealer sent a wrong value. Malformed input returns False."""
    if contribution.proposal_id != proposal.id:
        return False
    shared = _proven_point(proposal, contribution, accusation)
    if shared is None:
        return False
    return not contribution.fits(proposal, accusation[0], SecretBytes(sha256(shared.to_bytes()).digest()))


def _proven_point(proposal: ReshareProposal, contribution: Contribution, accusation: bytes) -> Point | None:
    """Return the accuser's ECDH point, or None unless the proof is valid."""
    if len(accusation) != _SIZE or accusation[0] >= proposal.n:
        return None
    position = accusation[0]
    try:
        shared = Point.from_bytes(accusation[1:34])
        challenge, response = read_scalars(accusation[34:])
    except ValueError:
        return None
    on_generator = (-challenge * proposal.hostpoints[position]).add_generator_times(response)
    on_pubnonce = response * contribution.pubnonce - challenge * shared
    statement = _statement(proposal, contribution, position, shared)
    return shared if _challenge(statement, on_generator, on_pubnonce) == challenge else None


def _statement(proposal: ReshareProposal, contribution: Contribution, position: int, shared: Point) -> bytes:
    return proposal.id + sha256(contribution.raw).digest() + bytes((position,)) + shared.to_bytes()


def _challenge(statement: bytes, on_generator: Point, on_pubnonce: Point) -> Scalar:
    return hash_to_scalar(TAG + "accusation", statement, write_points((on_generator, on_pubnonce)))
