"""The options, prompts and roster checks that every kind of recovery from a seed phrase shares."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

from msgspec import Struct

from assent._device.directory.datadir import make_part
from assent._device.directory.roster import fingerprint_of
from assent._device.recover.events import AcknowledgementsMissing, MemberFound
from assent.events import Progress
from cluster.devices.taking import Read
from cluster.errors import ConfigError, StateError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import public_file
from cluster.process.settings.config import Config
from cluster.protocol.keys.sealed import KdfCost
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.copies import removed_error
from cluster.protocol.roster.public_part import PublicPart, own_entry
from cluster.protocol.roster.roster import (
    ClientEntry,
    CoordinatorEntry,
    NodeEntry,
    PersonEntry,
    Reachable,
    Roster,
    RosterError,
)
from cluster.protocol.wallets.backup import every_wallet

__all__ = [
    "Prompts",
    "Recovered",
    "RecoveryOptions",
    "check_name",
    "check_network",
    "confirm_roster",
    "entry_of_seed",
    "now_ms",
    "part_of_entry",
    "recovered_fields",
    "removed",
    "report_incomplete",
    "verified_part",
]

_IF_JOINED_LATER = "if it joined later, use a newer backup, on paper with its LINKS codes"


Sharings = Callable[[bytes], Sequence[str]]
"""Describes the epochs in which the node with this identity key has a share."""


class RecoveryOptions(Struct, frozen=True, kw_only=True):
    """Which party to restore, and where.

    Attributes:
        root: the new `--datadir`, or None for the default location.
        network: the network that the user expects, or None to take the roster's.
        name: the party's name in the roster, or "" for the one that the seed phrase belongs to.
        cost: the key derivation cost for the new passphrase.
        next_receive: the first receive index known to be unused, or 0 if unknown.
        next_change: the first change index known to be unused, or 0 if unknown.
        epoch: the roster epoch to restore, or 0 for the newest in the files.
    """

    root: Path | None
    network: str | None
    name: str
    cost: KdfCost
    next_receive: int = 0
    next_change: int = 0
    epoch: int = 0


class Prompts(Protocol):
    """The prompts of a recovery. Each is shown at most once, and nothing is written until the last is answered."""

    def seed(self) -> Seed:
        """Return the party's seed, from its seed phrase."""

    def confirm_roster(self, fingerprint: tuple[str, ...]) -> bool:
        """Show the roster's fingerprint, and return True if the user confirms that another device shows the same."""

    def restores_policy(self) -> bool:
        """Return True if the user wants the policy that was just shown."""

    def new_passphrase(self) -> bytes:
        """Return the passphrase for the new data directory."""


class Recovered(Struct, frozen=True):
    """A restored node, coordinator, client or approver, with the paths of its data directory and public key file."""

    role: str
    name: str
    network: str
    datadir: str
    public_part: str


def recovered_fields(config: Config, datadir: DataDir) -> tuple[str, str, str, str, str]:
    """Return the constructor arguments of `Recovered`, the result that describes a restored data directory."""
    return config.role, config.name, config.network, str(datadir.path), str(public_file(datadir))


def check_network(expected: str | None, roster: Roster) -> None:
    """Raise UsageError if the user named another network than the roster's."""
    if expected not in {None, roster.network}:
        raise UsageError(
            f"--network is {expected}, but the wallet is for {roster.network}", code="wrong-network"
        )


def check_name(
    roster: Roster, entries: Sequence[Reachable], role: str, name: str, sharings: Sharings | None = None
) -> None:
    """Raise ConfigError if the member `name` was removed, or UsageError if there never was one. "" is any member."""
    if not name or any(entry.name == name for entry in entries):
        return
    for former in roster.former:
        if former.name == name and roster.standing(former.identity).is_gone:
            raise removed(roster, former.identity, sharings)
    names = ", ".join(entry.name for entry in entries) or "none"
    raise UsageError(
        f"--name: the cluster has no {role} {name} (it has: {names}); {_IF_JOINED_LATER}",
        code="not-in-roster",
    )


def entry_of_seed[E: Reachable](
    roster: Roster,
    entries: Sequence[E],
    name: str,
    seed: Seed,
    progress: Progress,
    sharings: Sharings | None = None,
) -> E:
    """Return the seed's own entry. Raise ConfigError if it is not among `entries`, or `name` is another member's.

    A wrong name is refused, not corrected: the phrase's own device may still run, and must not get a second copy.
    """
    identity = seed.keys(roster.network).identity().public
    if roster.standing(identity).is_gone:
        raise removed(roster, identity, sharings)
    role, owner = roster.role_of(identity), roster.name_of(identity)
    if not role:
        raise ConfigError(
            "this seed phrase belongs to no member in this file; check that both are of the same "
            f"wallet, and {_IF_JOINED_LATER}",
            code="wrong-seed",
        )
    entry = next((entry for entry in entries if entry.identity == identity), None)
    if entry is None or name not in {"", owner}:
        raise ConfigError(
            f"this seed phrase belongs to {role} {owner}; use another phrase, or if {owner} is the lost one, pass "
            f"--role {role} --name {owner}",
            code="wrong-seed",
        )
    if not name:
        progress(MemberFound(role, owner))
    return entry


def removed(roster: Roster, identity: bytes, sharings: Sharings | None = None) -> ConfigError:
    """Return the error for a removed member. A node's old share may still be needed, so that one names a way."""
    error = removed_error(roster.name_of(identity))
    if roster.node_ever(identity) is None:
        return error
    epochs = " or ".join(sharings(identity) if sharings else ()) or f"an --epoch below {roster.epoch}"
    way = f"if too few other shares are left, recover every device from a backup with {epochs}"
    return ConfigError(f"{error}; {way}", code="member-removed")


def part_of_entry(config: Config, seed: Seed, entry: Reachable) -> PublicPart:
    """Recreate the contents of a member's public key file, from its roster `entry` and its `seed`."""
    if isinstance(entry, NodeEntry):
        return make_part(config, seed, "", (entry.role,))
    if isinstance(entry, CoordinatorEntry):
        return make_part(config, seed, entry.endpoint, ())
    if isinstance(entry, ClientEntry):
        return make_part(config, seed, "", (), entry.person)
    return make_part(config, seed, "", entry.roles if isinstance(entry, PersonEntry) else ())


def verified_part(roster: Roster, config: Config, seed: Seed, entry: Reachable) -> PublicPart:
    """Return the public part (name, role and keys) for `seed`. Raise ConfigError if its keys are not the roster's."""
    part = part_of_entry(config, seed, entry)
    try:
        own_entry(roster, part)
    except RosterError as error:
        raise ConfigError(
            f"this seed phrase does not belong to {config.role} {config.name}: {error}", code="wrong-seed"
        ) from None
    return part


def confirm_roster(prompts: Prompts, roster: Roster) -> None:
    """Raise StateError unless the user confirms the first roster's fingerprint, which is the same in every epoch.

    Without this check, a forged roster could make the restored device trust an attacker's devices as its peers.
    """
    if not prompts.confirm_roster(fingerprint_of(roster)):
        raise StateError("the fingerprint was not confirmed; nothing was written", code="not-confirmed")


def report_incomplete(backups: Sequence[Read], role: str, progress: Progress) -> None:
    """Report each restored wallet that cannot receive yet, because its backup lacks the acknowledgements."""
    for _, wallet in every_wallet(backups):
        if not wallet.may_receive:
            progress(AcknowledgementsMissing(wallet.charter.name, role))


def now_ms() -> int:
    """Return the wall clock, in milliseconds since the Unix epoch."""
    return time.time_ns() // 1_000_000
