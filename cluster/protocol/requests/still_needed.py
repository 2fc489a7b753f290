"""What must still happen before a request can be signed, and the sentence that says so."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from policy.budget.used_up import UsedUp

__all__ = ["Act", "BudgetsUsed", "StillNeeded", "sentence"]

_TOO_FEW = {
    False: "the requester never counts, so someone else must request it",
    True: "suspended approvers do not count",
}

_DEEDS = {
    "approve": ("{who}", "approve"),
    "owner": ("the owner{s} of {who}", "approve"),
    "carry": ("the air-gapped signer{s} {who}", "sign"),
    "connect": ("{who}", "take part, but cannot be reached"),
    "answer": ("{who}", "answer"),
}


class Act(Struct, frozen=True, omit_defaults=True):
    """Something that `count` of `names` are to do. If there are fewer names than that, it cannot be done.

    People `approve`. Of a node, the `owner` approves, or it must `connect` or `answer`; it is `unknown` if it does not
    say what it waits for. With `need`, this is a demand for approvers of `role` (of any if empty), and has `have`.
    To an air-gapped signer, somebody must `carry` the request.
    If every quorum needs a node that has refused, its owner must `reconsider`, or its policy has `refused`.
    If every quorum needs a node with which the others do not sign, that is `suspended`.
    The act `is_optional` unless every possible quorum needs it. `instead` then names nodes that may sign in its place,
    if any are known, and `is_after_wait` says that they can only once a wait has ended.
    """

    kind: Literal[
        "approve", "owner", "connect", "carry", "answer", "unknown", "reconsider", "refused", "suspended"
    ]
    count: int
    names: tuple[str, ...]
    role: str = ""
    have: int = 0
    need: int = 0
    is_optional: bool = False
    has_suspended: bool = False
    """True if too few are left to approve because somebody is suspended."""
    instead: tuple[str, ...] = ()
    is_after_wait: bool = False


class BudgetsUsed(Struct, frozen=True):
    """The nodes that demand more than usual, because a budget is used up there."""

    names: tuple[str, ...]
    why: UsedUp


class StillNeeded(Struct, frozen=True):
    """The fewest acts that get a request signed, when the last delay ends, and the acts as a `text`."""

    acts: tuple[Act, ...]
    delay_ends_ms: int | None
    text: str
    budgets: tuple[BudgetsUsed, ...] = ()

    @property
    def is_blocked(self) -> bool:
        """True if every quorum needs a node that has refused, so that nobody else's approval helps."""
        return bool(self.names("reconsider", "refused"))

    def names(self, *kinds: str) -> list[str]:
        """Return who is named in the acts of these kinds, each once."""
        return list(dict.fromkeys(name for act in self.acts if act.kind in kinds for name in act.names))

    def after_approval_by(self, person: str) -> StillNeeded:
        """Return what is needed once the nodes have an approval that is on its way to them."""
        counted = (_with_approval(act, person) for act in self.acts)
        acts = tuple(act for act in counted if act.count)
        return replace(self, acts=acts, text="; ".join(map(sentence, acts)))


def _with_approval(act: Act, person: str) -> Act:
    if act.kind != "approve" or person not in act.names:
        return act
    others = tuple(name for name in act.names if name != person)
    return replace(act, count=act.count - 1, names=others, have=act.have + bool(act.need))


def sentence(act: Act) -> str:
    """Describe an act, as in "1 of 2 treasurers; ben or cara must approve"."""
    who = _choice(act.count, act.names)
    if act.kind == "reconsider":
        refused = f"no quorum can sign without {who}, whose owner{'s' * (len(act.names) > 1)} refused"
        return f"{refused}; they can approve after all, or the requester can withdraw the payment"
    if act.kind == "refused":
        return f"no quorum can sign without {who}, which refused; the requester can withdraw the payment"
    if act.kind == "suspended":
        return f"no quorum can sign without {who}, which {'are' if act.count > 1 else 'is'} suspended at another node"
    if act.kind == "unknown":
        return f"it is unknown what {who} wait{'s' * (act.count == 1)} for"
    tally = f"{act.have} of {act.need} {_approvers(act.role, act.need)}; " * bool(act.need)
    if len(act.names) < act.count:
        left = f"only {_joined(act.names, 'and')}" if act.names else "nobody else"
        return f"{tally}{left} can approve, as {_TOO_FEW[act.has_suspended]}"
    actor, deed = _DEEDS[act.kind]
    actor = actor.format(who=who, s="s" * (act.count > 1))
    if not act.is_optional:
        return f"{tally}{actor} must {deed}"
    others = (
        f"{_joined(act.instead, 'and') or 'others'} may sign instead{' after a wait' * act.is_after_wait}"
    )
    return f"{tally}{actor} {'are' if act.count > 1 else 'is'} asked to {deed} ({others})"


def _approvers(role: str, count: int) -> str:
    plural = "s" * (count > 1)
    if role.endswith(("er", "or", "ant")):
        return role + plural
    return f"approver{plural} of role {role}" if role else f"different approver{plural}"


def _choice(count: int, names: tuple[str, ...]) -> str:
    if count >= len(names):
        return _joined(names, "and")
    return _joined(names, "or") if count == 1 else f"{count} of {_joined(names, 'and')}"


def _joined(names: tuple[str, ...], word: str) -> str:
    return f"{', '.join(names[:-1])} {word} {names[-1]}" if len(names) > 1 else "".join(names)
