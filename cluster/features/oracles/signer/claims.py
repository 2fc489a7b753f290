"""The recent attestations of the oracles that a profile names, and what enough of them agree on."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from cluster.protocol.messages.oracles import MAX_ATTESTED, AttestationsAnswer, Attested
from cluster.protocol.oracles.attestations import Attestation, conflicts, verify_attested
from cluster.protocol.oracles.freshness import MAX_AHEAD_MS
from cluster.protocol.oracles.proofs import AttestedBlock
from policy.profile.oracles import OracleRule

_KEPT = 4 * MAX_ATTESTED
"""How many attestations of each oracle are kept."""

_KEPT_TIPS = 16

OnConflict = Callable[[bytes, Attested, Attested], None]
"""Takes an oracle's key, and two of its attestations that prove a lie."""


@dataclass(slots=True)
class _Oracle:
    """`blocks` and `tip_ms` are by block hash. `firsts` has its first height, as each coordinator reports it."""

    tip: Attestation | None = None
    blocks: dict[bytes, tuple[Attestation, Attested]] = field(default_factory=dict)
    tip_ms: dict[bytes, int] = field(default_factory=dict)
    firsts: dict[bytes, int] = field(default_factory=dict)


class Claims:
    """Verifies attestations and counts them. `wanted` are the heights whose attestations were last asked for."""

    def __init__(self, rule: OracleRule) -> None:
        self._need, self._oracles = rule.need, {key: _Oracle() for key in rule.keys}
        self.wanted = range(0)

    def receive(
        self, answer: AttestationsAnswer, coordinator: bytes, now_ms: int, on_conflict: OnConflict
    ) -> Attestation | None:
        """Take what a listed oracle signed. Return its tip if that is the newest one that it has attested."""
        oracle = self._oracles.get(answer.key)
        tip = None if oracle is None else verify_attested(answer.key, answer.tip)
        if oracle is None or tip is None:
            return None
        oracle.firsts[coordinator] = answer.first

        def keep(claim: Attestation, attested: Attested) -> None:
            earlier = oracle.blocks.pop(claim.block_hash, None)
            if earlier is not None and conflicts(earlier[0], claim):
                on_conflict(answer.key, earlier[1], attested)
            oracle.blocks[claim.block_hash] = claim, attested
            if len(oracle.blocks) > _KEPT:
                del oracle.blocks[next(iter(oracle.blocks))]

        for attested in answer.blocks:
            if (claim := verify_attested(answer.key, attested)) is None:
                break
            # Otherwise replayed attestations of other blocks could push out the wanted ones.
            if claim.height in self.wanted or claim.block_hash in oracle.blocks:
                keep(claim, attested)
        is_newest = _take_tip(oracle, tip, now_ms)
        if is_newest or tip.block_hash in oracle.blocks:
            keep(tip, answer.tip)
        return tip if is_newest else None

    @property
    def tips(self) -> list[Attestation]:
        """The newest tip of each oracle that has attested one."""
        return [oracle.tip for oracle in self._oracles.values() if oracle.tip is not None]

    @property
    def height(self) -> int | None:
        """The greatest height that enough oracles have reached, or None if too few have attested a tip."""
        heights = sorted((tip.height for tip in self.tips), reverse=True)
        return heights[self._need - 1] if len(heights) >= self._need else None

    def have_left(self, hash_at: Callable[[int], bytes], height: int) -> bool:
        """Return True if enough oracles have a tip, at `height` or below, that is not in the chain of `hash_at`."""
        left = (tip.height <= height and tip.block_hash != hash_at(tip.height) for tip in self.tips)
        return sum(left) >= self._need

    def attested(self, height: int, block_hash: bytes) -> AttestedBlock | None:
        """Return the block if enough different oracles attest it at this height, all with the same filter."""
        votes = Counter(claim.filter_hash for claim in self._about(height, block_hash).values())
        agreed = (filter_hash for filter_hash, count in votes.items() if count >= self._need)
        return next((AttestedBlock(block_hash, filter_hash) for filter_hash in agreed), None)

    def times_ms(self, height: int, block: AttestedBlock) -> dict[bytes, int]:
        """Return, by key, when each oracle that attests a block last had it as its tip; 0 if that is not known."""
        return {
            key: self._oracles[key].tip_ms.get(block.block_hash, 0)
            for key, claim in self._about(height, block.block_hash).items()
            if claim.filter_hash == block.filter_hash
        }

    def forget_times_of(self, block_hash: bytes) -> None:
        """Forget when a block was the tip. After a reorganisation down to it, it would look fresh again."""
        for oracle in self._oracles.values():
            oracle.tip_ms.pop(block_hash, None)

    def starts(self, birth: int) -> list[int]:
        """Return the heights from `birth` on at which enough oracles may begin to have attestations, lowest first."""
        firsts = [oracle.firsts.values() for oracle in self._oracles.values() if oracle.firsts]
        heights = sorted({max(birth, first) for reported in firsts for first in reported})
        return [start for start in heights if sum(min(said) <= start for said in firsts) >= self._need]

    def _about(self, height: int, block_hash: bytes) -> dict[bytes, Attestation]:
        known = ((key, oracle.blocks.get(block_hash)) for key, oracle in self._oracles.items())
        return {key: pair[0] for key, pair in known if pair is not None and pair[0].height == height}


def _take_tip(oracle: _Oracle, tip: Attestation, now_ms: int) -> bool:
    """Keep an attestation as the oracle's tip, unless it is dated in the future or older than the one kept."""
    latest_ms, known = now_ms + MAX_AHEAD_MS, oracle.tip
    is_known_good = known is not None and known.time_s * 1000 <= latest_ms
    if known is not None and is_known_good and not known.time_s <= tip.time_s <= latest_ms // 1000:
        return False
    oracle.tip = tip
    oracle.tip_ms.pop(tip.block_hash, None)
    oracle.tip_ms[tip.block_hash] = tip.time_s * 1000
    if len(oracle.tip_ms) > _KEPT_TIPS:
        del oracle.tip_ms[next(iter(oracle.tip_ms))]
    return True
