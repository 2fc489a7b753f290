"""Turn a channel wallet's figures into samples. A figure without the label `channel` is the wallet's worst."""

from __future__ import annotations

from collections.abc import Iterator

from assent._device.monitoring.catalogue import Sample
from cluster.admin.channel_replies import ChannelHealth

__all__ = ["channel_samples"]


def channel_samples(health: ChannelHealth) -> Iterator[Sample]:
    """Yield the samples of one wallet. What is unknown is left out."""
    wallet, is_known = health.wallet, bool(health.members)
    figures = {
        "channels": health.channels if is_known else None,
        "channel_duties_late": len(health.late) if is_known else None,
        "channel_exit_coins_missing_sats": health.exit_coins_missing_sats,
        "channel_book_locks": min((book.locks_left for book in health.books), default=None),
        "channel_open_forwards": len(health.forwards_msat) if is_known else None,
        "channel_open_forward_sats": sum(health.forwards_msat) // 1000 if is_known else None,
        "channel_host_up": health.has_host,
        "channel_needs_host": None if health.needs_host is None else bool(health.needs_host),
        "channel_view_fresh": health.has_view,
    }
    yield from (Sample(name, value, (wallet,)) for name, value in figures.items() if value is not None)
    for work, count in (("updates", health.spare_for_updates), ("exits", health.spare_for_exits)):
        yield from () if count is None else [Sample("channel_spare_members", count, (wallet, work))]
    for kind in {deadline.kind for deadline in health.deadlines}:
        blocks = min(deadline.blocks for deadline in health.deadlines if deadline.kind == kind)
        yield Sample("channel_deadline_blocks", blocks, (wallet, kind))
    for member in (member for member in health.members if member.is_awake is not None):
        yield Sample("channel_member_up", bool(member.is_awake and not member.trouble), (wallet, member.name))
    for code, severity in dict.fromkeys((it.code, it.severity) for it in health.findings):
        yield Sample("channel_finding", 1, (wallet, code, severity))
    for tag, refused in health.refused_forwards:
        yield Sample("channel_forwards_refused_total", refused, (wallet, tag))
    for ability in health.abilities:
        labels = wallet, ability.channel[:12]
        yield Sample("channel_ready", ability.condition == "ready", labels)
        yield Sample("channel_sendable_sats", ability.sendable_msat // 1000, labels)
        yield Sample("channel_receivable_sats", ability.receivable_msat // 1000, labels)
        yield Sample("channel_stuck_seconds", ability.stuck_s, labels)
