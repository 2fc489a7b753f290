"""One device: its data directories, what is written there once all owners agreed, and its processes.

The first device is three parties in three ordinary data directories: a node, and below it a coordinator and a client.
Their seeds come from the node's by a one-way function, so that one sheet of words brings all three back, and the
process that strangers reach never has the node's.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

from assent._device.anchors import anchored, new_anchor
from assent._device.datadir import make_datadir, make_part
from assent._device.profile_files import first_policy
from cluster.errors import StateError
from cluster.joining.participant import Me
from cluster.joining.plan import Read
from cluster.judge.profiles import Texts
from cluster.keys.sealed import KdfCost
from cluster.keys.seed import Seed
from cluster.process.config import BESIDE, Config, read_config, write_config
from cluster.process.gateway_config import GatewayConfig
from cluster.process.party import Party, opened, public_file
from cluster.records.journal import RosterRecord, note
from cluster.roster.public_part import PublicPart, read_public_part, write_public_part
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_file, write_private, write_public

__all__ = ["Device", "clear_half_made", "name_beside"]


def name_beside(name: str, role: str) -> str:
    """What the first device's other party is called in the roster."""
    return f"{name}-{role}"


def clear_half_made(datadir: DataDir) -> None:
    """Remove what an interruption left of a directory without a seed: its words were shown to nobody yet."""
    left = (
        datadir.config_file,
        public_file(datadir),
        anchor_path(datadir),
        *datadir.path.glob(f"{datadir.database.name}*"),
    )
    for file in left:
        file.unlink(missing_ok=True)


def anchor_path(datadir: DataDir) -> Path:
    """Where a new device's anchor is: beside its records, so that it starts without its peers after a restart.

    On another disk it would protect from an old copy of this one too; `assent doctor` asks for that later.
    """
    return datadir.root / f"{datadir.network}.anchor"


def _check_same(party: Party, read: Read) -> None:
    """StateError where another roster stands already: it is final."""
    if party.roster_exact != read.plan.roster:
        raise StateError(
            f"{party.datadir.path}: another roster was accepted here already: make this device anew, in a new --datadir"
        )


@dataclass(slots=True)
class Device:
    """A device whose owner is at the terminal; `seed` is the node's, and lives as long as this command."""

    datadir: DataDir
    role: str
    name: str
    seed: Seed = field(repr=False)
    passphrase: bytes = field(repr=False)
    cost: KdfCost

    def datadir_of(self, role: str) -> DataDir:
        """Where a party lives: the node (or person) where it always did, the others below it."""
        return self.datadir.beside(role) if role in BESIDE else self.datadir

    def seed_of(self, role: str) -> Seed:
        """The seed of a party: the node's own, or one that tells nothing of it."""
        return self.seed.beside(role) if role in BESIDE else self.seed

    def make(self, role: str = "", *, listen: str = "", bind: str = "", roles: tuple[str, ...] = ()) -> None:
        """An ordinary data directory, as `assent init` makes it."""
        role = role or self.role
        place, seed = self.datadir_of(role), self.seed_of(role)
        name = name_beside(self.name, role) if role in BESIDE else self.name
        config = Config(role, name, place.network, bind=bind)
        if role == "node":
            config = replace(config, anchor=new_anchor(str(anchor_path(place)), role, place))
        part = make_part(config, seed, listen, roles)
        with anchored(config, seed):
            make_datadir(place, config, seed, part, self.passphrase, self.cost)

    def rename(self, name: str) -> None:
        """Give another name to a device that is in no plan yet; its keys, and so its sheet, stay."""
        self.name = name
        self.settle(lambda config: replace(config, name=name))
        roles = () if self.role == "node" else self.part().roles
        part = make_part(read_config(self.datadir), self.seed, "", roles)
        write_public(public_file(self.datadir), write_public_part(part, self.me.identity), replace=True)

    def part(self, role: str = "") -> PublicPart:
        """A party's public part."""
        return read_public_part(self._file(role or self.role))

    def check_own(self, role: str) -> None:
        """StateError unless the party that lives there has the keys that this device gives it."""
        own = self.seed_of(role).keys(self.datadir.network).identity().public
        if self.part(role).identity != own:
            raise StateError(
                f"{self.datadir_of(role).path}: another party lives here, and nothing was changed"
            )

    @property
    def me(self) -> Me:
        """Who sits at the table."""
        return Me(self.part(), self._file(self.role), self.seed.keys(self.datadir.network).identity())

    def _file(self, role: str) -> bytes:
        return read_file(public_file(self.datadir_of(role)))

    def settle(self, change: Callable[[Config], Config], *roles: str) -> None:
        """Change the config.yaml of the node (or person), and of other parties here."""
        for place in (self.datadir, *map(self.datadir_of, roles)):
            write_private(place.config_file, write_config(change(read_config(place))))

    def moved(self, endpoint: str, read: Read, *roles: str) -> None:
        """Remember where the coordinator is really reached, if not where the roster says, also for other parties."""
        entry = read.roster.coordinators[0]
        if entry.endpoint != endpoint:
            self.settle(lambda config: replace(config, coordinators={entry.name: endpoint}), *roles)

    def let_phones_in(self, gateway: GatewayConfig) -> None:
        """Write down where phones reach the coordinator, now at the table and later."""
        place = self.datadir_of("coordinator")
        config = replace(read_config(place), door=gateway)
        write_private(place.config_file, write_config(config))

    def accept(self, read: Read) -> None:
        """Write down what the words covered, in each party's directory: the roster, and a node's policy with it.

        The node's own comes last: where it stands, all do.
        """
        roles = [role for role in BESIDE if self.datadir_of(role).config_file.exists()]
        for role in (*roles, self.role):
            with opened(self.datadir_of(role), role) as party:
                if party.roster is not None:
                    _check_same(party, read)
                    continue
                records = [note(RosterRecord(time.time_ns() // 1_000_000, read.plan.roster))]
                if role == "node":
                    policy = Texts(read.plan.policies[read.place])
                    records.append(note(first_policy(policy, self.datadir.network)))
                party.append(records)
