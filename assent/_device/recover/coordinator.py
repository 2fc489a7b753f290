"""Restore a coordinator from its seed phrase and the roster. The nodes refill its empty database."""

from __future__ import annotations

from pathlib import Path

from assent._device.directory.datadir import make_datadir, unused_datadir
from assent._device.recover.common import (
    Prompts,
    Recovered,
    RecoveryOptions,
    check_name,
    check_network,
    confirm_roster,
    entry_of_seed,
    now_ms,
    recovered_fields,
    verified_part,
)
from assent._device.recover.epochs import known_epochs
from assent._device.recover.events import CoordinatorRestored
from assent.events import Progress
from cluster.io.transport import check_endpoint
from cluster.process.settings.config import Config
from cluster.protocol.members.copies import roster_records
from cluster.protocol.members.history import History
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note

__all__ = ["coordinator_records", "recover_coordinator"]


def recover_coordinator(
    options: RecoveryOptions, roster_file: Path, bind: str, prompts: Prompts, progress: Progress
) -> Recovered:
    """Write a new data directory for a coordinator. `bind` is where it listens, if not at the roster's endpoint."""
    _, history, roster = known_epochs((), roster_file, options.epoch)
    check_network(options.network, roster)
    check_name(roster, roster.coordinators, "coordinator", options.name)
    if bind:
        check_endpoint(bind, listen=True)
    datadir = unused_datadir(options.root, roster.network)
    seed = prompts.seed()
    entry = entry_of_seed(roster, roster.coordinators, options.name, seed, progress)
    config = Config("coordinator", entry.name, roster.network, bind=bind)
    part = verified_part(roster, config, seed, entry)
    confirm_roster(prompts, roster)
    passphrase = prompts.new_passphrase()
    make_datadir(datadir, config, seed, part, passphrase, options.cost, records=coordinator_records(history))
    seed.wipe()
    progress(CoordinatorRestored(entry.name, entry.endpoint))
    return Recovered(*recovered_fields(config, datadir))


def coordinator_records(history: History) -> list[Record]:
    """Return the records that start a restored coordinator's database: the roster, and a marker of the data loss."""
    at_ms = now_ms()
    return [*roster_records(history, at_ms), note(RecoveredRecord(at_ms, confirmed=False))]
