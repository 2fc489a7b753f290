"""Simulated clusters whose keys come from seed phrases, and the recovery of their parties by the product's code."""

from types import SimpleNamespace

from msgspec.structs import replace
from worlds.members import MemberWorld
from worlds.nodes import OPEN, NodeWorld
from worlds.spends import STRANGER, payment
from worlds.world import Seat

from assent._device.directory.datadir import kdf_cost
from assent._device.recover.client import recover_client
from assent._device.recover.common import RecoveryOptions
from assent._device.recover.coordinator import recover_coordinator
from assent._device.recover.from_backups import recover_from_backups
from assent._device.recover.from_store import recover_from_store
from cluster.admin.status.node_facts import backup_file_of
from cluster.features.pairing.protocol.party import part_of
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.statements import Member, NewNode
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import Anchored
from cluster.protocol.records.table import note
from cluster.protocol.roster.public_part import entry_of
from cluster.protocol.roster.roster import wallet_keys
from cluster.protocol.wallets.charter import CharterMember
from cluster.signer.node.vault import Vault
from curve import tagged_hash


def seed_of(seat):
    """Return a seat's seed. The first coordinator and client are node0's companions."""
    if seat in {"coord", "client"}:
        return seed_of("node0").beside("client" if seat == "client" else "coordinator")
    return Seed(tagged_hash("test/seed", seat.encode()))


def entry(seat, role, **fields):
    return entry_of(part_of(seed_of(seat), role, seat, "regtest", **fields))


class SeededWorld(MemberWorld):
    """A world whose keys come from seeds, so that its parties can be recovered."""

    vouched = False
    listen = "tcp://127.0.0.1:5555"

    def _secrets(self, name, index):
        return seed_of(name).keys("regtest").secrets(index)

    def _roster(self):
        for name, seat in self.seats.items():
            seat.identity = seed_of(name).keys("regtest").identity()
        return replace(
            super()._roster(),
            nodes=tuple(entry(name, "node", roles=(name,)) for name in self.node_names),
            coordinators=(entry("coord", "coordinator", listen=self.listen),),
            clients=(entry("client", "client"),),
            people=tuple(entry(name, "person", roles=roles) for name, roles in self.people.items()),
        )

    def restart(self, name):
        if not self.seats[name].disk:
            self.seats[name].disk.append(note(RosterRecord(0, encode(self.roster))))
        super().restart(name)

    def newcomer(self, seat, kind, *, name="", replaces="", **fields):
        keys = seed_of(seat).keys("regtest")
        self.seats[seat] = Seat(seat, keys.identity())
        self._by_key[self.key(seat)] = seat
        predecessor = self.key(replaces) if replaces else None
        return Member(
            kind, name or seat, self.key(seat), keys.transport().public, replaces=predecessor, **fields
        )

    def change(self, edits):
        self.vote(self.propose_members("node1", edits), "node2")
        self.settle(6_000)

    def backup(self, seat="node1", wallet="vault"):
        node = self.node(seat)
        [plan] = (plan for plan in node.keygen.plans.values() if plan.charter.name == wallet)
        return backup_file_of(node, self.watch.judges[seat].inner, encode(self.roster), plan).file.encode()

    def pays(self):
        self.paid = self.request(self.wallet, payment(self.wallet, script=STRANGER))
        return self.run(lambda: self.paid.final is not None, ms=3_000)


class SeededNodeWorld(SeededWorld, NodeWorld):
    """A seeded world with the wallet `vault`, whose nodes can change."""

    def __init__(self, t=2, n=3, policy=OPEN, **options):
        super().__init__(policy, t, n, **options)
        self.wallet = self.make_wallet()
        self.settle(6_000)

    def take_disk(self, seat, datadir):
        """Start a seat from the records that a recovery wrote."""
        with opened(datadir) as party:
            self.seats[seat].disk = list(party.records)
        self.seats[seat].anchor = Anchored()
        self.restart(seat)

    def new_vault(self, name):
        keys = seed_of(name).keys("regtest")
        return Vault(keys.secrets, keys.sealing_key())

    def charter(self, index=0, name="vault"):
        nodes = self.coordinator.roster.nodes
        members = tuple(CharterMember(node.identity, *wallet_keys(node, index)) for node in nodes)
        return replace(super().charter(index, name), members=members)

    def new_node(self, seat, *, replaces="", source="coord"):
        self.seats[seat] = Seat(seat, seed_of(seat).keys("regtest").identity())
        self.seats[seat].disk.append(note(RosterRecord(0, encode(self.roster))))
        self._by_key[self.key(seat)] = seat
        old = self.roster_store_on_disk(source).history.nodes[self.key(replaces)] if replaces else None
        part = part_of(
            seed_of(seat), "node", old.name if old else seat, "regtest", roles=(old.role if old else seat,)
        )
        return NewNode(entry_of(part), bytes(32), old and old.identity)


def recovered(root, role, name, *files, seat="", epoch=0, progress=lambda event: None, with_policy=False):
    options = RecoveryOptions(root=root / "new", network=None, name=name, cost=kdf_cost(19), epoch=epoch)
    prompts = SimpleNamespace(
        seed=lambda: Seed.from_words(" ".join(seed_of(seat or name).words())),
        confirm_roster=lambda words: True,
        restores_policy=lambda: with_policy,
        new_passphrase=lambda: b"horse",
    )
    if role == "store":
        return recover_from_store(options, files[0], ["regtest"], None, prompts, progress)
    if role == "node":
        return recover_from_backups(options, files, "", prompts, progress)
    if role == "coordinator":
        return recover_coordinator(options, files[0], "", prompts, progress)
    return recover_client(options, role, None, files, prompts, progress)


def datadir_in(root):
    return DataDir(root / "new", "regtest")
