"""The fixed, public facts of a channel wallet, and the quorum rule."""

from __future__ import annotations

from msgspec.structs import replace

from lightning.values import MAX_MEMBERS, Refusal, Value

UNKNOWN_MEMBERS = "channel-members-unknown"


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

    `members` holds the Ed25519 identity keys by participant index. Up to `f` of them may be hostile. `epoch` is
    the id of their share epoch, or empty for the first. Once the key has been dealt again, `sharings` has the groups
    of all epochs that this machine has verified, oldest first.
    """

    network: str
    wallet_id: bytes
    key: bytes
    chain_code: bytes
    t: int
    f: int
    members: tuple[bytes, ...]
    epoch: bytes = b""
    sharings: tuple[Group, ...] = ()

    @property
    def bare(self) -> Group:
        """The group as hashes and signatures cover it. Machines differ in the `sharings` that they know."""
        return replace(self, sharings=()) if self.sharings else self

    def of_epoch(self, epoch: bytes) -> Group:
        """Return the wallet's group in a share epoch. Raise Refusal if this machine does not know that."""
        if epoch == self.epoch:
            return self
        for group in self.sharings:
            if group.epoch == epoch:
                return replace(group, sharings=self.sharings)
        raise Refusal(
            UNKNOWN_MEMBERS, "the log has members that this device does not know", "see `assent member list`"
        )

    @property
    def n(self) -> int:
        """The number of members."""
        return len(self.members)

    @property
    def w(self) -> int:
        """The number of members that certify an entry, and so must stay on."""
        return certifying_quorum(self.t, self.n, self.f)
