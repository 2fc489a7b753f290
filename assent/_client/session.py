"""What the client's commands share: its open data directory, and its line to the coordinator."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from assent._client.records import book_of, sense_made_of
from assent.cli.call import Call
from cluster.devices.asked import Asked, asked_before
from cluster.devices.wallet_book import WalletBook
from cluster.keys.seed import LineKeys
from cluster.process.device_connection import ClientConnection
from cluster.process.lending import lent_keys
from cluster.process.party import Party, opened
from taproot import Spend

__all__ = ["ClientSession", "as_client", "requests_for"]


@dataclass(frozen=True, slots=True)
class ClientSession:
    """A client's command at work."""

    call: Call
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


@contextmanager
def as_client(call: Call, *, pays: bool = False) -> Iterator[ClientSession]:
    """The client's data directory, locked and unlocked, while the block runs; others may work there while it waits.

    Where it only `pays`, an unlocked terminal needs no passphrase (`assent unlock`).
    """
    with opened(call.locate("client"), "client") as party:
        party.need_roster()
        keys: LineKeys | None = None
        if call.passphrase.asks:
            party.leave()
            keys = lent_keys(party.datadir, party.part.identity) if pays else None
        keys = keys or party.keys(call.unlock(party.datadir))
        party.enter()
        yield ClientSession(call, party, keys, book_of(party))
