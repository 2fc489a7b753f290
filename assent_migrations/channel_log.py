"""The states and entries of a channel log under versions 1 to 3 of its rules, which releases 10 to 13 followed.

No member acknowledges such an entry any more. But one that was acknowledged may hold the commitment on which t
members must agree for an exit, and the audit reads all of them.
"""

from __future__ import annotations

from msgspec.structs import replace

from lightning.group import Group
from lightning.log import handover, upgrading, validator
from lightning.log.state import RULES, State
from lightning.log.steps import Entry, Sign, Step, Upgrade
from lightning.log.tags import Tag
from lightning.values import Refusal, digest


def state_hash(group: Group, state: State) -> bytes:
    """Return the hash by which acknowledgements name such a state. It covers the state as one value."""
    return digest("state", (group, state))


def state_after(group: Group, state: State, entry: Entry) -> State:
    """Return the state that members acknowledged with an entry, or raise Refusal.

    The steps are checked as today's are. The older rules only had lower limits.
    """
    state = validator.begin_entry(group, state, entry)
    for step in entry.steps:
        handover.check_may_step(group, state, step)
        state = _after_step(group, state, step)
    return state


def _after_step(group: Group, state: State, step: Step) -> State:
    if isinstance(step, Upgrade):
        if step.verdicts or not state.rules + 1 == step.rules < RULES:
            raise Refusal(Tag.LOG_STEP, f"this entry cannot bring version {step.rules} of the rules")
        return upgrading.with_rules(state, step.rules)
    after = validator.apply_step(group, state, step)
    if isinstance(step, Sign) and state.rules == 1:
        return after.with_channel(replace(validator.known_channel(after, step.channel), signed_at=0))
    return after
