"""The CPU in which a node judges a batch and says who is paid, with and without many earlier payees on its disk.

A batch of 240 takes 60 ms, and 0.91 to 1.16 times that after 100,000 earlier payees.
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import cache, partial
from itertools import batched, count
from pathlib import Path
from random import Random

from worlds.payees import psbt_paying, someone
from worlds.suppliers import SupplierWorld

from bench.measure import interleaved
from bench.table import Table
from cluster.io.storage.archive import Archive
from cluster.io.storage.store import Store
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.records.signer.payees_paid import ROWS_PER_RECORD, PaidRow, PayeesPaid
from cluster.protocol.records.table import note
from taproot import Network, address_to_script

EARLIER, BATCH, SATS, TURNS = 100_000, 240, 400_000, 15
NODE = "node0"
_address = cache(someone)


class Company(SupplierWorld):
    """The ready company, in which one node reads its old records from a database, as a real one does."""

    archive: Archive | None = None

    def __init__(self, earlier: int, root: Path, stack: ExitStack) -> None:
        super().__init__()
        for numbers in batched(range(earlier), BATCH, strict=False):
            self._note_paid(numbers)
        self.restart(NODE)
        self.snapshot(NODE)
        store = stack.enter_context(Store.create(root / f"{earlier}.db"))
        store.append(self.seats[NODE].disk)
        self.archive = Archive(store)
        self.restart(NODE)
        self.settle(11_000)

    def _note_paid(self, numbers: Sequence[int]) -> None:
        spend_id, disk = self.entropy(), self.seats[NODE].disk
        for position, part in enumerate(batched(numbers, ROWS_PER_RECORD, strict=False)):
            rows = tuple(
                PaidRow(address_to_script(to, Network.REGTEST), to, sats, name, 1)
                for to, sats, name in _rows(part)
            )
            coins = () if position else ((spend_id, 0),)
            disk.append(
                note(PayeesPaid(self.now.wall_ms, spend_id, coins, rows, False), self.wallet.wallet_id)
            )

    def chain(self, name: str):
        return self.archive if name == NODE and self.archive else super().chain(name)

    def judging(self, numbers: Callable[[], Sequence[int]]) -> Callable[[], object]:
        """Request a batch, and return the node's whole step from the proposal to its signed verdict."""
        psbt, names = psbt_paying(self.wallet, _rows(numbers()), self.entropy().hex())
        request_id, held = self.request(self.wallet, psbt, names=names).subject.request_id, []

        def hold(envelope):
            header = header_of(envelope.letter)
            if (envelope.addressee, header.kind, header.request_id) == (NODE, Kind.PROPOSE, request_id):
                held.append(envelope)
            return [] if header.kind is Kind.PROPOSE else [envelope]

        self.hook = hold
        assert self.run(lambda: bool(held))
        sender, node = self.key(held[0].sender), self.node(NODE)

        def judge() -> None:
            step = node.receive(sender, held[0].letter, held[0].signature, self.now, bytes(32))
            assert step.send
            assert node.ticket(request_id).judgement.decision is Decision.ASK

        return judge


def _rows(numbers: Sequence[int]) -> list[tuple[str, int, str]]:
    return [(_address(number), SATS, f"customer {number}") for number in numbers]


def tables() -> Iterator[Table]:
    """Judge each kind of batch at both nodes in turn. No payee is in two batches, so no cache helps."""
    fresh, random, starts = count(EARLIER), Random(1), count(0, BATCH)
    batches: dict[str, Callable[[], Sequence[int]]] = {
        "all new": lambda: [next(fresh) for _ in range(BATCH)],
        "paid together before": lambda: range(start := next(starts), start + BATCH),
        "paid before in 240 places": lambda: random.sample(range(EARLIER), BATCH),
    }
    with tempfile.TemporaryDirectory() as root, ExitStack() as stack:
        companies = {"none": Company(0, Path(root), stack), "many": Company(EARLIER, Path(root), stack)}
        rows = []
        for name, numbers in batches.items():
            us = interleaved(
                {key: partial(it.judging, numbers) for key, it in companies.items()}, turns=TURNS
            )
            rows.append((name, us["none"] / 1000, us["many"] / 1000, us["many"] / us["none"]))
    columns = ("payees of the batch", "no earlier payee, ms", f"{EARLIER:,} earlier, ms", "ratio")
    yield Table(
        "payees", f"CPU of one node for a batch of {BATCH}, from proposal to verdict", columns, tuple(rows)
    )
