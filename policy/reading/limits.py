"""Parsers for the single-valued settings: `baseline` and the amount, fee and pace limits."""

from __future__ import annotations

from itertools import groupby

from policy.profile.profile import Written
from policy.profile.setting import SETTINGS, Setting, Stricter
from policy.profile.tree import Fields, Node, ProfileError, Scalar

UNLIMITED = "unlimited"


def read_settings(top: Fields, limits: Fields, *, required: bool) -> dict[str, Written[int | None]]:
    """Return the single-valued settings that the file sets, by key, each with its line."""
    written: dict[str, Written[int | None]] = {}
    for group, members in groupby(SETTINGS, key=lambda setting: setting.group):
        settings = tuple(members)
        parent, _, key = group.rpartition(".")
        node = (limits if parent else top).get(key)
        if node is None:
            for setting in settings:
                if setting.required and required:
                    raise ProfileError(limits.node.line, setting.key, _missing_text(setting))
            continue
        written |= _group(Fields(node, [setting.name for setting in settings]), settings, required=required)
    return written


def _missing_text(setting: Setting[int]) -> str:
    return f"is missing; write {setting.unit.name} such as {setting.unit.example}, or `{UNLIMITED}`"


def _group(
    fields: Fields, settings: tuple[Setting[int], ...], *, required: bool
) -> dict[str, Written[int | None]]:
    written: dict[str, Written[int | None]] = {}
    for setting in settings:
        node = fields.get(setting.name)
        if node is not None:
            written[setting.key] = Written(_value(node, setting), node.line)
        elif setting.required and required:
            raise ProfileError(fields.node.line, setting.key, _missing_text(setting))
    _check_ranges(fields, settings, written, required=required)
    return written


def _value(node: Node, setting: Setting[int]) -> int | None:
    if isinstance(node, Scalar) and node.value == UNLIMITED:
        if setting.unlimited:
            return None
        raise ProfileError(
            node.line,
            node.path,
            f"cannot be unlimited; write {setting.unit.name} such as {setting.unit.example}",
        )
    value = setting.unit.read(node)
    if setting.tighten_only and setting.loosest is not None:
        looser = value > setting.loosest if setting.stricter is Stricter.LOWER else value < setting.loosest
        if looser:
            raise ProfileError(
                node.line,
                node.path,
                f"{setting.show(value)} is looser than {setting.show(setting.loosest)}, the loosest value allowed",
            )
    return value


def _check_ranges(
    fields: Fields,
    settings: tuple[Setting[int], ...],
    written: dict[str, Written[int | None]],
    *,
    required: bool,
) -> None:
    """Raise ProfileError if a minimum exceeds its maximum, since no spend could satisfy both."""
    by_name = {setting.name: setting for setting in settings}
    for low_name, high_name in (("min", "max"), ("min_rate", "max_rate")):
        low, high = by_name.get(low_name), by_name.get(high_name)
        if low is None or high is None:
            continue
        # In an extending profile, an unset value comes from the base, so the default does not apply.
        least = written[low.key].value if low.key in written else low.default if required else None
        most = written[high.key].value if high.key in written else high.default if required else None
        if least is not None and most is not None and least > most:
            line = max(written[key].line for key in (low.key, high.key) if key in written)
            raise ProfileError(
                line,
                fields.path(low_name),
                f"{low.show(least)} is above {high.key} ({high.show(most)}); no spend could satisfy both",
            )
