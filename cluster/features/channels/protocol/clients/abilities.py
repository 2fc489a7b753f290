"""Applies `ability_of` to all certified channels in a host's status, and chooses those that an invoice names."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from msgspec.structs import replace

from cluster.features.channels.protocol.clients.ability import (
    BRIEF_S,
    INTERRUPTED,
    LONG_S,
    UNCOVERED_MSAT,
    Ability,
    Hindrance,
    Limit,
    ability_of,
)
from cluster.features.channels.protocol.clients.channel_facts import ChannelFacts, Forwarding
from cluster.features.channels.protocol.clients.receivable import Receivable
from cluster.features.channels.protocol.clients.requests import AGAINST_FORCE, HostedChannel, Status
from cluster.protocol.requests.service.channel_results import ChannelCondition, ChannelPhase

ENDING = (ChannelPhase.CLOSING, ChannelPhase.FORCE_CLOSING, ChannelPhase.CLOSED)

NO_COINS_TAG = "channel-no-coins"

_HALTING_TAGS = {
    "peer-state",
    "peer-violation",
    "peer-error",
    "member-fault",
    "channel-no-book",
    "channel-fee-cap",
}
_ABSENT = (ChannelCondition.PEER_AWAY, ChannelCondition.MEMBERS_ASLEEP)
_UNROUTED = (Limit.NO_HINT, Limit.DISABLED)
_MAX_TEXT_CHARS = 500

_NO_CHANNEL = Hindrance(
    ChannelCondition.ENDED,
    "the wallet has no open channel",
    "let a peer open one with `assent channel accept`",
)
_NOT_YET = Hindrance(
    ChannelCondition.OPENING, "no channel is open yet", "wait until its funding has 6 confirmations"
)
_FULL = "the peers have no more to send"
_ACCEPT = Hindrance(
    ChannelCondition.READY,
    _FULL,
    "let a peer open a channel with `assent channel accept`, or see `assent pages get-inbound-liquidity`",
)
_PEER_LIMITS = Hindrance(
    ChannelCondition.READY,
    "the peers have no more to send, or allow no larger payment",
    "ask the peer's owner about its limits on HTLCs, or see `assent pages get-inbound-liquidity`",
)


def abilities_of(status: Status, must_stay_on: int) -> dict[bytes, Ability]:
    """Return the ability of each certified channel by its id, also of one that the host leaves out."""
    hosted = {each.channel: each for each in status.channels}
    lacks_members = len(set(status.awake)) < must_stay_on or status.state.retiring is not None
    return {
        channel.id: ability_of(channel, _facts(hosted.get(channel.id), lacks_members), status.tip)
        for channel in status.state.channels
    }


def total_receivable_msat(abilities: Collection[Ability]) -> int:
    """Return the largest payment that these channels can receive together."""
    covered_msat = sum(each.inbound_msat for each in abilities if each.receivable_msat == each.inbound_msat)
    return max(covered_msat, min(sum(each.receivable_msat for each in abilities), UNCOVERED_MSAT))


def receivable_of(abilities: Collection[Ability]) -> Receivable:
    """Return what these channels can receive together, and why not more."""
    routed = [each for each in abilities if not any(it.code in _UNROUTED for it in each.hindrances)]
    briefly = [
        each.stop.may_pass if each.stop else each.stuck_s < BRIEF_S and not each.is_stuck
        for each in abilities
        if (each.stop and not each.inbound_msat) or (each.hindrances and each.condition in INTERRUPTED)
    ]
    limit = _main_limit(abilities)
    return Receivable(
        total_receivable_msat(abilities),
        sum(each.room_msat for each in abilities),
        total_receivable_msat(routed),
        tuple((each.min_receive_msat, each.receivable_msat) for each in abilities if each.receivable_msat),
        limit.why[:_MAX_TEXT_CHARS],
        limit.do[:_MAX_TEXT_CHARS],
        is_brief=bool(briefly) and all(briefly),
        lacks_view=limit.code is Limit.NO_VIEW,
        capacity_msat=sum(each.capacity_msat for each in abilities),
        is_full=limit.why == _FULL,
        to_renew=_to_renew(abilities),
    )


def from_strangers(abilities: Collection[Ability]) -> Receivable:
    """Return what a payer that is no peer can send. It finds a channel only by the hint in the invoice."""
    return receivable_of(
        [
            replace(each, receivable_msat=0, inbound_msat=0, room_msat=0)
            if any(it.code is Limit.NO_HINT for it in each.hindrances)
            else each
            for each in abilities
        ]
    )


def _main_limit(abilities: Collection[Ability]) -> Hindrance:
    ready = [each for each in abilities if each.condition is ChannelCondition.READY]
    limits = [
        *(each.stop.hindrance for each in ready if each.stop),
        *(each.hindrances[0] for each in abilities if each.hindrances and each.condition in INTERRUPTED),
        *(it for each in ready for it in each.hindrances if it.code in _UNROUTED),
        *(
            it
            for each in ready
            for it in each.hindrances
            if it.code is Limit.HIGH_FEE and not each.inbound_msat
        ),
        *(_PEER_LIMITS for each in ready if each.inbound_msat < each.room_msat),
        *([_renew(short_id)] if (short_id := _to_renew(ready)) else []),
        *(_ACCEPT for _ in ready),
        *(_NOT_YET for each in abilities if each.condition is ChannelCondition.OPENING),
    ]
    return next(iter(limits), _NO_CHANNEL)


def _to_renew(abilities: Collection[Ability]) -> str:
    theirs = [each for each in abilities if each.short_id and not each.we_fund]
    return min(theirs, key=lambda each: each.room_msat).short_id if theirs else ""


def _renew(short_id: str) -> Hindrance:
    return Hindrance(
        ChannelCondition.READY,
        _FULL,
        f"have the peer fund a new channel with `assent channel renew {short_id}`, or do that and take the "
        f"earnings with `assent channel collect --renew {short_id}`",
    )


def worth_hinting(abilities: Mapping[bytes, Ability], msat: int) -> list[bytes]:
    """Return the channels that an invoice for this amount should name, the best first.

    No hint can be added later, so a channel that may come back is named if the others cannot take the amount.
    """
    has_choice = total_receivable_msat(abilities.values()) >= msat

    def is_worth(ability: Ability) -> bool:
        is_brief = ability.stuck_s < BRIEF_S and not ability.is_stuck
        if ability.condition in _ABSENT or ability.is_resuming:
            return is_brief or not has_choice
        if ability.condition in (ChannelCondition.NOT_RESUMED, ChannelCondition.HALTED) and not has_choice:
            return not ability.is_stuck
        return is_brief and ability.condition in (ChannelCondition.READY, ChannelCondition.NOT_RESUMED)

    def rank(key: bytes) -> tuple[bool, int]:
        return abilities[key].condition is not ChannelCondition.READY, -abilities[key].inbound_msat

    return sorted((key for key, each in abilities.items() if is_worth(each)), key=rank)


def _facts(hosted: HostedChannel | None, lacks_members: bool) -> ChannelFacts:
    if hosted is None:
        return ChannelFacts(lacks_members=lacks_members, stuck_s=LONG_S)
    facts = hosted.facts or _inferred(hosted)
    return replace(
        facts,
        is_connected=facts.is_connected and hosted.is_connected,
        is_ending=facts.is_ending or hosted.phase in ENDING,
        lacks_members=facts.lacks_members or lacks_members,
    )


def _inferred(hosted: HostedChannel) -> ChannelFacts:
    """Read the facts from the trouble, since only the host sends them. Any trouble then counts as long."""
    tag = "" if hosted.trouble is None else hosted.trouble.tag
    cause = None if tag == NO_COINS_TAG else hosted.trouble
    return ChannelFacts(
        is_connected=True,
        is_resumed=True,
        is_halted=tag in AGAINST_FORCE or (hosted.is_connected and tag in _HALTING_TAGS),
        is_ending=tag == "channel-must-close",
        is_spent=hosted.view is not None and hosted.view.closing_height > 0,
        lacks_members=tag == "members-asleep",
        is_peer_untried=tag == "members-asleep",
        cause=cause,
        lacks_coins=tag == NO_COINS_TAG,
        forwarding=Forwarding(),
        stuck_s=0 if cause is None else LONG_S,
    )
