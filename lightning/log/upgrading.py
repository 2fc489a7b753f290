"""The rules for moving a log to a newer version of the rules."""

from __future__ import annotations

from collections.abc import Sequence

from lightning.group import Group
from lightning.log.certificates import check_verdict
from lightning.log.state import ISOLATION_RULES
from lightning.log.steps import KnownRules, Step, Upgrade
from lightning.log.tags import Tag
from lightning.values import Refusal


def check_known(group: Group, step: Upgrade) -> None:
    """Raise Refusal unless t + f members state that they know the rules, so that t honest ones can exit and claim."""
    members, need = {verdict.member for verdict in step.verdicts}, group.t + group.f
    if len(members) != len(step.verdicts) or len(members) < need:
        raise Refusal(
            Tag.LOG_VERDICTS, f"{need} different members must know version {step.rules} of the rules"
        )
    for verdict in step.verdicts:
        check_verdict(group, KnownRules(step.rules), verdict)


def check_alone(steps: Sequence[Step]) -> None:
    """Raise Refusal if an upgrade to version 4 shares its entry. A `revoked` before it would free an HTLC unchecked."""
    if len(steps) > 1 and any(isinstance(step, Upgrade) and step.rules >= ISOLATION_RULES for step in steps):
        raise Refusal(Tag.LOG_STEP, f"the upgrade to version {ISOLATION_RULES} needs an entry of its own")
