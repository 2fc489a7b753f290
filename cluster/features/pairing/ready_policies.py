"""Rebuilds a ready policy from the choices in a node's note.

A note is only its node's claim. So a policy counts as ready only if a ready text with those choices has its digest,
and callers read the choices from that rebuilt policy. `ready_texts` has each ready policy's file, by name.

The text of a ready policy must therefore stay in the code once it is released.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import product

from cluster.errors import ClusterError
from cluster.features.pairing.protocol.set_ups import PARTNERS, every_ready_text, ready_policy
from cluster.features.pairing.protocol.tiers import Tiers, with_tiers
from cluster.io.settings.amount_edits import with_figures
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.named_amounts import named_amounts
from cluster.protocol.messages.changes.device_notes import DeviceNote, NotedPayees, NotedPolicy
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.noted_policy import noted_figures, noted_policy
from policy.profile.named_wallets import wallet_of
from policy.profile.profile import Profile
from taproot import Network, script_to_address

__all__ = [
    "Ready",
    "address_of",
    "has_ranges",
    "payee_names",
    "rebuilt",
    "recognised",
    "with_noted_figures",
    "with_payees",
]

_PAYEE_LIST = re.compile(r"^(  (?:friends|suppliers):.*\n)(?:    - .*\n)+", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Ready:
    """A ready policy with its owner's choices. `kind` is its name in `configs/`.

    `changed` has the amounts that the set-up does not give, each with its label.
    """

    kind: str
    text: str
    profile: Profile
    changed: tuple[str, ...] = ()

    @property
    def choices(self) -> NotedPolicy:
        """What the owner has chosen."""
        return noted_policy(self.profile)


def rebuilt(
    note: DeviceNote, roster: Roster, ready_texts: Mapping[str, str], *, is_own: bool = False
) -> Ready | None:
    """Return the default policy that a note names, or None if that is not a ready one with the note's choices."""
    # A peer could list descriptors whose addresses take minutes to derive, and so hold up its own removal.
    if note.policy is None or (has_ranges(note.policy) and not is_own):
        return None
    return recognised(note.policy.digest, note.name, [note.policy], roster, ready_texts)


@lru_cache(maxsize=128)
def with_noted_figures(text: str, figures: tuple[int, ...]) -> str:
    """Return a ready text with a note's figures, or unchanged if it has another number of them."""
    own = {} if (profile := _parsed(text)) is None else noted_figures(profile)
    if len(own) != len(figures) or tuple(own.values()) == figures:
        return text
    return with_figures(text, dict(zip(own, figures, strict=True)))


def has_ranges(choices: NotedPolicy) -> bool:
    """Return True if a payee is a descriptor."""
    return choices.payees is not None and bool(choices.payees.ranges)


def recognised(
    digest: bytes, node: str, choices: Iterable[NotedPolicy], roster: Roster, ready_texts: Mapping[str, str]
) -> Ready | None:
    """Return the ready policy of the node called `node` that has this digest with one of the `choices`, or None."""
    for chosen in dict.fromkeys(choices):
        for (kind, usual, text), name in product(
            _texts(chosen, node, roster, ready_texts), (node, chosen.name)
        ):
            whole = with_payees(text, chosen.payees, roster.network)
            if (profile := _parsed(whole)) and (named := replace(profile, name=name)).digest == digest:
                if name != node:
                    whole = re.sub("(?m)^name: .*", f'name: "{name}"', whole, count=1)
                return Ready(kind, whole, named, _changed(usual, text))
    return None


def with_payees(text: str, payees: NotedPayees | None, network: str) -> str:
    """Return a ready policy with these payees in its list, or unchanged if there are none."""
    if payees is None or not (payees.scripts or payees.ranges):
        return text
    ranges = (
        f'{{descriptor: "{it.descriptor}", first: {it.first}, last: {it.last}}}' for it in payees.ranges
    )
    items = (*(address_of(script, network) for script in payees.scripts), *ranges, *["own"][: payees.has_own])
    lines = "".join(f"    - {item}\n" for item in items)
    return _PAYEE_LIST.sub(lambda match: match[1] + lines, text, count=1)


def payee_names(payees: NotedPayees | None, network: str) -> tuple[str, ...]:
    """Return each payee's address or descriptor."""
    if payees is None:
        return ()
    ranges = (f"{it.descriptor} ({it.first} to {it.last})" for it in payees.ranges)
    return (*(address_of(script, network) for script in payees.scripts), *ranges)


def address_of(script: bytes, network: str) -> str:
    """Return a script's address, or `script:HEX` if it has none. A wallet's placeholder gives `wallet:ID`."""
    if wallet := wallet_of(script):
        return str(wallet)
    return script_to_address(script, Network(network)) or f"script:{script.hex()}"


def _texts(
    chosen: NotedPolicy, node: str, roster: Roster, ready_texts: Mapping[str, str]
) -> Iterator[tuple[str, str, str]]:
    """Yield the name of each version of a ready policy, and its text without and with the chosen figures."""
    rescue = address_of(chosen.rescue[0], roster.network) if chosen.rescue else ""
    # Otherwise a couple's policy that leaves out one partner would count as ready.
    has_partners = len(set(chosen.partners)) >= min(2, len(roster.nodes) - 1)
    for kind, template in every_ready_text(with_tiers(ready_texts, _tiers(chosen))):
        if has_partners or PARTNERS not in template:
            with suppress(ValueError):
                usual = ready_policy(template, node, roster, rescue, chosen.partners)
                for text in dict.fromkeys((usual, with_noted_figures(usual, chosen.figures))):
                    if not has_ranges(chosen) or _has_amounts(text, chosen):  # descriptors are slow to parse
                        yield kind, usual, text


def _changed(usual: str, text: str) -> tuple[str, ...]:
    if text == usual:
        return ()
    before = named_amounts(usual, "")
    return tuple(f"{it.label} {it.value}" for it in named_amounts(text, "") if it not in before)


def _has_amounts(text: str, chosen: NotedPolicy) -> bool:
    return (profile := _parsed(text)) is not None and noted_policy(profile).amounts == chosen.amounts


def _tiers(chosen: NotedPolicy) -> Tiers | None:
    match chosen.amounts:
        case (small_sats, larger_sats) if chosen.signer and small_sats < larger_sats:
            return Tiers(small_sats, larger_sats, chosen.signer)
        case (larger_sats,):  # the air-gapped signer's policy has only this amount
            return Tiers(larger_sats=larger_sats)
    return None


@lru_cache(maxsize=256)
def _parsed(text: str) -> Profile | None:
    try:
        return profile_of_texts(text, "")
    except (ValueError, ClusterError):
        return None
