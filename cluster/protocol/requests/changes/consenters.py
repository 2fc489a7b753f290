"""Who may consent to or cancel a change of policy, or a proposed payee."""

from __future__ import annotations

from cluster.protocol.roster.roster import Roster
from policy.profile.change_rule import ANY_NODE, ChangeRule

__all__ = ["may_send", "roles_of"]


def roles_of(roster: Roster, identity: bytes) -> tuple[str, ...]:
    """Return the roles of a node or approver in the roster, or nothing for anyone else."""
    node = roster.node(identity)
    if node is not None:
        return (node.role,)
    return next((person.roles for person in roster.people if person.identity == identity), ())


def may_send(rule: ChangeRule, roster: Roster, who: bytes, yes: bool) -> bool:
    """Return True if `who` may consent to (`yes`) or cancel a policy change. Anyone whose consent is needed may
    also cancel, as may the roles in `rule.cancel`.
    """
    if not yes and ANY_NODE in rule.cancel and roster.node(who) is not None:
        return True
    asked = set(rule.nodes) if roster.node(who) is not None else {role for role, _ in rule.people.groups}
    return bool(set(roles_of(roster, who)) & (asked if yes else asked | set(rule.cancel)))
