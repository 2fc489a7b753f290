"""A world in which a test decides when each machine learns of a change of nodes."""

from __future__ import annotations

from collections.abc import Iterator

from worlds.nodes import OPEN, NodeWorld
from worlds.spends import STRANGER, payment
from worlds.wire import Envelope

from cluster.devices.client_views import SigningView
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import NodeEdits
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.journal import ComplaintRecord, SignedRecord
from cluster.protocol.records.table import read

LIFE_MS = 7 * 86_400_000
DELAY_MS = 49 * 3_600_000
"""The short delay of the policy `OPEN`, and an hour."""


class CrossingWorld(NodeWorld):
    """A node world with a wallet. `lost` has the (seat, kind) pairs of the messages that are dropped, both ways."""

    def __init__(self, t: int = 2, n: int = 3, policy: str = OPEN, **options) -> None:
        self.policy, self.lost = policy, set[tuple[str, Kind]]()
        super().__init__(policy, t, n, **options)
        self.hook = self._drop
        self.wallet = self.make_wallet()
        self.settle()

    def _drop(self, envelope: Envelope) -> Iterator[Envelope]:
        if self.lost.isdisjoint((seat, envelope.kind) for seat in (envelope.sender, envelope.addressee)):
            yield envelope

    @property
    def running(self) -> list[str]:
        """The nodes that run."""
        return [seat for seat in self.node_names if self.seats[seat].machine]

    def change(self, edits: NodeEdits) -> None:
        """Carry out node0's change, which the owner of every running node that hears of it approves."""
        voters = (seat for seat in self.running[1:] if (seat, Kind.MEMBERS) not in self.lost)
        self.change_nodes(edits, self.policy, "node0", *voters, wait_ms=DELAY_MS)

    def replace(self, old: str, new: str) -> None:
        """Lose a node, and give its seat to a new one."""
        self.stop(old)
        self.change(self.node_edits("node0", self.new_node(new, replaces=old), **{old: Exit.LOST}))

    def ask(self, wallet=None) -> SigningView:
        """Request a new payment with the wallet as it was made."""
        wallet = wallet or self.wallet
        psbt = payment(wallet, script=STRANGER, label=self.entropy().hex())
        view = self.request(wallet, psbt, life_ms=LIFE_MS)
        self.settle()
        return view

    def is_signed(self, view: SigningView) -> bool:
        """Wait for a request, and return True if the client has verified its transaction."""
        return self.run(lambda: view.final is not None, ms=40_000)

    def signatures(self, seat: str, view: SigningView) -> list[SignedRecord]:
        """Return a node's records of partial signatures for a request."""
        signed = (read(record) for record in self.seats[seat].disk if record.kind == "signed")
        return [record for record in signed if record.request_id == view.subject.request_id]

    def accusations(self) -> list[tuple[str, str, str]]:
        """Return the accuser, the accused and the kind of every stored complaint and doubt."""
        found = []
        for name, seat in self.seats.items():
            for entry in (read(r) for r in seat.disk if r.kind in {"complaint", "peer-doubted"}):
                accused = entry.about if isinstance(entry, ComplaintRecord) else entry.node
                found.append((name, self._by_key[accused], entry.code))
        return found
