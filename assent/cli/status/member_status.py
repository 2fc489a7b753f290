"""The lines of `assent status` about channels."""

from __future__ import annotations

from collections.abc import Iterator

from assent.cli.status.status_rows import alarm, row
from cluster.admin.control.channel_replies import (
    ChannelHealth,
    LoopDebts,
    MemberChannel,
    MemberHeard,
    MemberOfChannels,
)
from cluster.errors import one_line
from cluster.features.channels.admin.findings import CRITICAL, WARNING, blocks
from policy.profile.wording import sats

__all__ = ["channel_lines", "health_lines"]

_EXITS = {"approved": "forced close approved here", "opened": "being closed by force"}
_DOCTOR = "see `assent doctor`"
_LEADS = {"critical": "AT RISK", "warning": "ATTENTION", "info": "reminder"}


def channel_lines(member: MemberOfChannels) -> list[str]:
    """Format the channels of one wallet as this node has seen them certified."""
    rows = [f"    channels: {len(member.channels)}, as of entry {member.height:_} of their log"]
    rows += [alarm(f"    TAKES NO PART in channels: {member.trouble}", _DOCTOR)] if member.trouble else []
    rows += [] if member.health else [alarm(f"    AT RISK: {text}", _DOCTOR) for text in member.warnings]
    rows += (one_line(_channel_line(channel)) for channel in member.channels)
    rows += [f"    {_debts_line(member.loop_outs)}"] if member.loop_outs else []
    return [*rows, *(health_lines(member.health) if member.health else ())]


def health_lines(health: ChannelHealth) -> list[str]:
    """Format a channel wallet's figures, and then its findings."""
    rows = [one_line(f"    {line}") for line in _figures(health)]
    if health.members:
        is_silent = any(member.is_awake is False for member in health.members)
        rows.insert(0, row(f"    members: {', '.join(map(_member, health.members))}", is_warning=is_silent))
    for it in health.findings:
        text = f"    {_LEADS.get(it.severity, it.severity)}: {it.text}"
        rows.append(row(text, it.do, is_alarm=it.severity == CRITICAL, is_warning=it.severity == WARNING))
    return rows


def _debts_line(debts: LoopDebts) -> str:
    if debts.is_incomplete:
        return "LENDS NOTHING for loop outs, whose debts it cannot know; see `assent policy explain policy-loop-open`"
    return (
        f"loop outs owe {sats(debts.owed_sats)}; this node lends {sats(debts.open_left_sats)} more, "
        f"at a cost of up to {sats(debts.fees_left_sats)}"
    )


def _figures(health: ChannelHealth) -> Iterator[str]:
    if health.spare_for_updates is not None and health.spare_for_exits is not None:
        updates, exits = _spare(health.spare_for_updates), _spare(health.spare_for_exits)
        yield f"payments need {health.must_stay_on} ({updates}), and exits {health.threshold} ({exits})"
    if health.needs_host == "":
        yield "enough members listen to do without the host"
    for deadline in health.deadlines:
        when = f"in {blocks(deadline.blocks)}" if deadline.blocks > 0 else "reached"
        yield f"{deadline.kind} deadline of channel {deadline.channel[:16]}: {when}"
    if health.forwards_msat:
        yield f"open forwards: {len(health.forwards_msat)}, of {sats(sum(health.forwards_msat) // 1000)} together"
    for book in health.books:
        yield f"book of channel {book.channel[:16]}: {book.locks_left:_} locks left"
    if health.books and health.exit_coins_missing_sats == 0:
        yield "exit coins: enough"


def _member(member: MemberHeard) -> str:
    state = {True: "up", False: "SILENT", None: "unknown"}[member.is_awake]
    return f"{member.name} {'takes no part' if member.is_awake and member.trouble else state}"


def _spare(count: int) -> str:
    return f"{count} to spare" if count >= 0 else f"{-count} too few"


def _channel_line(channel: MemberChannel) -> str:
    words = [channel.stage, f"{sats(channel.ours_sats)} of {sats(channel.sats)} ours"]
    if channel.stage != "closed":
        words += [_EXITS[channel.exit]] if channel.exit in _EXITS else []
        words += ["mutual close signed"] if channel.is_close_signed else []
        words += ["takes no more updates, so close it"] if channel.must_close else []
    if channel.waiting_sats:
        words.append(f"{sats(channel.waiting_sats)} not yet back in the wallet, so keep this node on")
    return f"    channel {channel.id[:16]} with {channel.peer[:16]}: {', '.join(words)}"
