"""Advice on what would change a verdict, for each kind of reason (tag) that a policy can give.

Like reasons, advice is shown only to the node's owner. It points to the rule involved without recommending that
the rule be loosened. It guarantees nothing, since a changed spend is judged again under all rules.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from policy.budget.bookings import WALLET, Scope
from policy.explaining.budgets import MEASURES, THROUGH_CHANNELS, Budget, stand
from policy.explaining.grounds import Look, layer_of
from policy.explaining.prose_words import CONDITION_WORDS, listed, people_words
from policy.judging import tags
from policy.judging.facts import Facts
from policy.judging.rules import dust_limit
from policy.judging.when.condition import CHAIN
from policy.judging.when.conditions import CONDITIONS
from policy.judging.when.when_people import approvers, missing
from policy.profile import setting as s
from policy.profile.profile import Clause, Profile
from policy.profile.setting import Setting
from policy.profile.windows import Per, Velocity
from policy.profile.wording import counted, remaining, sats
from policy.verdict import Outcome, Reason

Advise = Callable[[Look], str]


def advice(reason: Reason, profile: Profile, facts: Facts) -> str:
    """Return advice on what to change so that `reason` no longer holds the spend back. Never raises."""
    try:
        if reason.tag not in ADVICE:
            from policy.explaining.channel_rules import RULES  # imported late: most wallets have no channels

            return RULES[reason.tag].advice
        return ADVICE[reason.tag](Look(reason, layer_of(reason, profile) or profile, facts))
    except Exception as error:
        return f"no advice is available ({type(error).__name__})"


@dataclass(frozen=True, slots=True)
class _Fixed:
    text: str

    def __call__(self, look: Look) -> str:
        return self.text


def _fixed(text: str) -> Advise:
    return _Fixed(text)


def general_advice(tag: str) -> str:
    """Return the advice on a tag if it is the same for every spend, or else ""."""
    advise = ADVICE.get(tag)
    return advise.text if isinstance(advise, _Fixed) else ""


# Settings.


def _set(setting: Setting[int], other: str = "") -> Advise:
    return lambda look: f"{other}, or {look.setting(setting)}" if other else look.setting(setting)


def _less(setting: Setting[int], what: str, amount: Callable[[Facts], int]) -> Advise:
    """Return a function that advises how much to reduce a spend's amount or fee to stay within `setting`."""

    def advise(look: Look) -> str:
        limit = look.profile.value(setting) or 0
        return f"{what} at most {sats(limit)} ({sats(amount(look.facts) - limit)} less), or {look.setting(setting)}"

    return advise


_GET_THE_CHAIN = "configure a chain backend (`chain` in config.yaml), name oracles in this policy file"


def _is_hidden(look: Look) -> bool:
    """Return True if the facts come from oracles that only an extending file names."""
    return look.facts.chain is not None and look.facts.chain.from_oracles and look.profile.oracles is None


def _view(remedy: str) -> Advise:
    return _fixed(f"a fresh view of the chain: {remedy}; `assent status` shows each oracle")


def _chain(setting: Setting[int], other: str) -> Advise:
    def advise(look: Look) -> str:
        if look.facts.chain is None or _is_hidden(look):
            return f"{_GET_THE_CHAIN}, or remove {setting.key}"
        return f"{other}, or {look.setting(setting)}"

    return advise


def _dust(look: Look) -> str:
    least = max((dust_limit(output) for output in look.facts.spend.outputs), default=0)
    least = max(least, look.profile.value(s.MIN_OUTPUT) or 0)
    hint = f", or {look.setting(s.MIN_OUTPUT)}" if look.profile.line(s.MIN_OUTPUT) else ""
    return f"pay at least {sats(least)} to each output{hint}"


# Limits over time.


def _velocity(look: Look) -> str:
    """Return advice for an exceeded spending limit: the budget left, when more frees up, and the limit's line."""
    rule = next((r for r in look.profile.velocity or () if r.line == look.reason.line), None)
    if rule is None or look.facts.clock is None or look.facts.book is None:
        return look.blind or "use a node that has a record of what it signed"
    key = look.reason.tag.removeprefix("policy-velocity-")
    return _budget_advice(look, rule, key)


def _budget_advice(look: Look, rule: Velocity, key: str) -> str:
    assert look.facts.clock is not None
    assert look.facts.book is not None
    measure = next(measure for measure in MEASURES if measure.key == key)
    whose = THROUGH_CHANNELS if rule.per is Per.KIND and look.facts.spend.channel_payment else ""
    budget = stand(
        look.profile, "", rule, measure, _scope(rule, look.facts), whose, look.facts.wallet, look.facts.clock,
        look.facts.book,
    )  # fmt: skip
    raised = f"or raise `{key}` of that window (line {rule.line})"
    if look.facts.clock.in_doubt:
        return f"{look.blind}, {raised}"
    return f"{_fits(budget)}{_when(budget)}, {raised}"


def _scope(rule: Velocity, facts: Facts) -> Scope:
    if rule.per is Per.INITIATOR:
        return Scope.initiator(facts.initiator)
    if rule.per is Per.RECIPIENT and facts.spend.outputs_to_others:
        return Scope.recipient(facts.spend.outputs_to_others[0].payee)
    return WALLET


def _fits(budget: Budget) -> str:
    if budget.full:
        return "no budget is left now"
    match budget.measure.key:
        case "sum":
            return f"at most {sats(budget.left)} now, fee included"
        case "fees":
            return f"at most {sats(budget.left)} of fee now"
        case "count":
            return f"{counted(budget.left, 'more spend')} now"
        case _:
            return f"{counted(budget.left, 'more recipient')} now"


def _when(budget: Budget) -> str:
    if not budget.used and not budget.exhausted:
        return ""
    if budget.more_ms is None:
        return " (the budget never resets)"
    return f"; budget frees up in {remaining(max(1, budget.more_ms))}"


# Tiers, approvals and delays.


def _condition(look: Look) -> str:
    """Return advice for a spend that fails a tier's condition: what the condition requires, and its line."""
    if (look.reason.tag, look.reason.outcome, look.reason.line) == (tags.HOURS, Outcome.WAIT, 0):
        return "wait until then; all checks run again"
    clause, tier = look.clause, look.tier
    if clause is None or tier is None:
        return "change the spend, or change that condition"
    words = CONDITION_WORDS[clause.key](clause.value, look.profile.zone)
    condition = CONDITIONS[clause.key]
    has_source = look.facts.chain is not None or look.facts.chain_unknown is not None
    if condition.source == CHAIN and (not has_source or _is_hidden(look)):
        return f"{_GET_THE_CHAIN}, or remove `{clause.key}` (line {clause.line})"
    if "clock" in condition.source and look.blind:
        return look.blind
    verb = "allows it" if clause in tier.limits else "matches"
    return f"tier `{tier.name}` {verb} if {words}{_nearer(clause, look.facts)} (line {clause.line})"


_AMOUNTS: dict[str, Callable[[Facts], int]] = {
    "sent_up_to": lambda facts: facts.spend.sent_sats,
    "total_up_to": lambda facts: facts.leaving_sats,
    "fee_up_to": lambda facts: facts.spend.fee_sats,
}


def _nearer(clause: Clause, facts: Facts) -> str:
    """Return how far the spend exceeds the amount limit `clause`, as ": 500sat less than now"; "" for other kinds."""
    measure = _AMOUNTS.get(clause.key)
    if measure is None or not isinstance(clause.value, int):
        return ""
    return f": {sats(measure(facts) - clause.value)} less than now"


def _deny(look: Look) -> str:
    rule = next((rule for rule in look.profile.deny if rule.line == look.reason.line), None)
    name = "that rule" if rule is None else f"rule `{rule.name}`"
    exemption = ""
    if rule is not None and rule.unless:
        words = listed([CONDITION_WORDS[c.key](c.value, look.profile.zone) for c in rule.unless])
        exemption = f"it is exempt if {words}; otherwise "
    return (
        f"{exemption}nothing overrides {name}: change the spend, or remove the rule (line {look.reason.line})"
    )


def _people(look: Look) -> str:
    tier = look.tier
    if look.reason.follows_rejection:
        return "that approver's approval, or the end of the 7 days for which a rejection covers its payees"
    if tier is None or tier.then.ask is None:
        return "approval by the required approvers"
    ask = tier.then.ask
    lacking = missing(ask.people, approvers(look.facts, ask.within_ms))
    requester = (
        f" ({look.facts.initiator_person} made the request and does not count)"
        if look.facts.initiator_person
        else ""
    )
    asked = people_words(ask.people) if ask.people.groups else "the required approvers"
    progress = f"; so far {listed(lacking)}" if lacking else ""
    return f"approval by {asked}{progress}{requester}"


def _distinct(look: Look) -> str:
    tier = look.tier
    if tier is None or tier.then.ask is None:
        return "more approvals"
    more = max(1, tier.then.ask.distinct - len(approvers(look.facts, tier.then.ask.within_ms)))
    return f"approval by {more} more {'person' if more == 1 else 'people'}, other than the requester"


def _wait(look: Look) -> str:
    tier, clock = look.tier, look.facts.clock
    if tier is None or tier.then.wait is None or clock is None:
        return "wait"
    since_ms = look.facts.waiting_since_ms
    left_ms = tier.then.wait.delay_ms - (0 if since_ms is None else clock.now_ms - since_ms)
    if left_ms <= 0:
        return look.blind or "repeat the request"
    return f"wait {remaining(left_ms)}; all checks run again then"


def _nodes(look: Look) -> str:
    wallet = look.facts.wallet
    return f"have more nodes sign (the wallet has {wallet.n}), or lower `nodes` in the tier's `quorum`"


def _roles(look: Look) -> str:
    asked = {role for tier in look.profile.tiers if tier.quorum is not None for role in tier.quorum.roles}
    lost = sorted(asked - set(look.facts.wallet.roles))
    return f"add role {listed(lost)} to the quorum" if lost else "add a node of that role to the quorum"


def _chosen(look: Look) -> str:
    verb = "freezes the wallet" if look.reason.tag == tags.FREEZE else "refuses it"
    tier = look.tier
    name = "that tier" if tier is None else f"tier `{tier.name}`"
    return f"{name} {verb} (line {look.reason.line}): change the spend, or change its `then`"


def _unless(look: Look) -> str:
    tier = look.tier
    if tier is None:
        return "change the spend"
    words = listed([CONDITION_WORDS[c.key](c.value, look.profile.zone) for c in tier.unless])
    return f"tier `{tier.name}` matches once this does not hold: {words} (line {look.reason.line})"


_PSBT = "retry with a corrected PSBT"
_OFFER = "retry with an offer that `assent swap offer` has verified"
_REJECTED = "only the approver who rejected it can withdraw that; retry once they agree"
ADVICE: dict[str, Advise] = {
    "policy-wallet-known": _fixed("finish the wallet's key generation at this node"),
    "policy-booking": _fixed("use a node that has a clock, and a spend that has inputs"),
    "policy-network": lambda look: f"use a policy and a spend for {look.facts.wallet.network.value}",
    "policy-prevouts": _fixed("retry with a PSBT that has the amount and script of every input"),
    "policy-coins-ours": _fixed("retry with only this wallet's coins"),
    "policy-coins-once": _fixed(_PSBT),
    "policy-sums": _fixed(_PSBT),
    "policy-sighash": _fixed("retry with SIGHASH_DEFAULT or SIGHASH_ALL on every input"),
    "policy-annex": _fixed("retry without the annex"),
    "policy-version": _set(s.MAX_VERSION, "retry with transaction version 2"),
    "policy-locktime": _set(s.MAX_LOCKTIME_HEIGHT, "retry with an earlier locktime, or wait for it"),
    "policy-sequence": _fixed("retry with final or RBF (0xfffffffd) sequences"),
    "policy-dust": _dust,
    "policy-burn": _fixed("retry with a zero amount on that output"),
    "policy-inputs": _set(s.MAX_INPUTS, "use fewer coins"),
    "policy-outputs": _set(s.MAX_OUTPUTS, "pay in several transactions"),
    "policy-size": _set(s.MAX_VSIZE, "use fewer coins and outputs"),
    "policy-change": _fixed("retry with change to an address of this wallet"),
    "policy-change-gap": _fixed("retry with change to an address below index 1,000"),
    "policy-frozen": _fixed(
        "run `assent thaw`, or wait for another party's freeze to expire; until then only a spend to this wallet "
        "itself is allowed, such as `assent cancel`, or a rescue to the address under `rescue` in this policy"
    ),
    "policy-receive-only": lambda look: f"set a policy that is not receive-only (line {look.reason.line})",
    "policy-leaf": _fixed("add that leaf to `leaves`, if this node should sign with it"),
    "policy-coin-frozen": _fixed("use other coins, or remove this one from `coins.frozen`"),
    "policy-fee-max": _less(s.FEE_MAX, "pay a fee of", lambda facts: facts.spend.fee_sats),
    "policy-fee-min": lambda look: (
        f"pay a fee of at least {sats(look.profile.value(s.FEE_MIN) or 0)}, or {look.setting(s.FEE_MIN)}"
    ),
    "policy-fee-rate-max": _set(s.FEE_MAX_RATE, "pay a lower fee"),
    "policy-fee-rate-min": _set(s.FEE_MIN_RATE, "pay a higher fee"),
    "policy-fee-share": _set(s.FEE_MAX_SHARE, "pay a lower fee or a larger amount"),
    "policy-amount-sent": _less(s.AMOUNT_SENT, "send", lambda facts: facts.spend.sent_sats),
    "policy-amount-total": _less(s.AMOUNT_TOTAL, "spend, fee included,", lambda facts: facts.leaving_sats),
    "policy-amount-output": _set(s.AMOUNT_OUTPUT, "pay less per output"),
    "policy-amount-share": _chain(s.AMOUNT_SHARE, "pay less"),
    "policy-amount-keep": _chain(s.AMOUNT_KEEP, "pay less"),
    "policy-velocity-sum": _velocity,
    "policy-velocity-count": _velocity,
    "policy-velocity-fees": _velocity,
    "policy-velocity-recipients": _velocity,
    "policy-blocks-between": _chain(s.MIN_BLOCKS, "wait for more blocks"),
    "policy-intent": _fixed(
        "sign an intent on the client device first (`assent intent`), and send it with the request"
    ),
    "policy-intent-device": _fixed("sign the intent on a device that the policy names"),
    "policy-intent-match": _fixed("request exactly the payments in the intent, or sign a new intent"),
    "policy-intent-fee": _fixed("pay a lower fee, or sign a new intent that allows a higher one"),
    "policy-intent-coin": _fixed("use the coin that the intent names, or sign a new intent"),
    "policy-intent-expired": lambda look: look.blind or "sign a new intent",
    "policy-intent-spent": _fixed("sign a new intent: each is valid for one spend"),
    tags.DENY: _deny,
    tags.NO_TIER: _fixed("add a tier for this spend to the policy"),
    tags.UNLESS: _unless,
    tags.TIER: _chosen,
    tags.FREEZE: _chosen,
    tags.ASK: _fixed("the owner's approval (`assent approve`)"),
    tags.ASK_NUMBER: _fixed(
        "the owner's approval with the number shown on the requesting device (`assent approve --number`)"
    ),
    tags.ASK_PEOPLE: _people,
    tags.ASK_DISTINCT: _distinct,
    tags.OWNER_NO: _fixed("the owner can still approve (`assent approve`) while the request is open"),
    tags.PERSON_NO: _fixed(_REJECTED),
    tags.WAIT: _wait,
    tags.WAIT_EXPIRED: _fixed("retry with a new transaction for the same payments; the delay starts again"),
    tags.WAIT_CANCELLED: _fixed(_REJECTED),
    tags.GRANT: _fixed("a grant from the owner for exactly this recipient (`assent grant`)"),
    tags.GRANT_SUM: _fixed(
        "pay no more, with the fee, than is left of the grant, or get a new grant (`assent grant`)"
    ),
    tags.GRANT_COUNT: _fixed("get a new grant (`assent grant`): this one has no payments left at this node"),
    tags.GRANT_EXPIRED: lambda look: look.blind or "get a new grant (`assent grant`)",
    tags.QUORUM_NODES: _nodes,
    tags.QUORUM_ROLES: _roles,
    tags.QUORUM_NEVER: _fixed("add a node of another role to the quorum"),
    tags.QUORUM_REJECTED: _fixed("agree with the owner of that node, and then make the payment again"),
    tags.QUORUM_POLICY: _fixed(
        "activate one of the listed policies on that node, or list its new policy in the tier"
    ),
    tags.CHAIN_QUORUM: _view("enough oracles and a coordinator must be running"),
    tags.CHAIN_FRESH: _view("check this node's clock, and the oracles' clocks and chain backends"),
    tags.CHAIN_BEHIND: _view("the chain backends behind this node's view must catch up"),
    tags.CHAIN_SLOW: _view("wait for more blocks, and check that the oracles' chain backends have peers"),
    "policy-swap": _fixed("add `limits.swaps` to the profile (docs/guides/pay-an-invoice.md)"),
    "policy-invoice-form": _fixed("ask the payee for another invoice, and copy it in full"),
    "policy-invoice-network": _fixed("ask the payee for an invoice of this wallet's network"),
    "policy-invoice-signature": _fixed("ask the payee for another invoice"),
    "policy-invoice-amount": _fixed("use an invoice that has an amount, and lock at least that amount"),
    "policy-invoice-expired": lambda look: (
        look.blind or "ask the payee for an invoice that is valid for hours"
    ),
    "policy-invoice-twice": lambda look: (
        (
            "wait until the earlier payment has failed"
            if look.facts.spend.channel_payment
            else "bump the earlier lockup (`assent bump`)"
        )
        + "; it may have paid, so ask the payee before you pay a new invoice"
    ),
    "policy-swap-claim": _fixed(_OFFER),
    "policy-swap-refund": _fixed(f"{_OFFER}; a refund may pay only this wallet"),
    "policy-swap-key-path": _fixed(_OFFER),
    "policy-swap-output": _fixed(_OFFER),
    "policy-swap-timeout": _fixed(
        "get a new offer, configure a chain backend (`chain` in config.yaml), or raise limits.swaps.timeout"
    ),
    "policy-swap-fee": _fixed("use a cheaper provider, or raise `fee` and `fee_share` in limits.swaps"),
    "policy-swap-open": _fixed("wait until a swap is paid or times out, or raise limits.swaps.open"),
    **{condition.tag: _condition for condition in CONDITIONS.values()},
}
"""The function that writes the advice for each kind of reason, by the reason's tag."""
