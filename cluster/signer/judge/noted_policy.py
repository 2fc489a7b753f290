"""Reads from a policy what its owner can have chosen in a ready one, for the node's note."""

from __future__ import annotations

import re
from collections.abc import Iterator

from cluster.protocol.messages.changes.device_notes import (
    MAX_FIGURES,
    WORD,
    NotedPayees,
    NotedPolicy,
    NotedRange,
)
from policy.profile.profile import Profile
from policy.profile.windows import Velocity

_READY_LISTS = ("friends", "suppliers")
"""The ready policies' lists of known payees. Any other list may be a trap for a thief, and stays private."""


def noted_policy(profile: Profile) -> NotedPolicy:
    """Return a policy's digest, amounts, air-gapped signer, partners, rescue address and known payees."""
    amounts = [clause.value for clause in profile.clauses if clause.key == "sent_up_to"]
    sats = tuple(amount for amount in amounts if isinstance(amount, int))
    figures = tuple(noted_figures(profile).values())
    return NotedPolicy(
        digest=profile.digest,
        name=_word(profile.name),
        amounts=sats if len(sats) <= 2 else (),
        signer=_word(min(profile.awaited_roles)) if len(profile.awaited_roles) == 1 else "",
        partners=tuple(map(_word, profile.change.nodes)),
        rescue=tuple(sorted(profile.rescue_scripts))[:4],
        payees=_payees(profile),
        figures=figures if len(figures) <= MAX_FIGURES else (),
    )


def noted_figures(profile: Profile) -> dict[str, int]:
    """Return the amounts that ready policies have, by their path in the text. No limit is 0."""
    figures = {key: entry.value or 0 for key, entry in profile.written.items() if key.startswith("limits.")}
    if profile.swaps is not None:
        figures["limits.swaps.fee"] = profile.swaps.fee_sats
        figures["limits.swaps.fee_share"] = profile.swaps.fee_share
    for index, tier in enumerate(profile.tiers):
        for clause in tier.clauses:
            path = f"tiers[{index}].when.{clause.key}"
            if isinstance(clause.value, Velocity):
                figures.update(_over_time(path, clause.value))
            elif isinstance(clause.value, int) and clause.key.endswith("_up_to"):
                figures[path] = clause.value
    return dict(sorted(figures.items()))


def _over_time(path: str, rule: Velocity) -> Iterator[tuple[str, int]]:
    for key, limit in (("sum", rule.sum_sats), ("fees", rule.fees_sats), ("count", rule.count)):
        if limit is not None:
            yield f"{path}.{key}", limit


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
