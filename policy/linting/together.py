"""Lint checks across all profiles of one wallet."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from policy.exposure.losses import DAY, Loss
from policy.exposure.places import OWN_PLACE, layers
from policy.exposure.survey import ORACLES_ASSUMED, Role, Survey
from policy.linting.remarks import Remark, Severity
from policy.linting.routing import routing_together
from policy.profile.profile import Profile
from policy.profile.values import CoinSet
from policy.profile.wording import sats


def lint_set(profiles: Mapping[Role, Profile], found: Survey) -> tuple[Remark, ...]:
    """Check the policies of a wallet's nodes in combination, and return the problems found, most severe first."""
    remarks = [
        *_signable(found), *_rescue(profiles, found), *_losses(profiles, found), *_outvoted(profiles, found)
    ]  # fmt: skip
    remarks += routing_together(profiles, found)
    remarks += [
        Remark.note(0, "set", note, "check fewer rules at a time" if note in found.skipped else "nothing")
        for note in found.notes
        if note != ORACLES_ASSUMED
    ]
    return tuple(sorted(remarks, key=lambda remark: -remark.severity))


def _set(severity: Severity, text: str, fix: str) -> Remark:
    return Remark(severity, 0, "set", text, fix)


def _signable(survey: Survey) -> Iterator[Remark]:
    paying = [band for band in survey.bands if not band.place.own]
    if not any(band.asked for band in paying):
        text = "no quorum can make any payment, even with every approval"
        yield _set(
            Severity.ERROR, text, f"give {survey.t} nodes a tier for the same destinations and amounts"
        )
        return
    for place in dict.fromkeys(band.place for band in paying if band.place.listed):
        bands = [band for band in paying if band.place == place]
        willing = any(answer.need is not None for band in bands for answer in band.answers.values())
        if willing and not any(band.asked for band in bands):
            roles = sorted(
                {r for band in bands for r, answer in band.answers.items() if answer.need is not None}
            )
            text = (
                f"{', '.join(roles)} would pay {place.name}, but too few other nodes would, so no quorum can"
            )
            count = "more" if place.by_channel else survey.t
            yield _set(
                Severity.WARNING, text, f"add it to the lists of {count} nodes, each with a tier for it"
            )


def _rescue(profiles: Mapping[Role, Profile], survey: Survey) -> Iterator[Remark]:
    named = {role: profile.rescue_scripts for role, profile in profiles.items() if profile.rescue_scripts}
    if len(set(named.values())) > 1:
        yield _set(
            Severity.WARNING, f"{', '.join(sorted(named))} have different destinations under `rescue`",
            "a rescue needs the same address at all nodes that sign it",
        )  # fmt: skip
    sure = len(named) == len(profiles) and bool(frozenset.intersection(*named.values()))
    if survey.rescue.gap and not sure:
        yield _set(
            Severity.WARNING, f"there is no rescue path: {survey.rescue.gap}",
            f"give every node a tier without a limit for one listed destination, so that any {survey.t} can sign, "
            "such as `{ask: ..., wait: ...}`",
        )  # fmt: skip
    for kept in survey.kept:
        if not any(most != 0 for name, most in kept.places if name != OWN_PLACE):
            text = f"without {' and '.join(kept.lost)} nobody can be paid anything"
            yield _set(Severity.WARNING, text, "give the other nodes tiers that match the same spends")


def _losses(profiles: Mapping[Role, Profile], survey: Survey) -> Iterator[Remark]:
    thief = survey.worst(place="a stranger")
    if thief is not None and thief.sats != 0:
        text = (
            f"with {_who(thief)} stolen, {_most(thief)} can leave in {DAY} to an address that nobody listed"
        )
        yield _set(
            Severity.WARNING, text, _mend(thief, "restrict automatic tiers to lists, or require approvals")
        )
    stated = {
        (str(rule.window), rule.sum_sats)
        for profile in profiles.values()
        for layer in layers(profile)
        for rule in layer.velocity or ()
        if rule.sum_sats is not None and rule.per is None
    }
    for window in sorted({window for window, _ in stated}):
        worst = survey.worst(window)
        limit = max(sum_sats for name, sum_sats in stated if name == window)
        if worst is not None and (worst.sats is None or worst.sats > limit):
            text = (
                f"with {_who(worst)} stolen, {_most(worst)} can leave in {window} without approval, but the "
                f"largest limit in any profile is {sats(limit)}"
            )
            mend = f"give every node that approves automatically a limit per {window}"
            yield _set(Severity.WARNING, text, _mend(worst, mend))


def _mend(loss: Loss, for_tiers: str) -> str:
    if loss.loop_out_sats == 0:
        return for_tiers
    for_loops = "lower `open` and `fees` in `channels.loop_out`, which no tier or budget limits"
    return for_loops if loss.loop_out_sats == loss.sats else f"{for_tiers}; {for_loops}"


def _outvoted(profiles: Mapping[Role, Profile], survey: Survey) -> Iterator[Remark]:
    """Warn if a quorum can bypass frozen coins or required payment intents, because only other nodes enforce them."""
    demands = {
        "a signed intent": {
            r for r, p in profiles.items() if any(layer.intents is not None for layer in layers(p))
        },
        "that some coins stay frozen": {
            r for r, p in profiles.items() if any(layer.frozen_coins != CoinSet() for layer in layers(p))
        },
    }
    for what, demanding in demands.items():
        free = [quorum for band in survey.bands for quorum in band.asked if demanding.isdisjoint(quorum)]
        if demanding and free:
            only = f"only {', '.join(sorted(demanding))} demand{'s' if len(demanding) == 1 else ''} {what}"
            text = f"{only}, but {' and '.join(sorted(free[0]))} can sign without that"
            yield _set(
                Severity.WARNING, text, "require it at one node of every quorum, such as by a common base"
            )


def _who(loss: Loss) -> str:
    return " and ".join(loss.stolen) or "no node"


def _most(loss: Loss) -> str:
    return "everything" if loss.sats is None else f"{'' if loss.exact else 'at most '}{sats(loss.sats)}"
