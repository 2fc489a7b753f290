"""A client's record of a loop out. docs/internals/channels.md explains the design."""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.messages.types import Bytes16, Bytes32, Count, Millis
from cluster.protocol.records.log import Body
from taproot.spend import LoopTerms


class LoopOffer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What was agreed at block `height` with the provider at a URL. `channel` is empty if any may pay."""

    provider: str
    channel: bytes
    payment_hash: Bytes32
    amount_sats: int
    lockup_sats: int
    claim_fee_sats: int
    provider_key: bytes
    claim_key: bytes
    timeout: Count
    height: Count

    @property
    def terms(self) -> LoopTerms:
        """What the order shows to the members."""
        return LoopTerms(
            self.provider_key, self.claim_key, self.timeout, self.lockup_sats, self.claim_fee_sats
        )


class LoopClaim(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One version of the claim of a `coin`, made at block `height`. It pays `sats` to the wallet."""

    txid: Bytes32
    coin: tuple[Bytes32, Count]
    sats: int
    fee_sats: int
    height: Count


class LoopOutRecord(Body, frozen=True):
    """The whole state of the loop out that `payment` pays for. A later record replaces it.

    Attributes:
        address_index: that of the change address which the claim pays.
        sealed: the preimage and the claim's secret key, once for each key of the client.
        claims: oldest first. Each is stored before it is broadcast, so with any of them the preimage may be out.
            The first is listed again once a backend has got it.
        returned, returned_ms: the claim that is six blocks deep, and since when.
        lockup: the transaction that this claim spends, without witnesses, while members may need it.
        failure: the code of the reason why no coins will come, or "".
    """

    payment: Bytes16
    offer: LoopOffer
    address_index: Count
    sealed: tuple[bytes, ...] = ()
    claims: tuple[LoopClaim, ...] = ()
    returned: LoopClaim | None = None
    returned_ms: Millis = 0
    lockup: bytes = b""
    failure: str = ""
    ended_ms: Millis = 0
