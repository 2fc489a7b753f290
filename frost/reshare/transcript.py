"""The weighted sum of t contributions, which every new member signs."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise
from typing import Self

from curve import Point, Scalar, tagged_hash
from frost.keys import MAX_PARTICIPANTS, SignerSet, ThresholdInfo, ThresholdKey, validate_threshold_info
from frost.reshare.contribution import Contribution
from frost.reshare.epoch import TAG, KeyEpoch, ReshareProposal, check_successor, take
from frost.vss import (
    VSSCommitment,
    chunks,
    read_points,
    read_scalars,
    sum_scalars,
    write_points,
    write_scalars,
)


@dataclass(frozen=True)
class Transcript:
    """A proposal and the sum of the contributions to it. Contains no secrets.

    Attributes:
        dealers: the positions of the old members that dealt, ascending.
        nonconst: the commitments to the new polynomial, without its constant term.
        pubnonces: one for each dealer.
        ciphertexts: for each new member, its share plus the weighted sum of its pads.
    """

    proposal: ReshareProposal
    dealers: tuple[int, ...]
    nonconst: tuple[Point, ...] = field(repr=False)
    pubnonces: tuple[Point, ...] = field(repr=False)
    ciphertexts: tuple[Scalar, ...] = field(repr=False)
    _keys: dict[Point, ThresholdKey] = field(init=False, repr=False, compare=False, default_factory=dict)

    def __post_init__(self) -> None:
        """Raise ValueError unless the dealers are different and every list has its length."""
        _check_dealers(self.dealers)
        sizes = (len(self.nonconst), len(self.pubnonces), len(self.ciphertexts))
        if sizes != (self.proposal.t - 1, len(self.dealers), self.proposal.n):
            raise ValueError("the transcript has the wrong number of commitments, nonces or ciphertexts")

    @cached_property
    def id(self) -> bytes:
        """The hash of the whole transcript, 32 bytes. It is also the id of the epoch that it leads to."""
        return tagged_hash(TAG + "transcript", self.to_bytes())

    def to_bytes(self) -> bytes:
        """Serialise as proposal, count (1), dealers (1 each), commitments, nonces (33 each), ciphertexts (32)."""
        return b"".join(
            (
                self.proposal.to_bytes(),
                bytes((len(self.dealers), *self.dealers)),
                write_points(self.nonconst),
                write_points(self.pubnonces),
                write_scalars(self.ciphertexts),
            )
        )

    @classmethod
    def read_prefix(cls, data: bytes) -> tuple[Self, bytes]:
        """Parse the transcript that `data` starts with, and return the rest too. Raise ValueError if invalid."""
        proposal, rest = ReshareProposal.read_prefix(data)
        (count,), rest = take(rest, 1)
        dealers, rest = take(rest, count)
        nonconst, rest = take(rest, 33 * (proposal.t - 1))
        nonces, rest = take(rest, 33 * count)
        ciphertexts, rest = take(rest, 32 * proposal.n)
        pubnonces = tuple(map(Point.from_bytes, chunks(nonces, 33)))
        transcript = cls(
            proposal, tuple(dealers), read_points(nonconst), pubnonces, read_scalars(ciphertexts)
        )
        return transcript, rest

    def key(self, thresh_pk: Point) -> ThresholdKey:
        """Return the new members' validated public shares of `thresh_pk`. Cached.

        Raises:
            ValueError: dealers have cancelled a coefficient or a share.
        """
        if thresh_pk not in self._keys:
            self._keys[thresh_pk] = self._derive_key(thresh_pk)
        return self._keys[thresh_pk]

    def _derive_key(self, thresh_pk: Point) -> ThresholdKey:
        # Without its highest coefficient, the polynomial would have a lower threshold than was proposed.
        if any(point.is_infinity for point in self.nonconst):
            raise ValueError("the dealers' commitments cancel each other; choose other dealers")
        # The constant term is the key itself and is never sent, so no transcript leads to another key.
        commitment = VSSCommitment((thresh_pk, *self.nonconst))
        pubshares = [commitment.pubshare(position) for position in range(self.proposal.n)]
        if Point.INFINITY in pubshares:
            position = pubshares.index(Point.INFINITY)
            raise ValueError(f"the share of new member {position} would be zero; choose other dealers")
        encoded = tuple(point.to_bytes() for point in pubshares)
        return validate_threshold_info(ThresholdInfo(self.proposal.t, thresh_pk.to_bytes(), encoded))


def combine(epoch: KeyEpoch, proposal: ReshareProposal, chosen: Sequence[Contribution]) -> Transcript:
    """Return the transcript of the contributions of exactly t different old members, given in any order.

    Raises:
        ValueError: the contributions are not those, or the proposal may not follow the epoch.
    """
    check_successor(epoch, proposal)
    ordered = sorted(chosen, key=lambda contribution: contribution.dealer)
    for contribution in ordered:
        contribution.check_is_for(proposal)
    dealers = tuple(contribution.dealer for contribution in ordered)
    check_dealers_of(epoch, dealers)
    weighted = list(zip(lagrange_weights(dealers), ordered, strict=True))
    nonconst = tuple(
        Point.sum(weight * contribution.commitment.ges[i] for weight, contribution in weighted)
        for i in range(1, proposal.t)
    )
    ciphertexts = tuple(
        sum_scalars(weight * contribution.ciphertexts[i] for weight, contribution in weighted)
        for i in range(proposal.n)
    )
    pubnonces = tuple(contribution.pubnonce for contribution in ordered)
    return Transcript(proposal, dealers, nonconst, pubnonces, ciphertexts)


def check_dealers_of(epoch: KeyEpoch, dealers: tuple[int, ...]) -> None:
    """Raise ValueError unless `dealers` are exactly t different members of `epoch`, ascending."""
    if len(dealers) != epoch.key.t:
        raise ValueError(f"exactly {epoch.key.t} old members must deal, not {len(dealers)}")
    _check_dealers(dealers, epoch.key.n)


def lagrange_weights(dealers: tuple[int, ...]) -> tuple[Scalar, ...]:
    """Return the factors with which the shares of these different members add up to the key."""
    signers = SignerSet(MAX_PARTICIPANTS, len(dealers), dealers, None, Point.GENERATOR)
    return tuple(map(signers.interpolating_value, dealers))


def _check_dealers(dealers: tuple[int, ...], n: int = MAX_PARTICIPANTS) -> None:
    # A repeated dealer would make one member's consent count several times.
    if not dealers or any(a >= b for a, b in pairwise((-1, *dealers, n))):
        raise ValueError("the dealers must be different old members, in ascending order")
