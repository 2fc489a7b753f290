"""Decides from a channel wallet's figures what its owner must know and do. Every front end only renders this."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from cluster.admin.control.channel_replies import ChannelDeadline, ChannelFinding, ChannelHealth
from cluster.features.channels.protocol.members.addresses import NEEDS_HOST
from lightning.log.closing_duty import RENEW
from policy.profile.wording import sats

__all__ = [
    "CRITICAL",
    "HANDED_OVER",
    "INFO",
    "NEAR_BLOCKS",
    "SEVERITIES",
    "UNKNOWN",
    "WARNING",
    "blocks",
    "loss",
    "low_disks",
    "upgrade_waits",
    "standstill",
    "unplaced",
    "with_findings",
]

CRITICAL, WARNING, INFO = SEVERITIES = "critical", "warning", "info"
"""Money can be lost; something has stopped, or soon will; nothing needs doing now."""

NEAR_BLOCKS = 12
"""Members must act within this many blocks while an HTLC is open."""

NEAR_JUSTICE_BLOCKS = 144
"""From here on, the fee of justice may rise to half of what it secures."""

_NEED_LOG = {"channel-exits-stopped", "channel-updates-stopped", "channel-member-returning"}
"""The findings whose advice leads nowhere once the log is lost."""

UNKNOWN = ChannelFinding(
    "channel-unknown",
    WARNING,
    "records of this wallet's channels are lost, so a channel that is not listed may still hold coins",
    "start the host and all members; if none has its records, restore them from the newest backup file, "
    "run `assent channel recover`, and then pay the wallet out",
)

HANDED_OVER = ChannelFinding(
    "channel-handover",
    INFO,
    "this node has handed the wallet's channels over, and is not told when the new members have resumed",
    "keep it running until `assent doctor` on a member that stays shows no hand-over",
)

_KEEP_ON = (
    "keep the members and their chain backends running, and the channel wallet funded; they act by themselves"
)


def with_findings(
    health: ChannelHealth,
    *,
    lacks_policy: bool = False,
    lacks_log: bool = False,
    also: Iterable[ChannelFinding] = (),
) -> ChannelHealth:
    """Return the figures with their findings, the most severe first. Without money in channels, all are only `info`.

    `lacks_log` says that members have lost their records, and that the host has no log to give them.
    The findings in `also` keep their severity in any case.
    """
    checks = _host, _own_part, _view, _deadlines, _late_duties, _members, _links, _exit_coins, _books
    found = [finding for check in checks for finding in check(health)]
    if lacks_policy:
        found.append(_no_policy(health.wallet))
    if lacks_log:
        found = [*(finding for finding in found if finding.code not in _NEED_LOG), _no_log()]
    if not health.channels:
        found = [replace(finding, severity=INFO) for finding in found]
    found += also
    return replace(
        health, findings=tuple(sorted(found, key=lambda finding: SEVERITIES.index(finding.severity)))
    )


def blocks(count: int) -> str:
    """Return a number of blocks with its unit."""
    return f"{count:_} block{'' if count == 1 else 's'}"


def loss(channel_id: bytes, lost_sats: int) -> ChannelFinding:
    """Return the finding that a deadline was missed, and that the peer has taken the money."""
    text = f"{_name(channel_id.hex())}: the peer has taken {sats(lost_sats)} that was not claimed in time"
    do = "nothing brings it back, so look in the members' logs for why they did not act"
    return ChannelFinding("channel-loss", WARNING, text, do)


def unplaced(channel_id: bytes, unplaced_sats: int, *, is_lost: bool) -> ChannelFinding:
    """Return the finding that a member cannot sweep a mined commitment by itself."""
    text = f"{_name(channel_id.hex())} was closed by a commitment that this node does not know"
    do = "start the host and all members, and keep their records until the coins are back"
    do += "; if none has its records, run `assent channel recover`" if is_lost else ""
    return ChannelFinding("channel-unplaced", WARNING, f"{text}, and {sats(unplaced_sats)} may be ours", do)


def standstill(minutes: int) -> ChannelFinding:
    """Return the finding that a member's newest block is old while a deadline is near."""
    text = f"a deadline is near and the newest block is {minutes} minutes old, so the view of the chain may be stuck"
    do = "compare the height with another source; if it agrees, wait"
    return ChannelFinding("channel-view-weak", WARNING, text, do)


def upgrade_waits(*, has_coins: bool) -> ChannelFinding:
    """Return the finding that the certified state lacks the entry that brings the channel rules."""
    text = "the channel log has not taken its upgrade, so no channel opens, pays or is paid"
    do = "start the host and the members; if all run and this lasts, close the channels with `--force`"
    return ChannelFinding("channel-upgrade-waits", WARNING if has_coins else INFO, text, do)


def _no_log() -> ChannelFinding:
    text = "the host shows no channel log, and without one this wallet neither pays nor opens channels"
    do = "pay out once `assent channel recover` has brought all coins back, and make a new channel wallet"
    return ChannelFinding("channel-exits-stopped", CRITICAL, text, f"if no member has its records, {do}")


def _no_policy(wallet: str) -> ChannelFinding:
    text = "this node has no policy for channels in this wallet, so the others cannot count on its approvals"
    do = (
        f"save what `assent policy show --wallet {wallet}` prints on another member, "
        f"and run `assent policy set FILE --wallet {wallet}` here"
    )
    return ChannelFinding("channel-member-unfit", WARNING, text, do)


def _host(health: ChannelHealth) -> Iterator[ChannelFinding]:
    if health.has_host is False:
        text = "the host does not answer, so the channels neither pay nor are paid"
        do = (
            "run `assent run` on its machine; members exit and claim without it, and each shows its deadlines"
        )
        yield ChannelFinding("channel-host-away", WARNING, text, do)


def _own_part(health: ChannelHealth) -> Iterator[ChannelFinding]:
    for member in (member for member in health.members if member.is_awake and member.trouble):
        text = f"{member.name} takes no part in updates and exits: {member.trouble}"
        if member.is_returning:
            text = (
                f"{member.name} may have lost records, and only signs claims until the log has taken it back"
            )
            do = "keep it, the host and the other members running"
            yield ChannelFinding("channel-member-returning", WARNING, text, do)
        else:
            yield ChannelFinding(
                "channel-member-unfit", WARNING, text, f"run `assent doctor` on {member.name}"
            )
    if health.is_handing_over:
        text = "the channels are being handed over to new members, and take no updates until that is done"
        do = (
            "keep the host and all old and new members running; if too few of the old ones have their records, "
            "it never ends, so close each channel with `assent channel close ID --force`"
        )
        yield ChannelFinding("channel-handover", WARNING, text, do)


def low_disks(names: str, *, has_coins: bool) -> ChannelFinding:
    """Return the finding about other machines that report little free disk."""
    text = f"little disk space is free on {names}, so payments may stop"
    do = "run `assent doctor` there, and free space"
    return ChannelFinding("channel-disk-low", WARNING if has_coins else INFO, text, do)


def _view(health: ChannelHealth) -> Iterator[ChannelFinding]:
    if health.has_view is False:
        text = (
            "no fresh view of the chain, so a close or a deadline may go unnoticed, and sales and all other "
            f"receipts stop unless {health.threshold} members have one"
        )
        do = "run `assent chain test --node` on the member, or `assent status` if it watches by oracles"
        yield ChannelFinding("channel-no-view", CRITICAL, text, do)
    for warning in health.warnings:
        yield ChannelFinding(
            "channel-at-risk", CRITICAL, warning.text, warning.do or "see `assent pages monitor`"
        )
    for concern in health.view_concerns:
        yield ChannelFinding("channel-view-weak", WARNING, concern.text, concern.do)
    if health.by_oracles:
        text = (
            "this node watches by oracles, and cannot check who holds a key that is not named after a device"
        )
        do = "make sure that the host's device and any tolerated hostile members hold fewer keys than the policy needs"
        yield ChannelFinding("channel-oracle-keys", INFO, text, do)


def _deadlines(health: ChannelHealth) -> Iterator[ChannelFinding]:
    for deadline in health.deadlines:
        name, left = _name(deadline.channel), deadline.blocks
        if deadline.kind != "exit":
            yield _claim_deadline(deadline)
        elif left <= NEAR_BLOCKS:
            when = f"in {blocks(left)}" if left > 0 else "now"
            do = "bring the host and the peer back, so that the HTLC ends first" if left > 0 else _KEEP_ON
            text = f"{name} closes by force {when}, because an HTLC is still open"
            yield ChannelFinding("channel-exit-near", WARNING, text, do)


def _claim_deadline(deadline: ChannelDeadline) -> ChannelFinding:
    name, left = _name(deadline.channel), deadline.blocks
    when = f"within {blocks(left)}" if left > 0 else "at once, since the peer can now take the money"
    if deadline.kind == "justice":
        text = f"the peer has published a revoked state of {name}, and justice must confirm {when}"
        return ChannelFinding(
            "channel-justice", CRITICAL if left <= NEAR_JUSTICE_BLOCKS else WARNING, text, _KEEP_ON
        )
    text = f"the claim of a payment in {name} must confirm {when}"
    return ChannelFinding(
        "channel-claim-deadline", CRITICAL if left <= NEAR_BLOCKS else WARNING, text, _KEEP_ON
    )


def _late_duties(health: ChannelHealth) -> Iterator[ChannelFinding]:
    urgent = {deadline.channel for deadline in health.deadlines}
    for late in health.late:
        state = "is not confirmed" if late.is_signed else "is not signed"
        text = f"{_name(late.channel)}: its {late.duty} transaction {state} after {blocks(late.blocks)}"
        do = f"check that {health.threshold} members run, see the chain and reach each other (`assent doctor` on each)"
        if late.is_signed:
            do = "check that the members' chain backends take transactions, and send the channel wallet a coin for fees"
        yield ChannelFinding("channel-duty-late", CRITICAL if late.channel in urgent else WARNING, text, do)


def _members(health: ChannelHealth) -> Iterator[ChannelFinding]:
    silent = ", ".join(member.name for member in health.members if member.is_awake is False)
    absent = [member.name for member in health.members if member.is_awake is False or member.trouble]
    there = f"{len(health.members) - len(absent)} of {len(health.members)} members take part"
    do = f"start, unlock or repair {', '.join(absent)}"
    if health.spare_for_exits is not None and health.spare_for_exits < 0:
        text = f"{there}, and a forced close needs {health.threshold}"
        yield ChannelFinding("channel-exits-stopped", CRITICAL, text, f"{do} now")
    elif health.spare_for_updates is not None and health.spare_for_updates < 0:
        text = (
            f"{there}, and payments need {health.must_stay_on}; {_may_fail(health.spare_for_exits, 'exits')}"
        )
        yield ChannelFinding("channel-updates-stopped", WARNING, text, do)
    elif silent:
        text = f"nothing is heard of {silent}; {_may_fail(health.spare_for_updates, 'payments')}"
        yield ChannelFinding("channel-member-silent", WARNING, text, f"start or unlock {silent}")
    for member in (member for member in health.members if member.is_awake and member.behind):
        text = f"{member.name} has missed {member.behind:_} entries of the channel log"
        yield ChannelFinding(
            "channel-member-behind", WARNING, text, f"if that lasts, run `assent doctor` on {member.name}"
        )


def _may_fail(spare: int | None, what: str) -> str:
    return f"{spare} more may fail before {what} stop" if spare else f"if one more fails, {what} stop"


def _links(health: ChannelHealth) -> Iterator[ChannelFinding]:
    if health.needs_host:
        severity = CRITICAL if health.has_host is False else WARNING
        do = health.needs_host.removeprefix(f"{NEEDS_HOST}: ")
        yield ChannelFinding("channel-needs-host", severity, NEEDS_HOST, do)
    if health.cannot_listen:
        do = "free the port, or choose another with `assent channel listen HOST:PORT`"
        yield ChannelFinding("channel-link-down", WARNING, health.cannot_listen, do)
    for member in health.members:
        if member.is_awake and member.link in {"connecting", "refused"}:
            text = f"{member.name} runs, but this node cannot reach it without a coordinator ({member.link})"
            yield ChannelFinding("channel-link-down", WARNING, text, "check its address and the firewalls")


def _exit_coins(health: ChannelHealth) -> Iterator[ChannelFinding]:
    if missing_sats := health.exit_coins_missing_sats:
        text = f"the wallet's free coins are {sats(missing_sats)} short of what closing its channels by force may cost"
        do = "send the channel wallet that much more in one coin, and let it confirm"
        if health.is_estimate:
            text += ", by this client's estimate"
        # Without a deadline, an exit that confirms late loses only time.
        severity = INFO if health.is_estimate else CRITICAL if _is_urgent(health) else WARNING
        yield ChannelFinding("channel-exit-coins", severity, text, do)


def _is_urgent(health: ChannelHealth) -> bool:
    return any(deadline.blocks <= NEAR_BLOCKS for deadline in health.deadlines)


def _books(health: ChannelHealth) -> Iterator[ChannelFinding]:
    for book in (book for book in health.books if book.warning):
        yield ChannelFinding("channel-book-low", WARNING, f"{_name(book.channel)}: {book.warning}", RENEW)


def _name(channel_id: str) -> str:
    return f"channel {channel_id[:16]}"
