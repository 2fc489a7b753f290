"""A node that takes a new seed phrase (`member replace --new-words`), from the new seed to the old one's deletion.

Until the link counts, the successor waits in `successor/` and does not run. Then the two directories change places,
and the old node runs in `retired/` for as long as a wallet needs it. The client and coordinator change their keys.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path

from assent._client.backups.copies import has_shares_outside
from assent._client.members.roster_stores import RESTARTING, known_roster_store
from assent._device.directory.anchors import anchor_beside, anchored
from assent._device.directory.datadir import clear_half_made, kdf_cost, make_datadir, make_part
from assent._device.directory.locating import RETIRED, SUCCESSOR, finish_exchange
from assent._device.notifications.presence import copy_notifier_files
from assent._device.renewal.companions import due_companions, renew_companions, share_roster_store
from assent._device.renewal.grants import MovedGrants, moved_grants
from cluster.errors import ClusterError, Refused, StateError, UsageError, Waiting
from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress
from cluster.features.pairing.protocol.admission.messages import Seat, SeatKeys, seat_keys
from cluster.io.presence import exists
from cluster.io.storage.archive import Archive
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import fsync_directory, write_private
from cluster.main.loading_node import node_of, policy_judge
from cluster.process.device_connection import now
from cluster.process.party import UNSERVED_LOCK_TIMEOUT_S, Party, opened, own_identity_beside, unseal_seed
from cluster.process.settings.config import read_config, write_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.copies import roster_records
from cluster.protocol.members.device_members import beside
from cluster.protocol.members.effective import chain_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.log import Record
from cluster.protocol.records.members import NodeJoined, ProposalAnswered
from cluster.protocol.records.table import note

__all__ = [
    "Retirement",
    "check_forgettable",
    "check_renewable",
    "delete_retired",
    "is_due",
    "make_successor",
    "reconnection_steps",
    "retirement",
    "take_over",
]

_KEPT = frozenset(
    {"policy", "policy-lists", "suspended", "resumed", "frozen", "thawed", "hold-restored", "hold-settled"}
)
"""The kinds of record that the successor takes over, so that it allows nothing which the old node would refuse."""


@dataclass(frozen=True, slots=True)
class Retirement:
    """The wallets that still need a node's old seed phrase: those being dealt, and those that no change deals."""

    unfinished: tuple[str, ...]
    undealt: tuple[str, ...]
    old_keys: tuple[str, ...] = ()
    """The members on this device that keep keys from the old seed phrase."""
    uncopied: tuple[str, ...] = ()
    """The wallets of which this device has verified no copy of the new backup on another disk."""

    @property
    def is_over(self) -> bool:
        """True if nothing needs the old node any more."""
        return not self.unfinished and not self.undealt

    def describe(self) -> str:
        """Return whether the old seed phrase may be destroyed, and how."""
        if self.unfinished:
            return (
                f"KEEP the old seed phrase: the new shares of wallet {', '.join(self.unfinished)} are not final; "
                "until they are, `assent run` also runs the old node"
            )
        if self.undealt:
            return (
                f"KEEP the old seed phrase: wallet {', '.join(self.undealt)} still uses it; move its coins with "
                f"`assent wallet move`, then run `assent member forget-old-words --moved {self.undealt[0]}`"
            )
        if self.uncopied:
            return f"{self.copy_request()}\nthen run `assent member forget-old-words`"
        if self.old_keys:
            return (
                f"the new seed phrase is final, but {' and '.join(self.old_keys)} still have keys from the old one; "
                "run `assent member forget-old-words`, and then `assent member replace NAME --new-words` once more"
            )
        return "the new seed phrase is final, and the old one is no longer needed; run `assent member forget-old-words`"

    def copy_request(self) -> str:
        """Return the commands that copy and check the new backups in `uncopied`."""
        commands = (
            f"\n  assent backup show --wallet {name} --out /media/usb/{name}.json"
            f"\n  assent backup check /media/usb/{name}.json"
            for name in self.uncopied
        )
        return (
            f"KEEP the old seed phrase: no copy of the new backup of wallet {', '.join(self.uncopied)} has been "
            "checked here, and the new seed phrase recovers nothing with an old backup. Copy it to another disk, "
            f"and check it:{''.join(commands)}"
        )


def check_renewable(datadir: DataDir) -> None:
    """Raise StateError if an earlier change to a new seed phrase is not over."""
    if exists(datadir.beside(RETIRED).path):
        raise StateError(
            "this device still has the node of its previous seed phrase; run `assent member forget-old-words` first",
            code="old-words-kept",
        )


def make_successor(
    datadir: DataDir,
    seats: Sequence[Seat],
    passphrase: bytes,
    record: Callable[[str, Sequence[str]], None],
    kdf_memory_mib: int | None,
) -> tuple[SeatKeys, ...]:
    """Create the successor's seed and data directory, and return its keys for the seats.

    `record` has the owner write down the seed phrase. That of an earlier attempt is used again, since a withdrawn
    change can still count.
    """
    place, old, cost = datadir.beside(SUCCESSOR), read_config(datadir), kdf_cost(kdf_memory_mib)
    is_made = exists(place.seed_file)
    seed = unseal_seed(place, passphrase) if is_made else Seed(os.urandom(32))
    node = make_part(old, seed, "", seats[0].roles)
    if not is_made:
        record(old.name, seed.words())
        clear_half_made(place)
        config = replace(old, anchor=_next_anchor(datadir, old.anchor), state_store=None)
        with anchored(config, seed):
            make_datadir(place, config, seed, node, passphrase, cost)
    companions = [
        make_part(replace(old, role=s.kind, name=s.name), seed.beside(s.kind), s.endpoint, ())
        for s in seats[1:]
    ]
    seed.wipe()
    return tuple(map(seat_keys, (node, *companions)))


def _next_anchor(datadir: DataDir, old: str) -> str:
    if not old:
        return anchor_beside(datadir)
    paths = (Path(old).with_name(f"{read_config(datadir).name}-{number}.anchor") for number in count(2))
    return str(next(path for path in paths if not os.path.lexists(path)))


def is_due(datadir: DataDir) -> bool:
    """Return True if the successor has become a member, and the device has not changed over to it completely."""
    place, coordinator = datadir.beside(SUCCESSOR), datadir.beside("coordinator")
    if not exists(place.seed_file):
        return bool(_old_key(datadir)) and any(due_companions(datadir, known_roster_store(datadir)))
    # A coordinator that the link removes may be the only one on this device to have it.
    parties, key = (datadir, *_if_made(coordinator)), own_identity_beside(place.database)
    return any(key in known_roster_store(party).history.current.nodes.present for party in parties)


def _if_made(place: DataDir) -> tuple[DataDir, ...]:
    return (place,) if exists(place.seed_file) and not exists(place.pending_file) else ()


def take_over(datadir: DataDir, passphrase: bytes) -> None:
    """Change a stopped device over to its new seed phrase. After a crash, call `finish_exchange` and this again."""
    if exists(datadir.beside(SUCCESSOR).seed_file):
        _exchange(datadir, passphrase)
    renew_companions(datadir, passphrase)


def _exchange(datadir: DataDir, passphrase: bytes) -> None:
    """Give the successor its first records and the old node's place."""
    place, retired = datadir.beside(SUCCESSOR), datadir.beside(RETIRED)
    with opened(datadir, "node") as old, opened(place, "node") as new:
        for coordinator in _if_made(datadir.beside("coordinator")):
            share_roster_store(known_roster_store(coordinator), old)
        old.load_roster()
        grants = _grants_to_move(old, new, passphrase)
        if new.roster is None:
            new.append([*_first_records(old), *grants.given])
        old.append(grants.revoked)
        # A state store's id holds one node's log. The default id follows from the seed.
        store = old.config.state_store and replace(old.config.state_store, store_id="")
        config = replace(old.config, anchor=new.config.anchor, state_store=store)
        write_private(place.config_file, write_config(config))
        copy_notifier_files(datadir, place)
        retired.root.mkdir(mode=0o700, exist_ok=True)
        datadir.path.rename(retired.path)
        fsync_directory(retired.root)
        finish_exchange(datadir)


def _first_records(old: Party) -> list[Record]:
    """Return the roster, the owner's approval of the successor, and what the old node passes on."""
    at_ms, history = now().wall_ms, old.need_roster_store().history
    change_id = history.current.nodes.departed[old.part.identity].proposal_id
    joined = ProposalAnswered(at_ms, change_id, yes=True, is_after_delay=False), NodeJoined(at_ms)
    kept = (record for record in old.standing if record.kind in _KEPT)
    return [*roster_records(history, at_ms), *map(note, joined), *kept]


def _grants_to_move(old: Party, new: Party, passphrase: bytes) -> MovedGrants:
    old_seed, new_seed = unseal_seed(old.datadir, passphrase), unseal_seed(new.datadir, passphrase)
    successor, targets = new.keys(new_seed).identity(), old.need_roster_store().history.current.targets
    dealt = {target.origin.wallet_id for target in targets.values() if successor.public in target.holders}
    with closing(Archive(old.store)) as archive:
        judge = policy_judge(old.need_roster(), old.part.identity, archive)
        node = node_of(old, old.keys(old_seed), judge, (), None, archive)
        moved = moved_grants(node, judge, dealt, successor, now(), old.standing)
    old_seed.wipe()
    new_seed.wipe()
    return moved


def retirement(datadir: DataDir) -> Retirement | None:
    """Return what still needs the old node of this device, or None if there is no such node."""
    retired = datadir.beside(RETIRED)
    if not exists(retired.seed_file):
        return None
    old, new = known_roster_store(retired), known_roster_store(datadir)
    uncopied = (
        chain.origin.name
        for chain in new.history.shares.values()
        if new.me in chain.current.target.holders
        and not has_shares_outside(datadir, chain.origin.wallet_id.hex(), chain.current.holders)
    )
    return replace(retirement_of(old, new), uncopied=tuple(uncopied))


def retirement_of(old: RosterStore, new: RosterStore) -> Retirement:
    """Return the old node's wallets that need it, by what its successor knows. It is not told of the end itself."""
    unfinished, undealt, history = [], [], new.history
    for first in old.charters.values():
        chain = chain_of(history, first)
        target = None if chain is None else history.current.targets.get(chain.origin.key_id)
        if chain is None or target is None or old.me in target.holders:
            undealt.append(first.name)
        elif old.me in chain.final.target.holders:
            unfinished.append(first.name)
    old_keys = (member.name for member in beside(new, old.me) if member.identity in history.current.members)
    return Retirement(tuple(unfinished), tuple(undealt), tuple(old_keys))


def reconnection_steps(datadir: DataDir) -> Iterator[str]:
    """Yield how other devices reach this one's coordinator, if that took new keys together with the node."""
    roster_store, place = known_roster_store(datadir), datadir.beside("coordinator")
    own = roster_store.history.current.members.get(own_identity_beside(place.database))
    if (
        own is None
        or own not in beside(roster_store, roster_store.me)
        or own in beside(roster_store, _old_key(datadir))
    ):
        return
    yield (
        "this device's coordinator has new keys; a computer that cannot reach it runs "
        f"`assent member connect {CoordinatorAddress(own.endpoint, own.transport)}`"
    )
    if read_config(place).door is not None:
        yield "each phone must scan the code that `assent phone link` shows here"


def _old_key(datadir: DataDir) -> bytes:
    return own_identity_beside(datadir.beside(RETIRED).database)


def check_forgettable(datadir: DataDir, moved: Collection[str]) -> None:
    """Raise an error unless only the `moved` wallets could still need the old node, and each new backup has a copy."""
    try:
        _forgettable(datadir, moved)
    except ClusterError as error:
        if error.code not in RESTARTING:
            raise
        raise Waiting(
            "KEEP the old seed phrase: a node on this device is starting or changing over, and cannot say yet whether "
            "the new shares are final; leave it running, and see `assent member list` in a minute",
            code="old-words-needed",
        ) from None


def _forgettable(datadir: DataDir, moved: Collection[str]) -> None:
    if is_due(datadir):
        raise Waiting(
            "KEEP the old seed phrase: this device has not changed over to the new one yet; restart it with "
            "`assent stop` and `assent run`",
            code="old-words-needed",
        )
    state = retirement(datadir)
    if state is None and exists(datadir.beside(RETIRED).path):
        return  # an earlier deletion was interrupted
    if state is None and exists(datadir.beside(SUCCESSOR).seed_file):
        raise Waiting(
            "KEEP the old seed phrase: the change to the new one does not count yet; see `assent member list`",
            code="old-words-needed",
        )
    if state is None:
        raise UsageError("this device has no node of an earlier seed phrase", code="no-old-words")
    left = replace(state, undealt=tuple(name for name in state.undealt if name not in moved))
    if not left.is_over or left.uncopied:
        raise (Waiting if left.unfinished else Refused)(left.describe(), code="old-words-needed")


def delete_retired(datadir: DataDir) -> None:
    """Delete the stopped old node's data directory and anchor file. After a crash, call this again."""
    retired = datadir.beside(RETIRED)
    with retired.lock(UNSERVED_LOCK_TIMEOUT_S):
        if exists(retired.seed_file) and (anchor := read_config(retired).anchor):
            Path(anchor).unlink(missing_ok=True)
        retired.seed_file.unlink(missing_ok=True)
        with suppress(FileNotFoundError):  # the lock's last holder has deleted it
            shutil.rmtree(retired.path)
    with suppress(OSError):  # it may hold another network's
        retired.root.rmdir()
