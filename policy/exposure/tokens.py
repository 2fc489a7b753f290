"""The worst-case loss from a stolen token of the wallet service, while every node is honest and nobody approves.

A token requests as one client, on the key path, without an intent, and pays only addresses. It cannot choose coins,
but the wallet may select the most favourable ones for it, so rules about coins are assumed not to stop it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from policy.exposure.answers import Member
from policy.exposure.circumstances import Circumstance, circumstances_of
from policy.exposure.losses import Thefts, length_ms, windows_of
from policy.exposure.places import clauses_of, places_of
from policy.exposure.relaxing import unchecked
from policy.judging.facts import WalletFacts
from policy.profile.profile import Profile
from policy.profile.windows import Velocity, Window
from taproot.spend import MAX_MONEY_SATS, is_lightning_payee

__all__ = ["Requester", "TokenLoss", "TokenSurvey", "survey_token"]


@dataclass(frozen=True, slots=True)
class Requester:
    """A client's name in the roster, and the roles of the approver who owns it."""

    name: str
    roles: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class TokenLoss:
    """Upper bounds on what a token can spend within `window`, also after a delay. None means the whole balance.

    Attributes:
        to_strangers_sats: paid to addresses that no policy lists.
        to_anyone_sats: paid to those and to listed payees together.
        fees_sats: burnt in fees, instead or as well.
    """

    window: Window
    to_strangers_sats: int | None
    to_anyone_sats: int | None
    fees_sats: int | None


@dataclass(frozen=True, slots=True)
class TokenSurvey:
    """A token's losses, shortest window first. `unchecked` names the keys that are assumed not to stop it."""

    losses: tuple[TokenLoss, ...]
    unchecked: tuple[str, ...]


def survey_token(
    profiles: Mapping[str, Profile], *, threshold: int, now_ms: int, requester: Requester | None = None
) -> TokenSurvey:
    """Return what a token of the client `requester` can take, or by default of whichever client can take the most.

    `profiles` has each node's profile by its role, and must be a set that `survey` accepts.
    """
    roles, every = tuple(profiles), tuple(profiles.values())
    members = [Member.of(role, profile) for role, profile in profiles.items()]
    wallet = WalletFacts(True, "wallet", every[0].network, len(roles), threshold, 20, (1, 1), roles)
    places = [
        place for place in places_of(every)[0] if place.by_channel or not is_lightning_payee(place.script)
    ]
    thefts = [Thefts(members, wallet, places, nows) for nows in _by_client(every, now_ms, requester)]
    losses = tuple(_worst(thefts, window) for window in _windows(every))
    return TokenSurvey(losses, unchecked(every))


def _by_client(
    profiles: tuple[Profile, ...], now_ms: int, requester: Requester | None
) -> list[list[Circumstance]]:
    """Return the circumstances of a token's payments, in one list for each client that it might belong to."""
    nows = [now for now in circumstances_of(profiles, now_ms)[0] if now.replaceable]
    requesters = [requester] if requester else dict.fromkeys(Requester(now.client, now.roles) for now in nows)
    return [
        list(
            dict.fromkeys(
                replace(now, client=r.name, roles=r.roles, device=r.name, by_token=True) for now in nows
            )
        )
        for r in requesters
    ]


def _windows(profiles: tuple[Profile, ...]) -> list[Window]:
    values = (clause.value for profile in profiles for clause in clauses_of(profile))
    of_tiers = (value.window for value in values if isinstance(value, Velocity))
    return sorted(dict.fromkeys((*windows_of(profiles), *of_tiers)), key=length_ms)


def _worst(thefts: list[Thefts], window: Window) -> TokenLoss:
    return TokenLoss(
        window,
        max((theft.most_paid(window, with_listed=False) for theft in thefts), key=_size),
        max((theft.most_paid(window, with_listed=True) for theft in thefts), key=_size),
        max((theft.most_fees(frozenset(), window) for theft in thefts), key=_size),
    )


def _size(sats: int | None) -> int:
    return MAX_MONEY_SATS if sats is None else sats
