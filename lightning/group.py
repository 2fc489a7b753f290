"""The fixed, public facts of a channel wallet, and the quorum rule."""

from __future__ import annotations

from lightning.values import MAX_MEMBERS, Value


def certifying_quorum(t: int, n: int, f: int) -> int:
    """Return w, the number of members whose acknowledgements certify an entry.

    Any w members and any t members have an honest one in common, so no commitment is both revoked and exited with.
    Raises ValueError for a shape in which f hostile members could sign, or could stop the others from signing.
    """
    if n > MAX_MEMBERS:
        raise ValueError(f"a channel wallet has at most {MAX_MEMBERS} members, not {n}")
    if not 0 < f < t <= n - f:
        raise ValueError(
            f"{t}-of-{n} with {f} hostile breaks the rule 0 < hostile < threshold <= members - hostile"
        )
    return max(t, n + f - t + 1)


class Group(Value, frozen=True):
    """A channel wallet. `key` is its threshold key X, which with `chain_code` forms its xpub.

    `members` holds the Ed25519 identity keys by participant index. Up to `f` of them may be hostile.
    """

    network: str
    wallet_id: bytes
    key: bytes
    chain_code: bytes
    t: int
    f: int
    members: tuple[bytes, ...]

    @property
    def n(self) -> int:
        """The number of members."""
        return len(self.members)

    @property
    def w(self) -> int:
        """The number of members that certify an entry, and so must stay on."""
        return certifying_quorum(self.t, self.n, self.f)
