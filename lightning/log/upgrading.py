"""The entry that brings a log to the rules of this package. It is the first of a new wallet.

A stored log of an earlier version cannot take it if more than n - w members hold an uncertified entry at that height.
Its channels must then close by force.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from lightning.log.state import RULES, State
from lightning.log.steps import Resume, Step, Upgrade
from lightning.log.tags import Tag
from lightning.values import Refusal


def is_due(state: State) -> bool:
    """Return True if the next entry must be the upgrade. A log between two groups of members resumes first."""
    return state.rules < RULES and state.retiring is None


def allows(state: State, steps: Sequence[Step]) -> bool:
    """Return False if the log's rules are too low for an entry with these steps.

    The upgrade stands alone, since a `revoked` before it would free an HTLC unchecked.
    """
    if state.rules >= RULES:
        return True
    match steps:
        case [Upgrade(rules=rules)]:
            return rules == RULES
        case [Resume()]:  # the old members have retired, and only they could certify an upgrade before it
            return True
        case _:
            return False


def check_allowed(state: State, steps: Sequence[Step]) -> None:
    """Raise Refusal unless the log's rules allow an entry with these steps."""
    if not allows(state, steps):
        reason = f"the log has version {state.rules} of the rules, and takes only the upgrade to {RULES}"
        raise Refusal(Tag.LOG_STEP, reason)


def upgrade(state: State, step: Upgrade) -> State:
    """Return the state under the rules of this package."""
    if not state.rules < step.rules == RULES:
        raise Refusal(
            Tag.LOG_STEP, f"the log cannot go from version {state.rules} of the rules to {step.rules}"
        )
    return with_rules(state, RULES)


def with_rules(state: State, rules: int) -> State:
    """Return the state under higher rules. Version 1 let an HTLC be failed unnoticed, so none of its is accepted."""
    if state.rules > 1:
        return replace(state, rules=rules)
    channels = (replace(channel, first_payable_id=channel.their_next_htlc_id) for channel in state.channels)
    return replace(state, rules=rules, channels=tuple(channels))
