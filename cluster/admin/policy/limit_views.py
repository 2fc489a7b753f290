"""Builds the view of a wallet's limits: for each tier its amounts, this node's part, and what happens above them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.admin.control.limit_replies import ActionShown, LimitShown, LimitsShown, TierShown, Usage
from cluster.io.settings.limit_fields import Limit, limits_of
from cluster.protocol.roster.roster import Roster
from policy.budget.book import Book
from policy.budget.bookings import WALLET
from policy.budget.clock import ClockReading
from policy.explaining.budgets import MEASURES, Budget, scopes_of, stand
from policy.judging.facts import WalletFacts
from policy.judging.velocity import evil_nodes, fewest_signers
from policy.profile.profile import Profile, Tier
from policy.profile.values import Destinations
from policy.profile.windows import Calendar, Rolling

__all__ = ["Counting", "limit_shown", "limits_shown", "names_with_roles"]

_CAPS = frozenset({"sent_up_to", "total_up_to", "each_up_to"})
_SHOWN = _CAPS | {"pays_only", "velocity", "fee_up_to", "fee_rate_up_to", "fee_share_up_to"}


@dataclass(frozen=True, slots=True)
class Counting:
    """What a node counts one wallet's budgets with."""

    roster: Roster
    wallet: WalletFacts
    clock: ClockReading
    book: Book


def limits_shown(profile: Profile, counting: Counting) -> LimitsShown:
    """Return the limits of a profile, and then those of the profiles that it extends."""
    layers = [profile]
    while layers[-1].base is not None:
        layers.append(layers[-1].base)
    return LimitsShown(
        digest=profile.digest.hex(),
        t=fewest_signers(profile, counting.wallet),
        n=counting.wallet.n,
        evil=evil_nodes(profile, counting.wallet),
        receive_only=any(layer.receive_only.value for layer in layers),
        has_deny_rules=any(layer.deny for layer in layers),
        tiers=tuple(
            tier for layer in layers for tier in _tiers(layer, counting, is_base=layer is not profile)
        ),
    )


def limit_shown(limit: Limit) -> LimitShown:
    """Return a limit without this node's part of it."""
    field = limit.path if limit.is_editable else ""
    shown = LimitShown(field, limit.measure, limit.sats, limit.refuses, limit.may_be_unlimited)
    if limit.rule is None:
        return shown
    window, per = limit.rule.window, "" if limit.rule.per is None else limit.rule.per.value
    if isinstance(window, Rolling):
        return replace(shown, period="rolling", window_ms=window.length_ms, per=per)
    return replace(shown, period=window.period.value if isinstance(window, Calendar) else "lifetime", per=per)


def names_with_roles(roster: Roster, roles: Sequence[str]) -> tuple[str, ...]:
    """Return for each role the name of its node, or the role itself unless exactly one node has it."""
    named = ((role, [node.name for node in roster.nodes if node.role == role]) for role in roles)
    return tuple(names[0] if len(names) == 1 else role for role, names in named)


def _tiers(layer: Profile, counting: Counting, *, is_base: bool) -> Iterator[TierShown]:
    base, by_tier = layer.name if is_base else "", dict[str, list[LimitShown]]()
    for limit in sorted(limits_of(layer), key=lambda limit: limit.rule is not None):
        shown = _with_parts(limit, layer, counting)
        by_tier.setdefault(limit.tier, []).extend(
            replace(each, field="") if is_base else each for each in shown
        )
    for index, tier in enumerate(layer.tiers):
        above, is_certain = _above(tier, layer.tiers[index + 1 :])
        yield TierShown(
            tier.name,
            base,
            tuple(by_tier.get(tier.name, ())),
            _payees_code(_payees(tier)),
            _action(tier, counting.roster),
            has_more=bool(tier.unless) or any(c.key not in _SHOWN for c in (*tier.clauses, *tier.limits)),
            above=ActionShown("refuse") if above is None else _action(above, counting.roster),
            is_above_certain=is_certain,
        )
    if "" in by_tier:
        yield TierShown("", base, tuple(by_tier[""]))


def _with_parts(limit: Limit, layer: Profile, counting: Counting) -> Iterator[LimitShown]:
    """Yield a limit of one payment, or each measure of a rule over time with this node's part and usage."""
    shown, rule = limit_shown(limit), limit.rule
    if rule is None:
        yield shown
        return
    facts = counting.wallet, counting.clock, counting.book
    scopes = scopes_of(
        rule, limit.tier, layer, counting.book, tuple(client.name for client in counting.roster.clients)
    )
    for measure in MEASURES:
        if measure.limit(rule) is not None:
            whole = stand(layer, limit.tier, rule, measure, WALLET, "", *facts)
            usage = tuple(
                _usage(stand(layer, limit.tier, rule, measure, scope, whose, *facts))
                for scope, whose in scopes
            )
            field = shown.field if measure.key == "sum" else ""
            yield replace(
                shown, field=field, measure=measure.key, limit=whole.limit, part=whole.part, usage=usage
            )


def _usage(budget: Budget) -> Usage:
    whose = budget.whose.removeprefix("asked for by ").removeprefix("to ")
    return Usage(whose, budget.left, budget.exhausted, budget.more_ms if budget.left < budget.part else None)


def _payees(tier: Tier) -> Destinations | None:
    values = (clause.value for clause in tier.clauses if clause.key == "pays_only")
    return next((value for value in values if isinstance(value, Destinations)), None)


def _payees_code(payees: Destinations | None) -> str:
    if payees is None:
        return ""
    return "anyone" if payees.anyone else "listed" if payees.scripts else "own"


def _above(tier: Tier, later: Sequence[Tier]) -> tuple[Tier | None, bool]:
    """Return the next tier for all the same payees and a larger amount, and whether it is the only candidate."""
    payees, caps, is_certain = _payees(tier), _caps(tier), True
    for other in later:
        theirs = _payees(other)
        if payees is not None and theirs is not None and payees.is_apart_from(theirs):
            continue
        covers = theirs is None or (payees is not None and payees.within(theirs))
        is_larger = all(cap > caps.get(key, 0) for key, cap in _caps(other).items())
        if covers and is_larger and not other.unless and all(c.key in _SHOWN for c in other.clauses):
            return other, is_certain and all(c.key in {*_CAPS, "pays_only"} for c in other.clauses)
        is_certain = False
    return None, is_certain


def _caps(tier: Tier) -> dict[str, int]:
    return {c.key: c.value for c in tier.clauses if c.key in _CAPS and isinstance(c.value, int)}


def _action(tier: Tier, roster: Roster) -> ActionShown:
    then, ask = tier.then, tier.then.ask
    if then.freeze or then.refuse:
        return ActionShown("freeze" if then.freeze else "refuse")
    shown = ActionShown(
        "demand" if ask or then.wait or then.grant else "approve",
        grant=then.grant,
        wait_ms=0 if then.wait is None else then.wait.delay_ms,
        signers=() if tier.quorum is None else names_with_roles(roster, tier.quorum.roles),
        or_after_ms=tier.or_after_ms,
    )
    if ask is None:
        return shown
    return replace(
        shown, owner=ask.owner, number=ask.match, people=dict(ask.people.groups), distinct=ask.distinct
    )
