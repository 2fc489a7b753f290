"""Reads policy files as the profiles of one wallet, for `assent policy lint` and `who-can`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from assent._device.policies.profile_files import profile_of, read_profile_files, wall_ms
from assent.events import Progress, ignore
from cluster.errors import UsageError, one_line
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from policy.exposure.survey import Survey

__all__ = ["by_role", "read_profiles", "roles_option", "shared_base_option", "survey_of", "threshold_option"]

shared_base_option = click.option(
    "--base",
    type=click.Path(path_type=Path),
    help=(
        "If a policy inherits from a parent with `extends: NAME`, read the parent from this file "
        "(default: NAME.yaml in that policy's directory)."
    ),
)
threshold_option = click.option(
    "--threshold",
    type=click.IntRange(1, 128),
    default=2,
    show_default=True,
    help="Number of nodes that must sign.",
)
roles_option = click.option(
    "--roles",
    default="",
    help=(
        "Role of the node that uses each policy file, comma-separated and in the order of the files, such "
        "as home,phone,offline (default: each policy's name)."
    ),
)


def read_profiles(files: Sequence[Path], base: Path | None, progress: Progress = ignore) -> list[Profile]:
    """Parse policy files. Raise ConfigError, with the file and line, if one is invalid.

    A policy may inherit from a parent with `extends: NAME`. The parent is read from `base` if given, otherwise
    from NAME.yaml in the policy's directory.
    """
    return [
        profile_of(read_profile_files(file, base, None, progress, shared_base=True), str(file))
        for file in files
    ]


def by_role(profiles: Sequence[Profile], roles: str) -> dict[str, Profile]:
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


def survey_of(profiles: dict[str, Profile], threshold: int, stolen: Sequence[str] | None = None) -> Survey:
    """Analyze the profiles together. Raise UsageError if the threshold or the stolen roles do not fit them."""
    from policy.exposure.survey import survey

    groups = None if not stolen else [[role for name in stolen for role in name.split(",")]]
    try:
        return survey(profiles, threshold=threshold, now_ms=wall_ms(), stolen=groups)
    except ValueError as error:
        raise UsageError(str(error), code="invalid-survey") from None
