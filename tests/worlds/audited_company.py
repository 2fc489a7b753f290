"""A year of the ready company in one process, and audits of nothing but its databases."""

from __future__ import annotations

from itertools import count
from pathlib import Path

from worlds.audited_worlds import log_of
from worlds.members import DAY_MS
from worlds.seeded import SeededNodeWorld, datadir_in, recovered
from worlds.spends import STRANGER
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, PEOPLE, Proposing, SupplierWorld
from worlds.watch import Watch

from cluster.features.audit import ChainFile, Report, Run, audit
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.nodes import Exit
from cluster.protocol.records.log import Anchored, Record
from cluster.signer.node.owner_commands import QuarantineEnded
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt

SUPPLIER = address_to_script(ACME, Network.REGTEST)
BTC = 100_000_000


class Unwatched(Watch):
    """Lets machines misbehave or lose records, which is for the audit to find."""

    def look(self, *step) -> None:
        pass


class AuditedCompany(Proposing, SeededNodeWorld):
    """A 3-of-5 under configs/company.yaml. `old` has the disks that were replaced, by a file name."""

    add = SupplierWorld.add

    def __init__(self, folder: Path) -> None:
        super().__init__(3, 5, COMPANY, people=PEOPLE)
        self.folder, self._numbers = folder, count()
        self.old: dict[str, tuple[str, list[Record]]] = {}

    def new_watch(self) -> Watch:
        return Unwatched()

    @property
    def running(self) -> list[str]:
        return [name for name in self.node_names if self.seats[name].machine]

    # What happens.

    def pay(self, *signers: str, to: bytes = STRANGER, sats: int = 40_000, by=("ann", "cara")) -> bool:
        """Ask for a payment that the treasurers `by` approve, while only `signers` or else all nodes are reached."""
        away = set(self.node_names) - set(signers or self.node_names)
        self.hook = lambda sent: [] if away & {sent.sender, sent.addressee} else [sent]
        wallet = self.client.book.by_id[self.wallet.wallet_id]
        coin = Coin(OutPoint(self.entropy(), 0), sats + 500, WalletPath(0, 0))
        psbt = build_psbt(wallet.public, coins=[coin], payments=[Payment(to, sats)], fee_sats=500)
        view = self.request(wallet, psbt)
        self.settle(300)
        for name in by:
            self.perform(
                name, self.person(name).use_coordinator(self.client.coordinator, self.now, self.entropy())
            )
            self.says(name, view.subject.request_id, True)
        is_signed = self.run(lambda: view.final is not None, ms=20_000)
        self.settle(300)
        self.hook = lambda sent: [sent]
        return is_signed

    def put_aside(self, seat: str) -> None:
        self.stop(seat)
        self.old[f"old-{seat}"] = seat, list(self.seats[seat].disk)

    def recover_from_seed(self, seat: str) -> None:
        """Replace a node's disk with what `assent recover` makes of its seed phrase and a peer's backup."""
        policy, root = self.text(seat), self.folder / str(next(self._numbers))
        root.mkdir(mode=0o700)
        (root / "backup.json").write_bytes(self.backup("node1"))
        self.put_aside(seat)
        recovered(root, "node", seat, root / "backup.json")
        self.take_disk(seat, datadir_in(root))
        self.settle(11_000)  # a policy replaces only the holds that have come back
        self.propose_policy(seat, policy)
        self.settle(11_000)

    def restore_disk(self, seat: str, height: int) -> None:
        """Start a node from its first `height` records, and end the quarantine into which its peers put it."""
        self.put_aside(seat)
        self.seats[seat].disk = self.seats[seat].disk[:height]
        self.restart(seat)
        assert self.run(lambda: self.node(seat).heads.quarantine is not None, ms=11_000)
        self.answer(seat, QuarantineEnded())
        self.settle(11_000)

    def claim_recovery(self, seat: str) -> None:
        """Make a node record a recovery although it has lost nothing."""
        self.restart(seat)
        self.answer(seat, QuarantineEnded())
        self.settle(6_000)

    def live(self) -> None:
        """Pay between a new supplier, a changed limit, new members, a restored node and a takeover."""
        assert self.pay("node0", "node3", "node4")
        self.add()
        self.reply(self.propose_amounts({"usual": "1btc"}), "ann", "cara")
        self.wait(COOLDOWN_MS)
        assert self.pay("node0", "node1", "node4", to=SUPPLIER, sats=BTC, by=())
        self.replace_members()
        assert self.pay("node0", "node3", "new4", by=("ann", "dora"))
        self.recover_from_seed("node3")
        self.old["first-node3"] = self.old.pop("old-node3")
        self.stop("coord")
        self.put_aside("client")  # a standby goes on from its copy of the log
        for name in ("client", "ann", "cara"):
            self.restart(name)
        self.wait(8 * DAY_MS)
        assert self.pay("node1", "node3", "new4")

    def replace_members(self) -> None:
        policy = self.text("node4")
        self.stop("node4")
        edits = self.node_edits("node0", self.new_node("new4", replaces="node4"), node4=Exit.LOST)
        self.change_nodes(edits, policy, "node0", "node1", "node2", "ann", "cara", wait_ms=3 * DAY_MS)
        dora = self.newcomer("dora", "person", replaces="ben", roles=PEOPLE["ben"])
        relay = self.newcomer("relay", "coordinator", endpoint="tcp://127.0.0.1:5556")
        self.vote(self.propose_members("node0", self.edits(dora, relay)), "node1", "node2", "ann", "cara")
        self.wait(3 * DAY_MS)
        self.admit("relay", relay)
        self.admit("dora", dora)
        for name in ("client", "ann", "cara", "dora"):
            self.look_up(name)

    # Going back, so that one history serves many tests.

    def remember(self) -> None:
        self._then = {name: list(seat.disk) for name, seat in self.seats.items()}, dict(self.old), self.now
        self._were_running = [name for name, seat in self.seats.items() if seat.machine]

    def rewind(self) -> None:
        disks, old, self.now = self._then
        self.old = dict(old)
        self._wire.clear()
        for name, disk in disks.items():
            self.stop(name)
            self.seats[name].disk, self.seats[name].anchor = list(disk), Anchored()
        for name in self._were_running:
            self.restart(name)
        self.settle(6_000)

    # Audits.

    def logs(self, *left_out: str) -> list[ChainFile]:
        """Return the databases of all nodes and coordinators, and of the client, and the old ones."""
        seats = (*self.node_names, *self.coordinator_names, "client")
        disks = {seat: (seat, self.seats[seat].disk) for seat in seats} | self.old
        return [
            log_of(file, self.key(seat), disk) for file, (seat, disk) in disks.items() if file not in left_out
        ]

    def audited(self, *left_out: str) -> Report:
        return audit_of_logs(self.logs(*left_out))


def audit_of_logs(logs: list[ChainFile]) -> Report:
    return audit(Run.of(logs, [], profile_of_texts), databases_only=True)
