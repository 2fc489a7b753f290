"""What `who_is_paid` asks of a device: its wallets, its named payees, and the payments that it counts."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple, Protocol

from cluster.protocol.inputs.likeness import address_looks, name_looks
from cluster.protocol.wallets.wallet import Wallet
from taproot import Network, payee_text

__all__ = [
    "NOBODY",
    "NO_HISTORY",
    "Directory",
    "EarlierPayment",
    "History",
    "Knowledge",
    "Lookup",
    "NameTable",
]


class Lookup(Protocol):
    """Finds payees by how their names or addresses look. A payee is a script, or a Lightning node or offer."""

    def named(self, looks: str) -> Iterable[tuple[bytes, str]]:
        """Yield each payee and name with these `name_looks`. A `History` yields those of its last such payment."""

    def alike(self, looks: Sequence[str]) -> Iterable[tuple[bytes, str]]:
        """Yield each payee whose address has one of these `address_looks`, with its name or ""."""


class Directory(Lookup, Protocol):
    """Payees that somebody has put on a list."""

    def name_of(self, payee: bytes) -> str | None:
        """Return a payee's name, "" if it has none, or None if it is not here."""


class EarlierPayment(NamedTuple):
    """What one transaction paid a payee. The payee has been paid `times` in all."""

    at_s: int
    sats: int
    times: int


class History(Lookup, Protocol):
    """The earlier payments that make an address known."""

    def payments_to(self, payee: bytes) -> Iterable[EarlierPayment]:
        """Yield the payments to a payee, newest first. Only the first few are read."""


class NameTable:
    """A `Directory` in memory."""

    def __init__(self, names: Mapping[bytes, str], network: Network) -> None:
        self._names = names
        self._network = network

    def name_of(self, payee: bytes) -> str | None:
        """Return a payee's name, "" if it has none, or None if it is not here."""
        return self._names.get(payee)

    def named(self, looks: str) -> Iterable[tuple[bytes, str]]:
        """Return each payee and name with these `name_looks`."""
        return self._by_name.get(looks, ())

    def alike(self, looks: Sequence[str]) -> Iterable[tuple[bytes, str]]:
        """Yield each payee whose address has one of these `address_looks`, with its name."""
        return (entry for part in looks for entry in self._by_address.get(part, ()))

    @cached_property
    def _by_name(self) -> dict[str, list[tuple[bytes, str]]]:
        return self._grouped(lambda payee, name: [name_looks(name)] if name else [])

    @cached_property
    def _by_address(self) -> dict[str, list[tuple[bytes, str]]]:
        return self._grouped(lambda payee, name: address_looks(payee_text(payee, self._network) or ""))

    def _grouped(self, keys_of: Callable[[bytes, str], Iterable[str]]) -> dict[str, list[tuple[bytes, str]]]:
        groups: dict[str, list[tuple[bytes, str]]] = {}
        for payee, name in self._names.items():
            for key in keys_of(payee, name):
                groups.setdefault(key, []).append((payee, name))
        return groups


class _NoHistory(NameTable):
    def payments_to(self, payee: bytes) -> Iterable[EarlierPayment]:
        return ()


NOBODY: Directory = NameTable({}, Network.MAINNET)
NO_HISTORY: History = _NoHistory({}, Network.MAINNET)


@dataclass(frozen=True, slots=True, kw_only=True)
class Knowledge:
    """What one device knows itself. Nothing here may come from a request, a link or a file of payments.

    Attributes:
        wallets: the result of `our_wallets`.
        removed: the payees that were removed, and not listed again.
        listed: the payees of the policies.
        contacts: the addresses that the owner has named on this device.
        replaced: the approved payments that were then replaced or stopped. A thief can cause that too, to erase
            the history, so they make nobody known and still raise warnings.
    """

    network: Network
    wallets: Sequence[Wallet]
    removed: Container[bytes]
    listed: Directory
    contacts: Directory
    history: History
    replaced: Lookup = NOBODY
