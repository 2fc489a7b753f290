"""What a member refuses while the channel log has older rules."""

from __future__ import annotations

from collections.abc import Callable, Collection

from cluster.features.channels.protocol.orders import BEHIND, NOT_READY
from lightning.group import Group
from lightning.log.state import ISOLATION_RULES, RECOVERY_RULES, State
from lightning.log.steps import Back, Entry, Handover, Upgrade
from lightning.values import Refusal


def check_upgrade(group: Group, entry: Entry, maybe_older: Callable[[], Collection[bytes]]) -> None:
    """Raise Refusal if the new rules could leave fewer than t honest members that follow the log.

    Otherwise a hostile member could help to cut off one of release 11, and then refuse exits and justice. Members
    deal new shares only after a check of their own, so `members` needs none.
    """
    if Upgrade(RECOVERY_RULES) not in entry.steps or any(isinstance(step, Handover) for step in entry.steps):
        return
    returning = {group.members[step.verdict.member] for step in entry.steps if isinstance(step, Back)}
    if group.n - len(set(maybe_older()) - returning) < group.t + group.f:
        raise Refusal(NOT_READY, "other members may have an older release of Assent; upgrade and start them")


def check_may_open(state: State) -> None:
    """Raise Refusal if a new channel would follow older rules. They can lose payments, and only the host ends them."""
    if state.rules < ISOLATION_RULES:
        raise Refusal(
            BEHIND,
            f"a new channel needs version {ISOLATION_RULES} of the channel rules, and the host has left the wallet "
            f"at version {state.rules}; run `assent status` on the host",
        )
