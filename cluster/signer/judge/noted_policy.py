"""Reads from a policy what its owner can have chosen in a ready one, for the node's note."""

from __future__ import annotations

import re

from cluster.protocol.messages.device_notes import WORD, NotedPayees, NotedPolicy, NotedRange
from policy.profile.profile import Profile

_READY_LISTS = ("friends", "suppliers")
"""The ready policies' lists of known payees. Any other list may be a trap for a thief, and stays private."""


def noted_policy(profile: Profile) -> NotedPolicy:
    """Return a policy's digest, amounts, air-gapped signer, partners, rescue address and known payees."""
    amounts = [clause.value for clause in profile.clauses if clause.key == "sent_up_to"]
    sats = tuple(amount for amount in amounts if isinstance(amount, int))
    return NotedPolicy(
        digest=profile.digest,
        name=_word(profile.name),
        amounts=sats if len(sats) <= 2 else (),
        signer=_word(min(profile.awaited_roles)) if len(profile.awaited_roles) == 1 else "",
        partners=tuple(map(_word, profile.change.nodes)),
        rescue=tuple(sorted(profile.rescue_scripts))[:4],
        payees=_payees(profile),
    )


def payee_list_name(profile: Profile) -> str:
    """Return the name of a policy's list of known payees, or "" if it has none."""
    return next((name for name in (profile.change.payees, *_READY_LISTS) if name in profile.lists), "")


def _payees(profile: Profile) -> NotedPayees | None:
    if not (name := payee_list_name(profile)):
        return None if profile.base is None else _payees(profile.base)
    payees = profile.lists[name]
    derived = {script for each in payees.ranges for script in each.scripts}
    ranges = (
        NotedRange(each.descriptor, each.first, each.first + len(each.scripts) - 1) for each in payees.ranges
    )
    return NotedPayees(
        payees.own,
        tuple(sorted(payees.scripts - derived)),
        tuple(sorted(set(ranges), key=lambda each: (each.descriptor, each.first, each.last))),
    )


def _word(text: str) -> str:
    return text if re.search(WORD, text) else ""
