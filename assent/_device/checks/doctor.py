"""Check a device for problems that could lose funds or delay payments, and say how to fix each."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from assent._client.backend.advice import uses_private_chain
from assent._client.backend.sync_progress import SyncProgress
from assent._client.backups.copies import (
    has_complete_copy_outside,
    has_copy_outside,
    has_policies_outside,
    has_shares_outside,
    may_lack_channels,
    no_copy_warning,
    old_shares_warning,
)
from assent._client.client_device import is_receiver
from assent._client.datadir.held_programs import HoldReason
from assent._client.datadir.records import wallets_of_client
from assent._client.hold.notices import held_wallets
from assent._client.keeping import may_drive
from assent._client.members.news import member_news, members_if_known, release_news
from assent._client.settings.service_config import read_service_config, service_file
from assent._client.status.node_alarms import is_often_brief, plain_alarms, what_happened
from assent._device.channels.checks import (
    channel_problems,
    client_problems,
    host_problems,
    loop_problems,
    renewal_problems,
)
from assent._device.checks import losses
from assent._device.checks.anchor_checks import anchor_problems
from assent._device.checks.checklist import Check, open_checks
from assent._device.checks.leaf_checks import leaf_problems
from assent._device.checks.policy_checks import copy_problems, rescue_problems
from assent._device.monitoring.readings import releases_at_service, stopped_parts
from assent._device.notifications.checks import notifier_problems
from assent._device.phone.app_failure import OPEN_THE_PORT, app_failure
from assent._device.policies.checks import policy_problems
from assent._device.policies.profile_files import wall_ms
from assent._device.policies.upgrade import report_upgrade
from assent._device.policies.vacancies import vacancies_in
from assent._device.problems import Problem, ProblemCode, Reminder
from assent._device.processes.processes import ServiceState, is_service_running
from assent._device.settings.service_settings import (
    PUBLIC_STOPPED,
    RESTART_ADVICE,
    START_ADVICE,
    is_public_stopped,
    needs_restart,
    settings_fault,
)
from assent._device.stores.client_store_checks import client_store_problems
from assent._device.stores.server_checks import server_problems
from assent.events import Progress
from assent.node import Node
from chain.source import ChainFault
from cluster.admin.control.status_replies import Heads, NodeStatus
from cluster.errors import ClusterError, ConfigError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.connector import LinkState
from cluster.io.walletdb.backends import connect_backends
from cluster.process.control_socket import process_at
from cluster.process.party import opened
from cluster.process.settings.config import Config, read_config
from cluster.protocol.members.copies import newest_roster, open_backup
from cluster.protocol.messages.states import UNPROVEN, Stage
from cluster.protocol.wallets.backup_channels import channels_in, rules_in
from policy.linting.losses import single_losses

__all__ = ["Problem", "ProblemCode", "alarm_problems", "find_problems", "lacks_wallet"]

CONNECT_S = 5.0
"""Seconds to wait for a freshly started node to connect to its coordinators."""

_LOOPBACK = ("tcp://127.", "tcp://localhost:", "tcp://[::1]:")

_CHECKLIST_CODES = {
    Check.DRILL: ProblemCode.NO_DRILL,
    Check.RECEIVE: ProblemCode.NO_DEPOSIT,
    Check.SEND: ProblemCode.NO_PAYMENT,
}


def find_problems(datadir: DataDir, progress: Progress) -> list[Problem]:
    """Return the problems of the node or client in `datadir`. For a node, also check the client on its device.

    `progress` receives the chain backend's sync progress and warnings. Raises ConfigError if the data directory
    belongs to another role.
    """
    config = read_config(datadir)
    if config.role not in {"node", "client", "viewer"}:
        raise ConfigError(
            f"{datadir.path}: this is a {config.role}'s data directory; run this command on a node or a client",
            code="wrong-role",
        )
    if is_receiver(datadir):
        return _receiver_problems(datadir, config, progress)
    problems: list[Problem] = []
    if config.role == "node":
        problems += anchor_problems(Node(datadir), config)
        problems += _check_node(Node(datadir), config, progress)
        report_upgrade(Node(datadir), progress)
        problems += _check_losses(Node(datadir), progress)
        problems += copy_problems(Node(datadir))
    elif config.role == "client" and may_drive(datadir):
        problems += client_problems(datadir)
    problems += [problem for problem in host_problems(datadir) if problem not in problems]
    if failure := app_failure(datadir.beside("coordinator")):
        text = f"the Android app cannot connect, because {failure}"
        problems.append(Problem(ProblemCode.APP_NOT_LISTENING, text, OPEN_THE_PORT))
    client = datadir if config.is_client_or_viewer else datadir.beside("client")
    problems += renewal_problems(client)
    if may_drive(client):  # a standby's log is old
        problems += [problem for problem in dict.fromkeys(loop_problems(client)) if problem not in problems]
        problems += _check_hold(client)
        problems += leaf_problems(client, progress)
    problems += client_store_problems(client, progress)
    for party in dict.fromkeys((datadir, client)):
        problems += server_problems(party, progress)
    problems += _check_service_settings(client)
    problems += notifier_problems(datadir)
    problems += _check_service(datadir, client, progress)
    problems += _check_backend(datadir, progress)
    problems += _check_members(datadir, config)
    client = datadir.beside("client")
    if exists(client.config_file):
        client.open()
        problems += _check_backend(client, progress)
    problems += (Problem(_CHECKLIST_CODES[step], text, fix) for step, text, fix in open_checks(datadir))
    return problems


def _receiver_problems(datadir: DataDir, config: Config, progress: Progress) -> list[Problem]:
    """Return the problems of a receiver, which has no payments and needs no chain backend."""
    return [
        *client_problems(datadir),
        *_check_service_settings(datadir),
        *_check_service(datadir, datadir, progress),
        *_check_members(datadir, config),
    ]


def lacks_wallet(datadir: DataDir) -> bool:
    """Return True for a client or viewer whose records can be read and hold no finished wallet."""
    if not read_config(datadir).is_client_or_viewer:
        return False
    try:
        with opened(datadir, "client") as party:
            return not wallets_of_client(party).wallets
    except ClusterError:
        return False


def _check_members(datadir: DataDir, config: Config) -> Iterator[Problem]:
    """Yield what is unsettled about the members. A client knows only the acknowledgements that it last fetched."""
    for code, text, do, _ in member_news(members_if_known(datadir)):
        is_stale = config.is_client_or_viewer and code in {
            ProblemCode.EPOCH_UNACKNOWLEDGED,
            ProblemCode.RIVAL_ACKNOWLEDGED,
            ProblemCode.RESHARING_UNFINISHED,
        }
        yield (Reminder if is_stale else Problem)(ProblemCode(code), text, do)
    if config.is_client_or_viewer:  # only its service is connected
        for news in release_news(releases_at_service(datadir)):
            yield Problem(ProblemCode(news.code), news.text, news.do)


def _check_hold(client: DataDir) -> Iterator[Problem]:
    """Report each held wallet. A recovered client's owner, who can pay without resuming it, is only reminded."""
    for held in held_wallets(client):
        is_reminder = held.reason is HoldReason.NO_HISTORY and not held.payments
        yield (Reminder if is_reminder else Problem)(ProblemCode.PROGRAMS_HELD, held.describe(), held.advice)


def _check_service(datadir: DataDir, client: DataDir, progress: Progress) -> Iterator[Problem]:
    """Report if the wallet service runs. It is needed for a public listener, and beside a running node."""
    is_running = is_service_running(datadir)
    is_missed = is_running is False and may_drive(client)
    if is_missed and is_public_stopped(client):
        yield Problem(ProblemCode.SERVICE_STOPPED, PUBLIC_STOPPED, START_ADVICE)
    elif is_missed and process_at(datadir.control_socket):
        members = members_if_known(client)
        if members is not None and members.removed:
            return
        yield Problem(
            ProblemCode.SERVICE_STOPPED,
            "the wallet service is not running, so payments advance only while a command runs",
            "look for the cause in the log of `assent run`, or start it with `assent service run --background`",
        )
    elif is_running is not None:
        progress(ServiceState(is_running, read_config(datadir).role == "viewer", not may_drive(client)))


def _check_service_settings(client: DataDir) -> Iterator[Problem]:
    if fault := settings_fault(client):
        fix = "correct the file, and check it with `assent service configure`"
        yield Problem(
            ProblemCode.SERVICE_SETTINGS, f"the wallet service cannot use its settings: {fault}", fix
        )
        return
    for text in stopped_parts(client):
        yield Problem(ProblemCode.SERVICE_SETTINGS, text, "remove the cause; the service keeps trying")
    file, config = service_file(client), read_service_config(client)
    tls_files = () if config.http is None else (config.http.certificate, config.http.key)
    needed = [(path, os.R_OK, "read") for path in tls_files if path is not None]
    needed += [(Path(entry.command[0]), os.X_OK, "run") for entry in config.notify if entry.command]
    for path, mode, verb in needed:
        if not os.access(path, mode):
            text = f"{file} names {path}, which this user cannot {verb}"
            yield Problem(ProblemCode.SERVICE_SETTINGS, text, "correct the path, or that file's permissions")
    if needs_restart(client):
        text = f"{file} has changed since the wallet service started"
        yield Problem(ProblemCode.SERVICE_OUTDATED, text, RESTART_ADVICE)


def _check_node(node: Node, config: Config, progress: Progress) -> Iterator[Problem]:
    if not node.is_running():
        text = "this node is not running, so it cannot sign"
        yield Problem(ProblemCode.STOPPED, text, "start it with `assent run`")
        return
    status = _status_once_connected(node)
    yield from _check_links(node.datadir, status)
    yield from alarm_problems(status.heads)
    if status.missing_code:
        fix = "run `assent stop` and `assent run`, or restart the service; if that does not help, install Assent again"
        yield Problem(ProblemCode.RESTART_NEEDED, status.missing_code, fix)
    if status.clock_off_ms:
        fix = "run `sudo timedatectl set-ntp true`, or set the clock by hand"
        yield Problem(ProblemCode.WRONG_CLOCK, f"wrong clock: {status.clocks_say}", fix)
    elif status.clock_in_doubt:
        yield _clock_in_doubt(status)
    if not status.policies:
        text = "this node has no active policy, so it refuses every request"
        yield Problem(ProblemCode.NO_POLICY, text, "set one with `assent policy set FILE`")
    if status.oracle or status.oracle_views:
        from assent._device.oracles.checks import oracle_problems

        yield from oracle_problems(status, progress)
    if status.channels:
        yield from channel_problems(member.health for member in status.channels if member.health)
    yield from policy_problems(node, status)
    yield from _check_backups(node.datadir, status)
    if status.wallets and not config.coordinators:
        yield from _check_separate_machines(node, status.wallets[0].name)


def alarm_problems(heads: Heads) -> Iterator[Problem]:
    """Yield a running node's alarms. One that a healthy wallet can have is a reminder."""
    for alarm in plain_alarms(heads.alarms):
        is_harmless = is_often_brief(alarm) or alarm.code in {"spent-unheard", "stop-lifted"}
        if alarm.code != UNPROVEN or heads.waits_for:
            yield (Reminder if is_harmless else Problem)(ProblemCode.ALARM, what_happened(alarm), alarm.do)


def _clock_in_doubt(status: NodeStatus) -> Problem:
    text = "the clock is in doubt, so budgets and cooldowns count only the time that this node runs"
    fix = "check the date, and run `assent clock confirm`"
    if status.clock_missing:
        text += f"; not confirmed by {', '.join(status.clock_missing)}"
        fix = f"start or open those devices (an air-gapped signer never confirms), or {fix}"
    return Problem(ProblemCode.CLOCK_IN_DOUBT, text, fix)


def _status_once_connected(node: Node) -> NodeStatus:
    """Return the node's status as soon as all its coordinators are connected, or after `CONNECT_S` seconds."""
    deadline = time.monotonic() + CONNECT_S
    while True:
        status = node.status()
        connected = all(state == LinkState.CONNECTED.value for state in status.links.values())
        if connected or time.monotonic() > deadline:
            return status
        time.sleep(0.2)


def _check_links(datadir: DataDir, status: NodeStatus) -> Iterator[Problem]:
    for name, state in status.links.items():
        if state == LinkState.REFUSED.value and status.other_releases:
            yield Problem(
                ProblemCode.COORDINATOR_UNREACHABLE,
                f"the connection to coordinator {name} is refused, so its payment requests do not arrive here",
                "; ".join(status.other_releases),
            )
        elif state != LinkState.CONNECTED.value:
            yield Problem(
                ProblemCode.COORDINATOR_UNREACHABLE,
                f"coordinator {name} cannot be reached ({state}), so its payment requests do not arrive here",
                "run `assent run` on its device; if its address has changed, set the new one under `coordinators:` "
                f"in {datadir.config_file} (see `assent pages start-and-join`)",
            )


def _check_backups(datadir: DataDir, status: NodeStatus) -> Iterator[Problem]:
    for wallet in status.wallets:
        if wallet.stage == Stage.COMPLETE and not has_copy_outside(datadir, wallet.wallet_id):
            has_channels = status.channels and channels_in(Node(datadir).backup(wallet.name).file.encode())[0]
            missing, advice = no_copy_warning(wallet.name)
            if has_channels:
                missing += ", and a copy from before a channel opened cannot recover it"
            yield Problem(ProblemCode.NO_BACKUP_ELSEWHERE, missing, advice)
        elif wallet.stage == Stage.COMPLETE and not has_complete_copy_outside(datadir, wallet.wallet_id):
            yield Problem(
                ProblemCode.BACKUP_COPY_OUTDATED,
                f"the verified copy of wallet {wallet.name}'s backup may lack the owners' acknowledgements, "
                "without which a recovered device needs the others before it can receive",
                f"make a new copy with `assent backup show --wallet {wallet.name} --out FILE`, then run "
                "`assent backup check FILE`",
            )
        elif wallet.stage == Stage.COMPLETE:
            yield from _check_copy(datadir, wallet.name, wallet.wallet_id)


def _check_copy(datadir: DataDir, name: str, wallet_id: str) -> Iterator[Problem]:
    present = Node(datadir).backup(name).file.encode()
    holders = open_backup(present)[1].holders
    if holders and not has_shares_outside(datadir, wallet_id, holders):
        yield Problem(ProblemCode.BACKUP_COPY_OUTDATED, *old_shares_warning(name, holders))
    elif may_lack_channels(datadir, wallet_id, name, present):
        yield Problem(
            ProblemCode.BACKUP_COPY_OUTDATED,
            f"the verified copy of wallet {name}'s backup is older than its channels, and may not recover them all",
            f"make a new copy with `assent backup show --wallet {name} --out FILE`, then run "
            "`assent backup check FILE`",
        )
    elif not has_policies_outside(datadir, wallet_id, rules_in(present).notes):
        yield Problem(
            ProblemCode.BACKUP_COPY_OUTDATED,
            f"the verified copy of wallet {name}'s backup may lack a node's present policy",
            f"print new sheets with `assent backup show --wallet {name} --sheet FILE.html`, then run "
            "`assent backup check` on a scan or a copy",
        )


def _check_losses(node: Node, progress: Progress) -> Iterator[Problem]:
    """Yield each vacant role, single loss that locks a wallet, and missing rescue. Report the rest as events."""
    views = list(losses.wallet_views(node, node.status())) if node.is_running() else []
    vacant = (each for view in views for each in vacancies_in(view.profile, view.roster))
    yield from (Problem(ProblemCode.VACANT_ROLE, text, fix) for text, fix in dict.fromkeys(vacant))
    for view in views:
        for lock in single_losses(view.membership, now_ms=wall_ms()):
            yield Problem(ProblemCode.SINGLE_LOSS, f"wallet {view.name}: {lock.text}", lock.mend)
        yield from rescue_problems(node, view)
        if view.membership.unknown:
            yield Problem(
                ProblemCode.LOSSES_UNCHECKED,
                f"the policy of {', '.join(view.membership.unknown)} is not known here, so not every loss that could "
                f"lock wallet {view.name} was checked",
                "run `assent policy lint` with the policy file of every node",
            )
    if views and len(coordinators := views[0].roster.coordinators) == 1:
        progress(losses.OnlyCoordinator(coordinators[0].name))


def _check_separate_machines(node: Node, wallet: str) -> Iterator[Problem]:
    """Yield a problem if every coordinator's address is on loopback, which means that all devices share a machine."""
    roster = newest_roster(open_backup(node.backup(wallet).file.encode())[0])
    endpoints = [coordinator.endpoint for coordinator in roster.coordinators]
    if all(endpoint.startswith(_LOOPBACK) for endpoint in endpoints):
        yield Problem(
            ProblemCode.ONE_MACHINE,
            f"all devices are on this machine ({endpoints[0]}), so anyone who takes it or its disk has them all",
            "this is fine for testing; for real funds, use separate devices: `assent start --listen HOST:7711`",
        )


def _check_backend(datadir: DataDir, progress: Progress) -> Iterator[Problem]:
    config = read_config(datadir)
    if not config.chain and (config.role == "node" or config.network == "regtest"):
        return  # there is no default backend for a node or on regtest
    reporter = SyncProgress(progress)
    try:
        with closing(
            connect_backends(datadir.headers_file, config.network, config.chain, config.socks, reporter)
        ) as source:
            source.follow()
            for warning in source.warnings():
                reporter.warn(f"warning: {warning}")
    except (ChainFault, ClusterError) as fault:
        command = "assent chain use URL --node" if config.role == "node" else "assent chain use URL"
        start = "start it with `assent regtest`" if uses_private_chain(datadir, config) else "start it"
        yield Problem(
            ProblemCode.CHAIN_UNREACHABLE,
            f"the {config.role}'s chain backend does not work: {fault}",
            f"{start}, or choose another with `{command}`",
        )
