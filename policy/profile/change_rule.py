"""The rule for replacing a profile with a looser one."""

from __future__ import annotations

from dataclasses import dataclass

from policy.profile.values import NOBODY, People

__all__ = ["ChangeRule", "ANY_NODE", "DEFAULT_COOLDOWN_MS", "DEFAULT_OR_AFTER_MS"]


ANY_NODE = "any-node"
"""In `change.cancel`, stands for the role of every node, also of one that joins later."""


DEFAULT_COOLDOWN_MS = 24 * 3_600_000
"""The delay before a looser policy applies, if the active profile sets none."""


DEFAULT_OR_AFTER_MS = 14 * 24 * 3_600_000
"""The delay before a contested change of the cluster's members applies, if the active profile sets none."""


@dataclass(frozen=True, slots=True)
class ChangeRule:
    """The approvals and the delay needed to replace this profile with a looser one.

    The owners of the nodes with the roles in `nodes` must approve, and so must `people`. Any of them can cancel
    the change, as can approvers with a role in `cancel` and this node's owner. `or_after_ms` is None unless
    written; see `contested_delay_ms`. `payees` names the list to which one proposal for all nodes may add a payee.
    With `amounts`, such a proposal may change amounts without this node's owner.
    """

    nodes: tuple[str, ...] = ()
    people: People = NOBODY
    cooldown_ms: int = DEFAULT_COOLDOWN_MS
    cancel: tuple[str, ...] = ()
    line: int = 0
    or_after_ms: int | None = None
    payees: str = ""
    amounts: bool = False

    @property
    def contested_delay_ms(self) -> int:
        """The delay of a roster change that somebody rejects, or that lacks an approval named here.

        It is never below the cooldown. It does not apply to policy changes, which always need every approval.
        """
        return max(self.cooldown_ms, DEFAULT_OR_AFTER_MS if self.or_after_ms is None else self.or_after_ms)

    def over(self, base: ChangeRule) -> ChangeRule:
        """Return the rule that demands all that this rule and the rule of its base profile demand."""
        counts = dict(base.people.groups)
        for role, count in self.people.groups:
            counts[role] = max(count, counts.get(role, 0))
        return ChangeRule(
            tuple(sorted({*self.nodes, *base.nodes})),
            People(tuple(sorted(counts.items()))),
            max(self.cooldown_ms, base.cooldown_ms),
            tuple(sorted({*self.cancel, *base.cancel})),
            self.line,
            base.or_after_ms if self.or_after_ms is None else max(self.or_after_ms, base.contested_delay_ms),
            self.payees if base.payees else "",
            self.amounts and base.amounts,
        )
