"""A seeded cluster after a change of nodes, with a backup from before, during and after it."""

from worlds.members import DAY_MS
from worlds.nodes import OPEN
from worlds.rescuing import RescueWorld
from worlds.seeded import SeededNodeWorld, datadir_in, recovered
from worlds.spends import RESCUE

from cluster.protocol.members.nodes import Exit

POLICY = OPEN + f'rescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n'


class ResharedWorld(RescueWorld, SeededNodeWorld):
    """A 2-of-3 whose node1 was lost, and which became a 3-of-4 with its successor `new1` and `office`."""

    def __init__(self, folder, **options):
        super().__init__(policy=POLICY, **options)
        self.folder, self.files = folder, {}
        self.keep("first")
        self.stop("node1")
        joining = self.new_node("new1", replaces="node1"), self.new_node("office")
        edits = self.node_edits("node0", *joining, t=3, node1=Exit.LOST)
        self.vote(self.propose_members("node0", edits), "node2")
        self.wait(15 * DAY_MS)
        self.keep("linked")
        for seat in ("new1", "office"):
            self.admit_node(seat, POLICY)
        self.settle(12_000)
        self.keep("final")

    def keep(self, step, seat="node0"):
        self.files[step] = self.folder / f"{step}.json"
        self.files[step].write_bytes(self.backup(seat))

    def recover(self, seat, step, *, name="", role="node", **options):
        """Replace a seat's disk with what `assent recover` makes of its seed phrase and a backup."""
        root = self.folder / f"{seat}-{self.seats[seat].boots}"
        root.mkdir(mode=0o700)
        recovered(root, role, name or seat, self.files[step], seat=seat, **options)
        self.take_disk(seat, datadir_in(root))
        if role == "node":
            self.adopt(seat, POLICY)

    def burn(self):
        for seat in self.seats:
            self.stop(seat)

    def complaints(self):
        machines = (seat.machine for seat in self.seats.values())
        return [m.complaints.counts for m in machines if hasattr(m, "complaints") and m.complaints.counts]
