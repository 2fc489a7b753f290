"""Says what one channel can do now, and if it cannot, why and what helps. The host and its clients both ask here."""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from cluster.errors import one_line
from cluster.features.channels.protocol.clients.channel_facts import ChannelFacts, Forwarding
from cluster.features.channels.protocol.clients.requests import AGAINST_FORCE, UNLESS_RESTORED
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.requests.service.channel_results import ChannelCondition
from lightning.log import capacity, fee_rates, queries
from lightning.log.book_life import book_outlook
from lightning.log.closing_duty import RENEW
from lightning.log.sessions import terms_of
from lightning.log.state import MAX_PARTS, Channel, Stage

UNCOVERED_MSAT = 1_000 * capacity.SMALL_HTLC_SATS - 1
"""The most that members accept in one payment without coins for a forced close."""

BRIEF_S = 30
"""A reconnection may take this long."""

LONG_S, LONG_BLOCKS = 600, 12
"""After either, a channel that is hindered needs its owner."""

SLOW_CLOSE_BLOCKS = 144
"""The same for a close that nothing is known to hinder."""


class Limit(StrEnum):
    """What can hinder a channel in any condition."""

    REORGANISED = "reorganised"
    BOOK_LOW = "book-low"
    NO_HINT = "no-hint"
    DISABLED = "disabled"
    BUSY = "busy"
    FROZEN = "frozen"
    DISK_LOW = "disk-low"
    HIGH_FEE = "high-fee"
    TOO_FEW_COINS = "too-few-coins"
    NO_VIEW = "no-view"


class Hindrance(Struct, frozen=True):
    """A reason and what helps, both escaped. `tag` is that of the host's trouble, if the words are the host's."""

    code: ChannelCondition | Limit
    why: str
    do: str
    tag: str = ""

    @property
    def line(self) -> str:
        """Both in one line."""
        return f"{self.why}; {self.do}"


class Stop(Struct, frozen=True):
    """Why a payment cannot be received. If that `may_pass` within seconds, its HTLCs are held, and otherwise failed."""

    hindrance: Hindrance
    may_pass: bool = False


class Ability(Struct, frozen=True):
    """What a channel can do now.

    Attributes:
        hindrances: all of them, with that of the condition first.
        is_stuck: the first has lasted so long that the owner must know.
        sendable_msat, receivable_msat: the largest payment. Open HTLCs to us end soon, so they use up no limit.
        inbound_msat: what it could receive if the wallet had enough coins.
        is_resuming: the peer has only just connected.
        room_msat: what the peer can still send in any number of payments.
        stop: what `receiving_stop` says of the largest payment that the peer could send, if it is ready.
    """

    condition: ChannelCondition
    hindrances: tuple[Hindrance, ...] = ()
    is_stuck: bool = False
    stuck_s: int = 0
    sendable_msat: int = 0
    receivable_msat: int = 0
    inbound_msat: int = 0
    min_send_msat: int = 0
    min_receive_msat: int = 0
    is_resuming: bool = False
    room_msat: int = 0
    stop: Stop | None = None
    capacity_msat: int = 0
    we_fund: bool = False
    short_id: str = ""


_FORCE = f"close it with `assent channel close ID --force`, {UNLESS_RESTORED}"
_ASK_PEER = f"if that lasts, ask the peer's owner, or {_FORCE}"
_WORDS = {
    ChannelCondition.OPENING: ("it is not open yet", "wait until its funding has 6 confirmations"),
    ChannelCondition.PEER_AWAY: (
        "the peer is away, and until it is back the channel can neither send nor receive",
        f"if it has moved, run `assent channel address`, and if it is gone, {_FORCE}",
    ),
    ChannelCondition.NOT_RESUMED: ("the peer is connected, but has not resumed the channel", _ASK_PEER),
    ChannelCondition.HALTED: ("the channel is halted", _ASK_PEER),
    ChannelCondition.MEMBERS_ASLEEP: (
        "too few members are ready for its updates",
        "start or unlock the others",
    ),
    ChannelCondition.CLOSING: (
        "the channel takes no payments, and its close is not confirmed",
        "wait, or see `assent channel close --help` for a higher fee",
    ),
    ChannelCondition.ENDED: ("the channel is closed", "let a peer open another with `assent channel accept`"),
}
INTERRUPTED = (
    ChannelCondition.PEER_AWAY,
    ChannelCondition.MEMBERS_ASLEEP,
    ChannelCondition.NOT_RESUMED,
    ChannelCondition.HALTED,
)
"""The conditions from which an open channel can become ready again."""

_WAIT = "wait a moment, and if it lasts, ask the peer's owner"
_AT_FIRST = {
    ChannelCondition.PEER_AWAY: "wait for it, or if it has moved, run `assent channel address`",
    ChannelCondition.NOT_RESUMED: _WAIT,
    ChannelCondition.HALTED: _WAIT,
}
"""The advice until a fault has lasted. Most end within seconds, and a forced close cannot be undone."""

_NO_HINT = Hindrance(
    Limit.NO_HINT,
    "the peer has not sent its forwarding terms, so only the peer itself can pay an invoice through this channel",
    "make the invoice later, or ask the peer's owner to set the channel's fees again; if the peer runs Assent, "
    "see `assent channel use-hint`",
)
_DISABLED = Hindrance(
    Limit.DISABLED,
    "the peer has marked the channel as disabled, and may forward no payment into it",
    "if payments fail, ask the peer's owner to enable it",
)
_BUSY = Hindrance(
    Limit.BUSY, "the channel has as many open payments in one direction as it allows", "wait until one ends"
)
_FROZEN = Hindrance(
    Limit.FROZEN,
    "the wallet is frozen, so it can be paid but cannot pay",
    "`assent status` on a member says for how long",
)
_SEND_COIN = "send the channel wallet the coin that `assent channel list` names, and let it confirm"
_NO_COINS = Hindrance(Limit.TOO_FEW_COINS, "the wallet lacks on-chain coins for a forced close", _SEND_COIN)
COINS_BOUND = Hindrance(
    Limit.TOO_FEW_COINS,
    "the wallet's on-chain coins are kept for an unsettled payment in another channel",
    f"wait until that is settled, or claimed on chain with 6 confirmations, or {_SEND_COIN}",
)


def receiving_stop(channel: Channel, facts: ChannelFacts, msat: int) -> Stop | None:
    """Return why the wallet would not accept an HTLC of this amount in a certified channel now, or None.

    The host accepts HTLCs by this, and every figure, warning and finding about receiving follows from it.
    """
    if (condition := condition_of(channel, facts)) is not ChannelCondition.READY:
        hindrance = _main_hindrance(condition, facts) or _usual_hindrance(condition, facts)
        return Stop(hindrance, may_pass=condition in INTERRUPTED)
    if facts.no_room is not None:
        return Stop(_told(Limit.DISK_LOW, facts.no_room))
    if facts.silence is not None:
        return Stop(_told(ChannelCondition.MEMBERS_ASLEEP, facts.silence), may_pass=True)
    if facts.no_view is not None:
        return Stop(_told(Limit.NO_VIEW, facts.no_view), may_pass=facts.is_view_awaited)
    if facts.lacks_coins and not capacity.is_small(msat):
        return Stop(COINS_BOUND if facts.are_coins_bound else _NO_COINS, may_pass=facts.are_coins_awaited)
    return None


def ability_of(channel: Channel, facts: ChannelFacts, tip: int = 0) -> Ability:
    """Return what a certified channel can do now."""
    condition = condition_of(channel, facts)
    if condition is ChannelCondition.ENDED:
        return Ability(condition)
    main = _main_hindrance(condition, facts)
    hindrances = (*(() if main is None else (main,)), *_further_hindrances(channel, condition, facts, tip))
    if condition is ChannelCondition.READY and facts.no_room is not None:
        hindrances = (_told(Limit.DISK_LOW, facts.no_room), *hindrances)
        return Ability(condition, hindrances, stop=receiving_stop(channel, facts, 1))
    if condition is ChannelCondition.READY:
        return _with_amounts(Ability(condition, hindrances), channel, facts)
    if main is None:
        return Ability(condition, hindrances)
    seconds, blocks = facts.lately or (facts.stuck_s, facts.stuck_blocks)
    is_resuming = condition is ChannelCondition.NOT_RESUMED and seconds < BRIEF_S and blocks < LONG_BLOCKS
    if condition is ChannelCondition.NOT_RESUMED or facts.stuck_blocks >= SLOW_CLOSE_BLOCKS:
        seconds, blocks = facts.stuck_s, facts.stuck_blocks
    return Ability(condition, hindrances, _is_long(seconds, blocks), seconds, is_resuming=is_resuming)


def _is_long(seconds: int, blocks: int) -> bool:
    return seconds >= LONG_S or blocks >= LONG_BLOCKS


def condition_of(channel: Channel, facts: ChannelFacts) -> ChannelCondition:
    """Return only the condition of `ability_of`, which is cheap enough for every entry of the log."""
    reasons = (
        (facts.is_spent or channel.stage in (Stage.CLOSED, Stage.ABANDONED), ChannelCondition.ENDED),
        (facts.is_ending, ChannelCondition.CLOSING),
        (channel.stage is not Stage.FUNDED, ChannelCondition.OPENING),
        (not queries.is_usable(channel), ChannelCondition.CLOSING),
        (facts.is_halted, ChannelCondition.HALTED),
        (facts.lacks_members, ChannelCondition.MEMBERS_ASLEEP),
        (not facts.is_connected, ChannelCondition.PEER_AWAY),
        (not facts.is_resumed, ChannelCondition.NOT_RESUMED),
    )
    return next((condition for holds, condition in reasons if holds), ChannelCondition.READY)


def sending_range_msat(channel: Channel) -> tuple[int, int]:
    """Return the smallest and the largest HTLC that we can add while the channel is ready."""
    return max(1, terms_of(channel).theirs.limits.htlc_min_msat), queries.spendable_msat(channel)


def _with_amounts(ability: Ability, channel: Channel, facts: ChannelFacts) -> Ability:
    terms, forwarding = terms_of(channel), facts.forwarding or Forwarding()
    balances = capacity.their_next_balances(channel)
    our_slots, their_slots = (capacity.free_slots(terms, balances, by_us=by_us) for by_us in (True, False))
    least_msat = max(1, terms.ours.limits.htlc_min_msat, forwarding.min_msat)
    room_msat = queries.receivable_msat(channel)
    most_msat = min(room_msat, _allowed_msat(channel, least_msat, forwarding.max_msat))
    if receiving_stop(channel, facts, 1) is not None:
        most_msat = 0
    stop = receiving_stop(channel, facts, most_msat)
    covered_msat = most_msat if stop is None else min(most_msat, UNCOVERED_MSAT)
    min_send_msat, sendable_msat = sending_range_msat(channel)
    # lnd sends no terms for a funding that has left the block in which it took it as confirmed.
    no_hint = replace(_NO_HINT, do="close it and open another") if facts.reorganised else _NO_HINT
    limits = (
        (facts.is_frozen, _FROZEN),
        (not (our_slots and their_slots), _BUSY),
        (facts.forwarding is None and most_msat >= least_msat, no_hint),
        (forwarding.is_disabled and most_msat >= least_msat, _DISABLED),
    )
    return replace(
        ability,
        hindrances=(*ability.hindrances, *(hindrance for holds, hindrance in limits if holds)),
        sendable_msat=sendable_msat if our_slots and not facts.is_frozen else 0,
        receivable_msat=covered_msat if covered_msat >= least_msat else 0,
        inbound_msat=most_msat if most_msat >= least_msat else 0,
        min_send_msat=min_send_msat,
        min_receive_msat=least_msat,
        room_msat=room_msat if most_msat >= least_msat else 0,
        stop=stop,
        capacity_msat=1_000 * terms.sats,
        we_fund=terms.we_fund,
        short_id=channel.id.hex()[:12],
    )


def _allowed_msat(channel: Channel, least_msat: int, part_msat: int) -> int:
    """Return the largest payment that the limits on HTLCs allow, if each part has at most `part_msat`, or any at 0."""
    terms = terms_of(channel)
    # Eclair binds its own HTLCs by the limit that it has announced for ours.
    in_flight_msat = terms.theirs.limits.in_flight_msat
    if not part_msat:
        return in_flight_msat
    if part_msat < least_msat:
        return 0
    most_msat = min(in_flight_msat, part_msat * min(MAX_PARTS, terms.ours.limits.max_htlcs))
    return min(most_msat, capacity.dust_cap_msat(channel)) if capacity.is_small(part_msat) else most_msat


def _main_hindrance(condition: ChannelCondition, facts: ChannelFacts) -> Hindrance | None:
    """Return None if the channel is ready, or opens or closes as it should."""
    if condition is ChannelCondition.READY:
        return None
    is_only_disk = facts.silence == facts.no_room and facts.cause in (None, facts.no_room)
    if condition is ChannelCondition.MEMBERS_ASLEEP and facts.no_room is not None and is_only_disk:
        return _told(Limit.DISK_LOW, facts.no_room)
    usual = _usual_hindrance(condition, facts)
    if facts.cause is None:
        is_timely = condition is ChannelCondition.CLOSING and facts.stuck_blocks < SLOW_CLOSE_BLOCKS
        return None if is_timely or condition is ChannelCondition.OPENING else usual
    why, do = one_line(facts.cause.why), one_line(facts.cause.advice)
    is_unreachable = condition is ChannelCondition.PEER_AWAY and facts.cause.tag == "peer-unreachable"
    if do and is_unreachable and _is_long(facts.stuck_s, facts.stuck_blocks):
        do = f"{do}, and if it is gone, {_FORCE}"
    return Hindrance(condition, why, do or usual.do, one_line(facts.cause.tag))


def _usual_hindrance(condition: ChannelCondition, facts: ChannelFacts) -> Hindrance:
    why, do = _WORDS[condition]
    has_lasted = _is_long(facts.stuck_s, facts.stuck_blocks)
    return Hindrance(condition, why, do if has_lasted else _AT_FIRST.get(condition, do))


def _further_hindrances(
    channel: Channel, condition: ChannelCondition, facts: ChannelFacts, tip: int
) -> Iterator[Hindrance]:
    # The advice for an absent peer names a forced close.
    may_force = facts.cause is None or facts.cause.tag not in AGAINST_FORCE
    is_away = not (facts.is_connected or facts.is_peer_untried)
    if condition in (ChannelCondition.HALTED, ChannelCondition.MEMBERS_ASLEEP) and is_away and may_force:
        yield _usual_hindrance(ChannelCondition.PEER_AWAY, facts)
    if condition is ChannelCondition.READY and facts.silence is not None and facts.silence != facts.no_room:
        yield _told(ChannelCondition.MEMBERS_ASLEEP, facts.silence)
    if condition is ChannelCondition.READY and facts.no_view is not None:
        yield _told(Limit.NO_VIEW, facts.no_view)
    if condition is ChannelCondition.READY and facts.few_exits is not None:
        yield _told(Limit.TOO_FEW_COINS, facts.few_exits)
    if condition is ChannelCondition.READY and fee_rates.is_high(channel):
        yield high_fee(channel)
    if facts.reorganised is not None:
        yield _reorganised(*facts.reorganised)
    if (condition is not ChannelCondition.CLOSING or queries.is_book_low(channel)) and (
        why := book_outlook(channel, tip, facts.locks_a_day)
    ):
        yield Hindrance(Limit.BOOK_LOW, why, RENEW)


def _told(code: ChannelCondition | Limit, refused: Refused) -> Hindrance:
    return Hindrance(code, one_line(refused.why), one_line(refused.advice))


def high_fee(channel: Channel) -> Hindrance:
    """Return the hindrance of a channel whose funding peer has set a rate above `commitment_rate`."""
    rate, most = channel.ours[-1].balances.feerate / 250, channel.proposal.bounds.max_feerate / 250
    left = "can neither pay nor be paid" if fee_rates.is_full(channel) else "can be paid but cannot pay"
    return Hindrance(
        Limit.HIGH_FEE,
        f"the peer's fee rate of {rate:,g} sat/vB is above the channel's commitment_rate of {most:,g}, so it {left}",
        f"wait until the peer lowers it, or close it with `assent channel close {channel.id.hex()[:12]}`, "
        "which costs most while fees are high",
    )


def _reorganised(taken_height: int, height: int) -> Hindrance:
    why = (
        f"the peer took the funding as confirmed in block {taken_height:,}, but after a reorganisation it is"
    )
    if not height:
        return Hindrance(Limit.REORGANISED, f"{why} in no block", "take no payments until it confirms again")
    return Hindrance(
        Limit.REORGANISED,
        f"{why} in block {height:,}, so the peer may no longer route payments through the channel",
        "if payments fail, close it and open another",
    )
