"""Explains a profile rule by rule in plain sentences, so that its owner can check that it does what they
intend.

The sentences are generated from the typed values that the judge uses, never from the file's text or comments.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from policy.explaining.prose_words import (
    CONDITION_WORDS,
    SETTING_WORDS,
    listed,
    people_words,
    places_words,
    velocity_words,
)
from policy.profile.actions import Action, Ask
from policy.profile.change_rule import ANY_NODE, ChangeRule
from policy.profile.payee_lists import missing_list
from policy.profile.profile import Clause, Deny, Profile, Tier
from policy.profile.proof_rule import proof_rule
from policy.profile.setting import SETTINGS
from policy.profile.values import INVOICES, Destinations
from policy.profile.windows import Zone
from policy.profile.wording import counted, duration, sats
from policy.quorum import NO_DEMANDS, Conditions
from taproot.spend import node_of, offer_of

OFFER_PROVES = (
    "Each member proves that an invoice belongs to the named offer, but not who made the offer or what is bought: "
    "its issuer and description are only claims."
)

if TYPE_CHECKING:
    from policy.profile.oracles import OracleRule


@dataclass(frozen=True, slots=True)
class Sentence:
    """One sentence of an explanation, with its heading (`part`) and its profile line (0 if it has none).

    `is_default` marks a setting that the profile leaves at its default.
    """

    part: str
    line: int
    text: str
    is_default: bool = False


def _setting(part: str, line: int, text: str) -> Sentence:
    return Sentence(part, line, text) if line else Sentence(part, 0, f"{text} (by default)", is_default=True)


def explain_profile(profile: Profile) -> tuple[Sentence, ...]:
    """Describe a policy in plain sentences: first the profile's own rules, then those of its parent profiles."""
    layers = [profile]
    while layers[-1].base is not None:
        layers.append(layers[-1].base)
    sentences = [*_layer(profile)]
    for layer in layers[1:]:
        sentences += [
            replace(sentence, part=f"{sentence.part} (`{layer.name}`)") for sentence in _layer(layer)
        ]
    return tuple(sentences)


def _layer(profile: Profile) -> list[Sentence]:
    return [
        *_about(profile),
        *_always(profile),
        *[Sentence("Never", rule.line, _deny(rule, profile.zone)) for rule in profile.deny],
        *_tiers(profile),
        *_channels(profile),
        *_proofs(profile),
        *_alarms(profile),
        *_change(profile),
    ]


# The header, and the rules for every spend.


def _about(profile: Profile) -> list[Sentence]:
    head = f"`{profile.name}` is a policy for {profile.network.value}"
    if profile.base is not None:
        head += f"; it tightens `{profile.base.name}`: both judge each spend, and the stricter wins"
    sentences = [Sentence("About", profile.network_line, head + ".")]
    if profile.zone is not None:
        sentences.append(Sentence("About", 0, f"Days and hours are in the time zone {profile.zone.name}."))
    if profile.evil_nodes is not None:
        text = f"The wallet's limits hold even with {counted(profile.evil_nodes, 'malicious node')}."
        sentences.append(Sentence("About", 0, text))
    if profile.chain is not None:
        sentences += [
            Sentence("About", profile.chain.line, text) for text in _oracles(profile, profile.chain)
        ]
    for name, destinations in sorted(profile.lists.items()):
        sentences.append(Sentence("About", 0, f"The list `{name}` holds {_entries(destinations)}."))
    rules = (clause.value for tier in profile.tiers for clause in tier.clauses)
    if any(isinstance(to, Destinations) and any(map(offer_of, to.scripts)) for to in rules):
        sentences.append(Sentence("About", 0, OFFER_PROVES))
    return sentences


def _entries(destinations: Destinations) -> str:
    scripts = destinations.scripts - {missing_list(digest) for digest in destinations.missing}
    scripts -= {wallet.placeholder for wallet in destinations.wallets}
    nodes = sum(bool(node_of(script)) for script in scripts)
    offers = sum(bool(offer_of(script)) for script in scripts)
    count = len(scripts) - nodes - offers - (INVOICES in scripts)
    addresses = "1 address" if count == 1 else f"{count:_} addresses"
    parts = (
        addresses if count or not (destinations.missing or destinations.wallets) else "",
        *(wallet.word for wallet in destinations.wallets),
        counted(nodes, "Lightning node") if nodes else "",
        counted(offers, "offer") if offers else "",
        "every Lightning invoice" if INVOICES in scripts else "",
        "the payees of a file that is not available" if destinations.missing else "",
        "this wallet" if destinations.own else "",
    )
    return " and ".join(filter(None, parts))


def _oracles(profile: Profile, rule: OracleRule) -> list[str]:
    names = listed([f"`{oracle.name}`" for oracle in rule.oracles])
    who = f"the oracle {names}" if len(rule.oracles) == 1 else f"{rule.need} of the oracles {names}"
    how = (
        "attested filters, which prove only a minimum balance"
        if rule.by_filters
        else "signed statements on coins"
    )
    rescue = " Deny rules on the chain do not apply to a rescue." if profile.rescue_scripts else ""
    return [
        f"Without a chain backend it believes {who}, by {how}.",
        f"While it has no fresh view of the chain, a spend that depends on it waits or asks.{rescue}",
    ]


def _always(profile: Profile) -> list[Sentence]:
    sentences: list[Sentence] = []
    if profile.receive_only.value:
        text = "It is for receiving only: it refuses every spend, regardless of the other rules."
        sentences.append(Sentence("Every spend", profile.receive_only.line, text))
    if profile.leaves.value is not None:
        named = ", ".join(f"`{name}`" for name in sorted(profile.leaves.value)) or "none"
        text = f"It may use only these recovery leaves: {named}."
        sentences.append(Sentence("Every spend", profile.leaves.line, text))
    for setting in SETTINGS:
        value, line = profile.value(setting), profile.line(setting)
        if value is not None:
            text = SETTING_WORDS[setting.key].format(setting.show(value))
            sentences.append(_setting("Every spend", line, text))
        elif line:
            sentences.append(Sentence("Every spend", line, f"There is no limit to {setting.meaning}."))
    sentences += [
        Sentence("Every spend", rule.line, f"Over time: {velocity_words(rule)}.")
        for rule in profile.velocity or ()
    ]
    if profile.velocity is None and profile.base is None:
        sentences.append(Sentence("Every spend", 0, "There is no limit on spending over time."))
    if profile.frozen_coins.words or profile.frozen_coins.outpoints or profile.frozen_coins.paths:
        count = len(profile.frozen_coins.outpoints) + len(profile.frozen_coins.paths)
        text = f"The coins under `coins.frozen` ({count:_} {'entry' if count == 1 else 'entries'}) are never spent."
        sentences.append(Sentence("Every spend", 0, text))
    if profile.swaps is not None:
        text = f"It may pay Lightning invoices, also as `anyone`: {profile.swaps}."
        sentences.append(Sentence("Every spend", profile.swaps.line, text))
    if profile.intents is not None:
        who = listed(sorted(profile.intents.devices), "or")
        by = f"by {who}" if who else "by a client in the cluster"
        text = f"It needs a matching, unused intent, signed beforehand {by}."
        sentences.append(Sentence("Every spend", profile.intents.line, text))
    return sentences


def _channels(profile: Profile) -> list[Sentence]:
    if profile.channels is None:
        return []
    from policy.explaining.channels import channel_sentences  # imported late: most profiles allow no channels
    from policy.judging.lightning.channel_parts import part_sentences

    parts = (f"{text[0].upper()}{text[1:]}." for text in part_sentences(profile, (2, 3), (3, 4), (3, 5)))
    texts = (*channel_sentences(profile.channels), *parts)
    return [Sentence("Channels", profile.channels.line, text) for text in texts]


# Rules.


def _if(clauses: tuple[Clause, ...], zone: Zone | None) -> str:
    return listed([CONDITION_WORDS[clause.key](clause.value, zone) for clause in clauses])


def _unless(clauses: tuple[Clause, ...], zone: Zone | None) -> str:
    return f", unless {_if(clauses, zone)}" if clauses else ""


def _deny(rule: Deny, zone: Zone | None) -> str:
    verb = "Freezes the wallet" if rule.freeze else "Refuses"
    notice = " The owner is notified." if rule.notify else ""
    return f"`{rule.name}`: {verb} if {_if(rule.clauses, zone)}{_unless(rule.unless, zone)}.{notice}"


def _tiers(profile: Profile) -> list[Sentence]:
    sentences = []
    for number, tier in enumerate(profile.tiers, 1):
        sentences.append(Sentence("In this order", tier.line, f"{number}. {tier_words(tier, profile.zone)}"))
        if tier.limits:
            text = (
                f"   A spend that matches `{tier.name}` is refused unless {_if(tier.limits, profile.zone)}."
            )
            sentences.append(Sentence("In this order", tier.limits[0].line, text))
    if profile.tiers:
        sentences.append(Sentence("In this order", 0, "A spend that matches none of these is refused."))
    elif profile.base is None:
        sentences.append(
            Sentence("In this order", profile.tiers_line, "There are no tiers, so everything is refused.")
        )
    return sentences


def tier_words(tier: Tier, zone: Zone | None) -> str:
    """Describe a tier in sentences, starting with its name and a colon."""
    what, rest = _what(tier.clauses)
    conditions = f", if {_if(rest, zone)}" if rest else ""
    parts = [f"`{tier.name}`: {_does(tier.then, what)}{conditions}{_unless(tier.unless, zone)}."]
    wait = tier.then.wait
    if wait is not None and wait.expires_ms is not None:
        parts.append(f"The spend expires {duration(wait.expires_ms)} after the wait began.")
    if wait is not None and wait.cancel:
        parts.append(f"Meanwhile anyone with role {listed(wait.cancel, 'or')} may cancel it.")
    if tier.then.ask is not None and tier.then.ask.within_ms is not None:
        parts.append(f"An approval is valid for {duration(tier.then.ask.within_ms)}.")
    if tier.unlocked:
        parts.append("The owner may approve from an unlocked terminal, without the passphrase.")
    if tier.quorum is not None:
        parts.append(quorum_words(tier.quorum))
    if tier.quorum is not None and tier.or_after_ms is not None:
        roles = listed(tier.quorum.roles, "or")
        parts.append(f"After {duration(tier.or_after_ms)} others may sign instead, unless {roles} refuses.")
    if tier.notify:
        parts.append("The owner is notified.")
    return " ".join(parts)


def _what(clauses: tuple[Clause, ...]) -> tuple[str, tuple[Clause, ...]]:
    """Split a tier's conditions into a phrase for amount and payee ("pays up to 5sat") and the remaining ones."""
    by_key = {clause.key: clause for clause in clauses}
    to, most = by_key.get("pays_only"), by_key.get("sent_up_to")
    least, round_trip = by_key.get("sent_above"), by_key.get("round_trip")
    if to is None and round_trip is not None and round_trip.value:
        return "moves coins back to this wallet", tuple(c for c in clauses if c is not round_trip)
    if to is None and most is None and least is None:
        return "signs a spend", clauses
    amount = ""
    if least is not None and isinstance(least.value, int):
        amount += f" more than {sats(least.value)}"
    if most is not None and isinstance(most.value, int):
        amount += f"{' and' if amount else ''} up to {sats(most.value)}"
    whom = f" to {places_words(to.value)}" if to is not None and isinstance(to.value, Destinations) else ""
    described = {id(clause) for clause in (to, most, least) if clause is not None}
    return f"pays{amount}{whom}", tuple(clause for clause in clauses if id(clause) not in described)


def _does(action: Action, what: str) -> str:
    verb, _, rest = what.partition(" ")
    rest = f" {rest}" if rest else ""
    bare = verb.removesuffix("s")
    if action.refuse or action.freeze:
        return f"{'Freezes the wallet when asked to' if action.freeze else 'Refuses to'} {bare}{rest}"
    before = []
    if action.ask is not None:
        before.append(f"asks {ask_words(action.ask)}")
    if action.wait is not None:
        before.append(f"waits {duration(action.wait.delay_ms)}")
    under = " under a grant from the owner" if action.grant else ""
    if not before:
        return f"{verb.capitalize()}{rest}{under or ' automatically'}"
    first = listed(before)
    return f"{first[0].upper()}{first[1:]} before it {verb}{rest}{under}"


def ask_words(ask: Ask) -> str:
    """Describe who must approve."""
    number = " (with the number shown on the requesting device)" if ask.match else ""
    who = [f"the owner{number}"] if ask.owner else []
    who += [people_words(ask.people)] if ask.people.groups else []
    who += [f"{ask.distinct} different people in all"] if ask.distinct else []
    return listed(who)


def quorum_words(demands: Conditions) -> str:
    """Describe quorum requirements in sentences."""
    parts = []
    if demands.need_nodes:
        parts.append(f"At least {counted(demands.need_nodes, 'node')} sign together.")
    if demands.roles:
        parts.append(f"{listed(demands.roles).capitalize()} must be among the signers.")
    parts += [f"The signers must not be only {listed(sorted(never))}." for never in demands.never_only]
    parts += [
        f"{role.capitalize()} signs only under policy {listed(sorted(d.hex()[:16] for d in digests), 'or')}."
        for role, digests in demands.policies
    ]
    return " ".join(parts)


def _awaited_words(wait: Tier) -> str:
    demands = wait.quorum or NO_DEMANDS
    after, roles = duration(wait.or_after_ms or 0), listed(demands.roles, "or")
    return f"{quorum_words(demands)} After {after} others may sign instead, unless {roles} refuses."


def _proofs(profile: Profile) -> list[Sentence]:
    rule = proof_rule(profile)
    tier = rule.tier
    if tier.then.refuse or profile.receive_only.value:
        return [Sentence("Proofs", 0, "It signs no text as a proof.")]
    ask = tier.then.ask
    signers = " ".join([quorum_words(tier.quorum or NO_DEMANDS), *map(_awaited_words, rule.waits)]).strip()
    if ask is None or (profile.base is not None and not tier.line and not ask.people.groups):
        return [Sentence("Proofs", 0, signers)] if signers else []
    within = "" if ask.within_ms is None else f" An approval counts for {duration(ask.within_ms)}."
    text = f"Asks {ask_words(ask)} before it signs a text as a proof.{within} {signers}"
    return [_setting("Proofs", tier.line, text.strip())]


# Emergencies.


def _alarms(profile: Profile) -> list[Sentence]:
    sentences = []
    rule, freeze, drills = profile.rescue, profile.freeze_ms, profile.drills
    if rule is not None:
        what = f"pays everything that it spends to {places_words(rule.to)}"
        does = _does(rule.then, what)
        text = f"{does}; budgets, amount limits and freezes do not apply, and the fee is at most {sats(rule.fee_sats)}."
        sentences.append(Sentence("Bad days", rule.line, text))
    if freeze.value is not None or profile.base is None:
        length = duration(profile.others_freeze_ms)
        text = f"Any other node or approver may freeze a wallet here for up to {length}, once in 30d."
        sentences.append(_setting("Bad days", freeze.line, text))
    if drills.value is not None or profile.base is None:
        most = (
            f"at most {counted(profile.drills_a_day, 'drill')} a day" if profile.drills_a_day else "no drills"
        )
        sentences.append(_setting("Bad days", drills.line, f"It takes part in {most}."))
    return sentences


# Who may change it.


def _change(profile: Profile) -> list[Sentence]:
    if profile.base is not None and profile.change == ChangeRule():
        return []
    rule = profile.change
    who = [f"the owner of the node with role {role}" for role in rule.nodes]
    who += [people_words(rule.people)] if rule.people.groups else []
    agree = f"{listed(who)} must agree, and then" if who else "the owner alone proposes it, and"
    roles = [role for role in rule.cancel if role != ANY_NODE]
    cancel = " The owner of any node may cancel it." * (ANY_NODE in rule.cancel)
    cancel += f" Anyone with role {listed(roles, 'or')} may cancel it." if roles else ""
    text = (
        f"To loosen anything, {agree} {duration(rule.cooldown_ms)} must pass; every node is notified.{cancel}"
    )
    return [
        Sentence("Changes", 0, "The owner may tighten it at once."),
        _setting("Changes", rule.line, text),
        *_proposed_payees(rule),
        *_proposed_amounts(profile),
        *_contested(profile),
    ]


def _proposed_payees(rule: ChangeRule) -> list[Sentence]:
    text = (
        f"One proposal for all nodes may add a payee to {rule.payees}, with the same consents and delay. "
        "The owner must consent too, unless two of those who must agree have."
    )
    return [Sentence("Changes", rule.line, text)] if rule.payees else []


def _proposed_amounts(profile: Profile) -> list[Sentence]:
    text = (
        "One proposal for all nodes may raise or lower amounts, with the same consents and delay. "
        "The owner must consent too, unless two of those who must agree have."
    )
    is_allowed = profile.change.amounts and (profile.base is None or profile.base.change.amounts)
    return [Sentence("Changes", profile.change.line, text)] if is_allowed else []


def _contested(profile: Profile) -> list[Sentence]:
    rule = profile.change
    if profile.base is not None and rule.or_after_ms is None:
        return []
    delay = duration(rule.contested_delay_ms)
    text = f"A change of members that somebody rejects, or that lacks an approval, waits {delay}."
    if rule.or_after_ms is None:
        return [_setting("Changes", 0, text)]
    return [Sentence("Changes", rule.line, text)]
