"""Says why a successor cannot yet take the place of the old channel."""

from __future__ import annotations

from assent._client.channels.listing import ChannelList
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.requests.service.channel_results import (
    Channel,
    ChannelCondition,
    ChannelWarningCode,
    short_id,
)

__all__ = ["why_not_forwarding", "why_not_ready"]

_UNROUTABLE = frozenset(
    {ChannelWarningCode.NO_HINT, ChannelWarningCode.DISABLED, ChannelWarningCode.REORGANISED}
)


def why_not_ready(new: Channel) -> str:
    """Return why a successor cannot pay or be paid yet, or ""."""
    if not (new.is_certified and new.condition is ChannelCondition.READY):
        return (
            f"its successor {short_id(new)} does not work yet ({new.trouble or 'it needs 6 confirmations'})"
        )
    faults = (warning.message for warning in new.warnings if warning.code in _UNROUTABLE)
    return next((f"its successor {short_id(new)} cannot be paid yet ({fault})" for fault in faults), "")


def why_not_forwarding(status: Status, listing: ChannelList, old: Channel, new: Channel) -> str:
    """Return why `new` cannot yet forward in place of `old`, and what helps, or ""."""
    listers = set(dict(status.forward_list or ()).get(bytes.fromhex(new.id), ()))
    if not old.is_forward_listed or len(listers) >= listing.must_stay_on:
        return ""
    absent = ", ".join(member.name for member in listing.members if not member.is_awake)
    edit = (
        f"list {new.id} with a range around our balance"
        if new.is_forward_listed
        else f"add {new.id} beside it"
    )
    return (
        f"channel {short_id(old)} forwards payments, and its successor does not yet; {edit} under "
        f"channels.forward in every member's policy, {f'start {absent}, ' if absent else ''}and let the cooldown "
        f"pass; to stop forwarding instead, run `assent channel close {short_id(old)}`"
    )
