"""Decides when a host has no short timer, so that the members' reports give it all the turns that it needs."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.wallet import HostedWallet
from cluster.features.channels.protocol.reports import Replies

REST_AFTER_MS = 6_000
"""How long nothing but repeated reports must arrive."""

SHORTEST_REST_MS, LONGEST_REST_MS = 4_000, 6_000
"""The time between two turns at rest. A report in between causes one, since the process is awake then."""


def is_repeat(wallet: HostedWallet, member: int, replies: Replies) -> bool:
    """Return True for a report that equals the member's last one, and asks for nothing."""
    parts, report = wallet.parts, replies.report
    if report is None or replies.replies or report != parts.members.reports().get(member):
        return False
    has_needs = report.trouble or report.unsettled or report.claims or report.exiting or report.preimages
    return report.height == parts.records.state.height and not has_needs


def may_rest(wallets: Iterable[HostedWallet]) -> bool:
    """Return True if every channel is ready, nothing is in flight or being retried, and no report is overdue."""
    return all(
        not wallet.is_retrying
        and not wallet.lost_peers
        and not wallet.parts.members.may_fall_asleep(LONGEST_REST_MS)
        and all(map(_is_quiet, wallet.parts.channels.values()))
        for wallet in wallets
    )


def _is_quiet(hosted: Hosted) -> bool:
    talk = hosted.talk
    if not hosted.takes_htlcs or talk is None or talk.stall or talk.inbox:
        return False
    return talk.connection.pinged_at_ms is None and not hosted.channel.ours[-1].balances.htlcs
