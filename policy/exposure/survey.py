"""Analyses all profiles of one wallet together: who can sign what, and the effect of lost or stolen nodes.

Every amount at which some profile's outcome changes is a boundary. Each profile is evaluated once per class of
destinations between each two boundaries, and its outcome holds for that whole range ("band"). All quorums are
then enumerated, so only small wallets can be analysed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import combinations, pairwise

from policy.exposure.answers import ALONE, Answer, Member, Need
from policy.exposure.bands import Cell, Quorum, cells, signs, smallest, subsets
from policy.exposure.circumstances import circumstances_of
from policy.exposure.losses import DAY, Loss, Thefts, windows_of
from policy.exposure.places import Place, places_of
from policy.exposure.relaxing import unchecked
from policy.exposure.routing import RoutingRisk, routing_risk, with_loop_outs
from policy.judging.facts import WalletFacts
from policy.judging.lightning.channel_parts import part_sentences, with_quorum
from policy.judging.velocity import evil_nodes
from policy.profile.profile import Profile
from policy.profile.wording import sats
from taproot.spend import MAX_MONEY_SATS

MAX_NODES = 7
"""The maximum number of nodes in an analysed wallet. A larger wallet has too many quorums to enumerate."""

Role = str
_NEEDS = frozenset(
    Need(owner, people, grant, wait)
    for owner in (False, True)
    for people in (False, True)
    for grant in (False, True)
    for wait in (False, True)
)
_AUTOMATIC = frozenset({ALONE})
_PATIENT = frozenset({ALONE, Need(wait=True)})


@dataclass(frozen=True, slots=True)
class Band:
    """One row of the report on who can sign: payments to `place` of over `above` and up to `up_to` sats.

    `up_to` is None for no limit. `answers` has what each node requires. `alone` lists the smallest quorums that
    sign automatically, `waiting` the smallest after a delay, and `asked` the smallest if every approver agrees.
    `asked_early` is like `asked`, but only until an `or_after` has passed.
    """

    place: Place
    above: int
    up_to: int | None
    answers: Mapping[Role, Answer]
    alone: tuple[Quorum, ...]
    waiting: tuple[Quorum, ...]
    asked: tuple[Quorum, ...]
    asked_early: tuple[Quorum, ...]


@dataclass(frozen=True, slots=True)
class Kept:
    """What a wallet can still pay after losing the nodes in `lost`, assuming that every approver agrees.

    `places` has the largest single payment to each destination class: 0 for none, None for the whole balance.
    """

    lost: tuple[Role, ...]
    places: tuple[tuple[str, int | None], ...]


@dataclass(frozen=True, slots=True)
class Rescue:
    """The report on where the wallet's whole balance could be swept in an emergency.

    `places` lists the external destinations that work with all nodes available. `always` lists the destinations
    that still work after losing any n-t nodes. If there are none, `gap` explains why.
    """

    places: tuple[str, ...]
    always: tuple[str, ...]
    gap: str


@dataclass(frozen=True, slots=True)
class Survey:
    """The report on a wallet's policies: who can sign what, and worst-case losses.

    `notes` lists the `skipped` cases and assumptions, and `unchecked` the keys that the losses assume not to stop
    a thief.
    """

    t: int
    roles: tuple[Role, ...]
    bands: tuple[Band, ...]
    kept: tuple[Kept, ...]
    rescue: Rescue
    losses: tuple[Loss, ...]
    notes: tuple[str, ...]
    unchecked: tuple[str, ...] = ()
    routing: RoutingRisk = field(default_factory=RoutingRisk)
    skipped: tuple[str, ...] = ()

    def worst(self, window: str = "24h", place: str = "") -> Loss | None:
        """Return the worst theft within `window` to the kind of destination `place` ("" for any); None if not
        analysed.
        """
        matching = [loss for loss in self.losses if str(loss.window) == window and loss.place == place]
        return max(
            matching, key=lambda loss: MAX_MONEY_SATS if loss.sats is None else loss.sats, default=None
        )


ORACLES_ASSUMED = (
    "losses assume that oracles say whatever suits a thief; who can sign assumes that enough of them answer, "
    "although a lost node may be one"
)


CHANNELS_ASSUMED = (
    "funding a channel counts as paying a stranger; losses leave out what is already in channels, which their "
    "dealer can take up to its cap if it was hostile while it dealt, and the fees of closing them; a payment through "
    "channels may need more members than shown if the wallet tolerates several hostile ones"
)


def survey(
    profiles: Mapping[Role, Profile],
    *,
    threshold: int,
    now_ms: int,
    stolen: Sequence[Iterable[Role]] | None = None,
) -> Survey:
    """Analyse who can sign what under a wallet's profiles (one per node), and the worst-case losses.

    `stolen` lists the sets of nodes to assume stolen. The default is each single node, and each set of
    `evil_nodes` nodes. Raise ValueError if the profiles do not form a wallet, or if there are too many nodes or
    stolen nodes.
    """
    _check(profiles, threshold)
    roles, every = tuple(profiles), tuple(profiles.values())
    members = [Member.of(role, profile) for role, profile in profiles.items()]
    wallet = WalletFacts(True, "wallet", every[0].network, len(roles), threshold, 20, roles)
    places, left_out = places_of(every)
    nows, cut = circumstances_of(every, now_ms)
    digests = {member.role: member.digest for member in members}
    bands = _bands(list(cells(members, wallet, places, nows)), wallet, digests)
    on_chain = tuple(band for band in bands if not band.place.by_channel)
    kept = tuple(_kept(lost, on_chain, roles) for lost in combinations(roles, len(roles) - threshold))
    thefts = Thefts(members, wallet, places, nows)
    taken = _stolen(stolen, every, wallet)
    losses = tuple(
        with_loop_outs(thefts.worst(group, window, place), profiles, wallet)
        for group in taken
        for window in windows_of(every)
        for place in ("a stranger", "")
    )
    notes = [f"{left_out} more classes of destination were not checked"] if left_out else []
    notes += ["some combinations of days, hours, clients and coins were not checked"] if cut else []
    notes += (
        [] if thefts.complete else ["too many rules depend on earlier spends; some cases were not checked"]
    )
    skipped = tuple(notes)
    notes += [ORACLES_ASSUMED] if any(profile.oracles for profile in every) else []
    notes += [CHANNELS_ASSUMED] if any(profile.channel_rules for profile in every) else []
    notes += dict.fromkeys(text for each in every for text in part_sentences(each, (threshold, len(roles))))
    rescue, risk = _rescue(on_chain, kept), routing_risk(profiles, wallet)
    return Survey(
        threshold, roles, bands, kept, rescue, losses, tuple(notes), unchecked(every), risk, skipped
    )


def daily_losses(profiles: Mapping[Role, Profile], *, threshold: int, now_ms: int) -> tuple[Loss, ...]:
    """Return only the worst loss within 24 hours for each single stolen node. Raise ValueError as `survey` does."""
    _check(profiles, threshold)
    roles, every = tuple(profiles), tuple(profiles.values())
    if threshold == 1:
        return tuple(Loss((role,), DAY, "", None, fees_sats=None, total_sats=None) for role in roles)
    members = [Member.of(role, profile) for role, profile in profiles.items()]
    wallet = WalletFacts(True, "wallet", every[0].network, len(roles), threshold, 20, roles)
    thefts = Thefts(members, wallet, places_of(every)[0], circumstances_of(every, now_ms)[0])
    return tuple(with_loop_outs(thefts.worst(frozenset({role}), DAY), profiles, wallet) for role in roles)


def _check(profiles: Mapping[Role, Profile], threshold: int) -> None:
    if not 1 <= threshold <= len(profiles):
        raise ValueError(
            f"a threshold of {threshold} needs that many profiles, one per node; got {len(profiles)}"
        )
    if len(profiles) > MAX_NODES:
        raise ValueError(f"{len(profiles)} nodes have too many quorums to check; the maximum is {MAX_NODES}")
    networks = {profile.network.value for profile in profiles.values()}
    if len(networks) > 1:
        raise ValueError(f"a wallet's profiles must be for one network, not {' and '.join(sorted(networks))}")


def _stolen(
    named: Sequence[Iterable[Role]] | None, profiles: tuple[Profile, ...], wallet: WalletFacts
) -> tuple[Quorum, ...]:
    if named is not None:
        groups = tuple(frozenset(group) for group in named)
        for group in groups:
            unknown = sorted(group - set(wallet.roles))
            if unknown:
                raise ValueError(
                    f"no node has the role {unknown[0]}; the roles are {', '.join(wallet.roles)}"
                )
            if len(group) >= wallet.t:
                raise ValueError(
                    f"{len(group)} stolen nodes can sign anything, since the threshold is {wallet.t}"
                )
        return groups
    assumed = max(evil_nodes(profile, wallet) for profile in profiles)
    sizes = sorted({min(1, wallet.t - 1), assumed})
    return tuple(frozenset(group) for size in sizes for group in combinations(wallet.roles, size))


# Bands.


def _bands(all_cells: list[Cell], wallet: WalletFacts, digests: Mapping[Role, bytes]) -> tuple[Band, ...]:
    places = dict.fromkeys(cell.place for cell in all_cells)
    bands: list[Band] = []
    for place in places:
        mine = [cell for cell in all_cells if cell.place == place]
        cuts = sorted({cell.above for cell in mine} | {cell.up_to for cell in mine})
        for above, up_to in pairwise(cuts):
            here = [cell for cell in mine if cell.above <= above and up_to <= cell.up_to]
            band = _band(place, above, up_to, here, wallet, digests)
            if bands and _alike(bands[-1], band):
                band = replace(band, above=bands.pop().above)
            bands.append(band)
    return tuple(bands)


def _band(
    place: Place, above: int, up_to: int, here: list[Cell], wallet: WalletFacts, digests: Mapping[Role, bytes]
) -> Band:
    def quorums(needs: frozenset[Need], *, is_patient: bool) -> tuple[Quorum, ...]:
        # Policy files do not say how many members may be hostile. One gives the smallest quorums.
        least = with_quorum(wallet, 1).w if place.by_channel and wallet.t > 1 else wallet.t
        tried = subsets(wallet.roles, least)
        return smallest(
            group
            for group in tried
            if any(signs(cell, group, digests, needs, is_patient=is_patient) for cell in here)
        )

    answers = {role: min((cell.answers[role] for cell in here), key=_mildest) for role in wallet.roles}
    top = None if up_to >= MAX_MONEY_SATS else up_to
    alone, waiting = quorums(_AUTOMATIC, is_patient=False), quorums(_PATIENT, is_patient=True)
    asked = quorums(_NEEDS, is_patient=True)
    lapses = any(answer.lasting is not None for cell in here for answer in cell.answers.values())
    early = quorums(_NEEDS, is_patient=False) if lapses else asked
    return Band(place, above, top, answers, alone, waiting, asked, early)


def _mildest(answer: Answer) -> tuple[int, int, int]:
    if answer.need is None:
        return (9, 9, 9)
    need = answer.need
    return (need.owner + need.people + need.grant, need.wait, need.people)


def _alike(a: Band, b: Band) -> bool:
    def said(band: Band) -> list[tuple[Need | None, object]]:
        return [(answer.need, answer.conditions) for answer in band.answers.values()]

    same = (a.place, a.alone, a.waiting, a.asked, a.asked_early) == (
        b.place,
        b.alone,
        b.waiting,
        b.asked,
        b.asked_early,
    )
    return same and said(a) == said(b)


# Lost nodes.


def _kept(lost: tuple[Role, ...], bands: tuple[Band, ...], roles: tuple[Role, ...]) -> Kept:
    left = frozenset(roles) - set(lost)
    most: dict[str, int | None] = {}
    for band in bands:
        most.setdefault(band.place.name, 0)
        if any(group <= left for group in band.asked):
            most[band.place.name] = band.up_to
    return Kept(lost, tuple(most.items()))


def _rescue(bands: tuple[Band, ...], kept: tuple[Kept, ...]) -> Rescue:
    """Report where the whole balance can be swept to, both with all nodes available and with n-t nodes lost."""
    tops = {band.place.name: band for band in bands if band.up_to is None and not band.place.own}
    reachable = tuple(name for name, band in tops.items() if band.asked)
    always = tuple(
        name for name in reachable if all(dict(remaining.places)[name] is None for remaining in kept)
    )
    if always:
        return Rescue(reachable, always, "")
    if reachable:
        bad = next(
            remaining
            for remaining in kept
            if all(dict(remaining.places)[name] is not None for name in reachable)
        )
        return Rescue(
            reachable,
            (),
            f"without {' and '.join(bad.lost)} nobody can move the whole balance; "
            f"give another quorum a tier for {' or '.join(reachable)}",
        )
    most = max((band.up_to or 0 for band in bands if band.asked and not band.place.own), default=0)
    problem = f"no quorum can sign above {sats(most)} to anyone" if most else "no quorum can pay anyone"
    return Rescue((), (), f"{problem}, so the whole balance cannot be moved in one payment")
