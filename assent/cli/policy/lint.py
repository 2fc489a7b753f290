"""`assent policy lint`: check profiles for mistakes, alone and together."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from assent._device.policies.profile_files import wall_ms
from assent._device.policies.vacancies import names_in
from assent.cli.common.call import Call, common
from assent.cli.policy.losses import lint_file_losses, lint_node
from assent.cli.policy.profile_sets import (
    by_role,
    read_profiles,
    roles_option,
    shared_base_option,
    survey_of,
    threshold_option,
)
from assent.cli.policy.wrapping import wrapped
from cluster.errors import ConfigError, UsageError, one_line
from cluster.signer.node.requests.tickets import MAX_REQUEST_LIFE_MS
from policy.judging.facts import WalletFacts
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from policy.linting.remarks import Remark

__all__ = ["lint"]


@click.command("lint", short_help="Check profiles for mistakes and suggest fixes.")
@common
@click.argument("files", nargs=-1, type=click.Path(path_type=Path))
@threshold_option
@roles_option
@shared_base_option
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
    from assent._device.directory.roster import read_roster
    from policy.exposure.survey import MAX_NODES
    from policy.linting.profile import Known
    from policy.linting.profile import lint as look
    from policy.linting.together import lint_set

    profiles = read_profiles(files, base, call.output.report)
    named = by_role(profiles, roles)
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
        together = lint_set(named, survey_of(named, threshold)) if is_whole else ()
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
    return WalletFacts(True, "wallet", profile.network, len(members), threshold, 20, members)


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
