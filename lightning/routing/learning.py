"""Decides what a failed HTLC means for the next attempt. Every failure that is not final rules something out.

That holds only for the payment that failed. Others merely try a failed edge last, so one payment cannot block another.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from lightning.gossip.graph import Edge, Graph
from lightning.gossip.verifying import edge_of, is_signed_by
from lightning.onion.codes import BAD_ONION, NODE, Code, code_name
from lightning.onion.failures import Failure, open_failure
from lightning.routing.routes import Route
from lightning.wire.codec import WireError
from lightning.wire.gossip import CHANNEL_UPDATE, ChannelUpdate
from lightning.wire.messages import decode_message

EdgeId = tuple[bytes, int]
"""An edge's source and short channel id."""


@dataclass(slots=True)
class Failed:
    """What the attempts of one payment have shown."""

    channels: set[bytes] = field(default_factory=set)
    """Our own channels to avoid."""
    nodes: set[bytes] = field(default_factory=set)
    too_much: dict[EdgeId, int] = field(default_factory=dict)
    """The least msat that an edge has failed to carry. It is 0 for an edge that carries nothing."""
    corrected: dict[EdgeId, Edge] = field(default_factory=dict)
    """Edges with the terms that their sources gave in a failure. Each gets one such chance."""
    suspects: Counter[bytes] = field(default_factory=Counter)
    """How many failed HTLCs each node has or may have handled. One that lies can blame ever new edges behind it."""
    paths: dict[EdgeId, int] = field(default_factory=dict)
    """The final expiry with which each blinded path has failed. A new block may have been the cause."""
    work: int = 0
    """What its latest searches have cost, in the units of `search.MAX_WORK`."""


class Lesson(NamedTuple):
    """`is_final` means that no other route can help. `text` is part of a line, and repeats no hop's words."""

    is_final: bool
    is_by_payee: bool
    text: str
    payee_height: int = 0


def learn(
    graph: Graph, failed: Failed, route: Route, secrets: Sequence[bytes], reason: bytes | None, now_s: int
) -> Lesson:
    """Note why an HTLC failed. `reason` is None after `update_fail_malformed_htlc`, and `now_s` a Unix time."""
    failure = None if reason is None else open_failure(secrets, reason)
    if route.is_blinded and _is_inside(route, failure, len(secrets) - 1):
        note_carried(graph, route, failure.hop if failure else 0, now_s)
        failed.paths[route.edges[-1].source, route.edges[-1].scid] = route.final_expiry
        return Lesson(False, False, "the payee's blinded path failed")
    if reason is None:
        failed.channels.add(route.channel_id)
        return Lesson(False, False, "the peer could not read the onion")
    if failure is None:
        _avoid_route(graph, failed, route, now_s)
        return Lesson(False, False, "a node on the route gave a reason that cannot be read")
    name = code_name(failure.code)
    note_carried(graph, route, failure.hop, now_s)
    if failure.hop == len(secrets) - 1:
        return Lesson(
            not _may_retry(failed, route, failure), True, f"the payee answered {name}", failure.height
        )
    edge = route.edges[failure.hop]
    failed.suspects.update(route.nodes[: failure.hop + 1])
    if failure.code & NODE and not failure.code & BAD_ONION:
        failed.nodes.add(edge.source)
        graph.doubt(edge, 0, now_s)
    elif failure.code == Code.TEMPORARY_CHANNEL_FAILURE:
        _limit(graph, failed, edge, route.amounts[failure.hop + 1], now_s)
    elif not _correct(failed, edge, failure):
        _limit(graph, failed, edge, 0, now_s)
    return Lesson(False, False, f"node {edge.source.hex()[:16]} answered {name}")


def note_carried(graph: Graph, route: Route, count: int, now_s: int) -> None:
    """Remember that the first `count` edges of a route have carried its HTLC."""
    for edge, msat in zip(route.real_edges[:count], route.amounts[1:], strict=False):
        graph.note_success(edge, msat, now_s)


def _is_inside(route: Route, failure: Failure | None, last_hop: int) -> bool:
    """Return True if only the blinded path is to blame, and the payee has not given a reason of its own."""
    first = len(route.real_edges)
    if failure is None:
        return not first
    if failure.code & BAD_ONION:  # if the first node calls the onion malformed, the hop before it answers
        return failure.hop >= first - (failure.code == Code.INVALID_ONION_BLINDING)
    return first <= failure.hop < last_hop


def _may_retry(failed: Failed, route: Route, failure: Failure) -> bool:
    """Return True if the payee blames the last hop, or gave up waiting for other parts."""
    if failure.code in {Code.FINAL_INCORRECT_CLTV_EXPIRY, Code.FINAL_INCORRECT_HTLC_AMOUNT} and route.edges:
        failed.too_much[route.edges[-1].source, route.edges[-1].scid] = 0
        failed.suspects.update(route.nodes[:-1])
        return True
    return failure.code == Code.MPP_TIMEOUT


def _avoid_route(graph: Graph, failed: Failed, route: Route, now_s: int) -> None:
    """Any hop may be to blame. Doubt all edges, but rule out only one, since the ends often have no alternative."""
    failed.suspects.update(route.nodes[:-1])
    for edge in route.real_edges:
        graph.doubt(edge, 0, now_s)
    if route.edges:
        middle = route.edges[len(route.edges) // 2]
        failed.too_much[middle.source, middle.scid] = 0
    else:
        failed.channels.add(route.channel_id)


def _limit(graph: Graph, failed: Failed, edge: Edge, msat: int, now_s: int) -> None:
    key = edge.source, edge.scid
    failed.too_much[key] = min(msat, failed.too_much.get(key, msat))
    graph.doubt(edge, msat, now_s)


def _correct(failed: Failed, edge: Edge, failure: Failure) -> bool:
    """Take new terms from a failure. Return False if it has none that are signed, or the edge has had its chance."""
    key, update = (edge.source, edge.scid), _signed_update(failure.update, edge.source)
    if key in failed.corrected:
        # Parts that were sent together fail together, and only the first of them brings the new terms.
        return _terms(failed.corrected[key]) != _terms(edge)
    if update is None:
        return False
    # It stays out of the graph, or a hop could give us a unique fee and recognise our later payments (BOLT 4).
    # The update of a hinted channel may name it by another id than the hint's alias.
    failed.corrected[key] = edge_of(update, edge.source, edge.target, edge.scid)
    return _terms(failed.corrected[key]) != _terms(edge)


def _terms(edge: Edge) -> tuple[int, ...]:
    return edge.base_msat, edge.ppm, edge.delta, edge.min_msat, edge.max_msat


def _signed_update(data: bytes, source: bytes) -> ChannelUpdate | None:
    """Parse an update, which some programs send with its type number and some without."""
    number = CHANNEL_UPDATE.to_bytes(2)
    for body in (data.removeprefix(number), data):
        try:
            update = decode_message(number + body)
        except WireError:
            continue
        if isinstance(update, ChannelUpdate) and is_signed_by(source, update):
            return update
    return None
