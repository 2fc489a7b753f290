"""What `assent doctor` says about channels: the findings of this node, of the wallet service and of the host."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress

from msgspec.structs import replace

from assent._client.channels.overview import channel_wallet_ids, stored_channel_wallets
from assent._client.datadir.records import wallets_of_client
from assent._client.syncing.state import KnownWallet, stored_wallet
from assent._device.monitoring.readings import device_parties, read_parties
from assent._device.monitoring.service_status import ServiceStatus
from assent._device.problems import Problem, ProblemCode, Reminder
from cluster.admin.control.channel_replies import ChannelHealth
from cluster.admin.control.status_replies import CoordinatorStatus
from cluster.errors import ClusterError, one_line
from cluster.io.presence import is_dir, paths_in
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened

__all__ = [
    "channel_problems",
    "client_problems",
    "host_problems",
    "loop_problems",
    "only_from_host",
    "renewal_problems",
]

_OF_LOOPS = {ProblemCode.LOOP_OUT_AT_RISK, ProblemCode.LOOP_OUT_FAILING, ProblemCode.LOOP_OUT_LOST}

_FROM_HOST = {
    *_OF_LOOPS,
    ProblemCode.CHANNEL_AT_RISK,
    ProblemCode.CHANNEL_BOOK_LOST,
    ProblemCode.CHANNEL_CLOSE_STUCK,
    ProblemCode.CHANNEL_FALSE_LOCK,
    ProblemCode.CHANNEL_FORWARDING,
    ProblemCode.CHANNEL_HALTED,
    ProblemCode.CHANNEL_OPEN_STUCK,
    ProblemCode.CHANNEL_PEER_AWAY,
    ProblemCode.CHANNEL_REORGANISED,
    ProblemCode.CHANNEL_SALES_LOW,
    ProblemCode.CHANNEL_SALES_STOPPED,
    ProblemCode.CHANNEL_UPGRADE_WAITS,
}


def channel_problems(wallets: Iterable[ChannelHealth]) -> Iterator[Problem]:
    """Yield each finding as a problem, or as a reminder if nothing needs doing now."""
    codes = {code.value: code for code in ProblemCode}
    for health in wallets:
        for finding in (*health.findings, *health.recent):
            kind = Reminder if finding.severity == "info" else Problem
            code = codes.get(finding.code, ProblemCode.CHANNEL_AT_RISK)
            yield kind(code, one_line(f"wallet {health.wallet}: {finding.text}"), one_line(finding.do))


def client_problems(client: DataDir) -> Iterator[Problem]:
    """Yield what the wallet service has learned from the hosts. Asking a host directly would need the passphrase."""
    try:
        names = stored_channel_wallets(client)
        status = read_parties([client], needs_service=False)[0].status if names else None
    except ClusterError:
        return
    known = status.channels if isinstance(status, ServiceStatus) else ()
    yield from channel_problems(known)
    for name in sorted(names.keys() - {health.wallet for health in known}):
        yield Reminder(
            ProblemCode.CHANNELS_UNCHECKED,
            f"the channels of wallet {name} were not checked, since no wallet service follows them",
            "run `assent status` here, or `assent doctor` on a member",
        )


def renewal_problems(client: DataDir) -> Iterator[Problem]:
    """Yield a reminder for each renewal that this client, if there is one, has started and not finished."""
    with suppress(ClusterError):
        for name in stored_channel_wallets(client) if is_dir(client.books_dir) else ():
            from assent._client.channels.successors.plans import unfinished_renewals

            for channel_id in unfinished_renewals(client, name):
                yield Reminder(
                    ProblemCode.RENEWAL_UNFINISHED,
                    f"wallet {name}: the renewal of channel {channel_id[:12]} is not finished",
                    f"run `assent channel renew {channel_id[:12]} --wallet {name}`, or add --cancel to give it up",
                )


def loop_problems(client: DataDir) -> Iterator[Problem]:
    """Yield the findings about the loop outs of this client, if there is one, also while no wallet service runs."""
    if not any(paths_in(client.path, "coins-*.sqlite3")):
        return
    with suppress(ClusterError):
        with opened(client, "client") as party:
            book = wallets_of_client(party)
        for name in channel_wallet_ids(book):
            from assent._client.channels.loop_out.findings import loop_findings

            status = read_parties([client], needs_service=False)[0].status
            served = status.channels if isinstance(status, ServiceStatus) else ()
            yield from (problem for problem in channel_problems(served) if problem.code in _OF_LOOPS)
            with suppress(ClusterError), stored_wallet(client, KnownWallet.of(book.wallets[name])) as wallet:
                found = tuple(loop_findings(wallet.ledger, has_service=status is not None))
                yield from channel_problems([ChannelHealth(name, 0, 0, 0, findings=found)])


def only_from_host(health: ChannelHealth) -> ChannelHealth:
    """Keep the findings that a member cannot make, since only the host talks to peers, and a client to providers."""
    return replace(health, findings=tuple(each for each in health.findings if each.code in _FROM_HOST))


def host_problems(datadir: DataDir) -> Iterator[Problem]:
    """Yield such findings from the host on the device of `datadir`, or else from the wallet service there."""
    try:
        others = [party for party in device_parties(datadir) if party.path != datadir.path]
        statuses = [reading.status for reading in read_parties(others, needs_service=False)]
    except ClusterError:
        return
    served = [it for status in statuses if isinstance(status, ServiceStatus) for it in status.channels]
    hosted = [
        it for status in statuses if isinstance(status, CoordinatorStatus) for it in status.channels or ()
    ]
    yield from channel_problems({it.wallet: only_from_host(it) for it in (*served, *hosted)}.values())
