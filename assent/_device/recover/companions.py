"""The other parties of the device that began a wallet: its one sheet brings the coordinator and the client back too."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable

from assent._device.datadir import make_datadir, make_part
from assent._device.recover.coordinator import first_records
from assent.cli.call import Call
from cluster.devices.taking import Read, taken
from cluster.devices.wallet_book import WalletBook
from cluster.errors import StateError
from cluster.keys.sealed import KdfCost
from cluster.keys.seed import Seed
from cluster.messages.codec import encode
from cluster.process.config import BESIDE, Config
from cluster.process.party import own_identity_beside, seal_seed
from cluster.records.journal import RosterRecord, note
from cluster.records.log import Record
from cluster.roster.public_part import own_entry
from cluster.roster.roster import ClientEntry, CoordinatorEntry, Roster
from cluster.storage.datadir import DataDir
from cluster.storage.files import write_private
from cluster.wallets.wallet import Wallet

__all__ = ["recover_beside"]


def recover_beside(
    call: Call,
    node: DataDir,
    seed: Seed,
    roster: Roster,
    passphrase: bytes,
    cost: KdfCost,
    wallets: Iterable[Read] = (),
    used: Callable[[Wallet], tuple[int, int]] = lambda wallet: (0, 0),
) -> list[str]:
    """Make those of them that the roster has with keys of these words, below the node's directory; their roles.

    One that is there already, as after an interruption, only gets this passphrase.
    """
    made = []
    for role in BESIDE:
        own, place = seed.beside(role), node.beside(role)
        identity = own.keys(roster.network).identity().public
        entry = roster.coordinator(identity) or roster.client(identity)
        if entry is None:
            continue
        made.append(role)
        if place.seed_file.exists():
            _take_over(place, own, identity, passphrase, cost)
            continue
        config = Config(role, entry.name, roster.network)
        listens = entry.endpoint if isinstance(entry, CoordinatorEntry) else ""
        part = make_part(config, own, listens, (), entry.person if isinstance(entry, ClientEntry) else "")
        own_entry(roster, part)
        records = first_records(encode(roster)) if role == "coordinator" else _clients(roster, wallets, used)
        make_datadir(place, config, own, part, passphrase, cost, records=records)
        own.wipe()
        call.output.talk(f"{role} {entry.name} is back too, below the node's directory")
    return made


def _take_over(datadir: DataDir, seed: Seed, identity: bytes, passphrase: bytes, cost: KdfCost) -> None:
    if own_identity_beside(datadir.database) != identity:
        raise StateError(f"{datadir.path}: another party lives here: recover into a new --datadir")
    write_private(datadir.seed_file, seal_seed(seed, passphrase, cost))


def _clients(
    roster: Roster, wallets: Iterable[Read], used: Callable[[Wallet], tuple[int, int]]
) -> list[Record]:
    """What a client starts from: the roster, and the wallets of these backups."""
    now_ms = time.time_ns() // 1_000_000
    return [note(RosterRecord(now_ms, encode(roster))), *taken(wallets, WalletBook(), now_ms, used)]
