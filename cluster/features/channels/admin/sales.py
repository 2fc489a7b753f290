"""Finds the prices and Lightning addresses that the channels cannot receive, or soon will not."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.admin.control.channel_replies import ChannelFinding, ChannelHealth
from cluster.errors import one_line
from cluster.features.channels.admin.findings import SEVERITIES, WARNING
from cluster.features.channels.protocol.clients.receivable import Receivable, Sale, Shortfall, shortfall
from policy.profile.wording import sats

__all__ = ["with_sales"]

_STOPPED, _LOW = "channel-sales-stopped", "channel-sales-low"

FEW_SALES = 20
"""If the channels can take fewer sales of one route, the owner is warned."""

LOW_SHARE = 5
"""So she is if less than a fifth of their size is left, or less than a week of sales."""

_MOST_NAMED = 3
_SIZE_STEP_SATS = 100_000


def with_sales(health: ChannelHealth, receivable: Receivable, sales: Sequence[Sale]) -> ChannelHealth:
    """Add the most urgent finding about these public routes, if there is one."""
    if (finding := _stopped(receivable, sales) or _low(receivable, sales)) is None:
        return health
    finding = replace(finding, text=one_line(finding.text), do=one_line(finding.do))
    if receivable.is_brief:
        return replace(health, recent=(*health.recent, finding))
    findings = sorted((*health.findings, finding), key=lambda each: SEVERITIES.index(each.severity))
    return replace(health, findings=tuple(findings))


def _stopped(receivable: Receivable, sales: Sequence[Sale]) -> ChannelFinding | None:
    if receivable.lacks_view and not sales:
        return ChannelFinding(
            _STOPPED, WARNING, f"nobody can pay this wallet: {receivable.why}", receivable.do
        )
    lacking = {
        sale: shortfall(_smallest_msat(receivable, sale), receivable.most_msat, receivable.ranges_msat)
        for sale in sales
    }
    if stopped := [sale for sale in sales if lacking[sale] in (Shortfall.NOTHING, Shortfall.TOO_LARGE)]:
        text = (
            f"nobody can pay {_names(stopped)}, since the channels can receive {_sats(receivable.most_msat)}"
        )
        return _with_cure(_STOPPED, text, receivable, sales)
    if small := [sale for sale in sales if lacking[sale]]:
        text = f"nobody can pay {_names(small)}, since the peer forwards no payment that small"
        do = "ask for more, or ask the peer's owner to lower the channel's minimum HTLC"
        return ChannelFinding(_STOPPED, WARNING, text, do)
    return None


def _low(receivable: Receivable, sales: Sequence[Sale]) -> ChannelFinding | None:
    room_msat = receivable.inbound_msat
    left = f"the channels can take only {_sats(room_msat)} more"
    if not sales:
        return None
    if unrouted := [sale for sale in sales if sale.least_msat > receivable.routed_msat]:
        text = f"perhaps only the channels' peers can pay {_names(unrouted)}"
    elif few := [sale for sale in sales if FEW_SALES * sale.least_msat > room_msat]:
        text = f"{left}, which is fewer than {FEW_SALES} payments to {_names(few)}"
    elif room_msat < receivable.week_msat:
        text = f"{left}, and a week of sales may bring {_sats(receivable.week_msat)}"
    elif LOW_SHARE * room_msat < receivable.capacity_msat:
        text = f"{left}, which is less than a fifth of their size"
    else:
        return None
    return _with_cure(_LOW, text, receivable, sales)


def _with_cure(code: str, text: str, receivable: Receivable, sales: Sequence[Sale]) -> ChannelFinding:
    """Add the cause and its advice, which names a size if new channels of the same size would be warned of too."""
    needed_msat = max(receivable.week_msat, *(FEW_SALES * sale.least_msat for sale in sales))
    # The peer's reserve and the commitment's fee take a part of even a new channel.
    if not receivable.is_full or 10 * needed_msat <= 9 * receivable.capacity_msat:
        return ChannelFinding(code, WARNING, f"{text}: {receivable.why}", receivable.do)
    size = sats(-(-2 * needed_msat // (1_000 * _SIZE_STEP_SATS)) * _SIZE_STEP_SATS)
    do = (
        f"have the peer fund a larger channel with `assent channel renew {receivable.to_renew} {size}`"
        if receivable.to_renew
        else f"let a peer open a channel of {size} with `assent channel accept`"
    )
    why = f"at {_sats(receivable.capacity_msat)} in all, they are too small for these sales"
    return ChannelFinding(code, WARNING, f"{text}: {why}", do)


def _smallest_msat(receivable: Receivable, sale: Sale) -> int:
    """Return the amount that a route is most likely to receive."""
    forwarded_msat = min((least for least, _ in receivable.ranges_msat), default=0)
    return min(max(sale.least_msat, forwarded_msat), sale.most_msat)


def _names(sales: Sequence[Sale]) -> str:
    names = ", ".join(sale.route for sale in sales[:_MOST_NAMED])
    return names if len(sales) <= _MOST_NAMED else f"{names} and {len(sales) - _MOST_NAMED} more"


def _sats(msat: int) -> str:
    return sats(msat // 1000)
