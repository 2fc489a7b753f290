"""Lint remarks on the single losses that lock a wallet."""

from __future__ import annotations

from collections.abc import Iterator

from policy.exposure.places import clauses_of, layers
from policy.linting.attempts import named_clients
from policy.linting.losses import Lock, Party, single_losses
from policy.linting.membership import Client, Membership, Person, Signer
from policy.linting.remarks import Remark
from policy.profile.profile import Profile
from policy.profile.values import People, Words

__all__ = ["lint_losses", "lint_node_losses"]

_MOST_PEOPLE = 64
"""The most approvers that a roster can have."""


def lint_losses(membership: Membership, *, now_ms: int) -> tuple[Remark, ...]:
    """Warn of each party whose loss locks the wallet, and note the policies that could not be checked."""
    return (*map(_warning, single_losses(membership, now_ms=now_ms)), *_unknown(membership))


def lint_node_losses(threshold: int, nodes: tuple[Signer, ...], *, now_ms: int) -> tuple[Remark, ...]:
    """Warn of each node whose loss locks the wallet, assuming that every approver and client it needs exists."""
    profiles = [node.profile for node in nodes if node.profile is not None]
    demands = [demand for profile in profiles for demand in _demands(profile)]
    roles = tuple(sorted({role for role, _ in demands}))
    named = sorted({name for profile in profiles for name in named_clients(profile)})
    # The spaces keep these names apart from every real one. One more person is needed to own a client.
    needed = min(_MOST_PEOPLE, 1 + max((count for _, count in demands), default=0))
    people = tuple(Person(f"person {number}", roles) for number in range(needed))
    has_owners = any(c.key == "asked_by_role" for profile in profiles for c in clauses_of(profile))
    owners = ("", people[0].name) if has_owners else ("",)
    clients = tuple(Client(name, owner) for name in (*named, "any client") for owner in owners)
    membership = Membership(threshold, nodes, people, clients)
    locks = single_losses(membership, now_ms=now_ms, only=Party.NODE)
    unchecked = Remark.note(
        0, "set", "the loss of an approver or a client was not checked", "add --roster FILE"
    )
    return (*map(_warning, locks), *_unknown(membership), *([unchecked] if roles or named else []))


def _warning(lock: Lock) -> Remark:
    return Remark.warning(0, "set", lock.text, lock.mend)


def _unknown(membership: Membership) -> Iterator[Remark]:
    if membership.unknown:
        text = f"the policy of {', '.join(membership.unknown)} is not known here, so other losses may lock the wallet"
        yield Remark.note(0, "set", text, "run `assent policy lint` with the policy file of every node")


def _demands(profile: Profile) -> Iterator[tuple[str, int]]:
    """Yield each role of approvers that the profile names ("" for any), with the number that must approve."""
    for layer in layers(profile):
        yield from layer.change.people.groups
        actions = [*(tier.then for tier in layer.tiers), *([layer.rescue.then] if layer.rescue else [])]
        for ask in (action.ask for action in actions if action.ask is not None):
            yield from ask.people.groups
            yield from [("", ask.distinct)] if ask.distinct else []
    for clause in clauses_of(profile):
        if isinstance(clause.value, People):
            yield from clause.value.groups
        elif clause.key == "asked_by_role" and isinstance(clause.value, Words):
            yield from ((role, 0) for role in clause.value.words)
