"""`assent policy lint` and `who-can`: check profiles for mistakes, and analyze the profiles of a wallet together."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from assent._device.policies.profile_files import profile_of, read_profile_files, wall_ms
from assent._device.policies.vacancies import names_in
from assent.cli.call import Call, common
from assent.cli.policy.losses import lint_file_losses, lint_node
from assent.cli.policy.thefts import loss_lines, routing_facts, routing_lines, token_report
from assent.cli.policy.wrapping import WIDTH, wrapped
from cluster.errors import ConfigError, UsageError, one_line
from cluster.signer.node.tickets import MAX_REQUEST_LIFE_MS
from policy.judging.facts import WalletFacts
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from policy.exposure.bands import Quorum
    from policy.exposure.survey import Band, Survey
    from policy.linting.remarks import Remark

__all__ = ["TOOLS", "read_profiles"]

_FILES = click.argument("files", nargs=-1, required=True, type=click.Path(path_type=Path))
_BASE = click.option(
    "--base",
    type=click.Path(path_type=Path),
    help=(
        "If a policy inherits from a parent with `extends: NAME`, read the parent from this file "
        "(default: NAME.yaml in that policy's directory)."
    ),
)
_THRESHOLD = click.option(
    "--threshold",
    type=click.IntRange(1, 128),
    default=2,
    show_default=True,
    help="Number of nodes that must sign.",
)
_ROLES = click.option(
    "--roles",
    default="",
    help=(
        "Role of the node that uses each policy file, comma-separated and in the order of the files, such "
        "as home,phone,offline (default: each policy's name)."
    ),
)


def read_profiles(files: Sequence[Path], base: Path | None) -> list[Profile]:
    """Parse policy files. Raise ConfigError, with the file and line, if one is invalid.

    A policy may inherit from a parent with `extends: NAME`. The parent is read from `base` if given, otherwise
    from NAME.yaml in the policy's directory.
    """
    return [profile_of(read_profile_files(file, base, None, shared_base=True), str(file)) for file in files]


def _by_role(profiles: Sequence[Profile], roles: str) -> dict[str, Profile]:
    """Return a map from node role to profile. `roles` is comma-separated, and defaults to the profiles' names.

    Raise UsageError if a role is repeated, or if the roles do not match the files.
    """
    given = [role.strip() for role in roles.split(",") if role.strip()]
    names = given if len(given) == len(profiles) else [profile.name for profile in profiles]
    duplicate = next((name for name in names if names.count(name) > 1), None)
    if duplicate is not None:
        raise UsageError(
            f"two files have the role {one_line(duplicate)}; give each file its own role with --roles",
            code="duplicate-role",
        )
    if given and not set(names) <= set(given):
        raise UsageError(
            f"--roles names {len(given)} roles for {len(profiles)} files; name one for each file",
            code="role-count-mismatch",
        )
    return dict(zip(names, profiles, strict=True))


def _survey(profiles: dict[str, Profile], threshold: int, stolen: Sequence[str] | None = None) -> Survey:
    from policy.exposure.survey import survey

    groups = None if not stolen else [[role for name in stolen for role in name.split(",")]]
    try:
        return survey(profiles, threshold=threshold, now_ms=wall_ms(), stolen=groups)
    except ValueError as error:
        raise UsageError(str(error), code="invalid-survey") from None


@click.command("lint", short_help="Check profiles for mistakes and suggest fixes.")
@common
@click.argument("files", nargs=-1, type=click.Path(path_type=Path))
@_THRESHOLD
@_ROLES
@_BASE
@click.option(
    "--roster",
    "roster_file",
    type=click.Path(path_type=Path),
    help="Check the policies against this roster file: their names and roles, and the loss of each member.",
)
@click.option(
    "--offline",
    is_flag=True,
    help="Treat the last of FILES as the profile of an air-gapped signer, which has no trusted clock.",
)
def lint(
    call: Call,
    *,
    files: tuple[Path, ...],
    threshold: int,
    roles: str,
    base: Path | None,
    roster_file: Path | None,
    offline: bool,
) -> None:
    """Check profiles for mistakes and risky rules, and suggest a fix for each.

    Several FILES are taken as the profiles of one wallet, one for each node, and are also checked together,
    for example for a device or person whose loss would lock the wallet. Without FILES, check the running node's
    policy together with what it knows of the other nodes' policies.

    Exit with code 3 if any finding is an error.
    """
    from policy.linting.remarks import Severity

    by_file = (
        _lint_files(call, files, threshold, roles, base, roster_file, offline=offline)
        if files
        else lint_node(call)
    )
    all_remarks = [remark for _, remarks in by_file for remark in remarks]
    errors = sum(remark.severity is Severity.ERROR for remark in all_remarks)
    call.output.give(
        {
            "remarks": [_remark(name, remark) for name, remarks in by_file for remark in remarks],
            "errors": errors,
        },
        "\n".join(line for name, remarks in by_file for line in _remark_lines(name, remarks)),
    )
    if errors:
        raise ConfigError(
            f"{errors} error{'' if errors == 1 else 's'} in {len(files) or len(by_file)} file(s); "
            "the report suggests a fix for each",
            code="policy-lint-failed",
        )


def _lint_files(
    call: Call,
    files: Sequence[Path],
    threshold: int,
    roles: str,
    base: Path | None,
    roster_file: Path | None,
    *,
    offline: bool,
) -> list[tuple[str, tuple[Remark, ...]]]:
    """Return the remarks on each file, and under "set" those on the files together."""
    from assent._device.roster import read_roster
    from policy.exposure.survey import MAX_NODES
    from policy.linting.profile import Known
    from policy.linting.profile import lint as look
    from policy.linting.together import lint_set

    profiles = read_profiles(files, base)
    named = _by_role(profiles, roles)
    members = tuple(role.strip() for role in roles.split(",") if role.strip()) or tuple(named)
    wallet = _wallet(profiles[0], members, threshold)
    roster = None if roster_file is None else read_roster(roster_file)
    known = Known(wallet, names_in(roster) if roster else None, wall_ms(), MAX_REQUEST_LIFE_MS)
    by_file = [
        (str(file), look(profile, replace(known, is_offline=offline and file == files[-1])))
        for file, profile in zip(files, profiles, strict=True)
    ]
    if len(members) > MAX_NODES:
        call.output.talk(
            f"{len(members)} nodes form too many quorums to check together; checking only single losses"
        )
    if len(named) > 1:
        is_whole = len(named) == len(members) <= MAX_NODES
        together = lint_set(named, _survey(named, threshold)) if is_whole else ()
        by_file.append(("set", (*together, *lint_file_losses(named, members, threshold, roster))))
    return by_file


def _wallet(profile: Profile, members: tuple[str, ...], threshold: int) -> WalletFacts | None:
    """Describe an imaginary wallet shared by `members`, for lint checks that need one. Return None for one member."""
    if len(members) == 1:
        return None
    if threshold > len(members):
        raise UsageError(
            f"--threshold {threshold} exceeds the number of nodes, {len(members)}", code="invalid-threshold"
        )
    return WalletFacts(True, "wallet", profile.network, len(members), threshold, 20, (1, 1), members)


def _remark(name: str, remark: Remark) -> dict[str, str | int]:
    return {
        "file": name,
        "line": remark.line,
        "path": remark.path,
        "severity": remark.severity.name.lower(),
        "text": remark.text,
        "mend": remark.mend,
    }


def _remark_lines(name: str, remarks: Iterable[Remark]) -> list[str]:
    lines = [f"{one_line(name)}:"]
    for remark in remarks:
        position = f"line {remark.line}, {remark.path}" if remark.line else remark.path
        if remark.path == "set":
            position = "together"
        lines += wrapped(f"{remark.severity.name.lower()}: {position}: {remark.text}", "  ", "    ")
        lines += wrapped(f"mend: {remark.mend}", "    ", "      ")
    return lines if len(lines) > 1 else [f"{one_line(name)}: nothing to say"]


@click.command("who-can", short_help="Show who can sign what, and what a thief could take.")
@common
@_FILES
@_THRESHOLD
@_ROLES
@click.option(
    "--stolen",
    multiple=True,
    help=(
        "Compute the worst loss if the nodes with these roles are stolen together, such as home,phone. "
        "Can be repeated (default: each node on its own)."
    ),
)
@_BASE
def who_can(
    call: Call,
    *,
    files: tuple[Path, ...],
    threshold: int,
    roles: str,
    stolen: tuple[str, ...],
    base: Path | None,
) -> None:
    """Show which nodes can sign which payments, and the worst loss if devices or a token are stolen.

    Give one policy file for each node of the wallet.
    """
    named = _by_role(read_profiles(files, base), roles)
    survey = _survey(named, threshold, stolen)
    token_facts, token_lines = token_report(call, named, threshold)
    call.output.give(
        {**_facts(survey), "stolen_token": token_facts}, "\n".join(_survey_lines(survey, token_lines))
    )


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


def _survey_lines(survey: Survey, token_lines: Sequence[str]) -> list[str]:
    from policy.explaining.prose import OFFER_PROVES
    from taproot import offer_of

    lines = [f"{survey.t} of {len(survey.roles)} sign: {', '.join(survey.roles)}. Amounts in sat."]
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
            if max_sats != 0 and name != "the wallet itself"
        ]
        lost = " and ".join(remaining.lost) or "nothing"
        lines += wrapped(f"without {lost}: {'; '.join(limits) or 'nobody can be paid'}", "  ", "      ")
    if survey.rescue.always:
        lines += wrapped(f"Rescue: everything can always go to {', '.join(survey.rescue.always)}.", "", "  ")
    else:
        lines += wrapped(f"No rescue path: {survey.rescue.gap}.", "", "  ")
    lines += ["", *loss_lines(survey), "", *token_lines, *routing_lines(survey)]
    return [*lines, *(line for note in survey.notes for line in wrapped(f"Note: {note}.", "", "  "))]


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


TOOLS: tuple[click.Command, ...] = (lint, who_can)
"""The subcommands of `assent policy` that this module defines. They need no node."""
