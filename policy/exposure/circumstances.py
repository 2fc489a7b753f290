"""Enumerates the situations in which to analyse a spend: its requester, time, coin and number of outputs.

Only the values that some rule checks are varied. An attacker picks the most favourable situation, so anything
possible in one situation counts as possible.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import islice, product

from policy.exposure.places import clauses_of, layers
from policy.judging.when.when_times import DAYS
from policy.profile.profile import Clause, Profile
from policy.profile.setting import AMOUNT_OUTPUT, MAX_OUTPUTS
from policy.profile.values import CoinSet, Hours, Value, Words
from taproot import OutPoint, WalletPath

MAX_CIRCUMSTANCES = 64
"""The maximum number of combinations of requester, time, coin and outputs examined. Any excess is reported."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_COIN = OutPoint(b"\x5a" * 32, 0)
_PATH = WalletPath(0, 0)


@dataclass(frozen=True, slots=True)
class Circumstance:
    """One combination of requester, time, coin and number of outputs. The defaults describe an ordinary spend.

    `by_token` means that the thief has only a token: he cannot sign an intent, nor request as any other client.
    `as_channel` means that a stranger is paid by funding a channel with him, which a hostile dealer can empty.
    """

    now_ms: int
    client: str = "client"
    roles: tuple[str, ...] = ()
    device: str = "client"
    coin: OutPoint = _COIN
    path: WalletPath = _PATH
    paid_before: bool = False
    replaceable: bool = True
    outputs: int = 1
    by_token: bool = False
    as_channel: bool = False


def circumstances_of(profiles: Iterable[Profile], now_ms: int) -> tuple[tuple[Circumstance, ...], bool]:
    """Return the spend scenarios (requester, time, coin, outputs) worth testing, and True if some were left out."""
    every = tuple(profiles)
    clauses = [clause for profile in every for clause in clauses_of(profile)]
    keys = {clause.key for clause in clauses}
    devices = sorted(
        {name for p in every for layer in layers(p) if layer.intents for name in layer.intents.devices}
    )
    combinations = product(
        list(moments_of(every, now_ms)),
        ["client", *_words(clauses, "asked_by")],
        [(), *((role,) for role in _words(clauses, "asked_by_role"))],
        devices or ["client"],
        list(_coins(clauses)),
        [False, True] if "paid_before" in keys else [False],
        [True, False] if "replaceable" in keys else [True],
        [1, *_many_outputs(every, keys)],
        [False, True] if "funds_channel" in keys else [False],
    )
    kept = tuple(
        Circumstance(moment, client, roles, device, coin, path, before, replaceable, outputs, False, channel)
        for moment, client, roles, device, (coin, path), before, replaceable, outputs, channel in islice(
            combinations, MAX_CIRCUMSTANCES + 1
        )
    )
    return kept[:MAX_CIRCUMSTANCES], len(kept) > MAX_CIRCUMSTANCES


def _words(clauses: list[Clause], key: str) -> list[str]:
    return sorted(
        {word for c in clauses if c.key == key and isinstance(c.value, Words) for word in c.value.words}
    )


def _coins(clauses: list[Clause]) -> Iterator[tuple[OutPoint, WalletPath]]:
    """Yield a coin that no rule names, then sample coins from each set that a rule names."""
    yield _COIN, _PATH
    for value in dict.fromkeys(clause.value for clause in clauses if isinstance(clause.value, CoinSet)):
        if value.outpoints:
            yield min(value.outpoints), _PATH
        if value.paths:
            yield _COIN, min(value.paths)


def _many_outputs(profiles: tuple[Profile, ...], keys: set[str]) -> list[int]:
    """Return the output counts to test besides 1: the maximum, if splitting a payment evades a per-output limit."""
    layered = [layer for profile in profiles for layer in layers(profile)]
    limited = {"each_up_to", "each_above"} & keys or any(
        layer.value(AMOUNT_OUTPUT) is not None for layer in layered
    )
    most = min((layer.value(MAX_OUTPUTS) or 1 for layer in layered), default=1)
    return [most] if limited and most > 1 else []


def moments_of(profiles: tuple[Profile, ...], now_ms: int) -> Iterator[int]:
    """Yield sample times that cover every way the `days` and `hours` conditions can turn out, `now_ms` first."""
    clocks = [
        (layer.zone.tz, clause.value)
        for profile in profiles
        for layer in layers(profile)
        for clause in clauses_of(layer, below=False)
        if clause.key in {"days", "hours"} and layer.zone is not None
    ]
    moments: dict[tuple[bool, ...], int] = {_falls(clocks, now_ms): now_ms}
    for zone in dict.fromkeys(zone for zone, _ in clocks):
        minutes = {m for _, v in clocks if isinstance(v, Hours) for m in (v.start, v.end % (24 * 60))}
        local = (_EPOCH + timedelta(milliseconds=now_ms)).astimezone(zone)
        for minute in sorted(minutes or {12 * 60}):
            for day in range(7):
                at = (local + timedelta(days=day)).replace(
                    hour=minute // 60, minute=minute % 60, second=0, microsecond=0
                )
                at_ms = (at - _EPOCH) // timedelta(milliseconds=1)
                moments.setdefault(_falls(clocks, at_ms), at_ms)
    yield from moments.values()


def _falls(clocks: list[tuple[tzinfo, Value]], at_ms: int) -> tuple[bool, ...]:
    """Evaluate each weekday or time-of-day condition in `clocks` at the time `at_ms`, in its own time zone."""
    matches = []
    for zone, value in clocks:
        local = (_EPOCH + timedelta(milliseconds=at_ms)).astimezone(zone)
        if isinstance(value, Hours):
            matches.append(value.holds(local.hour * 60 + local.minute))
        elif isinstance(value, Words):
            matches.append(DAYS[local.weekday()] in value.words)
    return tuple(matches)
