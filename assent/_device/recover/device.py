"""`assent recover --role client` and `--role person`: the same device again, from its words, the roster and backups."""

from __future__ import annotations

import time
from dataclasses import dataclass
from pathlib import Path

from assent._client.backup_swaps import give_client, swaps_of_file
from assent._device.datadir import kdf_cost, make_datadir, make_part, unused_datadir
from assent._device.recover.coordinator import compare_roster
from assent._device.roster import read_roster
from assent.cli.backup import birthdays, read_backup_file
from assent.cli.call import Call
from assent.cli.seed_phrase import read_words
from cluster.devices.taking import taken
from cluster.devices.wallet_book import WalletBook
from cluster.errors import ConfigError, UsageError
from cluster.messages.codec import encode
from cluster.process.config import Config
from cluster.process.party import public_file
from cluster.records.journal import RosterRecord, note
from cluster.roster.public_part import own_entry
from cluster.roster.roster import ClientEntry, PersonEntry, Roster, RosterError
from cluster.wallets.backup import Backup, BackupError
from cluster.wallets.wallet import Wallet

__all__ = ["Device", "recover_device"]


@dataclass(frozen=True, slots=True)
class Device:
    """Which device comes back, and with what: its wallets' backups, and how far their addresses are used."""

    role: str
    name: str
    roster_file: Path | None
    backups: tuple[Path, ...]
    next_receive: int
    next_change: int


def recover_device(
    call: Call, device: Device, words_file: Path | None, *, yes: bool, kdf_memory: int | None
) -> None:
    """Make the data directory of a client or a person of the roster anew, and say where it is."""
    role, name = device.role, device.name
    if not name:
        raise UsageError(f"--name: which {role} of the roster this is")
    read = [read_backup_file(path) for path in device.backups]
    roster = _roster(call, device, read)
    entry = _entry(roster, role, name)
    place, cost = unused_datadir(call.datadir, roster.network), kdf_cost(kdf_memory)
    seed = read_words(words_file)
    config = Config(role, name, roster.network)
    roles = entry.roles if isinstance(entry, PersonEntry) else ()
    part = make_part(config, seed, "", roles, entry.person if isinstance(entry, ClientEntry) else "")
    try:
        own_entry(roster, part)
    except RosterError as error:
        raise ConfigError(f"these words are not those of {role} {name}: {error}") from None
    exact = encode(roster)
    now_ms = time.time_ns() // 1_000_000
    try:
        wallets = taken(read, WalletBook(), now_ms, lambda _: (device.next_receive, device.next_change))
        wallets += birthdays(device.backups, [wallet for _, wallet in read], now_ms)
    except BackupError as error:
        raise ConfigError(str(error)) from None
    compare_roster(call, exact, yes=yes)
    passphrase = call.passphrase.read("New passphrase", confirm=True)
    make_datadir(
        place, config, seed, part, passphrase, cost, records=[note(RosterRecord(now_ms, exact)), *wallets]
    )
    seed.wipe()
    for path, (_, wallet) in zip(device.backups, read, strict=True):
        give_client(swaps_of_file(call, path), wallet, place)
    names = [wallet.charter.name for _, wallet in read]
    call.output.talk(f"{role} {name}: the same keys. " + _advice(role, names))
    facts = {"role": role, "name": name, "network": place.network, "datadir": str(place.path)}
    call.output.give({**facts, "public_part": str(public_file(place)), "wallets": names}, str(place.path))


def _advice(role: str, names: list[str]) -> str:
    if role == "person":
        return "Coordinators show it the wallets and what is open."
    if names:
        return f"It has {', '.join(names)}; `assent wallet take` gets the others of the cluster."
    return "It has no wallet yet: `assent wallet take` gets those of the cluster."


def _roster(call: Call, device: Device, read: list[tuple[Backup, Wallet]]) -> Roster:
    """The roster from its file, or out of a backup, which holds it too."""
    if device.roster_file is None and not read:
        raise UsageError("--roster: the roster's file, which every party has; or the --backup of a wallet")
    rosters = [backup.read_roster() for backup, _ in read]
    if device.roster_file is not None:
        rosters.append(read_roster(device.roster_file))
    if any(encode(one) != encode(rosters[0]) for one in rosters):
        raise ConfigError("these files are from different rosters")
    if call.network not in {None, rosters[0].network}:
        raise UsageError(f"--network {call.network}: the roster is for {rosters[0].network}")
    return rosters[0]


def _entry(roster: Roster, role: str, name: str) -> ClientEntry | PersonEntry:
    entries: tuple[ClientEntry | PersonEntry, ...] = roster.clients if role == "client" else roster.people
    entry = next((one for one in entries if one.name == name), None)
    if entry is None:
        known = ", ".join(one.name for one in entries) or "none"
        raise UsageError(f"--name: no {role} {name} in the roster ({known})")
    return entry
