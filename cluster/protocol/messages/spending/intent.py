"""What a client device signs about a payment: its intent for the nodes, and its instruction to its wallet service."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Millis

MAX_PAYMENTS = 250
"""The most payments in one intent."""

Sats = Annotated[int, Meta(ge=0, le=2**53)]


class Outpoint(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A UTXO reference: the txid in internal byte order, and the output index."""

    txid: Bytes32
    vout: Annotated[int, Meta(ge=0, le=2**32 - 1)]


class Payment(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The script and amount of one output that leaves the wallet."""

    script: Annotated[bytes, Meta(min_length=1, max_length=10_000)]
    amount_sats: Sats


class Intent(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client device's signed statement of the exact payments and the maximum fee that it wants.

    `outpoint` is a coin that the transaction must spend. An intent is valid only inside a Request, and only
    until the expiry in the intent's header. The header's addressee is 32 zero bytes.
    """

    made_at_ms: Millis
    nonce: Bytes32
    outpoint: Outpoint
    payments: Annotated[tuple[Payment, ...], Meta(max_length=MAX_PAYMENTS)]
    max_fee_sats: Sats


# The instruction: a client's signed permission for its own wallet service to start, bump or cancel a payment.


class Instruction(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's signature on the digest of one of its payment records. It is stored by the client and never sent.

    The header names the cluster, the wallet and the client. Its other ids, sequence number and expiry are zero.
    """

    digest: Bytes32
