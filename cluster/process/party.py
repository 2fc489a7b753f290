"""One party's data directory, opened: what it is, its public part, its records, its roster and, unlocked, its keys."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from cluster.errors import ConfigError, StateError, WrongPassphrase
from cluster.keys.sealed import NONCE_BYTES, SALT_BYTES, KdfCost, seal, unseal
from cluster.keys.seed import Keys, Seed
from cluster.messages.codec import decode
from cluster.messages.kinds import NO_ID
from cluster.process.config import Config, read_config
from cluster.process.device_snapshots import NEEDED, put_away
from cluster.records.journal import PolicyRecord, RosterRecord, note, read
from cluster.records.log import NO_WALLET, Body, Head, Record
from cluster.roster.public_part import PublicPart, own_entry, read_public_part
from cluster.roster.roster import CoordinatorEntry, Roster, RosterError, check_roster, digest
from cluster.storage.datadir import DataDir, DataDirLock
from cluster.storage.files import read_file, read_private
from cluster.storage.store import Store

__all__ = [
    "Party",
    "opened",
    "own_identity_beside",
    "policies_in_force",
    "public_file",
    "seal_seed",
    "unseal_seed",
]

_SEED_PURPOSE = "seed"

DEVICE_PATIENCE_S = 20.0
"""So long a device's command waits until another has read or written: none stays in while it waits for people."""


def public_file(datadir: DataDir) -> Path:
    """Where the public part is."""
    return datadir.path / "public.json"


def seal_seed(seed: Seed, passphrase: bytes, cost: KdfCost) -> bytes:
    """The seed as it lies on disk."""
    return seal(
        seed.expose(),
        passphrase,
        purpose=_SEED_PURPOSE,
        salt=os.urandom(SALT_BYTES),
        nonce=os.urandom(NONCE_BYTES),
        cost=cost,
    )


def unseal_seed(datadir: DataDir, passphrase: bytes) -> Seed:
    """The seed; WrongPassphrase, or StateError when the file is missing or damaged."""
    try:
        return Seed(unseal(read_private(datadir.seed_file), passphrase, purpose=_SEED_PURPOSE))
    except WrongPassphrase:
        raise WrongPassphrase(f"wrong passphrase for {datadir.path}") from None
    except StateError as error:
        raise StateError(
            f"{datadir.seed_file}: {str(error).removeprefix(f'{datadir.seed_file}: ')}"
        ) from None
    except ValueError as error:
        raise StateError(f"{datadir.seed_file}: {error}") from None


@dataclass(slots=True)
class Party:
    """One party, while its data directory is ours alone; a device's command that waits leaves it to others."""

    datadir: DataDir
    config: Config
    part: PublicPart
    store: Store
    roster: Roster | None = None
    roster_exact: bytes = b""
    lock: DataDirLock | None = None
    left: Head | None = None
    """How far its records had come when it was left to others; None while it is ours."""

    @property
    def records(self) -> Iterator[Record]:
        """All records in order, read from the disk each time."""
        self.enter()
        return self.store.read()

    @property
    def standing(self) -> Iterator[Record]:
        """Those of them that a start reads."""
        self.enter()
        return (record for record, _ in self.store.standing())

    @property
    def roster_digest(self) -> bytes:
        """By what letters name its roster."""
        return digest(self.roster_exact)

    def need_roster(self) -> Roster:
        """The roster that the owner accepted; StateError when there is none yet."""
        if self.roster is None:
            raise StateError("no roster was accepted here yet: `assent roster accept FILE`")
        return self.roster

    @property
    def coordinators(self) -> tuple[CoordinatorEntry, ...]:
        """Those of the roster, each where it is reached now; ConfigError when config.yaml names another."""
        entries, moved = self.need_roster().coordinators, self.config.coordinators
        unknown = moved.keys() - {entry.name for entry in entries}
        if unknown:
            raise ConfigError(
                f"{self.datadir.config_file}: coordinators: {min(unknown)} is no coordinator of the roster "
                f"({', '.join(entry.name for entry in entries)})"
            )
        return tuple(replace(entry, endpoint=moved.get(entry.name, entry.endpoint)) for entry in entries)

    def keys(self, seed: Seed) -> Keys:
        """The keys of the seed, which must be those of the public part; StateError."""
        keys = seed.keys(self.config.network)
        if keys.identity().public != self.part.identity:
            raise StateError(
                f"{self.datadir.seed_file}: this seed is not the one of {self.part.name}'s public part"
            )
        return keys

    def append_records(self, *bodies: Body, wallet_id: bytes = NO_WALLET) -> None:
        """Write these down, all or none, before it returns."""
        self.append([note(body, wallet_id) for body in bodies])

    def append(self, records: Sequence[Record]) -> None:
        """As `remember`; a device that has left its directory to others enters it for this."""
        if self.left is None:
            self.store.append(records)
            return
        self.enter()
        self.store.append(records)
        self.leave()

    def leave(self) -> None:
        """Let other commands of this device work here; harmless twice. What was read of the records stays known."""
        if self.left is None:
            if self.config.role in NEEDED:
                put_away(self.store, NEEDED[self.config.role])
            self.left = self.store.head
            self.close()

    def enter(self) -> None:
        """Have the directory again; StateError when others do not let go of it, or other records stand there."""
        if self.left is None:
            return
        self.lock = self.datadir.lock(DEVICE_PATIENCE_S)
        self.store = Store.open(self.datadir.database, known=self.left)
        try:
            same = self.store.hash_at(self.left.height) == self.left.hash
        except ValueError:
            same = False
        if not same:
            raise StateError(
                f"{self.datadir.database}: other records stand here than when this command began"
            )
        self.left = None

    def close(self) -> None:
        """Let go of records and directory; harmless twice."""
        self.store.close()
        if self.lock is not None:
            self.lock.release()


@contextmanager
def opened(datadir: DataDir, *roles: str) -> Iterator[Party]:
    """A party's data directory, locked while the block runs.

    Raises:
        ConfigError: it belongs to another role, or to mainnet without leave.
        StateError: it is missing, in use, damaged, or does not fit together.
    """
    datadir.open()
    config = read_config(datadir)
    if roles and config.role not in roles:
        raise ConfigError(
            f"{datadir.path}: this is a {config.role}'s data directory, and this command is for a {' or '.join(roles)}"
        )
    if config.network == "mainnet" and not config.allow_mainnet:
        raise ConfigError(f"{datadir.config_file}: mainnet means real money: set `allow_mainnet: true` first")
    with datadir.lock(DEVICE_PATIENCE_S if config.role in NEEDED else 0) as lock:
        part = read_own_part(datadir, config)
        party = Party(datadir, config, part, Store.open(datadir.database), lock=lock)
        try:
            _find_roster(party)
            yield party
            party.leave()
        finally:
            party.close()


def read_own_part(datadir: DataDir, config: Config) -> PublicPart:
    """The public part in a data directory; StateError when it is damaged or another's."""
    path = public_file(datadir)
    try:
        part = read_public_part(read_file(path))
    except RosterError as error:
        raise StateError(f"{path}: {error}") from None
    if (part.role, part.name, part.network) != (config.role, config.name, config.network):
        raise StateError(f"{path}: says role, name or network other than {datadir.config_file}")
    return part


def own_identity_beside(database: Path) -> bytes:
    """The identity key in the public part beside a database; empty where there is none that can be read."""
    path = database.with_name("public.json")
    try:
        return read_public_part(read_file(path)).identity if path.exists() else b""
    except (RosterError, StateError):
        return b""


def policies_in_force(party: Party) -> dict[bytes, PolicyRecord]:
    """The newest profile on record, by wallet; under 32 zero bytes the one for all wallets."""
    found: dict[bytes, PolicyRecord] = {}
    for record in party.standing:
        if record.kind in {"policy", "policy-lists"}:
            entry = read(record)
            assert isinstance(entry, PolicyRecord)
            found[record.wallet_id or NO_ID] = entry
    return found


def _find_roster(party: Party) -> None:
    kept = [record for record in party.standing if record.kind == "roster"]
    if not kept:
        return
    try:
        entry = read(kept[-1])
        assert isinstance(entry, RosterRecord)
        party.roster_exact = entry.roster
        party.roster = decode(entry.roster, Roster)
        check_roster(party.roster)
        own_entry(party.roster, party.part)
    except (RosterError, ValueError) as error:
        raise StateError(f"{party.datadir.database}: the roster on record makes no sense ({error})") from None
