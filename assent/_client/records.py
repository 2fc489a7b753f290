"""What a client's commands find in its records, without a line to anybody."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from cluster.devices.wallet_book import Proposed, WalletBook
from cluster.errors import ConfigError, StateError
from cluster.process.party import Party

__all__ = ["book_of", "sense_made_of", "wallet_of"]


def book_of(party: Party) -> WalletBook:
    """A client's wallets; StateError when its records make no sense."""
    with sense_made_of(party):
        return WalletBook.of(party.standing)


@contextmanager
def sense_made_of(party: Party) -> Iterator[None]:
    """While records are read: StateError when one makes no sense."""
    try:
        yield
    except ValueError as error:
        raise StateError(f"{party.datadir.database}: {error}") from None


def wallet_of(book: WalletBook, name: str) -> Proposed:
    """The finished wallet of this name, or the only one; ConfigError when that names none."""
    wallets = book.wallets
    if name and name not in wallets:
        known = ", ".join(sorted(wallets)) or "none"
        raise ConfigError(f"no wallet {name} here; wallets: {known}")
    if not name and len(wallets) != 1:
        raise ConfigError(
            f"there are several wallets ({', '.join(sorted(wallets))}): name one with --wallet"
            if wallets
            else "there is no finished wallet here yet: `assent wallet take` gets those of the cluster, "
            "`assent keygen` makes one"
        )
    return wallets[name] if name else next(iter(wallets.values()))
