"""Turns the abilities of a wallet's channels into figures and findings, on its host and on clients."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from msgspec.structs import replace

from cluster.admin.control.channel_replies import ChannelFigures, ChannelFinding, ChannelHealth
from cluster.errors import one_line
from cluster.features.channels.admin.figures import spare_with_room
from cluster.features.channels.admin.findings import (
    CRITICAL,
    INFO,
    SEVERITIES,
    WARNING,
    low_disks,
    upgrade_waits,
)
from cluster.features.channels.protocol.clients.abilities import abilities_of, total_receivable_msat
from cluster.features.channels.protocol.clients.ability import COINS_BOUND, Ability, Limit
from cluster.features.channels.protocol.clients.lost_books import BOOK_LOST, lost_book
from cluster.features.channels.protocol.clients.requests import AGAINST_FORCE, Status
from cluster.features.channels.protocol.false_locks import FALSE_LOCK, false_lock
from cluster.protocol.requests.service.channel_results import ChannelCondition
from lightning.log.state import RULES
from policy.profile.wording import sats

__all__ = ["with_abilities"]

_CODES: dict[ChannelCondition | Limit, str] = {
    ChannelCondition.OPENING: "channel-open-stuck",
    ChannelCondition.PEER_AWAY: "channel-peer-away",
    ChannelCondition.NOT_RESUMED: "channel-halted",
    ChannelCondition.HALTED: "channel-halted",
    ChannelCondition.MEMBERS_ASLEEP: "channel-updates-stopped",
    ChannelCondition.CLOSING: "channel-close-stuck",
}

_ABOUT_MEMBERS = {"channel-updates-stopped", "channel-exits-stopped", "channel-handover"}

_CODE = "channel-forwarding"
_LIST = "under channels.forward in every member's policy, which waits for the cooldown"


def with_abilities(health: ChannelHealth, status: Status) -> ChannelHealth:
    """Add each channel's figures, and a finding for each that is stuck."""
    abilities = abilities_of(status, health.must_stay_on)
    live = {
        key.hex(): each for key, each in abilities.items() if each.condition is not ChannelCondition.ENDED
    }
    found = [finding for key, each in live.items() for finding in _findings(key, each)]
    recent = [finding for key, each in live.items() for finding in _recent(key, each)]
    if any(finding.code in _ABOUT_MEMBERS for finding in health.findings):
        found = [finding for finding in found if finding.code not in _ABOUT_MEMBERS]
        recent = [finding for finding in recent if finding.code not in _ABOUT_MEMBERS]
    found += _of_coins(live.values(), status.missing_sats)
    found += forwarding_findings(status, abilities, health.must_stay_on)
    if (lost := lost_book(status)) is not None:
        found.append(ChannelFinding(BOOK_LOST, WARNING, lost.why, lost.do))
    for stop in (false_lock(one_line(name)) for name in status.false_locks):
        found.append(ChannelFinding(FALSE_LOCK, WARNING, stop.why, stop.advice))
    findings = dict.fromkeys((*health.findings, *found, *_of_machines(status, has_channels=bool(live))))
    return replace(
        health,
        spare_for_updates=spare_with_room(health, status.low_on_disk),
        abilities=tuple(
            ChannelFigures(key, each.condition.value, each.sendable_msat, each.receivable_msat, each.stuck_s)
            for key, each in live.items()
        ),
        findings=tuple(sorted(findings, key=lambda finding: SEVERITIES.index(finding.severity))),
        recent=tuple(recent),
        refused_forwards=tuple(status.refused_forwards.counts.items()) if status.refused_forwards else (),
    )


def _of_coins(abilities: Collection[Ability], missing_sats: int) -> Iterator[ChannelFinding]:
    """Yield a finding if the coins limit receiving. It is mostly a reminder, since a wallet may only pay."""
    receivable_msat, inbound_msat = total_receivable_msat(abilities), sum(it.inbound_msat for it in abilities)
    if receivable_msat >= inbound_msat:
        return
    text = f"the channels can receive only {sats(receivable_msat // 1000)} of {sats(inbound_msat // 1000)}"
    if any(each.stop and each.stop.hindrance == COINS_BOUND for each in abilities):
        yield ChannelFinding(
            "channel-exit-coins", WARNING, f"{text}, since {COINS_BOUND.why}", COINS_BOUND.do
        )
    else:
        coin = f"{sats(missing_sats)} more in one payment" if missing_sats else "another coin"
        yield ChannelFinding(
            "channel-exit-coins",
            INFO,
            f"{text}, for lack of on-chain coins for a forced close",
            f"send the channel wallet {coin}, and let it confirm",
        )


def _of_machines(status: Status, *, has_channels: bool) -> Iterator[ChannelFinding]:
    if names := one_line(", ".join(status.low_on_disk)):
        yield low_disks(names, has_coins=has_channels)
    if has_channels and status.state.rules < RULES:
        yield upgrade_waits(has_coins=True)


def _findings(channel_id: str, ability: Ability) -> Iterator[ChannelFinding]:
    for hindrance in ability.hindrances:
        words = f"channel {channel_id[:16]}: {hindrance.why}", hindrance.do
        if hindrance.tag in AGAINST_FORCE:
            yield ChannelFinding("channel-at-risk", CRITICAL, *words)
        elif hindrance.code is Limit.REORGANISED:
            yield ChannelFinding("channel-reorganised", WARNING, *words)
        elif hindrance.code is Limit.HIGH_FEE:
            yield ChannelFinding("channel-fee-high", WARNING, *words)
        elif hindrance.code is Limit.TOO_FEW_COINS:
            yield ChannelFinding("channel-exit-coins", INFO, hindrance.why, hindrance.do)
        elif ability.is_stuck and hindrance.code is ability.condition:
            yield ChannelFinding(_CODES[hindrance.code], WARNING, *words)


def _recent(channel_id: str, ability: Ability) -> Iterator[ChannelFinding]:
    """Yield the finding that follows if the channel's condition lasts. An opening or a close may yet go on."""
    severity = INFO if ability.condition in (ChannelCondition.OPENING, ChannelCondition.CLOSING) else WARNING
    for finding in () if ability.is_stuck else _findings(channel_id, replace(ability, is_stuck=True)):
        if finding.code == _CODES.get(ability.condition):
            yield replace(finding, severity=severity)


# Finds the channels under `channels.forward` that have ended or soon will, since a successor has another id.


def forwarding_findings(
    status: Status, abilities: Mapping[bytes, Ability], must_stay_on: int
) -> Iterator[ChannelFinding]:
    """Yield at most one finding for each listed channel. Too few members would give a false picture."""
    if not status.forward_list or len(set(status.awake)) < must_stay_on:
        return
    listed = dict(status.forward_list)
    peers = {each.channel: each.peer for each in status.channels}
    peers |= {each.id: each.proposal.peer for each in status.state.channels}
    live = [
        key
        for key, it in abilities.items()
        if it.condition not in (ChannelCondition.CLOSING, ChannelCondition.ENDED)
    ]
    for key in listed:
        later = live[live.index(key) + 1 :] if key in live else live
        successors = [other for other in later if peers[other] == peers.get(key)]
        is_replaced = any(other in listed for other in successors)
        successor = successors[-1] if successors else None
        if key not in live:
            yield _replaced(key) if is_replaced else _gone(key, successor)
        elif not is_replaced:
            yield from _of_open(key, abilities[key], successor)


def _replaced(key: bytes) -> ChannelFinding:
    text = f"channels.forward still lists {_name(key)}, which is not open"
    return ChannelFinding(_CODE, INFO, text, "give its peer a new `assent channel hint`, and remove it there")


def _gone(key: bytes, successor: bytes | None) -> ChannelFinding:
    text = (
        f"channels.forward lists {_name(key)}, which is not open, so nothing is forwarded to or from its peer"
    )
    do = "remove it from the members' policies, and list any channel that you open in its place"
    return ChannelFinding(_CODE, WARNING, text, do if successor is None else _list_advice(successor))


def _of_open(key: bytes, ability: Ability, successor: bytes | None) -> Iterator[ChannelFinding]:
    if any(hindrance.code is Limit.BOOK_LOW for hindrance in ability.hindrances):
        text = f"{_name(key)} will close by itself when its book is used up, and forwarding with its peer then stops"
        do = f"run `assent channel renew {key.hex()[:12]}` now, and list the successor {_LIST}"
        yield ChannelFinding(_CODE, WARNING, text, do if successor is None else _list_advice(successor))
    elif successor is not None:
        text = f"channels.forward lists {_name(key)}, but not the newer {_name(successor)} with the same peer"
        yield ChannelFinding(_CODE, INFO, text, f"if that replaces it, {_list_advice(successor)}")


def _list_advice(successor: bytes) -> str:
    return (
        f"list {successor.hex()} {_LIST}, and then give its peer `assent channel hint {successor.hex()[:12]}`"
    )


def _name(channel_id: bytes) -> str:
    return f"channel {channel_id.hex()[:16]}"
