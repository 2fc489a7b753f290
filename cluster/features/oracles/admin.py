"""Summarize a node's views of the chain through oracles, and their alarms, for the node's owner."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from cluster.admin.control.oracle_replies import OracleShown, OracleView
from cluster.admin.control.status_replies import Alarm
from cluster.features.oracles.signer.part import oracles_of
from cluster.features.oracles.signer.views import OracleStatus, ViewStatus
from cluster.protocol.machine.step import Now
from cluster.protocol.records.signer.oracles import ORACLE_CONFLICT
from cluster.signer.node.node import Node
from policy.judging import tags

__all__ = ["oracle_alarms", "oracle_views"]

STARTING_MS = 2 * 60_000
"""How long a missing answer is no fault. An oracle that misses the first query is asked again a minute later."""

_ADVICE = {
    tags.CHAIN_QUORUM: "start the silent oracles, or compare their heights; `assent status` shows both",
    tags.CHAIN_FRESH: "check this clock, and that the oracles, their chain backends and the coordinator run",
    tags.CHAIN_BEHIND: "this node may be cut off; compare the height in `assent status` with another source",
    tags.CHAIN_SLOW: "the oracles may be cut off; compare the height in `assent status` with another source",
}


def oracle_views(node: Node, now: Now) -> tuple[OracleView, ...]:
    """Return the view of each wallet whose profile names oracles."""
    oracles = oracles_of(node)
    views = () if oracles is None else oracles.status(now)
    return tuple(_view(node, view) for view in views)


def oracle_alarms(node: Node, now: Now) -> Iterator[Alarm]:
    """Yield an alarm for views that stay unusable, and one while a profile names an oracle that has lied."""
    name, oracles = node.roster.name_of(node.me), oracles_of(node)
    for tag in () if oracles is None else oracles.alarms():
        yield Alarm(tag, name, _ADVICE[tag])
    if any(oracle.has_conflict for view in oracle_views(node, now) for oracle in view.oracles):
        yield Alarm(
            ORACLE_CONFLICT, name, "run `assent evidence list`, and replace that oracle in the policy"
        )


def _view(node: Node, view: ViewStatus) -> OracleView:
    fault = view.fault
    return OracleView(
        wallet=node.keygen.wallets[view.wallet_id].charter.name,
        use="filters" if view.rule.by_filters else "statements",
        need=view.rule.need,
        own_backend=view.is_own_backend,
        height=view.height,
        fault="" if fault is None else fault.tag,
        why="" if fault is None else fault.text,
        do="" if fault is None else _ADVICE[fault.tag],
        fault_ms=0 if fault is None else view.fault_ms,
        is_starting=view.watched_ms < STARTING_MS,
        oracles=tuple(_oracle(status, view, node.chain.conflicts) for status in view.oracles),
    )


def _oracle(status: OracleStatus, view: ViewStatus, liars: Collection[bytes]) -> OracleShown:
    oracle, is_asked = status.oracle, not (view.is_own_backend and view.rule.by_filters)
    age_ms, height = (status.age_ms, status.height) if is_asked else (None, None)
    is_overdue = view.watched_ms >= STARTING_MS if age_ms is None else age_ms > oracle.max_age_ms
    return OracleShown(
        name=oracle.name,
        key=oracle.key.hex(),
        age_ms=age_ms,
        height=height,
        is_asked=is_asked,
        is_silent=is_asked and is_overdue,
        has_conflict=oracle.key in liars,
        backends=tuple(tag.hex() for tag in status.backends),
    )
