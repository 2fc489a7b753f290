"""Reads a node's record log into a listing. It needs no passphrase, takes no lock and changes no file."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial

from assent._device.node_log.describing import at_air_gapped_signer
from assent._device.node_log.entries import Entry, utc_time
from assent._device.node_log.other_changes import OtherChanges
from assent._device.node_log.policy_changes import PolicyChanges
from assent._device.node_log.requests import Requests
from assent._device.node_log.scratch import Scratch
from assent._device.node_log.selection import Selection
from assent._device.node_log.state import NodeState, PastPolicy
from assent.events import Event, Progress, ignore
from assent.node import Node
from cluster.errors import ClusterError, ConfigError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_file
from cluster.io.storage.scanning import LogScan
from cluster.process.party import public_file
from cluster.protocol.machine.restoring import replaying
from cluster.protocol.members.copies import open_backup
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import Head, Record
from cluster.protocol.records.table import KINDS, read
from cluster.protocol.roster.public_part import PublicPart, read_public_part
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.backup import BackupError
from cluster.protocol.wallets.backup_contents import MAX_FILE_BYTES
from cluster.protocol.wallets.charter import Charter
from taproot import PublicWallet

__all__ = ["Listing", "RecordsRead", "read_log"]

PROGRESS_EVERY = 25_000

_ABOUT_REQUESTS = frozenset(
    {
        *("request", "judged", "answer", "unlocked-answer", "person-said", "refusal", "kept-reply"),
        *("rejection", "rejection-lifted"),
        *("signed", "final", "closed", "channel-booked", "channel-ended", "channel-verdict", "tags-signed"),
    }
)
_ABOUT_CHANGES = frozenset(
    {
        *("roster", "roster-link", "roster-split", "member-statement", "charter", "wallet", "shares-kept"),
        *("policy", "policy-lists", "change-proposed", "change-lists"),
        *("consent", "change-consented", "change-ended"),
        *("statement", "proposal-ended", "payee-statement", "payee-timed"),
        *("grant", "grant-revoked", "spent-unheard", "spent-refused"),
        *("frozen", "freeze-heard", "thawed", "suspended", "resumed"),
        *("recovered", "node-joined", "seat-taken", "quarantine", "lineage"),
    }
)


class RecordsRead(Event, frozen=True):
    """A long log is being read."""

    count: int
    total: int

    def describe(self) -> str:
        """Return how far the reading is."""
        return f"read {self.count:,} of {max(self.count, self.total):,} records"


@dataclass(frozen=True, slots=True)
class Listing:
    """What a node's log says.

    Attributes:
        entries: the selected entries by date. They can be read once.
        head: how many records were verified, and the hash of the last.
        policy: the policy that `Selection.policy` names, if there is one.
        fault: why the log could not be read to its end. The entries then come only from the records before that.
    """

    node: str
    entries: Iterator[Entry]
    head: Head
    policy: PastPolicy | None
    fault: StateError | None


@contextmanager
def read_log(datadir: DataDir, selection: Selection, progress: Progress = ignore) -> Iterator[Listing]:
    """Read a node's whole log, whether it runs or not. The listing is valid inside the block.

    Raises:
        ConfigError: the directory is not a node's.
        StateError: the database or the selected wallet is missing, or there is no space for temporary files.
    """
    part = _own_part(datadir)
    state = NodeState(part.identity, part.network, partial(_keys_of, datadir))
    scan = LogScan(datadir.database)
    try:
        with closing(Scratch()) as scratch:
            reader = _Reader(state, scratch, selection)
            fault = reader.read(_reported(scan, progress), datadir)
            if fault is None:
                _check_wallet(
                    selection.wallet, [charter.name for charter in state.roster_store.charters.values()]
                )
            yield Listing(part.name, reader.entries(), scan.head, reader.policy, fault)
    except sqlite3.Error as error:
        raise StateError(
            f"cannot write a temporary file ({error}); set TMPDIR to a folder with as much free space as the log takes",
            code="disk-error",
        ) from None


class _Reader:
    """Hands each record to whatever follows its kind."""

    def __init__(self, state: NodeState, scratch: Scratch, selection: Selection) -> None:
        self.policy: PastPolicy | None = None
        self._state = state
        self._scratch = scratch
        self._selection = selection
        self._requests = Requests(state, scratch, selection)
        self._policies = PolicyChanges(state, scratch)
        self._others = OtherChanges(state)
        self._bundle_times = scratch.table("bundle", bool)
        """When the bundles were made that an air-gapped signer has read. It records that after all else of a run."""

    def entries(self) -> Iterator[Entry]:
        """Yield the selected entries by date, once all records are read."""
        for entry in self._scratch.entries():
            yield at_air_gapped_signer(entry) if self._bundle_times.get(entry.time.encode()) else entry

    def read(self, records: Iterable[tuple[int, Record]], datadir: DataDir) -> StateError | None:
        """Take all records. Return the fault that ended them early, if any."""
        try:
            for number, record in records:
                if record.kind in _ABOUT_REQUESTS:
                    with replaying(record, number):
                        self._request(number, record)
                elif record.kind == "visit":
                    with replaying(record, number):
                        self._bundle_times.put(utc_time(read(record).at_ms).encode(), value=True)
                elif record.kind in _ABOUT_CHANGES or record.kind not in KINDS:
                    with replaying(record, number):
                        self._change(number, record)
        except StateError as fault:
            return fault
        except ValueError as error:
            return StateError(f"{datadir.database}: {error}", code="database-damaged")
        finally:
            self._requests.flush()
        return None

    def _request(self, number: int, record: Record) -> None:
        selection = self._selection
        if selection.policy is None and selection.has_wallet(self._state.wallet_name(record.wallet_id)):
            self._requests.apply(number, read(record), record.wallet_id)

    def _change(self, number: int, record: Record) -> None:
        entry, wallet_id, selection = read(record), record.wallet_id, self._selection
        is_listed = selection.has_time(entry.at_ms) and not selection.digits and selection.policy is None
        self._requests.flush()
        change = self._policies.apply(number, entry, wallet_id, is_listed=is_listed)
        self._state.apply(entry, wallet_id)
        change = change or self._others.apply(number, entry, wallet_id)
        if change is not None and is_listed and selection.has_wallet(change.wallet):
            self._scratch.list(change, entry.at_ms)
        if isinstance(entry, PolicyRecord):
            self._consider(PastPolicy(entry, self._state.wallet_name(wallet_id)))

    def _consider(self, policy: PastPolicy) -> None:
        """Keep a policy if it is the wanted one. Each wallet's own policies, and the default ones, count from 1."""
        wanted, wallet = self._selection.policy, self._selection.wallet
        if isinstance(wanted, str):
            is_wanted = policy.record.digest.hex().startswith(wanted) and self._selection.has_wallet(
                policy.wallet
            )
        else:
            is_hidden = self.policy is not None and self.policy.wallet != "" and policy.wallet == ""
            is_wanted = policy.record.version == wanted and policy.wallet in {"", wallet} and not is_hidden
        if is_wanted:
            self.policy = policy


def _own_part(datadir: DataDir) -> PublicPart:
    """Read whose directory this is. The settings are not read, since they need not fit the place of a copy."""
    try:
        part = read_public_part(read_file(public_file(datadir)))
    except RosterError as error:
        raise StateError(f"{public_file(datadir)}: {error}", code="invalid-public-part") from None
    if part.role != "node":
        raise ConfigError(
            f"{datadir.path}: this is a {part.role}'s data directory; run this command on a node",
            code="wrong-role",
        )
    return part


def _reported(scan: LogScan, progress: Progress) -> Iterator[tuple[int, Record]]:
    for number, record in scan.records():
        if number and number % PROGRESS_EVERY == 0:
            progress(RecordsRead(number, scan.noted.height))
        yield number, record


def _check_wallet(wanted: str, names: list[str]) -> None:
    if wanted and wanted not in names:
        raise StateError(
            f"this node's log has no wallet {wanted}; it has {', '.join(names) or 'none'}",
            code="unknown-wallet",
        )


def _keys_of(datadir: DataDir, charter: Charter) -> PublicWallet | None:
    """Return a wallet's public keys from its backup in the data directory, or else from the running node."""
    for content_of in (_stored_backup, _served_backup):
        with suppress(ClusterError, BackupError):
            wallet = open_backup(content_of(datadir, charter.name))[1]
            if wallet.first_charter == charter:
                return wallet.public
    return None


def _stored_backup(datadir: DataDir, wallet: str) -> bytes:
    return read_file(datadir.backup_file(wallet), max_bytes=MAX_FILE_BYTES)


def _served_backup(datadir: DataDir, wallet: str) -> bytes:
    return Node(datadir).backup(wallet).file.encode()
