"""Records about the tags of payments (docs/internals/payments.md)."""

from __future__ import annotations

from cluster.protocol.messages.types import Bytes16, Bytes32, Millis
from cluster.protocol.records.log import Body


class TagsSigned(Body, frozen=True):
    """This node has signed a request with these tags, has seen it signed, or has booked it.

    `spend` is the txid or, with `is_by_channel`, the payment hash. `policy_ms` is the time on the budgets' clock.
    """

    request_id: Bytes32
    client: Bytes32
    spend: Bytes32
    is_by_channel: bool
    tags: tuple[Bytes16, ...]
    policy_ms: Millis


class SpendShown(Body, frozen=True):
    """A node has refused this client's request `refused`, and has shown it an earlier one with the same `tags`.

    The other fields describe that earlier request. `outputs` omits change.
    """

    refused: Bytes32
    tags: tuple[Bytes16, ...]
    txid: Bytes32
    inputs: tuple[tuple[Bytes32, int], ...]
    outputs: tuple[tuple[bytes, int], ...]


class WithdrawalsReturned(Body, frozen=True):
    """This client has got back the statements with these ids, whose withdrawals its log lacked. Each holds it once."""

    statements: tuple[Bytes32, ...]


TAG_KINDS: dict[str, type[Body]] = {
    "tags-signed": TagsSigned,
    "spend-shown": SpendShown,
    "withdrawals-returned": WithdrawalsReturned,
}
