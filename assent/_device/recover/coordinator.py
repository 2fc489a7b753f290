"""`assent recover --role coordinator`: the same keys on another machine, and an empty database that the nodes fill."""

from __future__ import annotations

import time
from pathlib import Path

from assent._device.datadir import kdf_cost, make_datadir, make_part, unused_datadir
from assent._device.roster import read_roster
from assent.cli.call import Call
from assent.cli.output import words_table
from assent.cli.prompts import confirmed_by_user
from assent.cli.seed_phrase import read_words
from cluster.errors import ConfigError, StateError, UsageError
from cluster.messages.codec import encode
from cluster.process.config import Config
from cluster.process.party import public_file
from cluster.records.clocks import RecoveredRecord
from cluster.records.journal import RosterRecord, note
from cluster.records.log import Record
from cluster.roster.public_part import own_entry
from cluster.roster.roster import CoordinatorEntry, Roster, RosterError, match_words
from cluster.transport import check_endpoint

__all__ = ["compare_roster", "first_records", "recover_coordinator"]


def recover_coordinator(
    call: Call,
    name: str,
    roster_file: Path | None,
    bind: str,
    words_file: Path | None,
    *,
    yes: bool,
    kdf_memory: int | None,
) -> None:
    """Make the data directory of a coordinator of the roster anew, from its words, and say where it is."""
    if not name:
        raise UsageError("--name: which of the roster's coordinators this is")
    if roster_file is None:
        raise UsageError("--roster: the roster's file, which every party has; or a wallet's backup")
    roster, entry = _read_entry(call, name, roster_file)
    if bind:
        check_endpoint(bind, listen=True)
    place = unused_datadir(call.datadir, roster.network)
    cost = kdf_cost(kdf_memory)
    seed = read_words(words_file)
    config = Config("coordinator", name, roster.network, bind=bind)
    part = make_part(config, seed, entry.endpoint, ())
    try:
        own_entry(roster, part)
    except RosterError as error:
        raise ConfigError(f"these words are not those of coordinator {name}: {error}") from None
    exact = encode(roster)
    compare_roster(call, exact, yes=yes)
    passphrase = call.passphrase.read("New passphrase", confirm=True)
    make_datadir(place, config, seed, part, passphrase, cost, records=first_records(exact))
    seed.wipe()
    call.output.talk(f"coordinator {name}, to be reached at {entry.endpoint}: its memory is empty;")
    call.output.talk(
        "the nodes give it back what is open once it runs, and clients ask again under the same ids"
    )
    facts = {"role": "coordinator", "name": name, "network": place.network, "datadir": str(place.path)}
    call.output.give({**facts, "public_part": str(public_file(place))}, str(place.path))


def first_records(roster: bytes) -> tuple[Record, ...]:
    """The roster, and that what came before is lost: an audit goes by it."""
    at_ms = time.time_ns() // 1_000_000
    return note(RosterRecord(at_ms, roster)), note(RecoveredRecord(at_ms, confirmed=False))


def _read_entry(call: Call, name: str, roster_file: Path) -> tuple[Roster, CoordinatorEntry]:
    """The roster, and the coordinator's own entry in it."""
    roster = read_roster(roster_file)
    if call.network not in {None, roster.network}:
        raise UsageError(f"--network {call.network}: the roster is for {roster.network}")
    entry = next((one for one in roster.coordinators if one.name == name), None)
    if entry is None:
        raise UsageError(
            f"--name: no coordinator {name} in the roster ({', '.join(c.name for c in roster.coordinators)})"
        )
    return roster, entry


def compare_roster(call: Call, exact: bytes, *, yes: bool) -> None:
    """Anyone who can hand over a false roster decides who is listened to; so people compare again."""
    if yes:
        return
    call.output.talk("the roster's words, to be compared with any other party (`assent roster show`):")
    call.output.talk(words_table(match_words("roster", exact)))
    if not confirmed_by_user("All the same? Type yes"):
        raise StateError("not recovered; nothing was written")
