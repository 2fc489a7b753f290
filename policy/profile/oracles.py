"""A profile's `chain:` section: the oracles that a node without a chain backend believes."""

from __future__ import annotations

from dataclasses import dataclass, field

from policy.profile.values import Plain

MAX_AGE_MS = 10 * 60_000
"""How long an oracle's statement or attestation stays fresh."""

MAX_AGE_EACH_BLOCK_MS = 2 * 3_600_000
"""The same for an oracle that signs only once for each block."""


@dataclass(frozen=True, slots=True)
class Oracle:
    """An oracle's x-only public key, with the owner's name for it."""

    name: str = field(compare=False)
    key: bytes
    max_age_ms: int = MAX_AGE_MS


@dataclass(frozen=True, slots=True)
class OracleRule:
    """The oracles of which `need` must agree. With `by_filters` they attest blocks; otherwise they state coins."""

    oracles: tuple[Oracle, ...]
    need: int
    by_filters: bool = False
    line: int = field(default=0, compare=False)

    @property
    def keys(self) -> tuple[bytes, ...]:
        """The oracles' keys, in the order written."""
        return tuple(oracle.key for oracle in self.oracles)

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        oracles = tuple(sorted((oracle.key, oracle.max_age_ms) for oracle in self.oracles))
        return ("oracles", oracles, self.need, int(self.by_filters))
