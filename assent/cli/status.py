"""`assent status`: how a running node or coordinator stands, or what a client hears of the cluster."""

from __future__ import annotations

import os
from datetime import UTC, datetime

import click
from msgspec import Struct

from assent._device.joining.awaited import awaited
from assent.cli.asking import ask
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from assent.cli.quarantine import head_lines
from cluster.admin.facts import is_drill_due
from cluster.admin.replies import CoordinatorStatus, NodeStatus, StoreShown
from cluster.devices.client_views import NodeView
from cluster.errors import PeerError
from cluster.machine.clocks_apart import apart_words
from cluster.messages.states import ChangeState, Stage, StoreState
from cluster.peers.heartbeats import HIDDEN_AFTER_MS
from cluster.process.config import read_config
from cluster.process.control_socket import process_at
from cluster.process.device_connection import now
from cluster.requests.approvals import CLOCK_SKEW_MS

__all__ = ["status"]

ANSWER_S = 10.0

WALLETS_S = 2.0
"""How long to wait for a word on which wallets there are."""


@click.command()
@common
@passphrase_options
def status(call: Call) -> None:
    """Show how things stand: of this node or coordinator (running), or of the cluster (client)."""
    datadir = call.locate()
    joins = awaited(datadir)
    if joins is not None and not process_at(datadir.control_socket):
        call.output.give(*joins)
        return
    match read_config(datadir).role:
        case "client":
            _cluster(call)
        case "coordinator":
            coordinator = ask(datadir, {"do": "status"}, CoordinatorStatus)
            call.output.give(coordinator, "\n".join(_coordinator_lines(coordinator)))
        case _:
            node = ask(datadir, {"do": "status"}, NodeStatus)
            call.output.give(node, "\n".join(_lines(node)))


def _cluster(call: Call) -> None:
    with as_client(call, pays=True) as client, client.line() as line:
        view = line.client.cluster
        if not line.wait(lambda: bool(view.nodes), ANSWER_S):
            raise PeerError(line.silence)
        search, step = line.client.look_for_wallets(now(), os.urandom(32))
        line.send(step)
        line.wait(lambda: search.answered, WALLETS_S)
        to_take = len(search.listed - client.book.by_id.keys())
        roster, clocks = client.party.need_roster(), line.client.clocks_apart(now())
        right_ms = now().wall_ms - clocks.own_ms
        nodes = [
            _node_heard(roster.name_of(node), seen, right_ms)
            for node, seen in view.nodes.items()
            if roster.node(node) is not None
        ]
        book = client.book
        coordinators = [
            {"name": one.name, "endpoint": one.endpoint, "link": one.state} for one in line.coordinators()
        ]
        facts: dict[str, object] = {
            "role": "client",
            "name": client.party.config.name,
            "network": roster.network,
            "coordinator": line.where,
            "coordinators": coordinators,
            "nodes": nodes,
            "wallets": [
                {
                    "name": name,
                    "stage": found.stage,
                    "drill_passed_ms": found.drilled_ms,
                    "drill_due": is_drill_due(found.drilled_ms, now().wall_ms),
                }
                for name, found in book.wallets.items()
            ],
            "wallets_to_take": to_take,
        }
        facts["clock_off_ms"] = clocks.own_ms
        rows = [f"client {client.party.config.name} on {roster.network}"]
        rows += [f"  {clocks}"] if clocks.own_ms else []
        rows += [f"  coordinator {one['name']} at {one['endpoint']}: {one['link']}" for one in coordinators]
        rows += [_node_line(node) for node in nodes]
        for name, found in book.wallets.items():
            rows += [f"  wallet {name}: {found.stage}", *_drill_lines(found.drilled_ms)]
        rows += (
            [f"  wallets of the cluster that are not here: {to_take} (assent wallet take)"] if to_take else []
        )
    call.output.give(facts, "\n".join(rows))


class _NodeHeard(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A node as a client hears of it; what its heartbeat says is left out where there was none."""

    name: str
    reach: str
    clock_off_ms: int | None = None
    heartbeat_s: int | None
    hidden: bool
    records: int | None = None
    policies: dict[str, str] | None = None
    frozen: list[str] | None = None


def _node_heard(name: str, seen: NodeView, wall_ms: int) -> _NodeHeard:
    """What a node's own heartbeat says; too old, and somebody hides the newer ones or it is off."""
    if seen.beat is None:
        return _NodeHeard(name=name, reach=seen.reach, heartbeat_s=None, hidden=True)
    age_ms = wall_ms - seen.beat.clock_ms
    return _NodeHeard(
        name=name,
        reach=seen.reach,
        clock_off_ms=seen.clock_off_ms(wall_ms),
        heartbeat_s=max(0, age_ms // 1000),
        hidden=age_ms > HIDDEN_AFTER_MS + CLOCK_SKEW_MS,
        records=seen.beat.chain_height,
        policies={one.wallet_id.hex(): one.policy_digest.hex() for one in seen.beat.wallets},
        frozen=[one.wallet_id.hex() for one in seen.beat.wallets if one.frozen],
    )


def _node_line(node: _NodeHeard) -> str:
    parts, off_ms = [node.reach], node.clock_off_ms
    if off_ms:
        # Anyone who keeps its newer words from us could have it look so, too.
        parts.append(
            f"its clock is {apart_words(off_ms)}: set it there; if it is right, it is HIDDEN from us"
        )
    elif node.heartbeat_s is not None:
        parts.append(f"signed heartbeat {node.heartbeat_s} s ago")
    parts += ["FROZEN"] if node.frozen else []
    if node.hidden and not off_ms:
        new = "" if node.records is not None else ", or the coordinator has just started"
        parts.append(f"HIDDEN: off, cut off, or kept from us by the coordinator{new}")
    return f"  node {node.name}: {', '.join(parts)}"


def _coordinator_lines(facts: CoordinatorStatus) -> list[str]:
    rows = _head_lines(facts)
    if facts.traffic:
        rows.append("  letters: " + ", ".join(f"{count} {what}" for what, count in facts.traffic.items()))
    if facts.door is not None:
        rows.append(f"  door for phones at {facts.door.where}: {', '.join(facts.door.phones) or 'none here'}")
        rows += [f"  push to {name} FAILED: {why}" for name, why in facts.door.push_failures.items()]
    rows += [f"  node {node.name}: {node.reach}" for node in facts.nodes]
    rows += [f"  wallet {wallet.name}: {wallet.stage}" for wallet in facts.wallets]
    return rows + _message_lines(facts)


def _lines(facts: NodeStatus) -> list[str]:
    rows, store = _head_lines(facts), facts.state_store
    rows += [] if store is None else [f"  state store {store.where}: {_store_state(store)}"]
    rows += _chain_lines(facts)
    rows += [f"  link {name}: {state}" for name, state in facts.links.items()]
    for wallet in facts.wallets:
        rows.append(f"  wallet {wallet.name}: {wallet.stage}")
        rows += _drill_lines(wallet.drill_passed_ms) if wallet.stage == Stage.COMPLETE else []
        rows += [f"    FROZEN: {wallet.frozen}"] if wallet.frozen else []
        everywhere = wallet.frozen_everywhere
        if everywhere is not None and everywhere.not_heard_of:
            rows.append(f"    frozen everywhere, but no answer of {', '.join(everywhere.not_heard_of)}")
    for one in facts.policies:
        whose = f", wallet {one.wallet}" if one.wallet else ""
        rows.append(f"  policy {one.digest[:16]} in force, version {one.version}{whose}")
    if not facts.policies:
        rows.append("  NO POLICY in force: everything is refused (assent policy set FILE)")
    rows.append(f"  waiting for you: {facts.pending} (assent pending)")
    open_ = sum(
        change.state in {ChangeState.PENDING, ChangeState.CONSENTED} for change in facts.policy_changes
    )
    rows += [f"  looser policies that wait: {open_} (assent policy changes)"] if open_ else []
    rows += [f"  {facts.clocks_say}"] if facts.clocks_say else []
    rows += head_lines(facts.heads, facts.clock_off_ms, facts.wrong_clocks)
    if facts.clock_in_doubt and not facts.clock_off_ms:
        rows.append("  the clock is in doubt: no budget is given back before `assent clock confirm`")
    return rows + _message_lines(facts)


def _head_lines(facts: NodeStatus | CoordinatorStatus) -> list[str]:
    return [
        f"{facts.role} {facts.name} on {facts.network}",
        f"  records: {facts.records}, head {facts.record_head[:16]}",
    ]


def _message_lines(facts: NodeStatus | CoordinatorStatus) -> list[str]:
    """Requests, and bad letters: those that accuse somebody, and those that a bad network may cause."""
    counts = ", ".join(f"{count} {state}" for state, count in facts.requests.items() if count)
    rows = [f"  requests: {counts}"] if counts else []
    rows += [f"  complaint about {one.about}: {one.code} ({one.count} times)" for one in facts.complaints]
    return rows + [
        f"  dropped of {one.about}, as may happen: {one.code} ({one.count} times)" for one in facts.dropped
    ]


def _chain_lines(facts: NodeStatus) -> list[str]:
    """What this node's own source says of the chain, where it has one."""
    known, trouble = facts.chain, facts.chain_trouble
    rows = [] if known is None or known.fault else [f"  the chain: block {known.height:_}, by {known.where}"]
    rows += [f"  the chain: NOT BELIEVED ({known.fault})"] if known is not None and known.fault else []
    return rows + ([f"  the chain: CANNOT BE ASKED: {trouble}"] if trouble else [])


def _store_state(store: StoreShown) -> str:
    """How the state store stands, in a few words."""
    finding = store.finding
    if finding is not None:
        return f"NOT FOLLOWED: {finding.text}"
    lag = f"{store.behind} records behind" if store.behind else "holds everything"
    if store.trouble:
        return f"UNREACHABLE, {lag}: {store.trouble}"
    return "is being looked at" if store.state == StoreState.LOOKING else lag


def _drill_lines(passed_ms: int | None) -> list[str]:
    if not is_drill_due(passed_ms, now().wall_ms):
        return []
    last = "no share was ever shown to sign"
    if passed_ms is not None:
        last = f"the last one was on {datetime.fromtimestamp(passed_ms / 1000, UTC):%Y-%m-%d}"
    return [f"    a drill is due: {last} (assent drill at a client)"]
