"""The worst-case loss from a stolen token of the wallet service, while every node is honest and nobody approves.

A token requests as one client, on the key path, without an intent, and pays only addresses. It cannot choose coins,
but the wallet may select the most favourable ones for it, so rules about coins are assumed not to stop it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from policy.exposure.answers import Member
from policy.exposure.circumstances import Circumstance, circumstances_of
from policy.exposure.losses import DAY, Thefts, length_ms, times_within, windows_of
from policy.exposure.places import clauses_of, places_of
from policy.exposure.relaxing import unchecked
from policy.exposure.routing import loop_out_losses, plus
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
    """A token's losses, shortest window first. `unchecked` names the keys that are assumed not to stop it.

    Attributes:
        of_links: by window, what all NWC links spend together, fees included. None means the whole balance.
        of_machine: the losses with the client's own key, if the policies allow payments through channels.
    """

    losses: tuple[TokenLoss, ...]
    unchecked: tuple[str, ...]
    of_links: dict[Window, int | None]
    of_machine: tuple[TokenLoss, ...]


def survey_token(
    profiles: Mapping[str, Profile],
    *,
    threshold: int,
    now_ms: int,
    requester: Requester | None = None,
    daily_sats: int = 0,
) -> TokenSurvey:
    """Return what a token of the client `requester` can take, or by default of whichever client can take the most.

    `profiles` has each node's profile by its role, and must be a set that `survey` accepts. `daily_sats` is the total
    of the daily sums of the client's connections.
    """
    roles, every = tuple(profiles), tuple(profiles.values())
    members = [Member.of(role, profile) for role, profile in profiles.items()]
    wallet = WalletFacts(True, "wallet", every[0].network, len(roles), threshold, 20, roles)
    anywhere, windows, clients = places_of(every)[0], _windows(every), _by_client(every, now_ms, requester)
    places = [place for place in anywhere if place.by_channel or not is_lightning_payee(place.script)]
    thefts = [Thefts(members, wallet, places, nows) for nows in clients]
    loops = {window: loop_out_losses(profiles, wallet, (), window) for window in windows}
    # The service holds the claim key of a token's loop out, so the token can only waste its cost.
    losses = tuple(_worst(thefts, window, 0, fees_sats) for window, (_, fees_sats) in loops.items())
    of_links: dict[Window, int | None] = {}
    of_machine: tuple[TokenLoss, ...] = ()
    if channels := [place for place in places if place.by_channel]:
        with_key = circumstances_of(every, now_ms)[
            0
        ]  # he also signs intents, and writes his own transactions
        if requester:
            with_key = tuple(
                dict.fromkeys(replace(n, client=requester.name, roles=requester.roles) for n in with_key)
            )
        machine = [Thefts(members, wallet, anywhere, with_key)]
        of_machine = tuple(_worst(machine, window, *loops[window]) for window in windows)
        if daily_sats:
            links = [Thefts(members, wallet, channels, nows) for nows in clients]
            of_links = {window: _by_links(links, window, daily_sats) for window in windows}
    return TokenSurvey(losses, unchecked(every), of_links, of_machine)


def _by_links(thefts: list[Thefts], window: Window, daily_sats: int) -> int | None:
    allowed = max(_size(theft.worst(frozenset(), window).total_sats) for theft in thefts)
    most = min(allowed, daily_sats * _size(times_within(DAY, window)))
    return most if most < MAX_MONEY_SATS else None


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


def _worst(thefts: list[Thefts], window: Window, loop_sats: int, loop_fees_sats: int) -> TokenLoss:
    return TokenLoss(
        window,
        plus(max((theft.most_paid(window, with_listed=False) for theft in thefts), key=_size), loop_sats),
        plus(max((theft.most_paid(window, with_listed=True) for theft in thefts), key=_size), loop_sats),
        plus(max((theft.most_fees(frozenset(), window) for theft in thefts), key=_size), loop_fees_sats),
    )


def _size(sats: int | None) -> int:
    return MAX_MONEY_SATS if sats is None else sats
