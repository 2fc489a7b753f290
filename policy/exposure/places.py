"""Groups destinations into classes (`Place`) that no policy rule tells apart, each with one sample script."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from policy.judging.rules import dust_limit
from policy.profile.cases import SOME_NODE, CaseSwap
from policy.profile.made_up_swaps import made_up_lockup
from policy.profile.named_wallets import sample_of, wallet_of
from policy.profile.profile import Clause, Profile
from policy.profile.values import INVOICES, Destinations
from taproot import OWN_INDEXES, SpendOutput, WalletPath
from taproot.spend import node_of, offer_of

MAX_PLACES = 24
"""The maximum number of destination classes examined. The survey reports when there are more."""

_THROUGH_CHANNELS = " through channels"
_NOBODY = bytes.fromhex("5b1f0c0e") * 8
_STRANGERS = {
    "p2tr": b"\x51\x20" + _NOBODY,
    "p2wpkh": b"\x00\x14" + _NOBODY[:20],
    "p2wsh": b"\x00\x20" + _NOBODY,
    "p2pkh": b"\x76\xa9\x14" + _NOBODY[:20] + b"\x88\xac",
    "p2sh": b"\xa9\x14" + _NOBODY[:20] + b"\x87",
}
_OWN_SCRIPT = b"\x51\x20" + bytes.fromhex("0a7e55e7") * 8

OWN_PLACE = "the wallet itself"


@dataclass(frozen=True, slots=True)
class Place:
    """A group of destinations that every policy rule treats alike, so that one sample `script` can represent
    it.

    `scripts` is its size (None if unlimited). `own` marks the wallet itself, and `listed` a group that a policy
    names. With `by_channel`, it is a Lightning node or an offer that is paid through channels.
    """

    name: str
    script: bytes
    scripts: int | None = 1
    own: bool = False
    listed: bool = False
    by_channel: bool = False

    def is_meant_by(self, name: str) -> bool:
        """Return True if `name` is empty or this class's. A payee's name also covers paying it through channels."""
        return name in {"", self.name, self.name.removesuffix(_THROUGH_CHANNELS)}

    def output(self, index: int, amount_sats: int) -> SpendOutput:
        """Return an output that pays this class's sample script."""
        if node_of(self.script):
            return made_up_lockup(index, amount_sats, self.script, CaseSwap())
        kind = script_type(self.script)
        path = WalletPath(1, 0) if self.own else None
        address = None if kind in {"nulldata", "nonstandard"} else f"{self.name} ({kind})"
        return SpendOutput(index, amount_sats, self.script, address, kind, path, self.own)

    @property
    def least_sats(self) -> int:
        """The smallest payment to this class that is not dust."""
        return 1 if self.by_channel else max(1, dust_limit(self.output(0, 0)))


def script_type(script: bytes) -> str:
    """Classify an output script by its byte pattern."""
    for kind, example in _STRANGERS.items():
        head, tail = _frame(kind)
        if len(script) == len(example) and script.startswith(head) and script.endswith(tail):
            return kind
    if script[:1] == b"\x6a":
        return "nulldata"
    witness = 4 <= len(script) <= 42 and 0x51 <= script[0] <= 0x60 and script[1] == len(script) - 2
    return "witness_unknown" if witness else "nonstandard"


def _frame(kind: str) -> tuple[bytes, bytes]:
    return {
        "p2tr": (b"\x51\x20", b""),
        "p2wpkh": (b"\x00\x14", b""),
        "p2wsh": (b"\x00\x20", b""),
        "p2pkh": (b"\x76\xa9\x14", b"\x88\xac"),
        "p2sh": (b"\xa9\x14", b"\x87"),
    }[kind]


def layers(profile: Profile) -> Iterator[Profile]:
    """Yield a profile and then each of its bases."""
    layer: Profile | None = profile
    while layer is not None:
        yield layer
        layer = layer.base


def clauses_of(profile: Profile, *, below: bool = True) -> Iterator[Clause]:
    """Yield every condition of a profile, including those of its bases if `below` is True."""
    for layer in layers(profile) if below else (profile,):
        for tier in layer.tiers:
            yield from (*tier.clauses, *tier.unless, *tier.limits)
        for rule in layer.deny:
            yield from (*rule.clauses, *rule.unless)


def places_of(profiles: Iterable[Profile]) -> tuple[tuple[Place, ...], int]:
    """Group all destinations by how the policies treat them. Also return how many groups were dropped as excess."""
    every = tuple(profiles)
    sets: list[tuple[str, Destinations]] = []
    by_kind = False
    for profile in every:
        for layer in layers(profile):
            sets += list(layer.lists.items())
        for clause in clauses_of(profile):
            by_kind = by_kind or clause.key == "script_types"
            if isinstance(clause.value, Destinations):
                sets.append(("", clause.value))
    groups: dict[tuple[object, ...], list[bytes]] = {}
    for script in sorted(frozenset().union(*(destinations.scripts for _, destinations in sets))):
        kind = script_type(script)
        signature = (
            script == INVOICES,
            wallet_of(script),
            bool(node_of(script)),
            bool(offer_of(script)),
            kind if by_kind else kind in {"nulldata", "nonstandard"},
            *(script in d.scripts for _, d in sets),
        )
        groups.setdefault(signature, []).append(script)
    known = {script for scripts in groups.values() for script in scripts}
    strangers = [
        Place("a stranger" if kind == "p2tr" else f"a stranger ({kind})", _unlike(script, known), None)
        for kind, script in _STRANGERS.items()
        if by_kind or kind == "p2tr"
    ]
    listed = _named(groups, sets)
    if any(profile.channel_rules for profile in every):
        strangers.append(Place("a stranger" + _THROUGH_CHANNELS, SOME_NODE, None, by_channel=True))
        nodes = [place for place in listed if node_of(place.script) and place.script != SOME_NODE]
        listed += [replace(place, name=place.name + _THROUGH_CHANNELS, by_channel=True) for place in nodes]
    kept = listed[: MAX_PLACES - len(strangers) - 1]
    own = Place(OWN_PLACE, _OWN_SCRIPT, None, own=True)
    return (*strangers, *kept, own), len(listed) - len(kept)


def _named(
    groups: dict[tuple[object, ...], list[bytes]], sets: list[tuple[str, Destinations]]
) -> list[Place]:
    """Turn each group of scripts into a `Place`, named after the payee lists that contain it and numbered if needed."""
    places, times = [], Counter[str]()
    wallets = {wallet.placeholder: wallet for _, destinations in sets for wallet in destinations.wallets}

    def numbered(name: str) -> str:
        times[name] += 1
        return name if times[name] == 1 else f"{name} ({times[name]})"

    for scripts in groups.values():
        names = dict.fromkeys(
            name for name, destinations in sets if name and scripts[0] in destinations.scripts
        )
        if scripts == [INVOICES]:
            places.append(Place("any invoice", SOME_NODE, None, listed=True))
            continue
        if wallet := wallets.get(scripts[0]):
            size = 2 * OWN_INDEXES  # both branches
            places.append(Place(numbered(wallet.word), sample_of(scripts[0]), size, listed=True))
            continue
        node, offer = node_of(scripts[0]), offer_of(scripts[0])
        base = "+".join(names) or (f"node:{node.hex()[:12]}" if node else f"script {scripts[0].hex()[:12]}")
        if offer:
            base = f"offers in {base}" if names else f"offer:{offer.hex()[:12]}"
        places.append(Place(numbered(base), scripts[0], len(scripts), listed=True, by_channel=bool(offer)))
    return sorted(places, key=lambda place: place.name)


def _unlike(script: bytes, known: set[bytes]) -> bytes:
    """Return a script of the same type as `script` that is not in `known`."""
    tail = len(script) - 3
    while script in known:
        script = script[:tail] + bytes([(script[tail] + 1) % 256]) + script[tail + 1 :]
    return script
