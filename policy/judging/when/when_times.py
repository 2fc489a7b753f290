"""Conditions on the time, the chain and the transaction's locks."""

from __future__ import annotations

from datetime import UTC, datetime, time

from policy.judging.facts import ChainFacts, CoinFacts, Facts
from policy.judging.tags import HOURS
from policy.judging.when.condition import CHAIN, LIMITS, WHEN, Condition, Said, at_least, flag, ordered, typed
from policy.profile.profile import Profile
from policy.profile.read_values import Context, need_zone, read_hours, read_unit, read_words
from policy.profile.tree import Node, ProfileError, need_text
from policy.profile.units import COUNT, DURATION
from policy.profile.values import Hours, Value, Words
from policy.profile.wording import duration, read_day, remaining, shown

DAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
_CLOCK = "the policy clock, in the profile's time zone"
_SPEND = "the transaction"
NO_CLOCK = "this node has no clock"
IN_DOUBT = "the clock jumped, or the node restarted, and nobody has confirmed the time"
"""The reason given when a time condition cannot be decided, because the unconfirmed policy clock may be behind."""


def _local(profile: Profile, facts: Facts) -> datetime | str:
    """Return the policy time in the profile's zone, or a string explaining why it is unknown."""
    if profile.zone is None:
        return "the profile names no time zone"
    if facts.clock is None:
        return NO_CLOCK
    if facts.clock.in_doubt:
        return IN_DOUBT
    now_ms = facts.calendar_ms or facts.clock.now_ms
    return datetime.fromtimestamp(now_ms // 1000, UTC).astimezone(profile.zone.tz)


def _days(wanted: Words, profile: Profile, facts: Facts) -> Said:
    now = _local(profile, facts)
    if isinstance(now, str):
        return Said(None, now)
    today = DAYS[now.weekday()]
    return Said(
        today in wanted.words,
        f"it is {today}; the days are {', '.join(d for d in DAYS if d in wanted.words)}",
    )


def _hours(wanted: Hours, profile: Profile, facts: Facts) -> Said:
    now = _local(profile, facts)
    if isinstance(now, str):
        return Said(None, now)
    return Said(wanted.holds(now.hour * 60 + now.minute), f"it is {now:%H:%M}; the hours are {wanted}")


def _read_days(node: Node, context: Context) -> Value:
    need_zone(node, context)
    return read_words(DAYS, "day")(node, context)


def _read_date(node: Node, context: Context) -> Value:
    """Parse a date and return its start in the profile's zone, in ms."""
    hint = "write a date such as `2027-01-31`"
    text = need_text(node, hint)
    zone = need_zone(node, context)
    try:
        return int(datetime.combine(read_day(text), time.min, zone.tz).timestamp()) * 1000
    except (ValueError, OverflowError):
        raise ProfileError(node.line, node.path, f"`{shown(text, 40)}` is not a date; {hint}") from None


def _before(date_ms: int, profile: Profile, facts: Facts) -> Said:
    now = _local(profile, facts)
    if isinstance(now, str):
        return Said(None, now)
    return Said(int(now.timestamp()) * 1000 < date_ms, f"it is {now:%Y-%m-%d}")


def _from(date_ms: int, profile: Profile, facts: Facts) -> Said:
    result = _before(date_ms, profile, facts)
    return result if result.holds is None else Said(not result.holds, result.text)


def _locked(_profile: Profile, facts: Facts) -> Said:
    locktime = facts.spend.locktime
    active = locktime > 0 and any(coin.sequence != 0xFFFFFFFF for coin in facts.spend.inputs)
    return Said(active, f"its locktime is {locktime}" if active else "it is not locked")


def _replaceable(_profile: Profile, facts: Facts) -> Said:
    signals = any(coin.sequence < 0xFFFFFFFE for coin in facts.spend.inputs)
    return Said(signals, "it signals RBF (BIP 125)" if signals else "it does not signal RBF")


def _coins(facts: Facts) -> tuple[ChainFacts, list[CoinFacts]] | str:
    """Return the chain state and when each input confirmed. If either is unknown, return the reason as a string."""
    if facts.chain is None:
        return facts.no_chain
    coins = [facts.chain.coins.get(coin.outpoint) for coin in facts.spend.inputs]
    if any(coin is None for coin in coins):
        if facts.chain.is_lower_bound:
            return (
                "a coin is not proven to be confirmed and unspent; if it is, "
                "see docs/guides/troubleshooting.md#oracles"
            )
        if facts.chain.from_oracles:
            return "the oracles do not show every coin as confirmed and unspent"
        return "the chain backend does not know every coin"
    return facts.chain, [coin for coin in coins if coin is not None]


def _confirmations(_profile: Profile, facts: Facts) -> int | str:
    known = _coins(facts)
    if isinstance(known, str):
        return known
    chain, coins = known
    return min((0 if c.height is None else chain.tip_height - c.height + 1 for c in coins), default=0)


def _coin_age(_profile: Profile, facts: Facts) -> int | str:
    known = _coins(facts)
    if isinstance(known, str):
        return known
    if facts.is_offline:  # it has no clock, so it counts to the newest block's timestamp
        now_ms = known[0].tip_at_ms
    elif facts.clock is None or facts.clock.in_doubt:
        return NO_CLOCK if facts.clock is None else IN_DOUBT
    else:
        now_ms = facts.clock.now_ms
    return min((0 if c.at_ms is None else max(0, now_ms - c.at_ms) for c in known[1]), default=0)


def _tip(most_ms: int, _profile: Profile, facts: Facts) -> Said:
    if facts.is_offline and facts.chain is not None:
        return Said(None, "an air-gapped signer has no clock to tell the age of the newest block")
    if facts.chain is None:
        return Said(None, facts.no_chain)
    if facts.clock is None or facts.clock.in_doubt:
        return Said(None, NO_CLOCK if facts.clock is None else IN_DOUBT)
    age_ms = max(0, facts.clock.now_ms - facts.chain.tip_at_ms)
    return Said(
        age_ms <= most_ms, f"the newest block is {remaining(age_ms)} old; the maximum is {duration(most_ms)}"
    )


TIMES = (
    Condition(
        "days", "policy-days", f"today is one of these ({', '.join(DAYS)})", "[mon, tue]", _CLOCK, _read_days,
        typed(Words, _days), ordered(Words, lambda a, b: a.words <= b.words),
    ),
    Condition(
        "hours", HOURS, "the time of day is in this range", "09:00-17:00", _CLOCK, read_hours,
        typed(Hours, _hours), ordered(Hours, Hours.within),
    ),
    Condition(
        "before", "policy-before", "today is before this date", "2027-01-31", _CLOCK, _read_date,
        typed(int, _before), ordered(int, lambda a, b: a <= b),
    ),
    Condition(
        "since", "policy-since", "today is this date or later", "2027-01-31", _CLOCK, _read_date, typed(int, _from),
        ordered(int, lambda a, b: a >= b),
    ),
    flag("locked", "policy-locked", "it has an active locktime", _SPEND, _locked),
    flag("replaceable", "policy-replaceable", "it signals RBF (BIP 125)", _SPEND, _replaceable),
    at_least(
        "confirmations", COUNT, _confirmations, "the newest coin's confirmations are",
        "the confirmations of every coin are", CHAIN, tag="policy-confirmations",
    ),
    at_least(
        "coin_age", DURATION, _coin_age, "the newest coin's age is", "every coin has been confirmed for",
        CHAIN, tag="policy-coin-age",
    ),
    Condition(
        "tip_within", "policy-tip-fresh", "the newest block that this node knows is no older than this", "2h",
        CHAIN, read_unit(DURATION), typed(int, _tip), ordered(int, lambda a, b: a <= b), frozenset({WHEN, LIMITS}),
    ),
)  # fmt: skip
"""The time conditions, in the order of the reference page."""
