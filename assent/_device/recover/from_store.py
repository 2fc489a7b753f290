"""Restore a node with all its records, from its seed phrase and its state store (an encrypted copy of its log)."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from assent._device.directory.datadir import make_datadir, unused_datadir
from assent._device.recover.common import (
    Prompts,
    Recovered,
    RecoveryOptions,
    now_ms,
    part_of_entry,
    recovered_fields,
    removed,
)
from assent._device.recover.companions import recover_companions
from assent._device.recover.events import EpochRestored, NewWordsNeeded, RestoredFromStore, StoreVerified
from assent._device.recover.settings import configs_in, restored_config, settings_restored, usable_here
from assent._device.recover.stored_client import finds_log
from assent._device.stores.state_store import store_error
from assent.events import Progress
from cluster.errors import ClusterError, ConfigError, StateError, UsageError
from cluster.io.presence import paths_in
from cluster.io.state_store import NoSuchKey, StateStore
from cluster.io.state_store.batches import Batch
from cluster.io.state_store.config import (
    STORE_ID,
    DirectoryLocation,
    PostgresLocation,
    StoreLocation,
    VssLocation,
    address_of,
)
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.mark_file import MarkFile
from cluster.io.state_store.reading import Found, read_chain
from cluster.io.state_store.sealing import Sealer
from cluster.io.storage.anchor import Anchor
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.settings.config import Config
from cluster.process.state_mirror import open_store, sealer_of, where_of
from cluster.protocol.keys.seed import Keys, Seed
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.journal import UsedRecord, WalletRecord
from cluster.protocol.records.log import Body, Head, Record
from cluster.protocol.records.members import Resumed, SettingsKept, Suspended
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.roster.public_part import PublicPart, own_entry
from cluster.protocol.roster.roster import Roster, RosterError
from cluster.protocol.wallets.charter import Charter
from cluster.signer.node.recovery.recovering import newest_settings

__all__ = ["RecoveredFromStore", "recover_from_store", "store_location"]


class RecoveredFromStore(Recovered, frozen=True):
    """The result of restoring a node from its state store (remote encrypted copy of its records).

    Attributes:
        records: the number of records restored.
        head: the hash of the newest record, in hex.
        from_store: the state store's location.
        budgets: `unproven` if the spending limits apply again once peers confirm that no record is
            missing, or `exhausted` if no peer can confirm that, so the limits count as used up.
        beside: the other roles on the same device that were restored too, such as `coordinator`.
    """

    wallets: tuple[str, ...]
    records: int
    head: str
    from_store: str
    budgets: str
    beside: tuple[str, ...]


@dataclass(slots=True)
class _Summary:
    """The records of the roster and its links, the wallets, suspensions and sealed settings found in a store."""

    about_roster: list[Record] = field(default_factory=list)
    wallets: dict[bytes, Charter] = field(default_factory=dict)
    suspended: set[bytes] = field(default_factory=set)
    settings: bytes = b""

    @property
    def has_solo_wallet(self) -> bool:
        """True if some wallet has this node as its only member. No peer can then tell if restored records are
        missing.
        """
        return any(len(charter.members) == 1 for charter in self.wallets.values())

    @property
    def needs_peers(self) -> bool:
        """True if the restored node must wait for peers to confirm that its records are complete.

        This is False only if the node is the sole member of each of its wallets.
        """
        return not self.wallets or any(len(charter.members) > 1 for charter in self.wallets.values())

    def add(self, batch: Batch) -> None:
        """Take note of any roster and wallet records in `batch`, a verified group of the node's restored records."""
        for record in batch.records:
            if record.kind in {"roster", "roster-link", "wallet"}:
                self.about_roster.append(record)
                if isinstance(entry := read(record), WalletRecord):
                    self.wallets[record.wallet_id] = decode(entry.charter, Charter)
            elif record.kind in {"suspended", "resumed", "settings-kept"}:
                self._note(read(record))

    def _note(self, entry: Body) -> None:
        if isinstance(entry, Suspended):
            self.suspended.add(entry.member)
        elif isinstance(entry, Resumed):
            self.suspended.discard(entry.member)
        elif isinstance(entry, SettingsKept):
            self.settings = entry.sealed


@dataclass(frozen=True, slots=True)
class _VerifiedStore:
    """An open state store whose records were all read and verified."""

    location: StoreLocation
    store: StateStore
    sealer: Sealer
    found: Found
    summary: _Summary

    def copy_to(self, database: Store) -> None:
        """Read the store's records again and append them to `database`. Raise StateError if they changed meanwhile."""

        def append(batch: Batch) -> None:
            database.append(batch.records)

        try:
            head = read_chain(self.store, self.sealer, append).position.end
        except StoreFault as fault:
            raise StateError(
                f"the state store changed while it was being read: {fault.finding.text}",
                code="state-store-changed",
            ) from None
        if database.head != head or head != self.found.position.end:
            raise StateError(
                "the state store changed while it was being read; if the old node is running, stop it permanently",
                code="state-store-changed",
            )


def store_location(where: str, store_id: str, token_file: Path | None, ca_file: Path | None) -> StoreLocation:
    """Parse `--from-store` (a directory or a storage server's URL) and its options. Raise UsageError if invalid."""
    if not where.strip():
        raise UsageError("the store's location is empty; give a directory or a URL", code="invalid-url")
    if store_id and not STORE_ID.fullmatch(store_id):
        raise UsageError(
            "--store-id must be 1 to 120 characters from A-Z, a-z, 0-9, `.`, `_` and `-`",
            code="invalid-store-id",
        )
    # libpq's other notation, `host=... password=...`, must not be taken for a directory and then be shown.
    if where.startswith(("postgres:", "postgresql:")) or "password=" in where.replace(" ", ""):
        return _postgres_location(where, store_id, has_files=bool(token_file or ca_file))
    if "://" not in where:
        if token_file is not None or ca_file is not None:
            raise UsageError(
                "--store-token-file and --store-ca-file are only for a server, but this store is a directory",
                code="conflicting-options",
            )
        return DirectoryLocation(Path(where).expanduser().absolute(), store_id)
    try:
        url = address_of(where).url
    except ValueError as error:
        raise UsageError(f"the store's URL: {error}", code="invalid-url") from None
    return VssLocation(url, _absolute(token_file), _absolute(ca_file), store_id)


def _postgres_location(url: str, store_id: str, *, has_files: bool) -> PostgresLocation:
    if has_files:
        raise UsageError(
            "a token file and a CA file are for a VSS server; add ?passfile=FILE&sslrootcert=FILE to this URL",
            code="conflicting-options",
        )
    try:
        return PostgresLocation(url, store_id)
    except ValueError as error:
        raise UsageError(f"the store's URL {error}", code="invalid-url") from None


def recover_from_store(
    options: RecoveryOptions,
    location: StoreLocation,
    networks: Sequence[str],
    anchor: Path | None,
    prompts: Prompts,
    progress: Progress,
) -> RecoveredFromStore:
    """Restore a node into a new data directory from its state store (remote encrypted copy of its records).

    The whole store is verified before anything is written. If `options.name` is empty, the name is taken from
    the roster.

    Args:
        networks: the networks to try if `options.network` is None.
        anchor: the old node's anchor file, if it survived. It counts the node's records, so it reveals an
            outdated store.
    """
    seed = prompts.seed()
    candidates = networks if options.network is None else (options.network,)
    for network in candidates:
        keys = seed.keys(network)
        sealer, summary = sealer_of(location, keys), _Summary()
        with closing(open_store(location, keys)) as store:
            try:
                found = read_chain(store, sealer, summary.add)
            except NoSuchKey:
                continue
            except StoreFault as fault:
                raise store_error(fault.finding.line(where_of(location))) from None
            source = _VerifiedStore(location, store, sealer, found, summary)
            return _restore(options, source, seed, anchor, prompts, progress)
    raise store_error(
        f"{Code.EMPTY.value}: state store {where_of(location)}: it holds no node's records for this seed phrase on "
        f"{', '.join(candidates)}; check the seed phrase, and give the node's own store and login, not the client's"
    )


def _restore(
    options: RecoveryOptions,
    source: _VerifiedStore,
    seed: Seed,
    anchor: Path | None,
    prompts: Prompts,
    progress: Progress,
) -> RecoveredFromStore:
    summary, position = source.summary, source.found.position
    roster_store, part = _identify(summary, seed)
    roster = roster_store.roster
    summary.wallets |= {charter.wallet_id: charter for charter in roster_store.current_charters()}
    if options.name not in {"", part.name}:
        raise UsageError(f"--name: this seed phrase belongs to node {part.name}", code="wrong-seed")
    datadir = unused_datadir(options.root, roster.network)
    anchor_path = _checked_anchor(anchor, seed.keys(roster.network), position.end)
    progress(StoreVerified(position.end.height, part.name, roster.network))
    settings, _ = newest_settings([summary.settings], seed.keys(roster.network))
    kept = _with_client_store(usable_here(configs_in(settings), progress), source.location, seed, roster)
    passphrase = prompts.new_passphrase()
    config = Config("node", part.name, roster.network, anchor=anchor_path, state_store=source.location)
    config = restored_config(config, kept)
    companions = recover_companions(
        options, datadir, seed, roster_store.history, roster, passphrase, (), kept, progress
    )
    records, fill = _new_records(summary, options), partial(_fill, datadir, source)
    make_datadir(datadir, config, seed, part, passphrase, options.cost, records=records, fill=fill)
    MarkFile(datadir.path, source.sealer.owner_tag).write(Mark(position.head_version, position.end))
    seed.wipe()
    progress(RestoredFromStore(summary.has_solo_wallet, summary.needs_peers))
    progress(settings_restored(settings, summary.suspended, roster, companions))
    progress(EpochRestored(roster_store.history.current.number))
    if summary.has_solo_wallet:
        progress(NewWordsNeeded(part.name))
    return RecoveredFromStore(
        *recovered_fields(config, datadir),
        wallets=tuple(charter.name for charter in summary.wallets.values()),
        records=position.end.height,
        head=position.end.hash.hex(),
        from_store=where_of(source.location),
        budgets="exhausted" if summary.has_solo_wallet else "unproven",
        beside=companions,
    )


def _with_client_store(
    kept: dict[str, Config], location: StoreLocation, seed: Seed, roster: Roster
) -> dict[str, Config]:
    """Give the client the node's store if its log is there, unless the node has noted one that still has it."""
    keys, location = seed.keys(roster.network).beside("client"), replace(location, store_id="")
    if (entry := roster.client(keys.identity().public)) is None or not finds_log(location, keys):
        return kept
    config = kept.get("client", Config("client", entry.name, roster.network))
    # A directory may be mounted elsewhere now. A server that does not answer may have the newer log.
    if config.state_store is not None and (
        not isinstance(config.state_store, DirectoryLocation) or finds_log(config.state_store, keys)
    ):
        return kept
    return {**kept, "client": replace(config, state_store=location)}


def _identify(summary: _Summary, seed: Seed) -> tuple[RosterStore, PublicPart]:
    """Return the epochs found in the state store, and the name and public keys of the node that `seed` belongs to."""
    try:
        roster_store = RosterStore.of(summary.about_roster, NO_ID)
        if roster_store is None:
            raise RosterError("there is none")
        roster = roster_store.roster
        identity = seed.keys(roster.network).identity().public
        if roster.standing(identity).is_gone:
            raise removed(roster, identity)
        entry = roster.node(identity)
        if entry is None:
            raise ConfigError("the state store has no node with this seed phrase", code="wrong-seed")
        part = part_of_entry(Config("node", entry.name, roster.network), seed, entry)
        own_entry(roster, part)
    except (RosterError, ValueError) as error:
        raise StateError(
            f"the member list in the state store is invalid ({error})", code="invalid-roster"
        ) from None
    return roster_store, part


def _checked_anchor(path: Path | None, keys: Keys, store_head: Head) -> str:
    """Check restored records against the old node's anchor file, which says how many records there should be.

    Return the file's absolute path, or "" if `path` is None. Raise StateError if the file is unreadable or
    records are missing.
    """
    if path is None:
        return ""
    path = path.expanduser().absolute()
    anchor = Anchor(path, keys.anchor_key()).read()
    if anchor.head is None:
        raise StateError(f"--anchor: {anchor.fault}", code="invalid-anchor")
    if anchor.head.height > store_head.height:
        raise StateError(
            f"the state store is out of date: it has {store_head.height} records, but the guard file counts "
            f"{anchor.head.height}; find a newer copy, or recover without --anchor and run `assent quarantine end`",
            code="state-store-behind-anchor",
        )
    return str(path)


def _new_records(summary: _Summary, options: RecoveryOptions) -> list[Record]:
    """Return the extra records to write after a node's old records have been restored.

    If the node is the only member of a wallet, one record marks the history as possibly incomplete. If the user
    said which addresses were used, one record for each wallet saves those indexes.
    """
    at_ms = now_ms()
    records = [note(RecoveredRecord(at_ms, confirmed=False), NO_ID)] if summary.has_solo_wallet else []
    if options.next_receive or options.next_change:
        used = UsedRecord.by_owner(at_ms, options.next_receive, options.next_change)
        records += [note(used, wallet_id) for wallet_id in summary.wallets]
    return records


def _fill(datadir: DataDir, source: _VerifiedStore, database: Store) -> None:
    """Copy the records into the new database, and delete the partial files if that fails."""
    try:
        source.copy_to(database)
    except ClusterError:
        for file in (datadir.config_file, *paths_in(datadir.path, f"{datadir.database.name}*")):
            file.unlink(missing_ok=True)
        raise


def _absolute(path: Path | None) -> Path | None:
    return None if path is None else path.expanduser().absolute()
