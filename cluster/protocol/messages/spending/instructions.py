"""The instruction: a client's signed permission for its own wallet service to start, bump or cancel a payment."""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.messages.types import Bytes32


class Instruction(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's signature on the digest of one of its payment records. It is stored by the client and never sent.

    The header names the cluster, the wallet and the client. Its other ids, sequence number and expiry are zero.
    """

    digest: Bytes32
