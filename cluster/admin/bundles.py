"""`assent offline export` and `import` at a running node: it has the line to the coordinators, and only carries."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from cluster.admin.facts import text_of
from cluster.admin.replies import BundleJobStatus
from cluster.errors import StateError, UsageError
from cluster.machine.step import Now, Step
from cluster.messages.codec import BadMessage, decode, encode
from cluster.messages.offline import BundleAsk
from cluster.node.node import Node

__all__ = ["BUNDLE_ACTS", "BundleJobStatus", "carry"]

BUNDLE_ACTS = ("roster", "bundle-ask", "bundle-told")


def carry(
    node: Node, request: Mapping[str, object], now: Now, entropy: bytes
) -> tuple[dict[str, object] | Struct, Step | None]:
    """Answer one of BUNDLE_ACTS; a ClusterError when it cannot be."""
    courier, step = node.courier, None
    if request.get("do") == "roster":
        return {"roster": encode(node.roster).hex()}, None
    if request.get("do") == "bundle-ask":
        try:
            step = node.carry(decode(bytes.fromhex(text_of(request, "ask")), BundleAsk), now, entropy)
        except (ValueError, BadMessage):
            raise UsageError("this asks for no bundle, and holds no answer") from None
    elif text_of(request, "errand") != courier.errand.hex():
        raise StateError("another export or import began at this device: give this one again")
    told = "" if courier.told is None else encode(courier.told).hex()
    return BundleJobStatus(courier.errand.hex(), told, courier.is_done), step
