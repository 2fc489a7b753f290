"""What the client's commands share: its open data directory, and its line to the coordinator."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from assent._client.records import sense_made_of
from assent.events import Progress
from cluster.devices.asked import Asked, asked_before
from cluster.devices.wallet_book import WalletBook
from cluster.keys.seed import LineKeys
from cluster.process.device_connection import ClientConnection
from cluster.process.party import Party
from taproot import Spend

__all__ = ["ClientSession", "requests_for"]


@dataclass(frozen=True, slots=True)
class ClientSession:
    """A client's command at work."""

    progress: Progress
    party: Party
    keys: LineKeys
    book: WalletBook

    def asked_before(self, spend: Spend) -> list[Asked]:
        """Its requests that may spend coins of this, in order; StateError when one makes no sense."""
        return self.requests_for({coin.outpoint.txid for coin in spend.inputs})

    def requests_for(self, coins: Iterable[bytes]) -> list[Asked]:
        """As the function of this name."""
        return requests_for(self.party, self.book, coins)

    def line(self) -> ClientConnection:
        """Dial the coordinator."""
        return ClientConnection(self.party, self.keys, self.book)


def requests_for(party: Party, book: WalletBook, coins: Iterable[bytes]) -> list[Asked]:
    """A client's requests that spend what these transactions (txids) created; StateError when one makes no sense."""
    with sense_made_of(party):
        return list(asked_before(party.records, book.by_id, *coins).values())
