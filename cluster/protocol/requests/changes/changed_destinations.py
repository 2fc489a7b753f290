"""Find every destination that a policy change adds, removes or uses in another way.

Each rule is compared on its own, because an address that moves to another list, or a list that a tier newly uses,
changes where money can go although the policy names no new address.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby

from cluster.errors import one_line
from cluster.protocol.inputs.list_comments import list_comments
from cluster.protocol.inputs.text import name_key
from cluster.protocol.requests.changes.destinations_shown import (
    DestinationShown,
    PayeeFileNeeded,
    WalletNames,
    wallet_shown,
)
from policy.comparing.clause_words import action_words
from policy.profile.named_wallets import NamedWallet, wallet_of
from policy.profile.payee_lists import missing_list
from policy.profile.profile import Clause, Profile
from policy.profile.read_values import PAYEE_FILE
from policy.profile.values import INVOICES, MEMO, DescriptorRange, Destinations
from taproot import payee_text

__all__ = ["ChangedDestinations"]

MAX_RULES_NAMED = 20
"""The most rules named beside one destination. A hostile policy could have thousands use each address."""

_OWN, _ANYONE = b"own" + bytes(600), b"anyone" + bytes(600)  # longer than any script that a profile can name
_KEYWORDS = {
    _OWN: "own (this wallet)",
    _ANYONE: "anyone (every address)",
    MEMO: "memo (data outputs without value)",
    INVOICES: "invoices (every Lightning invoice)",
}


@dataclass(frozen=True, slots=True)
class _Use:
    """A rule or list that names destinations, with its description."""

    words: str
    scripts: frozenset[bytes]


@dataclass(frozen=True, slots=True)
class _Item:
    """A script, or consecutive indexes of a descriptor. `uses` has one bit for each use that gains or loses it."""

    uses: int
    change: str
    script: bytes
    descriptor: str = ""
    indexes: str = ""


class ChangedDestinations:
    """The destinations whose use differs between two profiles. They are formatted on demand, as files are long.

    Attributes:
        files_needed: the new profile's payee files whose use changes, and which this device lacks.
    """

    def __init__(
        self,
        old: Profile | None,
        new: Profile,
        old_text: str = "",
        new_text: str = "",
        wallet_names: WalletNames | None = None,
    ) -> None:
        """Compare two profiles, or list all of a first one. Their texts, with the bases', supply only the names.

        Without `wallet_names`, a wallet is shown by its id, and its name as a claim.
        """
        self._wallet_names = wallet_names
        self._claims = {it.id: it.name for it in (*(old or new).named_wallets, *new.named_wallets)}
        self._network = new.network
        self._names = list_comments(old_text) | list_comments(new_text)
        self._files = {
            missing_list(digest): PayeeFileNeeded(_file_name(digest, f"{new_text}\n{old_text}"), digest.hex())
            for digest in new.missing_payees | (old or new).missing_payees
        }
        before, after = dict(_uses(old) if old else ()), dict(_uses(new))
        self._rules: list[tuple[bool, str]] = []
        bits = self._compare(before, after)
        needed = (missing_list(digest) for digest in sorted(new.missing_payees))
        self.files_needed = [self._files[script] for script in needed if script in bits]
        had, has = _named(before), _named(after)
        changes = {
            script: (uses, "added" if script not in had else "moved" if script in has else "removed")
            for script, uses in bits.items()
        }
        items = [
            item for found in (*_ranges(new), *_ranges(old or new)) for item in _take_runs(found, changes)
        ]
        items += [_Item(*change, script) for script, change in sorted(changes.items())]
        self._items = sorted(items, key=lambda item: (item.change, item.uses))

    def __len__(self) -> int:
        return len(self._items)

    def __iter__(self) -> Iterator[DestinationShown]:
        for uses, items in groupby(self._items, lambda item: item.uses):
            rules = [rule for index, rule in enumerate(self._rules) if uses >> index & 1]
            gained = _bounded([words for gains, words in rules if gains])
            lost = _bounded([words for gains, words in rules if not gains])
            for item in items:
                if wallet := wallet_of(item.script):
                    yield DestinationShown(
                        self._text(item.script), item.change, gained, lost, self._claim(wallet)
                    )
                    continue
                written = item.descriptor or self._text(item.script)
                to = f"descriptor {one_line(written)}, {item.indexes}" if item.descriptor else written
                yield DestinationShown(to, item.change, gained, lost, self._names.get(written.lower()))

    def without_keywords(self) -> Iterator[DestinationShown]:
        """Yield the destinations other than `own`, `anyone` and the like."""
        return (destination for destination in self if destination.to not in _KEYWORDS.values())

    def named(self, name: str) -> Iterator[str]:
        """Yield the addresses and descriptors that have this comment beside them, in any case."""
        commented = {
            written for written, comment in self._names.items() if name_key(comment) == name_key(name)
        }
        spellings = (
            item.descriptor or self._text(item.script) for item in (self._items if commented else ())
        )
        return (written for written in spellings if written.lower() in commented)

    def first(self, max_chars: int) -> list[DestinationShown]:
        """Return as many destinations, from the first on, as fit in about `max_chars` characters."""
        fitting = []
        for destination in self:
            max_chars -= len(repr(destination))
            if max_chars < 0:
                break
            fitting.append(destination)
        return fitting

    def _compare(self, before: dict[str, _Use], after: dict[str, _Use]) -> dict[bytes, int]:
        """Fill `_rules`, and return for each script a bit for every entry there that concerns it."""
        bits, nothing = defaultdict[bytes, int](int), _Use("", frozenset())
        for gains, ours, theirs in ((True, after, before), (False, before, after)):
            for key, use in ours.items():
                if scripts := use.scripts - theirs.get(key, nothing).scripts:
                    bit = 1 << len(self._rules)
                    self._rules.append((gains, use.words))
                    for script in scripts:
                        bits[script] |= bit
        return dict(bits)

    def _claim(self, wallet: NamedWallet) -> str | None:
        """Return the name that the text gives a wallet, unless this device knows it by the same."""
        claimed = NamedWallet(wallet.id, self._claims[wallet.id])
        return None if str(claimed) == self._text(wallet.placeholder) else claimed.name or None

    def _text(self, script: bytes) -> str:
        if wallet := wallet_of(script):
            return str(wallet) if self._wallet_names is None else wallet_shown(wallet.id, self._wallet_names)
        if script in self._files:
            return f"every address in {self._files[script]}, which this device does not have"
        return _KEYWORDS.get(script) or payee_text(script, self._network) or f"script:{script.hex()}"


def _uses(profile: Profile, where: str = "") -> Iterator[tuple[str, _Use]]:
    """Yield the rules of a profile and its base that name destinations, then its lists, each under a stable key."""
    for name, remark, places in _places(profile):
        keywords = {script for script, is_set in ((_OWN, places.own), (_ANYONE, places.anyone)) if is_set}
        scripts = places.scripts | keywords if keywords else places.scripts
        yield where + name, _Use(where + name + remark, scripts)
    if profile.base is not None:
        yield from _uses(profile.base, f"{where}the base's ")


def _places(profile: Profile) -> Iterator[tuple[str, str, Destinations]]:
    if profile.rescue is not None:
        yield "rescue", " (which can take everything)", profile.rescue.to
    for tier in profile.tiers:
        for key, places in _conditions(when=tier.clauses, unless=tier.unless, limits=tier.limits):
            yield f"tier `{tier.name}`{key}", f" (then {action_words(tier.then)})", places
    for rule in profile.deny:
        for key, places in _conditions(when=rule.clauses, unless=rule.unless):
            yield f"deny rule `{rule.name}`{key}", "", places
    inherited = {} if profile.base is None else profile.base.lists
    yield from (
        (f"list `{name}`", "", places) for name, places in profile.lists.items() if name not in inherited
    )


def _conditions(**groups: tuple[Clause, ...]) -> Iterator[tuple[str, Destinations]]:
    for group, clauses in groups.items():
        for clause in clauses:
            if isinstance(clause.value, Destinations):
                is_usual = (group, clause.key) == ("when", "pays_only")
                yield "" if is_usual else f" under `{group}.{clause.key}`", clause.value


def _named(uses: dict[str, _Use]) -> frozenset[bytes]:
    return frozenset[bytes]().union(*(use.scripts for use in uses.values()))


def _ranges(profile: Profile) -> list[DescriptorRange]:
    own = dict.fromkeys(found for _, _, places in _places(profile) for found in places.ranges)
    return [*own, *([] if profile.base is None else _ranges(profile.base))]


def _take_runs(found: DescriptorRange, changes: dict[bytes, tuple[int, str]]) -> Iterator[_Item]:
    """Remove a descriptor's scripts from `changes`, and yield each run of indexes that changes in the same way."""
    taken = [changes.pop(script, None) for script in found.scripts]
    for change, run in groupby(enumerate(taken, found.first), lambda entry: entry[1]):
        if change is not None:
            indexes = [index for index, _ in run]
            yield _Item(change[0], change[1], b"", found.descriptor, f"indexes {indexes[0]} to {indexes[-1]}")


def _bounded(rules: list[str]) -> list[str]:
    more = len(rules) - MAX_RULES_NAMED
    return rules if more <= 0 else [*rules[:MAX_RULES_NAMED], f"{more} more rules and lists"]


def _file_name(digest: bytes, text: str) -> str:
    return next((match[1] for match in PAYEE_FILE.finditer(text) if match[2] == digest.hex()), "(unnamed)")
