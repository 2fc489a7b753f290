"""A node's grants: its owner's signed pre-approvals of payments to one payee, limited in amount and time.

Each grant's exact bytes are stored, and every start verifies the signature. Creating a grant needs the owner's
passphrase, which decrypts the seed of the identity key. Revoking one only makes the policy stricter, so it
needs no signature and applies at once. The amount used is tracked in the spending ledger
(`policy.judging.granting`).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta, Struct
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.kinds import Bytes32, Millis
from cluster.protocol.records.journal import GrantRecord, GrantRevoked
from cluster.protocol.records.log import Body
from curve import tagged_hash
from policy.judging.grants import Grant
from taproot import OFFER, offer_of

__all__ = ["GRANT_DOMAIN", "MAX_AHEAD_MS", "MAX_LIVE", "GrantBody", "Grants", "id_of_grant", "sign_grant"]

GRANT_DOMAIN = b"assent/grant/v1\x00"
"""The prefix of the signed bytes, which keeps a grant's signature from being valid for any other purpose."""

MAX_LIVE = 1_000
"""The maximum number of grants (pre-approvals) that may be active, meaning neither expired nor revoked."""

MAX_AHEAD_MS = 3 * 366 * 86_400_000
"""How far in the future a grant (pre-approval) may expire: three years."""

MAX_AGE_MS = 10 * 60_000
"""How far a new grant's creation time may differ from the node's clock. Both come from the same machine."""


class GrantBody(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The terms of a pre-approval: up to `payments` spends to `script`, for `sum_sats` with fees, until `until_ms`."""

    wallet_id: Bytes32
    script: Annotated[bytes, Meta(min_length=1, max_length=10_000)]
    sum_sats: Annotated[int, Meta(ge=1, le=21 * 10**14)]
    until_ms: Millis
    payments: Annotated[int, Meta(ge=1, le=2**31 - 1)]
    must_sign: Annotated[str, Meta(max_length=31, pattern=r"^[a-z0-9-]*\Z")]
    made_at_ms: Millis
    nonce: Bytes32


@dataclass(frozen=True, slots=True)
class ActiveGrant:
    """A grant (pre-approval of payments), with the id of its wallet."""

    wallet_id: bytes
    grant: Grant


def sign_grant(body: GrantBody, sign: Callable[[bytes], bytes]) -> tuple[bytes, bytes]:
    """Return the encoded grant and its signature. `sign` must use the node's identity key."""
    encoded = encode(body)
    return encoded, sign(GRANT_DOMAIN + encoded)


def id_of_grant(encoded: bytes) -> bytes:
    """Return the id (32 bytes) of an encoded grant."""
    return tagged_hash("assent/grant", encoded)


class Grants:
    """The grants (pre-approvals of payments) that a node's owner has signed, in order of creation."""

    def __init__(self, owner: bytes) -> None:
        """Accept only grants signed by `owner`, the node's identity key (32 bytes)."""
        self._owner = owner
        self._active: dict[bytes, ActiveGrant] = {}
        self._seen_ids: set[bytes] = set()
        self.revoked: list[ActiveGrant] = []
        self.offers: dict[bytes, ActiveGrant] = {}
        """The newest grant, revoked or not, of each offer that has ever had one in any wallet."""

    def lost_ms(self, wallet_id: bytes) -> int:
        """Return until when this node may have lost the wallet's grants under an earlier seed phrase, or 0.

        That is stored as the date of a revoked grant, with the wallet's id in place of an offer's.
        """
        mark = self.offers.get(OFFER + wallet_id)
        return 0 if mark is None else mark.grant.made_at_ms

    def of(self, wallet_id: bytes) -> tuple[Grant, ...]:
        """Return the wallet's grants (pre-approvals) that have not been revoked, including expired ones."""
        return tuple(active.grant for active in self._active.values() if active.wallet_id == wallet_id)

    def get(self, grant_id: bytes) -> ActiveGrant | None:
        """Return the grant with this id, or None if it is unknown or revoked."""
        return self._active.get(grant_id)

    def find(self, grant_id: bytes) -> ActiveGrant:
        """Return the grant with this id. Raises ValueError if it is unknown or revoked."""
        active = self._active.get(grant_id)
        if active is None:
            raise ValueError(
                "this grant has already been revoked"
                if grant_id in self._seen_ids
                else "this node has no grant with that id"
            )
        return active

    @property
    def all(self) -> tuple[ActiveGrant, ...]:
        """Every grant (pre-approval) at this node that has not been revoked."""
        return tuple(self._active.values())

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Replay a record that adds or revokes a grant (pre-approval). Raise ValueError if the record is invalid."""
        match entry:
            case GrantRecord(grant=exact, signature=signature):
                active = self._verify(exact, signature)
                if active.wallet_id != wallet_id or active.grant.id in self._seen_ids:
                    raise ValueError("the grant belongs to another wallet or is a duplicate")
                self._active[active.grant.id] = active
                self._seen_ids.add(active.grant.id)
                if offer_of(active.grant.script):
                    self.offers[active.grant.script] = active
            case GrantRevoked(grant_id=grant_id):
                if self.find(grant_id).wallet_id != wallet_id:
                    raise ValueError("the revoked grant belongs to another wallet")
                self.revoked.append(self._active.pop(grant_id))
            case _:
                pass

    def check_new(
        self, encoded: bytes, signature: bytes, roles: Callable[[bytes], tuple[str, ...]], now_ms: int
    ) -> ActiveGrant:
        """Verify and return a new grant (pre-approval). Raise ValueError if it cannot be accepted now.

        `roles` maps a wallet id to the roles of that wallet's nodes, or to () if the wallet is unknown.
        """
        active = self._verify(encoded, signature)
        grant, members = active.grant, roles(active.wallet_id)
        if grant.id in self._seen_ids:
            raise ValueError("this node already has this grant")
        if not members:
            raise ValueError("this node has no such wallet")
        if grant.must_sign and members.count(grant.must_sign) != 1:
            raise ValueError(
                f"exactly one node must have the role {grant.must_sign} for a grant to require its signature"
            )
        if not now_ms < grant.until_ms <= now_ms + MAX_AHEAD_MS:
            raise ValueError("the grant's expiry must be in the future and at most three years ahead")
        if abs(grant.made_at_ms - now_ms) > MAX_AGE_MS:
            raise ValueError("the grant's creation time is too far from this node's time; check the clock")
        if sum(other.grant.until_ms > now_ms for other in self._active.values()) >= MAX_LIVE:
            raise ValueError(f"this node has reached its limit of {MAX_LIVE} active grants; revoke one first")
        return active

    def _verify(self, encoded: bytes, signature: bytes) -> ActiveGrant:
        try:
            VerifyKey(self._owner).verify(GRANT_DOMAIN + encoded, signature)
        except (BadSignatureError, ValueError):
            raise ValueError("the grant is not signed by this node's owner") from None
        body = decode(encoded, GrantBody)
        grant = Grant(
            id=id_of_grant(encoded),
            script=body.script,
            sum_sats=body.sum_sats,
            until_ms=body.until_ms,
            payments=body.payments,
            must_sign=body.must_sign,
            made_at_ms=body.made_at_ms,
        )
        return ActiveGrant(body.wallet_id, grant)
