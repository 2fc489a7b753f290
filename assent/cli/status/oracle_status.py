"""The lines of `assent status` about UTXO oracles."""

from __future__ import annotations

from collections.abc import Iterator

from assent._device.oracles.words import age, last_answer
from assent.cli.status.status_rows import row, warning
from cluster.admin.control.oracle_replies import OracleView, OwnOracle
from cluster.admin.control.status_replies import CoordinatorStatus, NodeStatus
from cluster.errors import one_line

__all__ = ["coordinator_lines", "node_lines"]


def node_lines(status: NodeStatus) -> list[str]:
    """Format the node's own work as an oracle, and its views of the chain through oracles."""
    rows = list(_own_lines(status.oracle)) if status.oracle else []
    for view in status.oracle_views or ():
        rows += _view_lines(view)
    return rows


def coordinator_lines(status: CoordinatorStatus) -> list[str]:
    """Format the oracles to which a coordinator passes queries."""
    rows = [
        one_line(f"  node {node} offers oracle key {key}")
        for node, key in (status.oracles_offered or {}).items()
    ]
    for link in status.oracle_links or ():
        state = (
            "no answer since this start"
            if link.answered_ms is None
            else f"answered {age(link.answered_ms)} ago"
        )
        trouble = f", UNREACHABLE: {link.trouble}" if link.trouble else ""
        rows.append(row(f"  standalone oracle at {link.address}: {state}{trouble}", is_warning=trouble))
    return rows


def _own_lines(oracle: OwnOracle) -> Iterator[str]:
    yield f"  this node is an oracle, with key {oracle.key}"
    if oracle.silent:
        yield warning(f"    SILENT: {oracle.silent}")
    elif oracle.attests:
        yield one_line(f"    it signs coin statements, but attests no blocks: {oracle.attests}")
    else:
        height = "" if oracle.height is None else f" {oracle.first or 0:_} to {oracle.height:_}"
        yield f"    it signs coin statements and attests blocks{height}"


def _view_lines(view: OracleView) -> Iterator[str]:
    source = f"{view.use} of {view.need} of {len(view.oracles)} oracles"
    if view.own_backend:
        source = f"this node's own backend, or else by {source}"
    is_stale = view.fault and not view.is_starting
    yield row(
        f"  the chain for wallet {view.wallet}, by {source}: {_state(view)}",
        view.do if is_stale else "",
        is_alarm=is_stale,
    )
    for oracle in view.oracles:
        marks = ["SILENT"] * oracle.is_silent + ["CONFLICT"] * oracle.has_conflict
        text = f"    oracle {oracle.name}: {', '.join([last_answer(oracle), *marks])}"
        do = "run `assent evidence list`, and replace it" if oracle.has_conflict else ""
        yield row(text, do, is_alarm=oracle.has_conflict, is_warning=oracle.is_silent)


def _state(view: OracleView) -> str:
    if not view.fault:
        return "fresh" if view.height is None else f"fresh, block {view.height:_}"
    state = "waiting" if view.is_starting else "NOT FRESH"
    return f"{state} for {age(view.fault_ms)} ({view.fault}): {view.why}"
