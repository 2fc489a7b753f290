"""Divide a wallet's address indexes among the clients, so that no two of them hand out the same address."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.roster.roster import Roster


@dataclass(frozen=True, slots=True)
class Lane:
    """The address indexes that are `slot` modulo `count`, from `start` on."""

    slot: int = 0
    count: int = 1
    start: int = 0

    def __post_init__(self) -> None:
        if not 0 <= self.slot < self.count:
            raise ValueError(f"slot {self.slot} is not one of {self.count}")

    @classmethod
    def of(cls, roster: Roster, client_identity: bytes) -> Lane:
        """Return a client's indexes, by its position in the roster. Raise ValueError if it is not a client."""
        identities = [client.identity for client in roster.clients]
        if client_identity not in identities:
            raise ValueError(f"{roster.name_of(client_identity)} is not a client in the cluster")
        return cls(identities.index(client_identity), len(identities))

    def first(self, at_least: int) -> int:
        """Return this lane's lowest index that is `at_least` or higher."""
        at_least = max(at_least, self.start)
        return at_least + (self.slot - at_least) % self.count

    def quarter(self, number: int) -> Lane:
        """Return every fourth index of this lane, beginning with its index `number` (0 to 3)."""
        return self.part(number, 4)

    def part(self, number: int, parts: int) -> Lane:
        """Return one of `parts` equal shares of this lane, which begins with its index `number`."""
        return Lane(self.slot + number * self.count, parts * self.count, self.start)
