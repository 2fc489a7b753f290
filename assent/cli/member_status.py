"""The lines of a node's `assent status` about its channels."""

from __future__ import annotations

from cluster.admin.channel_replies import MemberChannel, MemberOfChannels
from cluster.errors import one_line
from policy.profile.wording import sats

__all__ = ["channel_lines"]

_EXITS = {"approved": "forced close approved here", "opened": "being closed by force"}


def channel_lines(member: MemberOfChannels) -> list[str]:
    """Format the channels of one wallet as this node has seen them certified."""
    rows = [f"    channels: {len(member.channels)}, as of entry {member.height:_} of their log"]
    rows += [f"    TAKES NO PART in channels: {member.trouble}"] if member.trouble else []
    rows += [f"    AT RISK: {warning}" for warning in member.warnings]
    return [one_line(row) for row in (*rows, *map(_channel_line, member.channels))]


def _channel_line(channel: MemberChannel) -> str:
    words = [channel.stage, f"{sats(channel.ours_sats)} of {sats(channel.sats)} ours"]
    if channel.stage != "closed":
        words += [_EXITS[channel.exit]] if channel.exit in _EXITS else []
        words += ["mutual close signed"] if channel.is_close_signed else []
        words += ["takes no more updates, so close it"] if channel.must_close else []
    if channel.waiting_sats:
        words.append(f"{sats(channel.waiting_sats)} not yet back in the wallet, so keep this node on")
    return f"    channel {channel.id[:16]} with {channel.peer[:16]}: {', '.join(words)}"
