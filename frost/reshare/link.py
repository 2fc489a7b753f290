"""A finished change: the public proof that leads from one epoch to the next."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Self

from frost.reshare.contribution import Contribution
from frost.reshare.epoch import KeyEpoch, check_successor
from frost.reshare.signatures import SIGNATURE_SIZE, Purpose, verify, verify_certificate
from frost.reshare.transcript import Transcript, check_dealers_of
from frost.vss import chunks


@dataclass(frozen=True)
class ReshareLink:
    """A transcript with the consent of each dealer and the certificate of each new member.

    Only `follow` shows that it is valid. Its signatures are not unique, so identify it by `transcript.id`.
    """

    transcript: Transcript
    consents: tuple[bytes, ...] = field(repr=False)
    certificates: tuple[bytes, ...] = field(repr=False)

    def __post_init__(self) -> None:
        """Raise ValueError unless there is one 64-byte signature for each dealer and each new member."""
        counts = (len(self.transcript.dealers), self.transcript.proposal.n)
        if (len(self.consents), len(self.certificates)) != counts:
            raise ValueError(f"the link must have {counts[0]} consents and {counts[1]} certificates")
        if any(len(signature) != SIGNATURE_SIZE for signature in (*self.consents, *self.certificates)):
            raise ValueError(f"each signature of a link must be {SIGNATURE_SIZE} bytes")

    def to_bytes(self) -> bytes:
        """Serialise as transcript, consents and certificates."""
        return b"".join((self.transcript.to_bytes(), *self.consents, *self.certificates))

    @classmethod
    def read(cls, data: bytes) -> Self:
        """Parse exactly one link, without checking its signatures. Raise ValueError if it is malformed."""
        transcript, rest = Transcript.read_prefix(data)
        signatures, count = chunks(rest, SIGNATURE_SIZE), len(transcript.dealers)
        return cls(transcript, signatures[:count], signatures[count:])

    def is_certified(self) -> bool:
        """Return True if every new member signed the transcript. This says nothing of the old members."""
        return self._is_certified

    @cached_property
    def _is_certified(self) -> bool:
        return all(
            verify_certificate(self.transcript.proposal, position, self.transcript.id, certificate)
            for position, certificate in enumerate(self.certificates)
        )


def make_link(
    transcript: Transcript, chosen: Sequence[Contribution], certificates: Sequence[bytes]
) -> ReshareLink:
    """Assemble a link from the certificates in the order of the new members, without checking them.

    Raises:
        ValueError: `chosen` are not of the transcript's dealers and proposal, or a certificate is missing.
    """
    ordered = sorted(chosen, key=lambda contribution: contribution.dealer)
    for contribution in ordered:
        contribution.check_is_for(transcript.proposal)
    if tuple(contribution.dealer for contribution in ordered) != transcript.dealers:
        raise ValueError("the contributions are not those of the transcript's dealers")
    consents = tuple(contribution.consent for contribution in ordered)
    return ReshareLink(transcript, consents, tuple(certificates))


def follow(epoch: KeyEpoch, link: ReshareLink) -> KeyEpoch:
    """Return the epoch that `link` leads to, from public data alone.

    Raises:
        ValueError: the link may not follow `epoch`, or t old members and all new ones have not signed it.
    """
    transcript, proposal = link.transcript, link.transcript.proposal
    check_successor(epoch, proposal)
    check_dealers_of(epoch, transcript.dealers)
    for dealer, consent in zip(transcript.dealers, link.consents, strict=True):
        if not verify(epoch.hostpubkeys[dealer], consent, Purpose.CONSENT, proposal, dealer):
            raise ValueError(f"old member {dealer} did not consent to this link")
    if not link.is_certified():
        raise ValueError("not every new member signed this link")
    return KeyEpoch(transcript.id, proposal.number, proposal.hostpubkeys, transcript.key(epoch.key.thresh_pk))
