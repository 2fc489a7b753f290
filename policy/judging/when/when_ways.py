"""Conditions on the spending path: the ordinary one, or a recovery leaf."""

from __future__ import annotations

from policy.judging.facts import Facts
from policy.judging.when.condition import Condition, Said, flag, ordered, typed
from policy.profile.profile import Profile
from policy.profile.read_values import read_whos
from policy.profile.values import Words

_WALLET = "the transaction and this node's own derivation of the wallet's scripts"
_CHARTER = "the wallet's charter, which every owner agreed to"


def _recovery(_profile: Profile, facts: Facts) -> Said:
    used = facts.spend.leaf
    return Said(
        used is not None,
        "it uses the ordinary spending path" if used is None else f"it uses the recovery leaf {used.name}",
    )


def _by_leaf(wanted: Words, _profile: Profile, facts: Facts) -> Said:
    used = facts.spend.leaf
    if used is None:
        return Said(False, "it uses the ordinary spending path, not a recovery leaf")
    return Said(used.name in wanted.words, f"it uses the recovery leaf {used.name}; the rule lists {wanted}")


def _timed(_profile: Profile, facts: Facts) -> Said:
    used = facts.spend.leaf
    timed = used is not None and bool(used.older or used.after)
    return Said(timed, "its leaf has a lock time" if timed else "no leaf with a lock time is used")


def _outsiders(_profile: Profile, facts: Facts) -> Said:
    way = facts.wallet.way
    names = () if way is None else way.outsiders
    return Said(
        bool(names),
        f"participants other than nodes may also sign: {', '.join(names)}" if names else "only nodes sign it",
    )


WAYS = (
    flag("recovery", "policy-recovery", "it uses any recovery leaf", _WALLET, _recovery),
    Condition(
        "by_leaf", "policy-by-leaf", "it uses one of these recovery leaves", "[inheritance]", _WALLET,
        read_whos, typed(Words, _by_leaf), ordered(Words, lambda a, b: a.words <= b.words),
    ),
    flag("leaf_timed", "policy-leaf-timed", "its recovery leaf has a timelock", _WALLET, _timed),
    flag(
        "outsiders", "policy-outsiders", "participants other than nodes may also sign it", _CHARTER, _outsiders,
    ),
)  # fmt: skip
"""The spending path conditions, in the order of the reference page."""
