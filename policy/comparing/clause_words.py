"""One-line descriptions of conditions, actions and quorum requirements, close to profile syntax."""

from __future__ import annotations

from datetime import UTC, datetime

from policy.judging.when.condition import read_flag
from policy.judging.when.conditions import CONDITIONS
from policy.profile.actions import Action, Ask, Wait
from policy.profile.change_rule import ChangeRule
from policy.profile.profile import Clause, RescueRule, Tier
from policy.profile.units import COUNT, DURATION, RATE, SATS, SHARE, Unit
from policy.profile.values import CoinSet, Destinations, Value
from policy.profile.windows import Velocity, Zone
from policy.profile.wording import duration, sats

_UNITS: dict[str, Unit[int]] = {
    "sent": SATS,
    "total": SATS,
    "each": SATS,
    "keeps": SATS,
    "fee": SATS,
    "fee_rate": RATE,
    "fee_share": SHARE,
    "balance_share": SHARE,
    "recipients": COUNT,
    "inputs": COUNT,
    "outputs": COUNT,
    "confirmations": COUNT,
    "coin_age": DURATION,
    "listed_for": DURATION,
    "tip_within": DURATION,
}


def value_words(key: str, value: Value, zone: Zone | None = None) -> str:
    """Format the value of the condition `key`."""
    match value:
        case Destinations() | CoinSet():
            return f"[{', '.join(value.words)}]"
        case Velocity():
            return f"{{{velocity_words(value)}}}"
        case int() if CONDITIONS[key].read is read_flag:
            return "true" if value else "false"
        case int() if key in {"before", "since"}:
            at = datetime.fromtimestamp(value // 1000, UTC)
            return f"{at.astimezone(zone.tz) if zone is not None else at:%Y-%m-%d}"
        case int():
            unit = _UNITS.get(key.removesuffix("_up_to").removesuffix("_above"))
            return str(value) if unit is None else unit.show(value)
        case _:
            return str(value)


def clause_words(clauses: tuple[Clause, ...], zone: Zone | None = None) -> str:
    """Format conditions as a comma-separated list of keys and values."""
    return ", ".join(f"{clause.key} {value_words(clause.key, clause.value, zone)}" for clause in clauses)


def velocity_words(rule: Velocity) -> str:
    """Format a velocity limit: its window and each of its limits."""
    parts = [str(rule.window)]
    parts += [] if rule.sum_sats is None else [f"sum {sats(rule.sum_sats)}"]
    parts += [] if rule.count is None else [f"count {rule.count:_}"]
    parts += [] if rule.fees_sats is None else [f"fees {sats(rule.fees_sats)}"]
    parts += [] if rule.recipients is None else [f"recipients {rule.recipients:_}"]
    parts += [] if rule.per is None else [f"per {rule.per.value}"]
    parts += ["not counting approved spends"] if rule.only_unasked else []
    return ", ".join(parts)


def action_words(action: Action) -> str:
    """Format a tier's action with all its requirements."""
    if action.refuse or action.freeze or (action.ask is None and action.wait is None):
        return action.words
    parts = ["grant"] if action.grant else []
    parts += [] if action.ask is None else [_ask(action.ask)]
    parts += [] if action.wait is None else [_wait(action.wait)]
    return " and ".join(parts)


def _ask(ask: Ask) -> str:
    who = ["the owner"] if ask.owner else []
    who += [str(ask.people)] if ask.people.groups else []
    who += [f"{ask.distinct} different people"] if ask.distinct else []
    within = "" if ask.within_ms is None else f" within {duration(ask.within_ms)}"
    return f"ask {', '.join(who)}{within}{' with the number' if ask.match else ''}"


def _wait(wait: Wait) -> str:
    expires = "" if wait.expires_ms is None else f", expires after {duration(wait.expires_ms)}"
    cancel = "" if not wait.cancel else f", cancelled by {', '.join(sorted(wait.cancel))}"
    return f"wait {duration(wait.delay_ms)}{expires}{cancel}"


def quorum_words(tier: Tier) -> str:
    """Format a tier's quorum requirements."""
    conditions = tier.quorum
    if conditions is None:
        return "the wallet's threshold"
    parts = [f"{conditions.need_nodes} nodes"] if conditions.need_nodes else []
    parts += [f"with {', '.join(conditions.roles)}"] if conditions.roles else []
    parts += [] if tier.or_after_ms is None else [f"or without them after {duration(tier.or_after_ms)}"]
    parts += [f"never only {' and '.join(sorted(never))}" for never in conditions.never_only]
    parts += [
        f"{role} under {' or '.join(sorted(digest.hex()[:16] for digest in digests))}"
        for role, digests in conditions.policies
    ]
    return ", ".join(parts) or "the wallet's threshold"


def change_words(rule: ChangeRule) -> str:
    """Format the rule for loosening a policy: who must agree, the delay, and who may cancel."""
    who = [f"node {name}" for name in rule.nodes]
    who += [str(rule.people)] if rule.people.groups else []
    cancel = f", cancelled by {', '.join(rule.cancel)}" if rule.cancel else ""
    members = "" if rule.or_after_ms is None else f", contested members after {duration(rule.or_after_ms)}"
    payees = f", and one proposal for all nodes may add a payee to {rule.payees}" if rule.payees else ""
    amounts = ", and one proposal for all nodes may change amounts" if rule.amounts else ""
    return f"{', '.join(who) or 'the owner'} after {duration(rule.cooldown_ms)}{cancel}{members}{payees}{amounts}"


def proofs_words(ask: Ask | None) -> str:
    """Format whom a file asks about a proof."""
    return "not written" if ask is None else _ask(ask)


def rescue_words(rule: RescueRule | None) -> str:
    """Format the rule for a rescue (emergency sweep): its destinations, maximum fee and action."""
    if rule is None:
        return "none"
    return f"to [{', '.join(rule.to.words)}], fee {sats(rule.fee_sats)}, {action_words(rule.then)}"
