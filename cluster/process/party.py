"""Opens a cluster member's data directory: its configuration, public keys, record log, roster and encrypted seed."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from cluster.errors import ConfigError, StateError, Waiting, WrongPassphrase
from cluster.io.presence import exists, is_dir
from cluster.io.storage.datadir import DataDir, DataDirLock
from cluster.io.storage.files import read_file, read_private
from cluster.io.storage.store import Store
from cluster.process.control_socket import process_at
from cluster.process.settings.config import Config, read_config
from cluster.protocol.keys.sealed import NONCE_BYTES, SALT_BYTES, KdfCost, seal, unseal
from cluster.protocol.keys.seed import Keys, Seed
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Body, Head, Record
from cluster.protocol.records.snapshots import EVERY
from cluster.protocol.records.table import note, read
from cluster.protocol.roster.public_part import PublicPart, own_entry, read_public_part
from cluster.protocol.roster.roster import (
    CoordinatorEntry,
    ReceiverEntry,
    Roster,
    RosterError,
    check_roster,
    digest,
)

__all__ = [
    "Party",
    "opened",
    "own_identity_beside",
    "active_policies",
    "public_file",
    "seal_seed",
    "unseal_seed",
]

_SEED_PURPOSE = "seed"

_DEVICE_ROLES = ("client", "person", "viewer")
"""The roles whose commands take turns at the record log, and write their own snapshots."""

DEVICE_LOCK_TIMEOUT_S = 20.0
"""How long a client's or approver's command waits for one holder of the lock, which is not kept during prompts."""

UNSERVED_LOCK_TIMEOUT_S = 5.0
"""How long to wait for a node's or coordinator's lock while its process starts or stops, or a command reads it."""

_RETRY_S = 0.05


def public_file(datadir: DataDir) -> Path:
    """Return the path of the file with this member's name and public keys."""
    return datadir.path / "public.json"


def seal_seed(seed: Seed, passphrase: bytes, cost: KdfCost) -> bytes:
    """Encrypt a seed under a passphrase, for the seed file."""
    return seal(
        seed.expose(),
        passphrase,
        purpose=_SEED_PURPOSE,
        salt=os.urandom(SALT_BYTES),
        nonce=os.urandom(NONCE_BYTES),
        cost=cost,
    )


def unseal_seed(datadir: DataDir, passphrase: bytes) -> Seed:
    """Read and decrypt the seed file. Raise WrongPassphrase, or StateError if the file is missing or damaged."""
    try:
        return Seed(unseal(read_private(datadir.seed_file), passphrase, purpose=_SEED_PURPOSE))
    except WrongPassphrase:
        raise WrongPassphrase(f"wrong passphrase for {datadir.path}") from None
    except StateError as error:
        raise StateError(
            f"{datadir.seed_file}: {str(error).removeprefix(f'{datadir.seed_file}: ')}", code=error.code
        ) from None
    except ValueError as error:
        raise StateError(f"{datadir.seed_file}: {error}", code="sealed-file-corrupt") from None


@dataclass(slots=True)
class Party:
    """A cluster member's opened data directory: its configuration, public keys, roster and database of records."""

    datadir: DataDir
    config: Config
    part: PublicPart
    store: Store
    roster: Roster | None = None
    roster_exact: bytes = b""
    lock: DataDirLock | None = None
    left: Head | None = None
    """The log head at which `leave` released the lock, or None while the lock is held."""
    roster_store: RosterStore | None = None
    """The roster changes in the records. `roster` is the one that they lead to, and `roster_exact` the first."""

    @property
    def records(self) -> Iterator[Record]:
        """Every record in this member's database, oldest first. Each access reads them from disk."""
        self.enter()
        if self.config.role in _DEVICE_ROLES:  # a snapshot may have skipped even the records of open requests
            self.store.verify(max(0, self.store.height - EVERY), self.store.height)
        return self.store.read()

    @property
    def standing(self) -> Iterator[Record]:
        """The records that must be replayed at start-up to rebuild the member's state."""
        self.enter()
        return (record for record, _ in self.store.standing())

    @property
    def roster_digest(self) -> bytes:
        """The hash of the first roster, which identifies the cluster in greetings."""
        return digest(self.roster_exact)

    def need_roster(self) -> Roster:
        """Return the accepted roster. Raise StateError if there is none yet, or Waiting on a newcomer."""
        if self.roster is None and exists(self.datadir.pending_file):
            raise Waiting("this device is not a member yet; `assent join` says more", code="member-pending")
        if self.roster is None:
            raise StateError(
                "this device is in no cluster yet; run `assent roster accept FILE`", code="no-roster"
            )
        return self.roster

    @property
    def is_viewer(self) -> bool:
        """True if this party only reads wallets and hands out addresses."""
        return self.config.role == "viewer"

    @property
    def receiver(self) -> ReceiverEntry | None:
        """This party's entry if it is a viewer that may ask for the invoices of one channel wallet, and else None."""
        return None if self.roster is None else self.roster.receiver(self.part.identity)

    def need_roster_store(self) -> RosterStore:
        """Return the roster changes that were stored when the roster was last loaded. Raises like `need_roster`."""
        if self.roster_store is None:
            self.roster_store = RosterStore(self.need_roster().first, self.part.identity)
        return self.roster_store

    def load_roster(self) -> None:
        """Read the first roster and its links from the records. Raise StateError if they are invalid."""
        try:
            self.roster_store = RosterStore.of(self.standing, self.part.identity)
            if self.roster_store is not None:
                check_roster(self.roster_store.history.first)
                self.roster, self.roster_exact = (
                    self.roster_store.roster,
                    encode(self.roster_store.history.first),
                )
                own_entry(self.roster, self.part)
        except (RosterError, ValueError) as error:
            raise StateError(
                f"{self.datadir.database}: the stored member list is invalid ({error})", code="invalid-roster"
            ) from None

    @property
    def coordinators(self) -> tuple[CoordinatorEntry, ...]:
        """The roster's coordinators, each at its address from config.yaml if that file gives one.

        Raises ConfigError if config.yaml names a coordinator that is not in the roster.
        """
        roster = self.need_roster()
        entries, moved = roster.coordinators, self.config.coordinators
        unknown = moved.keys() - {entry.name for entry in (*entries, *roster.former)}
        if unknown:
            raise ConfigError(
                f"{self.datadir.config_file}: coordinators: {min(unknown)} is not a coordinator in the cluster "
                f"({', '.join(entry.name for entry in entries)})",
                code="unknown-coordinator",
            )
        return tuple(replace(entry, endpoint=moved.get(entry.name, entry.endpoint)) for entry in entries)

    def keys(self, seed: Seed) -> Keys:
        """Return the seed's keys. Raise StateError if they do not match the identity key in public.json."""
        keys = seed.keys(self.config.network)
        if keys.identity().public != self.part.identity:
            raise StateError(
                f"{self.datadir.seed_file}: this seed does not match {self.part.name}'s public keys in public.json",
                code="wrong-seed",
            )
        return keys

    def append_records(self, *bodies: Body, wallet_id: bytes = NO_WALLET) -> None:
        """Store `bodies` as records of the given wallet in this member's database, in one transaction."""
        self.append([note(body, wallet_id) for body in bodies])

    def append_to_roster(self, entry: Body) -> None:
        """Store a record about a change of members, and apply it to the roster store."""
        self.append_records(entry)
        self.need_roster_store().apply(entry)

    def append(self, records: Sequence[Record]) -> None:
        """Store records in one transaction. After `leave`, lock the data directory just for this write."""
        if self.left is None:
            self.store.append(records)
            return
        self.enter()
        self.store.append(records)
        self.leave()

    def leave(self) -> None:
        """Close the record log and release the directory's lock until `enter` is called. Safe to call twice."""
        if self.left is None:
            if self.config.role in _DEVICE_ROLES:
                from cluster.process.device_snapshots import NEEDED, snapshot_if_due

                snapshot_if_due(self.store, NEEDED[self.config.role])
            self.left = self.store.head
            self.close()

    def enter(self) -> None:
        """Undo `leave`: relock the directory and reopen the database. Raise StateError on timeout or if replaced."""
        if self.left is None:
            return
        self.lock = self.datadir.lock(DEVICE_LOCK_TIMEOUT_S)
        try:
            self.store = Store.open(self.datadir.database, known=self.left)
            if self.store.height < self.left.height or self.store.hash_at(self.left.height) != self.left.hash:
                raise StateError(
                    f"{self.datadir.database}: the record log was replaced while this command was running",
                    code="database-replaced",
                )
        except BaseException:
            self.close()
            raise
        self.left = None

    def close(self) -> None:
        """Close the log and release the lock. Safe to call twice."""
        self.store.close()
        if self.lock is not None:
            self.lock.release()


@contextmanager
def opened(datadir: DataDir, *roles: str) -> Iterator[Party]:
    """Open a cluster member's data directory and lock it for the duration of the block.

    The role `client` includes a viewer. Whatever a viewer must not do calls `reject_viewer` as well.

    Raises:
        ConfigError: the member's role is not in `roles`, or the network is mainnet and `allow_mainnet` is not set.
        StateError: the directory is missing, in use, damaged or inconsistent.
    """
    config, lock = _locked(datadir, roles)
    with lock:
        part = read_own_part(datadir, config)
        party = Party(datadir, config, part, Store.open(datadir.database), lock=lock)
        try:
            party.load_roster()
            yield party
            party.leave()
        finally:
            party.close()


def _locked(datadir: DataDir, roles: Sequence[str]) -> tuple[Config, DataDirLock]:
    config = _checked_config(datadir, roles)
    if config.role in _DEVICE_ROLES:
        return config, datadir.lock(DEVICE_LOCK_TIMEOUT_S)
    deadline = time.monotonic() + UNSERVED_LOCK_TIMEOUT_S
    while True:
        try:
            return config, datadir.lock()
        except StateError as error:
            is_held = error.code == "datadir-in-use"
            if not is_held or time.monotonic() > deadline or process_at(datadir.control_socket):
                raise
        # The lock's holder may exchange the directory for a successor's, and for a moment there is none.
        time.sleep(_RETRY_S)
        while not is_dir(datadir.path) and time.monotonic() < deadline:
            time.sleep(_RETRY_S)
        config = _checked_config(datadir, roles)


def _checked_config(datadir: DataDir, roles: Sequence[str]) -> Config:
    datadir.open()
    config = read_config(datadir)
    if roles and config.role not in roles and not ("client" in roles and config.is_client_or_viewer):
        raise ConfigError(
            f"{datadir.path}: this is a {config.role}'s data directory, but this command is for a "
            f"{' or '.join(roles)}",
            code="wrong-role",
        )
    if config.network == "mainnet" and not config.allow_mainnet:
        raise ConfigError(
            f"{datadir.config_file}: mainnet uses real money; set `allow_mainnet: true` first",
            code="mainnet-not-allowed",
        )
    return config


def read_own_part(datadir: DataDir, config: Config) -> PublicPart:
    """Read the member's name and public keys. Raise StateError if the file is damaged or does not match `config`."""
    path = public_file(datadir)
    try:
        part = read_public_part(read_file(path))
    except RosterError as error:
        raise StateError(f"{path}: {error}", code="invalid-public-part") from None
    if (part.role, part.name, part.network) != (config.role, config.name, config.network):
        raise StateError(
            f"{path}: the role, name or network in this file differs from {datadir.config_file}",
            code="public-part-mismatch",
        )
    return part


def own_identity_beside(database: Path) -> bytes:
    """Return the identity key from the public.json next to a database, or b"" if that file is missing or invalid."""
    path = database.with_name("public.json")
    try:
        return read_public_part(read_file(path)).identity if exists(path) else b""
    except (RosterError, StateError):
        return b""


def active_policies(party: Party) -> dict[bytes, PolicyRecord]:
    """Return each wallet's current policy by wallet id. The id of 32 zero bytes maps to the default policy."""
    policies: dict[bytes, PolicyRecord] = {}
    for record in party.standing:
        if record.kind in {"policy", "policy-lists"}:
            entry = read(record)
            assert isinstance(entry, PolicyRecord)
            policies[record.wallet_id or NO_ID] = entry
    return policies
