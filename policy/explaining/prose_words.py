"""Plain-language phrases for every condition and setting.

A condition's phrase completes a sentence that starts with "if", as in "if it pays only `friends`". A test fails
if a condition or setting has no phrase.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime

from policy.judging.when.when_times import DAYS
from policy.profile.read_values import NAME
from policy.profile.units import COUNT, DURATION, RATE, SATS, SHARE, Unit
from policy.profile.values import CoinSet, Destinations, Hours, People, Value, Words
from policy.profile.windows import Per, Velocity, Zone
from policy.profile.wording import counted, sats

Say = Callable[[Value, Zone | None], str]
"""A function that returns the phrase for a condition's value."""


def listed(words: list[str] | tuple[str, ...], last: str = "and") -> str:
    """Join words as `a`, `a and b` or `a, b and c`, with `last` as the conjunction."""
    return " ".join([", ".join(words[:-1]), last, words[-1]]) if len(words) > 1 else "".join(words)


def places_words(places: Destinations) -> str:
    """Describe a destination set, with list names in backticks and addresses verbatim."""
    return listed([_place(word) for word in places.words], "or")


_PLACES = {"own": "this wallet", "anyone": "anyone with an address", "memo": "a zero-value memo"}


def _place(word: str) -> str:
    if word in _PLACES:
        return _PLACES[word]
    return f"`{word}`" if NAME.fullmatch(word) else word


def people_words(people: People) -> str:
    """Describe required approvers, such as `2 people of role treasurer and 1 person of role security`."""
    return listed([f"{counted(count, 'person')} of role {role}" for role, count in people.groups])


def velocity_words(rule: Velocity) -> str:
    """Describe a velocity limit, using the wallet-wide values."""
    parts = [] if rule.sum_sats is None else [sats(rule.sum_sats)]
    parts += [] if rule.count is None else [counted(rule.count, "spend")]
    parts += [] if rule.fees_sats is None else [f"{sats(rule.fees_sats)} of fees"]
    parts += [] if rule.recipients is None else [counted(rule.recipients, "recipient")]
    whose = "" if rule.per is None else f" for each {rule.per.value}"
    whose += " (transactions, and payments through channels)" if rule.per is Per.KIND else ""
    window = "over its lifetime" if str(rule.window) == "lifetime" else f"per {rule.window}"
    left_out = ", not counting approved spends" if rule.only_unasked else ""
    return f"at most {listed(parts)} {window}{whose}{left_out}"


# Builders, one for each kind of value.


def _number(before: str, unit: Unit[int], after: str = "") -> Say:
    def say(value: Value, _zone: Zone | None) -> str:
        assert isinstance(value, int)
        return f"{before} {unit.show(value)}{after}"

    return say


def _flag(yes: str, no: str) -> Say:
    return lambda value, _zone: yes if value else no


def _names(before: str) -> Say:
    def say(value: Value, _zone: Zone | None) -> str:
        assert isinstance(value, Words)
        return f"{before} {listed(sorted(value.words), 'or')}"

    return say


def _pays(before: str) -> Say:
    def say(value: Value, _zone: Zone | None) -> str:
        assert isinstance(value, Destinations)
        return f"{before} {places_words(value)}"

    return say


def _coins(before: str) -> Say:
    def say(value: Value, _zone: Zone | None) -> str:
        assert isinstance(value, CoinSet)
        return f"{before} {listed([_place(word) for word in value.words], 'or')}"

    return say


def _days(value: Value, _zone: Zone | None) -> str:
    assert isinstance(value, Words)
    return f"today is {listed([day for day in DAYS if day in value.words], 'or')}"


def _hours(value: Value, _zone: Zone | None) -> str:
    assert isinstance(value, Hours)
    return f"the time of day is within {value}"


def _date(before: str) -> Say:
    def say(value: Value, zone: Zone | None) -> str:
        assert isinstance(value, int)
        tz = UTC if zone is None else zone.tz
        return f"{before} {datetime.fromtimestamp(value // 1000, UTC).astimezone(tz):%Y-%m-%d}"

    return say


def _velocity(value: Value, _zone: Zone | None) -> str:
    assert isinstance(value, Velocity)
    return f"the total stays {velocity_words(value)} (this node counts its part)"


def _approved(value: Value, _zone: Zone | None) -> str:
    assert isinstance(value, People)
    verb = "has" if sum(count for _, count in value.groups) == 1 else "have"
    return f"{people_words(value)} {verb} approved (the requester does not count)"


_SENT, _LEAVES = "others receive", "the total with the fee is"
CONDITION_WORDS: dict[str, Say] = {
    "pays_only": _pays("it pays only"),
    "pays_any": _pays("it pays"),
    "paid_before": _flag("every recipient was paid before", "some recipient was never paid before"),
    "listed_for": _number("every recipient has been in a list for", DURATION),
    "script_types": _names("every output to others is of type"),
    "by_channel": _flag("it pays an invoice through channels", "it is a transaction"),
    "funds_channel": _flag("it funds a Lightning channel", "it funds no Lightning channel"),
    "carries_data": _flag("it carries data (OP_RETURN)", "it carries no data (OP_RETURN)"),
    "round_trip": _flag("all of it comes back to this wallet", "it pays somebody else"),
    "recipients_up_to": _number("the number of recipients is at most", COUNT),
    "recipients_above": _number("the number of recipients is more than", COUNT),
    "outputs_up_to": _number("the number of outputs is at most", COUNT),
    "outputs_above": _number("the number of outputs is more than", COUNT),
    "sent_up_to": _number(f"{_SENT} at most", SATS),
    "sent_above": _number(f"{_SENT} more than", SATS),
    "total_up_to": _number(f"{_LEAVES} at most", SATS),
    "total_above": _number(f"{_LEAVES} more than", SATS),
    "each_up_to": _number("no output to others carries more than", SATS),
    "each_above": _number("some output to others carries more than", SATS),
    "balance_share_up_to": _number("it takes at most", SHARE, " of the balance"),
    "balance_share_above": _number("it takes more than", SHARE, " of the balance"),
    "keeps": _number("it leaves at least", SATS, " in the wallet"),
    "fee_up_to": _number("the fee is at most", SATS),
    "fee_above": _number("the fee is more than", SATS),
    "fee_rate_up_to": _number("the fee rate is at most", RATE),
    "fee_rate_above": _number("the fee rate is more than", RATE),
    "fee_share_up_to": _number("the fee is at most", SHARE, " of what is sent"),
    "fee_share_above": _number("the fee is more than", SHARE, " of what is sent"),
    "bump": _flag(
        "it only raises the fee of a spend that this node signed",
        "it is not just a fee bump of a spend that this node signed",
    ),
    "velocity": _velocity,
    "days": _days,
    "hours": _hours,
    "before": _date("it is before"),
    "since": _date("it is no earlier than"),
    "locked": _flag("it has an active locktime", "it has no active locktime"),
    "replaceable": _flag("it signals RBF (BIP 125)", "it does not signal RBF"),
    "confirmations": _number("each coin's confirmations are at least", COUNT),
    "coin_age": _number("every coin has been confirmed for", DURATION),
    "tip_within": _number("the newest known block is no older than", DURATION),
    "coins_only": _coins("it uses only coins of"),
    "coins_any": _coins("it uses a coin of"),
    "inputs_up_to": _number("the number of inputs is at most", COUNT),
    "inputs_above": _number("the number of inputs is more than", COUNT),
    "consolidation": _flag(
        "it merges several coins into one output of this wallet", "it is not a consolidation"
    ),
    "asked_by": _names("the requesting client is"),
    "asked_by_role": _names("the requester has role"),
    "approved_by": _approved,
    "recovery": _flag("it uses a recovery leaf", "it uses the ordinary spending path"),
    "by_leaf": _names("it uses the recovery leaf"),
    "leaf_timed": _flag("its leaf has a lock time", "no leaf with a lock time is used"),
    "outsiders": _flag("participants other than nodes may also sign", "only nodes sign"),
}
"""The function that describes each policy condition in plain language, by the condition's key."""

SETTING_WORDS: dict[str, str] = {
    "baseline.max_inputs": "A spend uses at most {} coins.",
    "baseline.max_outputs": "A spend has at most {} outputs.",
    "baseline.max_vsize": "A signed transaction is no larger than {}.",
    "baseline.max_version": "The transaction version is at most {}.",
    "baseline.max_locktime_height": "No spend is locked beyond block {}.",
    "baseline.min_output": "No output is smaller than {} (nor than the dust limit).",
    "limits.fee.max": "The fee is at most {}.",
    "limits.fee.min": "The fee is at least {}.",
    "limits.fee.max_rate": "The fee rate is at most {}.",
    "limits.fee.min_rate": "The fee rate is at least {}.",
    "limits.fee.max_share": "The fee is at most {} of the amount sent (or returned, for a self-transfer).",
    "limits.amount.sent": "Others receive at most {} per spend.",
    "limits.amount.total": "At most {} leaves the wallet per spend, fee included.",
    "limits.amount.output": "No output to others carries more than {}.",
    "limits.amount.share": "One spend takes at most {} of the wallet's balance.",
    "limits.amount.keep": "At least {} stays in the wallet.",
    "limits.pace.min_blocks": "Between two spends there are at least {} blocks.",
}
"""The sentence for each setting, by key, with {} for its value."""
