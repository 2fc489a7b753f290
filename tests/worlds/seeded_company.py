"""A company under the ready policy whose nodes can be restored from their seed phrases."""

from __future__ import annotations

from worlds.seeded import SeededNodeWorld, datadir_in, recovered
from worlds.suppliers import COMPANY, PEOPLE, Proposing, SupplierWorld


class SeededCompany(Proposing, SeededNodeWorld):
    add = SupplierWorld.add

    def __init__(self) -> None:
        super().__init__(policy=COMPANY, people=PEOPLE)

    def recover(self, seat: str, root, policy: str) -> None:
        (root / seat).mkdir(mode=0o700)
        (file := root / f"{seat}.json").write_bytes(self.backup(seat))
        recovered(root / seat, "node", seat, file, seat=seat)
        self.take_disk(seat, datadir_in(root / seat))
        self.propose_policy(seat, policy)
        self.settle(11_000)
