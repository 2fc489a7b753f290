"""What is odd in one profile that loads: rules that never decide, limits that cut others off, facts without a source.

Each remark says where, what, and how to mend it. An error is something that nobody can mean (a rule that can never
do anything); a warning is most likely a mistake; a note is worth knowing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from policy.judging.condition import CHAIN
from policy.judging.registry import RULES
from policy.linting.budgets import budgets
from policy.linting.names import names
from policy.linting.offline import offline
from policy.linting.remarks import NOTHING_KNOWN, Known, Remark, Severity
from policy.linting.rules import rules
from policy.linting.swaps import swaps
from policy.linting.tiers import tiers
from policy.profile.profile import Profile
from policy.profile.wording import duration

__all__ = ["Known", "Remark", "Severity", "lint"]

_SHORT_COOLDOWN_MS = 3_600_000


def lint(profile: Profile, known: Known = NOTHING_KNOWN) -> tuple[Remark, ...]:
    """Every remark on a profile, by line. What is below it (its base) is looked at as a file of its own."""
    checks: tuple[Callable[[Profile, Known], Iterator[Remark]], ...] = (
        _whole, rules, tiers, budgets, names, swaps, _change,
    )  # fmt: skip
    found = dict.fromkeys(remark for check in checks for remark in check(profile, known))
    found |= dict.fromkeys(offline(profile) if known.is_offline else ())
    return tuple(sorted(found, key=lambda remark: (remark.line, -remark.severity, remark.path)))


def _whole(profile: Profile, known: Known) -> Iterator[Remark]:
    if profile.receive_only.value:
        if profile.tiers:
            yield Remark.note(
                profile.tiers_line, "tiers", "decide nothing while `receive_only` is true",
                "leave them out, or write `receive_only: false`",
            )  # fmt: skip
    elif not profile.tiers and profile.base is None:
        yield Remark.warning(
            profile.tiers_line, "tiers", "are missing, so everything is refused",
            "write a tier, or `receive_only: true` if that is meant",
        )  # fmt: skip
    for tag in () if known.is_offline else RULES:
        for setting in tag.settings:
            if tag.source == CHAIN and setting.key in profile.written:
                yield Remark.warning(
                    profile.line(setting), setting.key,
                    "needs a source of the chain; at a node without one every spend is refused",
                    "name one there (`chain` in config.yaml; docs/howto/your-own-node.md)",
                )  # fmt: skip


def _change(profile: Profile, _known: Known) -> Iterator[Remark]:
    rule = profile.change
    if not rule.line and profile.base is None:
        yield Remark.note(
            0, "change",
            f"is not written: a looser file takes force {duration(rule.cooldown_ms)} after the owner alone says so",
            "write `change: {cooldown: 48h, nodes: [ROLE]}` if others are to agree",
        )  # fmt: skip
    elif rule.line and rule.cooldown_ms < _SHORT_COOLDOWN_MS:
        yield Remark.warning(
            rule.line, "change.cooldown", f"is only {duration(rule.cooldown_ms)}, too short to notice and cancel",
            "write hours or days, such as `cooldown: 24h`",
        )  # fmt: skip
