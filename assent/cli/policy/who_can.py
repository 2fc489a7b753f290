"""`assent policy who-can`: show which nodes can sign which payments, and what a thief could take."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click
from click.core import ParameterSource

from assent.cli.common.call import Call, common
from assent.cli.policy.profile_sets import (
    by_role,
    read_profiles,
    roles_option,
    shared_base_option,
    survey_of,
    threshold_option,
)
from assent.cli.policy.thefts import loss_lines, routing_facts, routing_lines, token_report
from assent.cli.policy.wrapping import WIDTH, wrapped
from cluster.errors import UsageError
from policy.exposure.places import OWN_PLACE

if TYPE_CHECKING:
    from assent.cli.policy.running_wallet import RunningWallet
    from policy.exposure.bands import Quorum
    from policy.exposure.survey import Band, Survey
    from policy.profile.profile import Profile

__all__ = ["who_can"]


@click.command("who-can", short_help="Show who can sign what, and what a thief could take.")
@common
@click.argument("files", nargs=-1, type=click.Path(path_type=Path))
@click.option(
    "--wallet", default="", metavar="NAME", help="Without FILES: the wallet to use, if there are several."
)
@threshold_option
@roles_option
@click.option(
    "--stolen",
    multiple=True,
    help=(
        "Compute the worst loss if the nodes with these roles are stolen together, such as home,phone. "
        "Can be repeated (default: each node on its own)."
    ),
)
@shared_base_option
def who_can(
    call: Call,
    *,
    files: tuple[Path, ...],
    wallet: str,
    threshold: int,
    roles: str,
    stolen: tuple[str, ...],
    base: Path | None,
) -> None:
    """Show which nodes can sign which payments, and the worst loss if devices or a token are stolen.

    Give one policy file for each node of the wallet. Without FILES, use the running node's wallet, with its roles and
    threshold. The report then names the nodes whose policies this node cannot know, and takes its own for them.
    """
    _check_options(has_files=bool(files))
    if files:
        running = None
        named = by_role(read_profiles(files, base, call.output.report), roles)
    else:
        from assent.cli.policy.running_wallet import running_wallet

        running = running_wallet(call, wallet)
        named, threshold = running.profiles, running.threshold
    survey = survey_of(named, threshold, stolen)
    token_facts, token_lines = token_report(call, named, threshold)
    proofs = {role: _proof_words(profile) for role, profile in named.items()}
    facts = {
        **_facts(survey),
        "stolen_token": token_facts,
        "proofs": proofs,
        **(running.facts() if running else {}),
    }
    call.output.give(facts, "\n".join(_survey_lines(survey, token_lines, proofs, running)))


def _check_options(*, has_files: bool) -> None:
    source_of = click.get_current_context().get_parameter_source
    for name in ("wallet",) if has_files else ("threshold", "roles", "base"):
        if source_of(name) is ParameterSource.COMMANDLINE:
            needs = "the running wallet, so leave out FILES" if has_files else "policy files, so give FILES"
            raise UsageError(f"--{name} is about {needs} or that option")


def _facts(survey: Survey) -> dict[str, object]:
    return {
        "threshold": survey.t,
        "roles": list(survey.roles),
        "bands": [
            {
                "place": band.place.name,
                "above_sats": band.above,
                "up_to_sats": band.up_to,
                "answers": {
                    role: {
                        "need": "never" if answer.need is None else answer.need.words,
                        "tiers": list(answer.tiers),
                        "codes": list(answer.codes),
                    }
                    for role, answer in band.answers.items()
                },
                "alone": _lists(band.alone),
                "after_waiting": _lists(band.waiting),
                "with_yeses": _lists(band.asked),
                "before_or_after": _lists(band.asked_early),
            }
            for band in survey.bands
        ],
        "after_loss": [
            {"lost": list(remaining.lost), "largest_sats": dict(remaining.places)}
            for remaining in survey.kept
        ],
        "rescue": {
            "places": list(survey.rescue.places),
            "always": list(survey.rescue.always),
            "gap": survey.rescue.gap,
        },
        "worst_losses": [
            {
                "stolen": list(loss.stolen),
                "window": str(loss.window),
                "place": loss.place or "any",
                "sats": loss.sats,
                "fees_sats": loss.fees_sats,
                "total_sats": loss.total_sats,
                "loop_out_sats": loss.loop_out_sats,
                "exact": loss.exact,
                "waits": loss.waits,
                "plan": [
                    {"place": p.place, "signers": list(p.signers), "payments": p.payments, "sats": p.sats}
                    for p in loss.plan
                ],
            }
            for loss in survey.losses
        ],
        "routing": routing_facts(survey),
        "notes": list(survey.notes),
        "unchecked": list(survey.unchecked),
    }


def _lists(quorums: Iterable[Quorum]) -> list[list[str]]:
    return [sorted(quorum) for quorum in quorums]


def _survey_lines(
    survey: Survey, token_lines: Sequence[str], proofs: Mapping[str, str], running: RunningWallet | None
) -> list[str]:
    from policy.explaining.prose import OFFER_PROVES
    from taproot import offer_of

    lines = [line for text in (running.assumptions() if running else ()) for line in wrapped(text, "", "  ")]
    lines += [f"{survey.t} of {len(survey.roles)} sign: {', '.join(survey.roles)}. Amounts in sat."]
    for place in dict.fromkeys(band.place for band in survey.bands):
        lines += ["", f"Pay {place.name}" if not place.own else "Move coins within the wallet"]
        lines += _band_lines(survey, [band for band in survey.bands if band.place == place])
    if any(offer_of(band.place.script) for band in survey.bands):
        lines += ["", *wrapped(OFFER_PROVES, "", "")]
    lines += ["", f"After losing any {len(survey.roles) - survey.t}, in one payment, with every approval:"]
    for remaining in survey.kept:
        limits = [
            f"{name} {'everything' if max_sats is None else f'up to {max_sats:_}'}"
            for name, max_sats in remaining.places
            if max_sats != 0 and name != OWN_PLACE
        ]
        lost = " and ".join(remaining.lost) or "nothing"
        lines += wrapped(f"without {lost}: {'; '.join(limits) or 'nobody can be paid'}", "  ", "      ")
    lines += [line for text in _rescue_sentences(survey, running) for line in wrapped(text, "", "  ")]
    lines += wrapped(_proof_sentence(proofs), "", "  ")
    lines += ["", *loss_lines(survey), *_leaf_lines(running), "", *token_lines, *routing_lines(survey)]
    return [*lines, *(line for note in survey.notes for line in wrapped(f"Note: {note}.", "", "  "))]


def _proof_words(profile: Profile) -> str:
    """Say who must approve before a node with this policy signs a text as a proof."""
    from policy.explaining.prose import ask_words
    from policy.profile.proof_rule import proof_tiers

    tiers = proof_tiers(profile)
    if profile.receive_only.value or any(tier.then.refuse for tier in tiers):
        return "never"
    asked = dict.fromkeys(ask_words(tier.then.ask) for tier in tiers if tier.then.ask is not None)
    return f"if approved by {', and by '.join(asked)}"


def _proof_sentence(proofs: Mapping[str, str]) -> str:
    parts = (
        f"{', '.join(role for role in proofs if proofs[role] == words)} {words}"
        for words in dict.fromkeys(proofs.values())
    )
    return f"Proofs (`assent prove`) are signed by: {'; '.join(parts)}."


def _leaf_lines(running: RunningWallet | None) -> list[str]:
    leaves = [] if running is None else running.leaf_lines()
    if not leaves:
        return []
    caution = (
        "No figure here bounds the recovery leaves. Whoever has the keys of a leaf can take every coin for which "
        "it is open, whatever the policies say:"
    )
    return [
        "",
        *wrapped(caution, "", ""),
        *(line for leaf in leaves for line in wrapped(leaf, "  ", "      ")),
    ]


def _rescue_sentences(survey: Survey, running: RunningWallet | None) -> list[str]:
    if running is not None and running.rescues():
        return list(running.rescue_sentences())
    if not survey.rescue.always:
        return [f"No rescue path: {survey.rescue.gap}."]
    places = ", ".join(survey.rescue.always)
    if running is None:
        return [f"Rescue: everything can always go to {places}."]
    return [f"Rescue: no known policy names an address. An ordinary payment can move everything to {places}."]


def _band_lines(survey: Survey, bands: Sequence[Band]) -> list[str]:
    if all(answer.need is None for band in bands for answer in band.answers.values()):
        return ["  never, by nobody"]
    width = max(7, min(11, (WIDTH - 22) // len(survey.roles)))
    shown = "".join(f"{role[: width - 1]:<{width}}" for role in survey.roles)
    lines = [f"  {'up to':<20}{shown}".rstrip()]
    for band in bands:
        top = "any amount" if band.up_to is None else f"{band.up_to:_}"
        words = "".join(
            f"{_short_requirement(None if answer.need is None else answer.need.words):<{width}}"
            for answer in band.answers.values()
        )
        lines.append(f"  {top:<20}{words}".rstrip())
        lines += wrapped(_quorum_words(survey, band), "      ", "        ")
    if bands[0].place.by_channel:
        lines.append(f"  Whoever steals {survey.t} of the nodes can still take all that the channels hold.")
    return lines


def _short_requirement(need: str | None) -> str:
    if need is None:
        return "never"
    parts = need.split("+")
    return need if len(parts) == 1 else "+".join(part[0] for part in parts[:-1]) + "+" + parts[-1][:4]


def _quorum_words(survey: Survey, band: Band) -> str:
    if not band.asked:
        return "no quorum signs it"
    parts = []
    if band.alone:
        parts.append(f"by themselves: {_groups(survey, band.alone)}")
    if set(band.waiting) - set(band.alone):
        parts.append(f"after a wait: {_groups(survey, band.waiting)}")
    if set(band.asked_early) - set(band.waiting):
        parts.append(f"with every approval: {_groups(survey, band.asked_early)}")
    if set(band.asked) - set(band.asked_early) - set(band.waiting):
        parts.append(f"with their approval, after a wait for the others: {_groups(survey, band.asked)}")
    return "; ".join(parts)


def _groups(survey: Survey, quorums: Sequence[Quorum]) -> str:
    from math import comb

    sizes = {len(quorum) for quorum in quorums}
    if len(sizes) == 1 and len(quorums) == comb(len(survey.roles), min(sizes)):
        return f"any {min(sizes)}"
    names = ["+".join(role for role in survey.roles if role in quorum) for quorum in quorums]
    return ", ".join(names[:6]) + (f" and {len(names) - 6} more" if len(names) > 6 else "")
