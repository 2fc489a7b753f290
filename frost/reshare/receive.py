"""What a new member does with its host key: check its share, and later get it back from the link."""

from collections.abc import Sequence

from curve import Point, Scalar, SecretScalar
from frost.keys import KeyShare
from frost.reshare.contribution import Contribution
from frost.reshare.epoch import TAG, KeyEpoch, ReshareProposal
from frost.reshare.errors import BadShare
from frost.reshare.link import ReshareLink
from frost.reshare.pads import Scratch, derive_pad
from frost.reshare.signatures import Purpose, sign, verify_certificate
from frost.reshare.transcript import Transcript, combine, lagrange_weights


def certify(
    epoch: KeyEpoch, proposal: ReshareProposal, chosen: Sequence[Contribution], hostkey: SecretScalar
) -> tuple[Transcript, bytes]:
    """Check this member's new share, and return the transcript with its deterministic certificate (64 bytes).

    The share is not kept: `recover_share` gives it once the link is finished.

    Raises:
        BadShare: names the dealers whose value for this member is wrong.
        ValueError: the arguments do not belong together, or dealers have cancelled a coefficient or a share
            and this member cannot tell which of them did.
    """
    position = proposal.position_of(hostkey)
    transcript = combine(epoch, proposal, chosen)
    if not _opens(epoch.key.thresh_pk, transcript, hostkey, position):
        # An accusation publishes a secret value, so a passing hardware fault must not cause one.
        suspects = _misfits(proposal, chosen, hostkey, position)
        if culprits := _misfits(proposal, suspects, hostkey, position):
            raise BadShare(tuple(sorted(contribution.dealer for contribution in culprits)))
        transcript = combine(epoch, proposal, chosen)
        _open(epoch.key.thresh_pk, transcript, hostkey, position).secshare.wipe()
    return transcript, sign(hostkey, Purpose.CERTIFICATE, proposal, position, transcript.id)


def recover_share(thresh_pk: Point, link: ReshareLink, hostkey: SecretScalar) -> KeyShare:
    """Return this member's share from one link. Its own certificate shows that it once checked the parent epoch.

    This does not show that the link is finished or the newest; see `follow`.

    Raises:
        ValueError: this member did not sign the link, or the link is of another key.
    """
    transcript = link.transcript
    position = transcript.proposal.position_of(hostkey)
    if not verify_certificate(transcript.proposal, position, transcript.id, link.certificates[position]):
        raise ValueError("this member did not sign the link")
    return _open(thresh_pk, transcript, hostkey, position)


def _misfits(
    proposal: ReshareProposal, chosen: Sequence[Contribution], hostkey: SecretScalar, position: int
) -> list[Contribution]:
    return [
        contribution
        for contribution in chosen
        if not contribution.fits(proposal, position, hostkey.ecdh(contribution.pubnonce))
    ]


def _opens(thresh_pk: Point, transcript: Transcript, hostkey: SecretScalar, position: int) -> bool:
    try:
        _open(thresh_pk, transcript, hostkey, position).secshare.wipe()
    except ValueError:
        return False
    return True


def _open(thresh_pk: Point, transcript: Transcript, hostkey: SecretScalar, position: int) -> KeyShare:
    key = transcript.key(thresh_pk)
    secshare = _decrypt(transcript, hostkey, position)
    try:
        return KeyShare(key, position, secshare)
    except BaseException:
        secshare.wipe()
        raise


def _decrypt(transcript: Transcript, hostkey: SecretScalar, position: int) -> SecretScalar:
    """Return the ciphertext minus the weighted sum of the pads. Raise ValueError if that is zero."""
    weights = lagrange_weights(transcript.dealers)
    with Scratch() as scratch:
        # A secret scalar cannot be zero. Starting from a secret mask, no dealers can make a partial sum zero.
        mask = scratch.hold(SecretScalar.derive(TAG + "mask", hostkey, transcript.id))
        terms = [(Scalar(1), scratch.hold(mask.add(transcript.ciphertexts[position])))]
        for dealer, weight, pubnonce in zip(transcript.dealers, weights, transcript.pubnonces, strict=True):
            pad = derive_pad(hostkey.ecdh(pubnonce), transcript.proposal, dealer, position, pubnonce)
            terms.append((-weight, scratch.hold(pad)))
        return SecretScalar.weighted_sum(*terms, (Scalar(-1), mask))
