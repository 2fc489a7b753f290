"""Status queries from clients and approvers, and the coordinator's replies."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import MAX_NODES, Bytes32, Code, Count, SignedMessage

AirGap = tuple[Annotated[tuple[Count, ...], Meta(max_length=MAX_NODES)], bool]
"""The participants that answer by bundles and are away, and whether the request was drafted for a round trip."""


class StatusQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A query to the coordinator. `want` selects what is returned.

    A client asks for the state of its request or key generation (by the header's request id) or of the cluster
    (no id). It can also ask for the list of `wallets` or one `wallet`, with a request id of its choice that the
    replies repeat.

    An approver asks for the open requests (no id), for a request or wallet (by id), or for a request's state.
    `nodes` gives it the state of the cluster.
    """

    want: Code


class NodeStatus(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's report on one node: whether it is reachable, and its latest signed verdict, if any.

    For an approver, `heard` is the node's receipt for that approver's reply. For a client listing wallets, it
    is the node's inventory (HeldList). `beat`, the latest heartbeat, is set in replies about the whole cluster.
    """

    node: Bytes32
    reach: Code
    verdict: SignedMessage | None
    heard: SignedMessage | None = None
    beat: SignedMessage | None = None


class Status(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's reply to a query. Only the signed messages inside it are trustworthy."""

    state: Code
    codes: Annotated[tuple[Code, ...], Meta(max_length=64)]
    nodes: Annotated[tuple[NodeStatus, ...], Meta(max_length=MAX_NODES)]
    air_gap: AirGap | None = None
