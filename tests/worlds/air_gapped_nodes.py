"""A world whose nodes change while some of them are air-gapped."""

from __future__ import annotations

from contextlib import suppress

from worlds.air_gapped import Keeper, PowerCut, SafeWorld
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld

from cluster.features.airgap.device.members import answer_without_bundle
from cluster.protocol.members.exchange import accept, everything
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.spending.offline import Outcome
from cluster.protocol.records.table import note

SPARE = "node2"
POLICY = OPEN


class DealingWorld(SafeWorld, NodeWorld):
    def __init__(self, t=2, n=3, *, policy=POLICY, **more):
        super().__init__(t, n, policy=policy, safe=POLICY, **more)

    def node_edits(self, *given, **more):
        return super().node_edits(*given, spares=self.offline, **more)

    def approves(self, edits, *voters, wait_ms=3 * DAY_MS):
        """Have node0 propose a change and the voters approve it, and let the online nodes do what they can."""
        self.vote(self.propose_members("node0", edits), *voters)
        self.wait(wait_ms)
        self.settle(12_000)

    def loses_node1(self, wait_ms=2 * DAY_MS + 60_000):
        self.stop("node1")
        edits = self.node_edits("node0", self.new_node("new1", replaces="node1"), node1=Exit.LOST)
        self.approves(edits, wait_ms=wait_ms)

    def refreshes(self):
        self.approves(self.node_edits("node0"), *self.online[1:])

    def admit_air_gapped(self, seat):
        """Give a new node its first records, as its first bundle does, without ever connecting it."""
        self.keepers[seat] = Keeper()
        self.stop("coord")
        self.admit_node(seat, POLICY)
        self.stop(seat)
        self._wire.clear()
        self.restart("coord")
        self.settle(20_000)

    def screen(self, seat=SPARE):
        return "\n".join(self.keepers[seat].screen)

    def trip(self, seat=SPARE, **wishes):
        """Make a round trip without a payment, and return what the signer has shown."""
        self.keepers[seat].screen.clear()
        if answer := self.visit(self.export(None, seat), seat, **wishes):
            assert self.hand_in(answer).outcome is Outcome.TAKEN
        self.settle(12_000)
        return self.screen(seat)

    def cut_short(self, bundle, writes, seat=SPARE):
        self.keepers[seat].writes_left = writes
        with suppress(PowerCut):
            self.visit(bundle, seat)
        self.keepers[seat].writes_left = -1

    def by_file(self, seat=SPARE):
        """Carry node0's members file to a signer and its own file back, and return what the signer has shown."""
        roster_store, keeper = self.roster_store_on_disk(seat), self.keepers[seat]

        def store(entry):
            self.seats[seat].disk.append(note(entry))
            roster_store.apply(entry)

        accept(roster_store, everything(self.roster_store("node0")), self.now.wall_ms, store)
        keeper.screen.clear()
        answer_without_bundle(self.premises(seat), keeper)
        self.carry(seat, "node0")
        self.settle(12_000)
        return self.screen(seat)

    def pays_with(self, seat):
        """Return True if one round trip to a signer completes a new payment."""
        self.wallet = self.current(self.wallet)
        view = self.asks(label=self.entropy().hex())
        return self.round_trip(view, seat).outcome is Outcome.FINAL and self.is_paid(view)

    def complaints(self):
        machines = {name: seat.machine for name, seat in self.seats.items()}
        return {
            n: m.complaints.counts
            for n, m in machines.items()
            if hasattr(m, "complaints") and m.complaints.counts
        }
