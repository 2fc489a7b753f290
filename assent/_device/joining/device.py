"""Create the data directories of a device that is being set up, and store the roster that its owner approved.

The device that runs `assent start` is a node, a coordinator and a client at once. Each has its own data
directory and seed. The coordinator's and the client's seeds are derived one-way from the node's seed, so one
seed phrase restores all three. The coordinator is exposed to the network, and never holds the node's seed.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from assent._device.directory.anchors import anchored, new_anchor
from assent._device.directory.datadir import anchor_path, make_datadir, make_part
from assent._device.policies.profile_files import first_policy
from cluster.errors import StateError
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.features.pairing.protocol.participant import OwnIdentity
from cluster.features.pairing.protocol.party import part_of
from cluster.features.pairing.protocol.plan import CheckedPlan, client_name
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_file, write_private, write_public
from cluster.process.party import Party, opened, public_file
from cluster.process.settings.config import COMPANION_ROLES, Config, read_config, write_config
from cluster.process.settings.gateway_config import GatewayConfig
from cluster.protocol.keys.sealed import KdfCost
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.table import note
from cluster.protocol.roster.public_part import PublicPart, read_public_part, write_public_part
from cluster.protocol.roster.roster import CoordinatorEntry
from cluster.signer.judge.profiles import Texts

__all__ = ["Device", "name_beside", "store_plan"]


def name_beside(name: str, role: str) -> str:
    """Return the roster name of the coordinator or client that shares a device with the node `name`."""
    return f"{name}-{role}"


def _check_same_roster(party: Party, read: CheckedPlan) -> None:
    """Raise StateError if the party has stored a different roster, which cannot be replaced."""
    if party.roster_exact != read.plan.roster:
        raise StateError(
            f"{party.datadir.path} already has other members; set up this device again in a new --datadir"
        )


def store_plan(party: Party, read: CheckedPlan) -> None:
    """Store an approved plan's roster, and a node's policy with it, unless the party has them."""
    if party.roster is not None:
        _check_same_roster(party, read)
        return
    records = [note(RosterRecord(time.time_ns() // 1_000_000, read.plan.roster))]
    if party.config.role == "node":
        records.append(note(first_policy(Texts(read.plan.policies[read.place]), party.datadir.network)))
    party.append(records)


@dataclass(slots=True)
class Device:
    """A device that `assent start` or `assent join` is setting up as a node or as an approver.

    It holds the passphrase and the decrypted seed, which stay in memory until the set-up ends.
    """

    datadir: DataDir
    role: str
    name: str
    seed: Seed = field(repr=False)
    passphrase: bytes = field(repr=False)
    cost: KdfCost

    def datadir_of(self, role: str) -> DataDir:
        """Return the data directory of this device's `role`. A coordinator's or client's is inside the node's."""
        return self.datadir.beside(role) if role in COMPANION_ROLES else self.datadir

    def seed_of(self, role: str) -> Seed:
        """Return the seed for `role`. A coordinator's or client's seed reveals nothing about the node's."""
        return self.seed.beside(role) if role in COMPANION_ROLES else self.seed

    def make(self, role: str = "", *, listen: str = "", bind: str = "", roles: tuple[str, ...] = ()) -> None:
        """Create the data directory for `role` (default: this device's main role), as `assent init` does.

        On mainnet it records the owner's acknowledgement, which `begin_setup` has asked for.
        """
        role = role or self.role
        datadir, seed = self.datadir_of(role), self.seed_of(role)
        name = name_beside(self.name, role) if role in COMPANION_ROLES else self.name
        config = Config(role, name, datadir.network, allow_mainnet=datadir.network == MAINNET, bind=bind)
        if role == "node":
            config = replace(config, anchor=new_anchor(str(anchor_path(datadir)), role, datadir))
        part = make_part(config, seed, listen, roles)
        with anchored(config, seed):
            make_datadir(datadir, config, seed, part, self.passphrase, self.cost)

    def rename(self, name: str) -> None:
        """Rename this device, which must happen before the pairing plan is fixed. Its keys and seed phrase are kept."""
        self.name = name
        self.settle(lambda config: replace(config, name=name))
        roles = () if self.role == "node" else self.part().roles
        part = make_part(read_config(self.datadir), self.seed, "", roles)
        write_public(public_file(self.datadir), write_public_part(part, self.me.identity), replace=True)

    def part(self, role: str = "") -> PublicPart:
        """Return the name and public keys of this device's `role` (default: its main role, node or approver)."""
        return read_public_part(self._file(role or self.role))

    def check_own(self, role: str) -> None:
        """Raise StateError unless the data directory for `role` has keys derived from this device's seed."""
        own = self.seed_of(role).keys(self.datadir.network).identity().public
        if self.part(role).identity != own:
            raise StateError(
                f"{self.datadir_of(role).path} was created from a different seed, so nothing was changed; "
                "choose another --datadir"
            )

    @property
    def me(self) -> OwnIdentity:
        """The identity with which this device takes part in a pairing."""
        return OwnIdentity(
            self.part(), self._file(self.role), self.seed.keys(self.datadir.network).identity()
        )

    @property
    def signer(self) -> Callable[[bytes], bytes]:
        """The function that signs the owner's commands to this device's node."""
        return self.seed.keys(self.datadir.network).identity().sign

    @property
    def client_file(self) -> bytes:
        """The public key file of the client that this computer adds when it joins. Its key derives from the node's."""
        seed, network = self.seed_of("client"), self.datadir.network
        part = part_of(seed, "client", client_name(self.name), network)
        return write_public_part(part, seed.keys(network).identity())

    def coordinator_file(self, endpoint: str) -> bytes:
        """Return the public key file of the coordinator that this computer offers to run at `endpoint`."""
        seed, network = self.seed_of("coordinator"), self.datadir.network
        part = part_of(seed, "coordinator", name_beside(self.name, "coordinator"), network, listen=endpoint)
        return write_public_part(part, seed.keys(network).identity())

    def _file(self, role: str) -> bytes:
        return read_file(public_file(self.datadir_of(role)))

    def settle(self, change: Callable[[Config], Config], *roles: str) -> None:
        """Apply the function `change` to this device's main config.yaml.

        `roles` names further data directories on this device to change in the same way, such as `client`.
        """
        for datadir in (self.datadir, *map(self.datadir_of, roles)):
            write_private(datadir.config_file, write_config(change(read_config(datadir))))

    def moved(self, endpoint: str, entry: CoordinatorEntry, *roles: str) -> None:
        """Make this device reach a coordinator at `endpoint` instead of at the address in the roster.

        The override is saved in the main config.yaml, and in that of each extra role in `roles`, such as
        `client`. Nothing is saved if the two addresses are equal.
        """
        if entry.endpoint != endpoint:
            moved = {entry.name: endpoint}
            self.settle(lambda config: replace(config, coordinators={**config.coordinators, **moved}), *roles)

    def let_phones_in(self, gateway: GatewayConfig) -> None:
        """Store the coordinator's gateway settings, which phones use during and after the pairing."""
        datadir = self.datadir_of("coordinator")
        config = replace(read_config(datadir), door=gateway)
        write_private(datadir.config_file, write_config(config))
        if gateway.app is not None:
            from cluster.features.phone.gateway.app_key import AppKey, store_pin

            store_pin(datadir, AppKey(self.seed_of("coordinator").keys(datadir.network).gateway_key()).pin)

    def accept(self, read: CheckedPlan) -> None:
        """Save the outcome of an approved pairing: the roster in each data directory here, and the node's
        policy.

        The node's directory is written last. So if the node has the roster, this step is known to be complete.
        """
        roles = [role for role in COMPANION_ROLES if exists(self.datadir_of(role).config_file)]
        for role in (*roles, self.role):
            with opened(self.datadir_of(role), role) as party:
                store_plan(party, read)
