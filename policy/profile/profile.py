"""The typed, validated policy of one node. It keeps line numbers for messages, but no comments or formatting."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, cast

from curve import tagged_hash
from policy.profile.actions import Action, Ask, plain_conditions
from policy.profile.cases import Case
from policy.profile.change_rule import ChangeRule
from policy.profile.named_wallets import NamedWallet
from policy.profile.setting import AMOUNT_KEEP, AMOUNT_SHARE, SETTINGS, Setting
from policy.profile.swap_limits import SwapLimits
from policy.profile.values import CoinSet, Destinations, Plain, Value, Words, encode, plain
from policy.profile.windows import Per, Velocity, Window, Zone
from policy.quorum import Conditions
from taproot import Network

if TYPE_CHECKING:
    from policy.profile.channels import ChannelRule
    from policy.profile.oracles import OracleRule


_BALANCE_KEYS = frozenset({"balance_share_up_to", "balance_share_above", "keeps"})

SCHEMA = 1
"""The version of the policy language, which every profile must declare."""


@dataclass(frozen=True, slots=True)
class Written[T]:
    """A value and the line it was written on; the line is 0 for a default."""

    value: T
    line: int = 0


@dataclass(frozen=True, slots=True)
class Clause:
    """One condition under `when:`, `unless:` or a tier's `limits:`, with its registered key, value and line."""

    key: str
    value: Value
    line: int


@dataclass(frozen=True, slots=True)
class Deny:
    """A policy rule that refuses spends meeting all its `clauses`. Spends that meet every `unless` are exempt."""

    name: str
    clauses: tuple[Clause, ...]
    line: int
    unless: tuple[Clause, ...] = ()
    freeze: bool = False
    notify: bool = False


@dataclass(frozen=True, slots=True)
class Tier:
    """A rule for the spends that match all its `clauses`. The first matching tier decides.

    A tier does not match if it has `unless` clauses and all of them hold. `unlocked` lets the owner approve
    without the passphrase, after `assent unlock`. With `or_after_ms`, the roles in `quorum` need not sign a
    request of that age, unless one of them has refused it.
    """

    name: str
    clauses: tuple[Clause, ...]
    limits: tuple[Clause, ...]
    then: Action
    line: int
    unless: tuple[Clause, ...] = ()
    quorum: Conditions | None = None
    notify: bool = False
    unlocked: bool = False
    or_after_ms: int | None = None


@dataclass(frozen=True, slots=True)
class IntentRule:
    """A policy's demand that one of `devices` (any client, if empty) signs each spend's payees and amounts first."""

    devices: frozenset[str]
    line: int = 0


DEFAULT_FREEZE_MS = 72 * 3_600_000
"""The default limit on how long other parties can freeze a wallet at this node."""

DEFAULT_DRILLS = 10
"""The default maximum number of drills (test signatures) per day that a node takes part in."""


@dataclass(frozen=True, slots=True)
class RescueRule:
    """The destination, maximum fee and approvals of a rescue: an emergency sweep that works even during a
    freeze.

    `then` always asks the node's owner. A rescue adds no quorum requirement, so any t surviving nodes can sign
    it.
    """

    to: Destinations
    fee_sats: int
    then: Action
    line: int = 0

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return (self.to.plain(), self.fee_sats, self.then.plain())


@dataclass(frozen=True, slots=True)
class Profile:
    """One node's parsed signing policy: its limits, deny rules and tiers. `velocity` is None for `unlimited`.

    `leaves` names the recovery leaves that this node may sign with (none by default). `freeze_ms` is how long
    other parties may freeze the wallet, and `drills` the test signatures allowed per day; both hold None if
    unset. `evil_nodes` is the number of nodes assumed malicious; None means 1 in wallets of three or more nodes.
    A profile can only tighten the `base` that it extends: both judge each spend, and the stricter verdict wins.
    """

    name: str
    network: Network
    evil_nodes: int | None
    written: Mapping[str, Written[int | None]]
    velocity: tuple[Velocity, ...] | None
    deny: tuple[Deny, ...]
    tiers: tuple[Tier, ...]
    network_line: int = 0
    tiers_line: int = 0
    zone: Zone | None = None
    receive_only: Written[bool] = Written(False)
    leaves: Written[frozenset[str] | None] = Written(None)
    coins: Mapping[str, CoinSet] = field(default_factory=dict)
    intents: IntentRule | None = None
    change: ChangeRule = field(default_factory=ChangeRule)
    rescue: RescueRule | None = None
    freeze_ms: Written[int | None] = Written(None)
    drills: Written[int | None] = Written(None)
    lists: Mapping[str, Destinations] = field(default_factory=dict)
    base: Profile | None = None
    swaps: SwapLimits | None = None
    tests: tuple[Case, ...] = field(default=(), compare=False)
    chain: OracleRule | None = None
    channels: ChannelRule | None = None
    proofs: Written[Ask | None] = Written(None)
    digest: bytes = field(init=False, default=b"", compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "digest", tagged_hash("assent/policy/profile", canonical(self)))

    def __hash__(self) -> int:
        return hash(self.digest)

    def value[T](self, setting: Setting[T]) -> T | None:
        """Return the effective value of `setting` in this policy file, or None if the file sets no limit.

        An unset value takes its default. In a file that extends a parent profile, only `baseline` settings have
        defaults, because the parent enforces the rest.
        """
        entry = self.written.get(setting.key)
        if entry is not None:
            return cast("T | None", entry.value)
        if self.base is not None and setting.tighten_only and setting.loosest != setting.default:
            inherited = self.base.written.get(setting.key)  # which may be looser than the default
            return setting.default if inherited is None else setting.looser(cast("T | None", inherited.value))
        return None if self.base is not None and not setting.tighten_only else setting.default

    def line[T](self, setting: Setting[T]) -> int:
        """Return the line that sets `setting`, or 0 if the default applies."""
        entry = self.written.get(setting.key)
        return 0 if entry is None else entry.line

    @property
    def oracles(self) -> OracleRule | None:
        """The oracles that this profile or its base names, or None."""
        return self.chain or (None if self.base is None else self.base.oracles)

    @property
    def channel_rules(self) -> tuple[ChannelRule, ...]:
        """The `channels:` sections of this profile and its bases, which all apply. Without one, no channel opens."""
        below = () if self.base is None else self.base.channel_rules
        return below if self.channels is None else (self.channels, *below)

    @property
    def allowed_leaves(self) -> frozenset[str] | None:
        """The Taproot recovery scripts that this node may sign for, by name. None leaves that to the parent profile."""
        written = self.leaves.value
        return frozenset() if written is None and self.base is None else written

    @property
    def rescue_scripts(self) -> frozenset[bytes]:
        """The output scripts that an emergency sweep may pay: only those that every parent profile allows as well."""
        mine = None if self.rescue is None else self.rescue.to.scripts
        if self.base is None:
            return frozenset() if mine is None else mine
        below = self.base.rescue_scripts
        return below if mine is None else mine & below

    @property
    def has_tripwires(self) -> bool:
        """True if some spend requests trigger an alarm, by freezing the wallet or by a deny rule notifying the
        owner.
        """
        mine = [rule.freeze or rule.notify for rule in self.deny] + [tier.then.freeze for tier in self.tiers]
        return any(mine) or (self.base is not None and self.base.has_tripwires)

    @property
    def awaited_roles(self) -> frozenset[str]:
        """The roles for which a tier of this profile or its base waits only until its `or_after` has passed."""
        waiting = (tier.quorum for tier in self.tiers if tier.or_after_ms is not None)
        mine = frozenset(role for quorum in waiting if quorum is not None for role in quorum.roles)
        return mine if self.base is None else mine | self.base.awaited_roles

    @property
    def others_freeze_ms(self) -> int:
        """How long another node or approver may freeze a wallet here. If parent profiles differ, the longest wins."""
        written = self.freeze_ms.value
        if self.base is None:
            return DEFAULT_FREEZE_MS if written is None else written
        return max(written or 0, self.base.others_freeze_ms)

    @property
    def drills_a_day(self) -> int:
        """The maximum number of drills (test signatures) per day: the lowest in this profile and its bases."""
        written = self.drills.value
        if self.base is None:
            return DEFAULT_DRILLS if written is None else written
        below = self.base.drills_a_day
        return below if written is None else min(written, below)

    @property
    def listed_scripts(self) -> frozenset[bytes]:
        """All scripts in the lists of this profile and its base."""
        mine = frozenset().union(*(destinations.scripts for destinations in self.lists.values()))
        return mine if self.base is None else mine | self.base.listed_scripts

    @property
    def listed_wallets(self) -> tuple[NamedWallet, ...]:
        """The wallets in the lists of this profile and its base."""
        mine = tuple(wallet for destinations in self.lists.values() for wallet in destinations.wallets)
        return mine if self.base is None else mine + self.base.listed_wallets

    @property
    def named_wallets(self) -> tuple[NamedWallet, ...]:
        """The wallets that any list or rule of this profile or its base names."""
        return tuple(dict.fromkeys(wallet for places in self.destinations for wallet in places.wallets))

    @property
    def payee_files(self) -> frozenset[bytes]:
        """The digests of all payee files that this profile or its base references."""
        return frozenset[bytes]().union(*(destinations.files for destinations in self.destinations))

    @property
    def missing_payees(self) -> frozenset[bytes]:
        """The digests of the payee files that could not be loaded. If there are any, the profile must not judge
        spends.
        """
        return frozenset[bytes]().union(*(destinations.missing for destinations in self.destinations))

    @property
    def destinations(self) -> Iterator[Destinations]:
        """All destination sets used by this profile or its base."""
        yield from self.lists.values()
        yield from (clause.value for clause in self.clauses if isinstance(clause.value, Destinations))
        if self.rescue is not None:
            yield self.rescue.to
        if self.base is not None:
            yield from self.base.destinations

    @property
    def windows(self) -> Iterator[Window]:
        """All velocity windows of this profile and its base."""
        counted = (clause.value for clause in self.clauses)
        yield from (rule.window for rule in (*(self.velocity or ()), *counted) if isinstance(rule, Velocity))
        if self.base is not None:
            yield from self.base.windows

    @property
    def client_names(self) -> frozenset[str]:
        """The names of the clients that this profile or its base refers to."""
        asking = (clause.value for clause in self.clauses if clause.key == "asked_by")
        names = frozenset(name for value in asking if isinstance(value, Words) for name in value.words)
        names |= frozenset() if self.intents is None else self.intents.devices
        return names if self.base is None else names | self.base.client_names

    @property
    def condition_keys(self) -> frozenset[str]:
        """The keys of all conditions that this profile or its base uses."""
        mine = frozenset(clause.key for clause in self.clauses)
        return mine if self.base is None else mine | self.base.condition_keys

    @property
    def reads_balance(self) -> bool:
        """True if this profile or its base has a rule on the wallet's balance."""
        return (
            any(self.value(setting) is not None for setting in (AMOUNT_SHARE, AMOUNT_KEEP))
            or any(clause.key in _BALANCE_KEYS for clause in self.clauses)
            or (self.base is not None and self.base.reads_balance)
        )

    @property
    def has_client_budgets(self) -> bool:
        """True if this profile or its base has a limit per requesting client, which a new client starts afresh."""
        rules = (*(self.velocity or ()), *(clause.value for clause in self.clauses))
        has_own = any(isinstance(rule, Velocity) and rule.per is Per.INITIATOR for rule in rules)
        return has_own or (self.base is not None and self.base.has_client_budgets)

    @property
    def clauses(self) -> list[Clause]:
        """All conditions of this profile's rules, excluding its base."""
        rules: tuple[Deny | Tier, ...] = (*self.deny, *self.tiers)
        clauses = [clause for rule in rules for clause in (*rule.clauses, *rule.unless)]
        return clauses + [clause for tier in self.tiers for clause in tier.limits]

    @property
    def frozen_coins(self) -> CoinSet:
        """The coins that must not be spent."""
        return self.coins.get("frozen", CoinSet())


def canonical(profile: Profile) -> bytes:
    """Serialise the profile's meaning, for its digest.

    Comments, layout, line numbers and list names are dropped, defaults are expanded and deny rules are sorted.
    Profiles with equal bytes judge identically under the same language version.
    """
    files = frozenset[bytes]().union(*(places.files for places in profile.lists.values()))
    return encode(
        (
            SCHEMA,
            profile.name,
            profile.network.value,
            profile.evil_nodes,
            tuple((setting.key, profile.value(setting)) for setting in sorted(SETTINGS, key=lambda s: s.key)),
            None
            if profile.velocity is None
            else tuple(sorted(encode(velocity.plain()) for velocity in profile.velocity)),
            tuple(sorted(encode(_deny(rule)) for rule in profile.deny)),
            tuple(_tier(tier) for tier in profile.tiers),
            None if profile.zone is None else profile.zone.name,
            int(profile.receive_only.value),
            None if profile.allowed_leaves is None else tuple(sorted(profile.allowed_leaves)),
            profile.frozen_coins.plain(),
            None if profile.intents is None else tuple(sorted(profile.intents.devices)),
            _change(profile.change),
            tuple(sorted(frozenset().union(*(_written(places) for places in profile.lists.values())))),
            None if profile.rescue is None else profile.rescue.plain(),
            profile.freeze_ms.value if profile.base is not None else profile.others_freeze_ms,
            profile.drills.value if profile.base is not None else profile.drills_a_day,
            None if profile.base is None else canonical(profile.base),
            # Appended only if present, so that profiles without them keep the digest that is stored with them.
            *((tuple(sorted(files)),) if files else ()),
            *(() if profile.swaps is None else (profile.swaps.plain(),)),
            *(() if profile.chain is None else (profile.chain.plain(),)),
            *(() if profile.channels is None else (profile.channels.plain(),)),
            *(() if profile.proofs.value is None else (("proofs", profile.proofs.value.plain()),)),
        )
    )


def _written(places: Destinations) -> frozenset[bytes]:
    return places.written if places.files else places.scripts


def _deny(rule: Deny) -> Plain:
    return (rule.name, _clauses(rule.clauses), _clauses(rule.unless), int(rule.freeze), int(rule.notify))


def _tier(tier: Tier) -> Plain:
    extra: tuple[Plain, ...] = (1,) if tier.unlocked else ()  # omitted if unset, to keep older digests
    extra += () if tier.or_after_ms is None else (("or_after", tier.or_after_ms),)
    return (
        tier.name,
        _clauses(tier.clauses),
        _clauses(tier.unless),
        _clauses(tier.limits),
        tier.then.plain(),
        plain_conditions(tier.quorum),
        int(tier.notify),
        *extra,
    )


def _change(rule: ChangeRule) -> Plain:
    # These are omitted if unset, to keep older digests.
    extra: tuple[Plain, ...] = () if rule.or_after_ms is None else (rule.or_after_ms,)
    extra += ("payees",) if rule.payees else ()
    extra += ("amounts",) if rule.amounts else ()
    return (
        tuple(sorted(rule.nodes)),
        rule.people.plain(),
        rule.cooldown_ms,
        tuple(sorted(rule.cancel)),
        *extra,
    )


def _clauses(clauses: tuple[Clause, ...]) -> tuple[Plain, ...]:
    return tuple(sorted(encode((clause.key, plain(clause.value))) for clause in clauses))
