"""`assent status`: show the state of a running node or coordinator, or of the cluster as a client sees it."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import click
from msgspec import to_builtins

from assent._client.members.news import member_news, members_if_known, release_news
from assent._client.status.node_alarms import plain_alarms, what_happened
from assent._device.directory.locating import find_lone_oracle
from assent._device.processes.processes import ServiceState, is_service_running
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.output import Output
from assent.cli.status.status_rows import HIDDEN, Row, alarm, head_lines, row, warning
from assent.events import Level
from assent.node import Coordinator, Node
from cluster.admin.control.status_replies import Alarm, CoordinatorStatus, NodeStatus, NodeWallet, StoreShown
from cluster.admin.facts import is_drill_due
from cluster.errors import ClusterError, ConfigError, one_line
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.clock import system_clock
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config
from cluster.protocol.machine.clock_skew import format_skew
from cluster.protocol.messages.states import ChangeState, Stage, StoreState

if TYPE_CHECKING:
    from assent._client.status.cluster_status import ClusterStatus, NodeReport
    from assent._device.monitoring.client_store import ClientStore
    from cluster.admin.control.pending import ChangeShown, PayeeProposed

__all__ = ["status"]

_ALARMING_NEWS = ("roster-split", "resharing-stuck")
_NO_PROCESS = "an approver runs no process; `assent ui` shows the devices and any freeze"
_PUSH_STEP = "switch its notifications off and on again, or see `assent pages on-a-phone`"


@click.command()
@common
@passphrase_options
def status(call: Call) -> None:
    """Show the state of this device: its wallets, policy, peers, alarms and wallet service.

    A node or coordinator must be running. On a client, the command asks the coordinators and needs the passphrase.
    Who writes to a client's state store, and whether that is up to date, is shown without it.

    \b
    Examples:
      assent status
      assent status --json
    """
    if (oracle := find_lone_oracle(call.datadir, call.network)) is not None:
        from assent.cli.device.oracle import print_status

        print_status(call, oracle)
        return
    datadir = call.locate()
    if exists(datadir.joining_file):
        from assent.cli.joining.status import awaited

        pairing = awaited(datadir)
        if pairing is not None and not process_at(datadir.control_socket):
            call.output.give(*pairing)
            return
    match read_config(datadir).role:
        case "client" | "viewer":
            _print_client(call, datadir)
        case "person":
            raise ConfigError(_NO_PROCESS, code="wrong-role")
        case "coordinator":
            coordinator = Coordinator(datadir).status()
            _print(call.output, datadir, to_builtins(coordinator), _coordinator_lines(coordinator))
        case _:
            node = Node(datadir).status()
            routed, rows = _routed_beside(datadir)
            payees = Node(datadir).payees()
            proposals = [payee for payee in payees if payee.state != "upgraded"]
            upgraded = _upgraded(payees, Node(datadir).upgraded_changes())
            facts = to_builtins(node) | routed | {"proposals": proposals}
            facts |= {"upgraded": upgraded} if upgraded else {}
            if node.state_store is not None:
                server, server_rows = _store_server(datadir, is_failing=bool(node.state_store.trouble))
                facts["state_store"] |= server
                rows += server_rows
            _print_with_service(call.output, datadir, facts, [*_lines(node, proposals, len(upgraded)), *rows])


def _upgraded(payees: list[PayeeProposed], changes: list[ChangeShown]) -> list[ChangeShown | PayeeProposed]:
    if not payees and not changes:
        return []
    from assent._device.inbox.at_node import to_propose_again  # imported late: most nodes have neither

    return to_propose_again(payees, changes)


def _print_client(call: Call, datadir: DataDir) -> None:
    """Print a client's status. The store's part depends on neither the passphrase nor a coordinator."""
    if (store := _client_store(datadir)) is None:
        _print_cluster(call, datadir)
    elif store.role == "writer" and (not call.passphrase.asks or sys.stdin.isatty()):
        try:
            _print_cluster(call, datadir)
        except ClusterError:
            for line in (store.describe(), *store.unsettled):
                call.output.talk(line)
            raise
    else:
        name = read_config(datadir).name
        facts: dict[str, object] = {"role": "client", "name": name, "network": datadir.network}
        _print_with_service(call.output, datadir, facts, [f"client {name} on {datadir.network}"])


def _client_store(client: DataDir) -> ClientStore | None:
    from assent._client.keeping import uses_store

    if not uses_store(client):
        return None
    from assent._device.monitoring.readings import client_store_of

    return client_store_of(client)


def _store_server(datadir: DataDir, *, is_failing: bool) -> tuple[dict[str, object], list[str]]:
    """Return the JSON fields and lines about a store in PostgreSQL. One that is failing is not waited for."""
    from assent._device.stores.server_checks import server_of

    if (server := server_of(datadir, asks=not is_failing)) is None:
        return {}, []
    warnings = (warning(f"  {problem.text}; {problem.do}") for problem in server.problems())
    return {"server": to_builtins(server)}, [f"  {server.describe()}", *warnings]


def _print_cluster(call: Call, datadir: DataDir) -> None:
    from assent._client.coordinator import require_coordinator
    from assent._client.status.cluster_status import cluster_status
    from assent.cli.common.client import as_client

    with as_client(call, pays=True, reads=True, before_unlock=require_coordinator) as client:
        cluster, clock_warning = cluster_status(client, with_channels=True)
    _print_with_service(call.output, datadir, to_builtins(cluster), _client_lines(cluster, clock_warning))


def _routed_beside(datadir: DataDir) -> tuple[dict[str, object], list[str]]:
    """Return the JSON fields and lines about oracles and the app, if a coordinator runs on this device."""
    beside = datadir.beside("coordinator")
    if not process_at(beside.control_socket):
        return {}, []
    try:
        facts = Coordinator(beside).status()
    except ClusterError:  # the node's `link` line shows that its coordinator fails
        return {}, []
    fields = {
        "oracles_offered": facts.oracles_offered,
        "oracle_links": facts.oracle_links,
        "app_failure": facts.door and facts.door.app_failure,
    }
    rows = [*_routed_lines(facts), *_app_failure_lines(facts)]
    return {name: to_builtins(value) for name, value in fields.items() if value}, rows


def _app_failure_lines(facts: CoordinatorStatus) -> list[str]:
    if facts.door is None or not facts.door.app_failure:
        return []
    return [alarm(f"  the Android app CANNOT CONNECT: {facts.door.app_failure}", "see `assent doctor`")]


def _routed_lines(facts: CoordinatorStatus) -> list[str]:
    if not facts.oracles_offered and not facts.oracle_links:
        return []
    from assent.cli.status.oracle_status import coordinator_lines

    return coordinator_lines(facts)


def _print_with_service(output: Output, datadir: DataDir, facts: dict[str, object], rows: list[str]) -> None:
    """Print a status with the state of the wallet service, which is null in JSON if the device has no client."""
    is_running, is_viewer = is_service_running(datadir), read_config(datadir).role == "viewer"
    service: list[str] = []
    held = []
    if is_running is not None:
        from assent._client.hold.notices import held_wallets

        client = datadir if read_config(datadir).is_client_or_viewer else datadir.beside("client")
        store = _client_store(client)
        is_standby = store is not None and store.role != "writer"
        state = ServiceState(is_running, is_viewer, is_standby)
        service.append(row(f"  {state.describe()}", is_warning=not (is_running or is_viewer or is_standby)))
        if store is not None:
            server, server_rows = _store_server(client, is_failing=store.is_failing)
            facts = {**facts, "client_store": to_builtins(store) | server}
            needs_owner = store.is_replaced or store.role == "behind"
            has_failed = store.role == "writer" and store.is_failing
            do = "see `assent doctor`" if has_failed or store.role == "behind" else ""
            service.append(row(f"  {store.describe()}", do, is_alarm=has_failed, is_warning=needs_owner))
            service += server_rows
            service += (warning(f"  {line}") for line in store.unsettled)
        held = [] if is_standby else held_wallets(client)
    service += (warning(f"  {wallet.describe()}; {wallet.advice}") for wallet in held)
    _print(output, datadir, {**facts, "service_running": is_running, "held": held}, [*rows, *service])


def _print(output: Output, datadir: DataDir, facts: dict[str, object], rows: list[str]) -> None:
    """Print a status with what is unsettled about the members. `roster` is null in JSON if that is not known."""
    shown = members_if_known(datadir)
    news = (
        row(f"  {it.text}", it.do, is_alarm=it.code in _ALARMING_NEWS, is_warning=True)
        for it in member_news(shown)
    )
    lines = (output.styled(output.amounts(line), _level(line)) for line in (*rows, *news))
    output.give({**facts, "roster": shown}, "\n".join(lines))


def _level(line: str) -> Level:
    return line.level if isinstance(line, Row) else Level.INFO


def _client_lines(cluster: ClusterStatus, clock_warning: str) -> list[str]:
    rows = [f"{cluster.role} {cluster.name} on {cluster.network}"]
    rows += [warning(f"  {clock_warning}")] if clock_warning else []
    rows += [
        f"  coordinator {entry.name} at {entry.endpoint}: {entry.link}" for entry in cluster.coordinators
    ]
    rows += [_node_line(node) for node in cluster.nodes]
    rows += [warning(f"  {news}") for news in release_news(cluster.other_releases)]
    for wallet in cluster.wallets:
        rows.append(f"  wallet {wallet.name}: {wallet.stage}")
        rows += _drill_lines(wallet.name, wallet.drill_passed_ms) if wallet.drill_due else []
        for health in (health for health in cluster.channels if health.wallet == wallet.name):
            from assent.cli.status.member_status import health_lines

            rows += health_lines(health)
    if cluster.wallets_to_take:
        rows.append(
            f"  wallets of the cluster that are not here: {cluster.wallets_to_take} (assent wallet take)"
        )
    return rows


def _node_line(node: NodeReport) -> str:
    parts, off_ms = [node.reach], node.clock_off_ms
    if off_ms:
        # A coordinator that withholds newer heartbeats would look the same as a slow clock.
        parts.append(
            f"its clock is {format_skew(off_ms)}: set it there; if it is right, it is HIDDEN from us"
        )
    elif node.heartbeat_s is not None:
        parts.append(f"signed heartbeat {node.heartbeat_s} s ago")
    parts += [f"FROZEN: {name}" for name in node.frozen_names or ()]
    if node.hidden and not off_ms and node.reach != "version-mismatch":
        alternative = "" if node.records is not None else ", or the coordinator has just started"
        parts.append(HIDDEN + alternative)
    needs_owner = node.hidden or off_ms or node.reach == "version-mismatch"
    code = "peer-frozen" if node.frozen_names else "peer-hidden" if node.hidden and not off_ms else ""
    do = code and Alarm.of(code, node.name).do
    return row(
        f"  node {node.name}: {', '.join(parts)}",
        do,
        is_alarm=node.frozen_names,
        is_warning=needs_owner,
    )


def _coordinator_lines(facts: CoordinatorStatus) -> list[str]:
    rows = _head_lines(facts)
    if facts.traffic:
        rows.append("  messages: " + ", ".join(f"{count} {what}" for what, count in facts.traffic.items()))
    if facts.door is not None:
        rows.append(
            f"  gateway for phones at {facts.door.where}: {', '.join(facts.door.phones) or 'none here'}"
        )
        if facts.door.app:
            rows.append(f"  address for the Android app: {facts.door.app}")
        rows += _app_failure_lines(facts)
        for name, why in facts.door.push_failures.items():
            rows.append(alarm(f"  push to {name} FAILED: {why}", _PUSH_STEP))
    rows += [f"  node {node.name}: {node.reach}" for node in facts.nodes]
    rows += [f"  wallet {wallet.name}: {wallet.stage}" for wallet in facts.wallets]
    for health in (health for health in facts.channels or () if health.findings):
        from assent.cli.status.member_status import health_lines

        rows += [f"  channels of wallet {health.wallet}:", *health_lines(health)]
    return rows + _routed_lines(facts) + _message_lines(facts)


def _channel_lines(facts: NodeStatus, wallet: str) -> list[str]:
    if not facts.channels:
        return []
    from assent.cli.status.member_status import channel_lines

    return [line for member in facts.channels if member.wallet == wallet for line in channel_lines(member)]


def _lines(facts: NodeStatus, proposals: Sequence[PayeeProposed] = (), upgraded: int = 0) -> list[str]:
    rows, store = _head_lines(facts), facts.state_store
    rows += [] if store is None else [_store_line(store)]
    rows += _chain_lines(facts)
    if facts.oracle or facts.oracle_views:
        from assent.cli.status.oracle_status import node_lines

        rows += node_lines(facts)
    rows += [f"  link {name}: {state}" for name, state in facts.links.items()]
    for wallet in facts.wallets:
        rows.append(f"  wallet {wallet.name}: {wallet.stage}")
        rows += _drill_lines(wallet.name, wallet.drill_passed_ms) if wallet.stage == Stage.COMPLETE else []
        rows += _channel_lines(facts, wallet.name)
        rows += [alarm(f"    FROZEN: {wallet.frozen}", _thawing(wallet))] if wallet.frozen else []
        everywhere = wallet.frozen_everywhere
        if everywhere is not None and everywhere.not_heard_of:
            rows.append(
                f"    asked others to freeze it; no answer yet from {', '.join(everywhere.not_heard_of)}"
            )
    for policy in facts.policies:
        scope = f", wallet {policy.wallet}" if policy.wallet else ""
        rows.append(f"  policy {policy.digest[:16]} in force, version {policy.version}{scope}")
    if not facts.policies:
        rows.append(alarm("  NO POLICY in force: everything is refused", "run `assent policy set FILE`"))
    rows.append(row(f"  waiting for you: {facts.pending} (assent pending)", is_warning=facts.pending))
    open_changes = sum(
        change.state in {ChangeState.PENDING, ChangeState.CONSENTED} for change in facts.policy_changes
    )
    rows += [f"  looser policies that wait: {open_changes} (assent policy changes)"] if open_changes else []
    rows += [
        warning(
            f"  you cancelled the looser policy {change.id[:16]}, but {one_line(change.node)} has not confirmed that"
        )
        for change in facts.policy_changes
        if change.state == ChangeState.CANCELLED and change.is_announced
    ]
    rows += map(_proposal_line, proposals)
    if upgraded:
        rows.append(warning(f"  ended by the upgrade, and not proposed again: {upgraded} (assent pending)"))
    rows += [warning(f"  {facts.clocks_say}")] if facts.clocks_say else []
    rows += [f"  {name}: {one_line(str(section))}" for name, section in (facts.features or {}).items()]
    if facts.missing_code:
        rows.append(alarm(f"  RESTART NEEDED: {facts.missing_code}", "run `assent stop` and `assent run`"))
    for raised in plain_alarms(facts.heads.alarms):
        if not raised.code.startswith(("rollback", "peer-", "chain-")):  # those have lines of their own
            rows.append(alarm(f"  ALARM: {what_happened(raised)}", raised.do))
    rows += head_lines(facts.heads, facts.clock_off_ms, facts.wrong_clocks)
    if facts.behind:
        names = ", ".join(facts.behind)
        rows.append(
            warning(f"  behind: signs only what you approve, until {names} has told it what it missed")
        )
    if facts.clock_in_doubt and not facts.clock_off_ms:
        rows.append(warning("  the clock is in doubt: no budget is given back before `assent clock confirm`"))
    return rows + _message_lines(facts)


def _thawing(wallet: NodeWallet) -> str:
    if wallet.frozen_by_owner or wallet.frozen_by_rule:
        return f"once the danger is over, run `assent thaw --wallet {wallet.name}`"
    return "that ends by itself; if coins are in danger, see `assent pages rescue-everything`"


def _proposal_line(proposal: PayeeProposed) -> str:
    from assent.cli.entry_rows import lacking_at
    from cluster.admin.policy.payee_views import title_of

    name = f" ({one_line(proposal.name)})" if proposal.name else ""
    return warning(f"  {title_of(proposal)}{name}: {'; '.join(lacking_at(proposal))} (assent pending)")


def _head_lines(facts: NodeStatus | CoordinatorStatus) -> list[str]:
    return [
        f"{facts.role} {facts.name} on {facts.network}",
        f"  records: {facts.records}, head {facts.record_head[:16]}",
    ]


def _message_lines(facts: NodeStatus | CoordinatorStatus) -> list[str]:
    """Return status lines with the number of signing requests, and of bad messages from each peer.

    Bad messages are counted in two groups. Invalid messages prove that the sender is faulty. Dropped messages
    may only be due to a bad network.
    """
    counts = ", ".join(f"{count} {state}" for state, count in facts.requests.items() if count)
    rows = [f"  requests: {counts}"] if counts else []
    rows += [
        f"  complaint about {complaint.about}: {complaint.code} ({complaint.count} times)"
        for complaint in facts.complaints
    ]
    return rows + [
        f"  dropped of {complaint.about}, as may happen: {complaint.code} ({complaint.count} times)"
        for complaint in facts.dropped
    ]


def _chain_lines(facts: NodeStatus) -> list[str]:
    """Format the state of the node's own chain backend, if it has one."""
    chain, trouble = facts.chain, facts.chain_trouble
    rows = [] if chain is None or chain.fault else [f"  the chain: block {chain.height:_}, by {chain.where}"]
    do = Alarm.of("chain-away", facts.name).do
    rows += [alarm(f"  the chain: NOT BELIEVED ({chain.fault})", do)] if chain and chain.fault else []
    return rows + ([alarm(f"  the chain: CANNOT BE ASKED: {trouble}", do)] if trouble else [])


def _store_line(store: StoreShown) -> str:
    lead = f"  state store {store.where}:"
    if store.finding is not None:
        return alarm(f"{lead} NOT FOLLOWED: {store.finding.text}", "`assent store check` shows more")
    lag = f"{store.behind} records behind" if store.behind else "holds everything"
    if store.trouble:
        return warning(f"{lead} UNREACHABLE, {lag}: {store.trouble}")
    return f"{lead} {'is being looked at' if store.state == StoreState.LOOKING else lag}"


def _drill_lines(wallet: str, passed_ms: int | None) -> list[str]:
    if not is_drill_due(passed_ms, system_clock().wall_ms):
        return []
    last = "the present shares have not been tested yet"
    if passed_ms is not None:
        last = f"the last one was on {datetime.fromtimestamp(passed_ms / 1000, UTC):%Y-%m-%d}"
    advice = f"run `assent drill --wallet {wallet}` on a client, which moves no coins"
    return [warning(f"    a drill is due: {last}; {advice}")]
