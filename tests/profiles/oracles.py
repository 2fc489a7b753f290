"""Builders for profiles that name oracles, and for the facts that oracles give or fail to give."""

from __future__ import annotations

from profiles.harness import PROFILE, chain
from worlds.values import replace

from policy.judging import tags
from policy.judging.facts import ChainUnknown

HOME = "79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
OFFICE = "c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5"
FRIEND_KEY = "f9308a019258c31049344f85f89d5229b531c845836f99b08601f113bce036f9"

SECTION = f"chain:\n  oracles:\n    home: {HOME}\n    office: {OFFICE}\n    friend: {FRIEND_KEY}\n  need: 2\n"
FILTERS = SECTION + "  use: filters\n"

AWAY = ChainUnknown(tags.CHAIN_QUORUM, "1 of the 2 needed oracles answered")
PENDING = ChainUnknown(tags.CHAIN_QUORUM, "the oracles have not answered yet", is_pending=True)


def with_tiers(*tiers, section=SECTION):
    """Return a profile with oracles. Each tier is given without its braces and name, and is named t0, t1 and so on."""
    listed = "".join(f"  - {{name: t{index}, {tier}}}\n" for index, tier in enumerate(tiers))
    return f"{PROFILE.partition('tiers:')[0]}tiers:\n{listed}{section}"


def stated(balance_sats=10_000_000, **changes):
    return replace(chain(balance_sats, **changes), from_oracles=True)


def proven(balance_sats=10_000_000, **changes):
    return replace(stated(balance_sats, **changes), is_lower_bound=True)
