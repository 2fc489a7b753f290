"""An old member's one message: its share, dealt to the new members.

Layout: dealer (1), commitments (33 for each of t' - 1), nonce point (33), ciphertexts (32 for each of n'), and
the signatures of consent, possession and the whole contribution (64 each).
"""

from dataclasses import dataclass, field

from curve import Point, Scalar, SecretBytes, SecretScalar
from frost.keys import KeyShare
from frost.reshare.epoch import TAG, KeyEpoch, ReshareProposal, check_successor, take
from frost.reshare.errors import FaultyDealer, UnsignedContribution
from frost.reshare.pads import Scratch, derive_pad
from frost.reshare.signatures import SIGNATURE_SIZE, Purpose, sign, verify
from frost.vss import VSS, VSSCommitment, chunks, read_scalars, write_points


@dataclass(frozen=True)
class Contribution:
    """A contribution that has passed `read_contribution`. Contains no secrets.

    Attributes:
        commitment: to the dealer's polynomial. The constant term is the dealer's known public share.
        ciphertexts: for each new member, the polynomial's value plus a pad.
    """

    dealer: int
    raw: bytes = field(repr=False)
    proposal_id: bytes
    commitment: VSSCommitment = field(repr=False)
    pubnonce: Point = field(repr=False)
    ciphertexts: tuple[Scalar, ...] = field(repr=False)
    consent: bytes = field(repr=False)

    def check_is_for(self, proposal: ReshareProposal) -> None:
        """Raise ValueError unless this contribution was read for `proposal`."""
        if self.proposal_id != proposal.id:
            raise ValueError(f"the contribution of old member {self.dealer} is for another proposal")

    def fits(self, proposal: ReshareProposal, receiver: int, shared: SecretBytes) -> bool:
        """Return True if the receiver's value matches the commitment. Wipes `shared`, their ECDH secret."""
        with Scratch() as scratch:
            pad = scratch.hold(derive_pad(shared, proposal, self.dealer, receiver, self.pubnonce))
            # Compared as points, because a dealer can make the value zero, which no secret scalar holds.
            expected = self.commitment.pubshare(receiver) + pad.point()
            return self.ciphertexts[receiver] * Point.GENERATOR == expected


def deal(epoch: KeyEpoch, share: KeyShare, hostkey: SecretScalar, proposal: ReshareProposal) -> bytes:
    """Return this member's contribution, 33·t' + 32·n' + 193 bytes.

    Any t' of the new members can compute the dealer's share from it, even if the change is never finished. All
    its secrets follow from the share, the host key and the proposal, so a repeated call returns the same bytes.

    Raises:
        ValueError: the proposal may not follow the epoch, or share and host key are not of one of its members.
    """
    check_successor(epoch, proposal)
    dealer = share.signer_id
    if share.key != epoch.key:
        raise ValueError("the share is not of this epoch")
    if hostkey.point().to_bytes() != epoch.hostpubkeys[dealer]:
        raise ValueError(f"the host key is not that of old member {dealer}")
    with Scratch() as scratch:
        seed = scratch.hold(SecretScalar.derive(TAG + "seed", share.secshare, hostkey, proposal.id))
        nonce = scratch.hold(SecretScalar.derive(TAG + "nonce", seed))
        coefficients = [
            scratch.hold(SecretScalar.derive(TAG + "coefficient", seed, bytes((i,))))
            for i in range(1, proposal.t)
        ]
        polynomial = VSS([share.secshare, *coefficients])
        body = b"".join(
            (
                bytes((dealer,)),
                write_points(polynomial.commit().commitment_to_nonconst_terms()),
                nonce.point().to_bytes(),
                *(_encrypt(polynomial, nonce, proposal, dealer, receiver) for receiver in range(proposal.n)),
                sign(hostkey, Purpose.CONSENT, proposal, dealer),
            )
        )
        body += sign(nonce, Purpose.POSSESSION, proposal, dealer, body)
    return body + sign(hostkey, Purpose.CONTRIBUTION, proposal, dealer, body)


def read_contribution(epoch: KeyEpoch, proposal: ReshareProposal, raw: bytes) -> Contribution:
    """Parse a contribution and check everything that needs no secret.

    Raises:
        UnsignedContribution: no old member signed these bytes for this proposal.
        FaultyDealer: an old member did, and they are invalid.
        ValueError: the proposal may not follow the epoch.
    """
    check_successor(epoch, proposal)
    raw = bytes(raw)
    if len(raw) <= SIGNATURE_SIZE or raw[0] >= epoch.key.n:
        raise UnsignedContribution("the contribution names no member of this epoch")
    dealer, body, signature = raw[0], raw[:-SIGNATURE_SIZE], raw[-SIGNATURE_SIZE:]
    if not verify(epoch.hostpubkeys[dealer], signature, Purpose.CONTRIBUTION, proposal, dealer, body):
        raise UnsignedContribution(f"old member {dealer} did not sign this contribution for this proposal")
    pubshare = epoch.key.pubshares[dealer]
    if pubshare is None:
        raise ValueError(f"the public share of old member {dealer} is unknown")
    try:
        return _parse(proposal, raw, epoch.hostpubkeys[dealer], pubshare)
    except ValueError as error:
        raise FaultyDealer(dealer, str(error)) from None


def _encrypt(
    polynomial: VSS, nonce: SecretScalar, proposal: ReshareProposal, dealer: int, receiver: int
) -> bytes:
    with Scratch() as scratch:
        shared = scratch.hold(nonce.ecdh(proposal.hostpoints[receiver]))
        pad = scratch.hold(derive_pad(shared, proposal, dealer, receiver, nonce.point()))
        value = scratch.hold(polynomial.secshare_for(receiver))
        return scratch.hold(value.add(pad)).expose()


def _parse(proposal: ReshareProposal, raw: bytes, hostpubkey: bytes, pubshare: Point) -> Contribution:
    size = 1 + 33 * proposal.t + 32 * proposal.n + 3 * SIGNATURE_SIZE
    if len(raw) != size:
        raise ValueError(f"it has {len(raw)} bytes instead of {size}")
    dealer = raw[0]
    points, rest = take(raw[1:], 33 * proposal.t)
    ciphertexts, rest = take(rest, 32 * proposal.n)
    consent, possession, _ = chunks(rest, SIGNATURE_SIZE)
    # Infinity is refused here: no honest dealer has a coefficient of zero.
    *nonconst, pubnonce = map(Point.from_bytes, chunks(points, 33))
    if not verify(hostpubkey, consent, Purpose.CONSENT, proposal, dealer):
        raise ValueError("it has no consent to this proposal")
    # Otherwise a dealer could copy another's nonce, and an accusation would decrypt the other's message.
    possessed = raw[: -2 * SIGNATURE_SIZE]
    if not verify(pubnonce.to_bytes(), possession, Purpose.POSSESSION, proposal, dealer, possessed):
        raise ValueError("it does not prove possession of its nonce")
    commitment = VSSCommitment((pubshare, *nonconst))
    return Contribution(dealer, raw, proposal.id, commitment, pubnonce, read_scalars(ciphertexts), consent)
