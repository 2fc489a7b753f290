"""Ask the coordinators what a wallet's other clients are paying, and verify their answers."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from assent.events import Event, Level
from cluster.devices.activity import ActivitySearch, ListedRequest, read_activity
from cluster.errors import AuthenticationError, PeerError
from cluster.process.clock import system_clock
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:
    from assent._client.session import ClientSession
    from cluster.process.device_connection import ClientConnection

__all__ = ["OtherClientsUnknown", "WalletActivity", "fetch_activity"]

_WAIT_S = 3.0
"""How long each page of the list is awaited."""

_OTHERS_WAIT_S = 0.5
"""How long the remaining coordinators are awaited once one has sent its whole list."""


class OtherClientsUnknown(Event, frozen=True):
    """No coordinator listed the payments of the wallet's other clients."""

    level: ClassVar[Level] = Level.WARNING
    coordinator_too_old: bool

    def describe(self) -> str:
        """Return a warning that another client may be making the same payment or spending the same coins."""
        cause = (
            "upgrade the coordinator" if self.coordinator_too_old else "no coordinator listed them in time"
        )
        return (
            f"cannot see the other clients' payments ({cause}); "
            "one of them may be making the same payment or spending the same coins"
        )


@dataclass(frozen=True, slots=True)
class WalletActivity:
    """The other clients' open and recently signed requests. `is_complete` is True if a coordinator claims that."""

    requests: tuple[ListedRequest, ...]
    is_complete: bool


def fetch_activity(
    client: ClientSession, wallet: Wallet, *, is_mined: Callable[[bytes], bool] = lambda _: False
) -> WalletActivity:
    """Return the verified requests of the wallet's other clients, and warn if no coordinator lists them.

    If there has only ever been one client, nothing is sent. `is_mined` gets a raw signed transaction, and returning
    True leaves out its request, which saves verifying it.
    """
    roster = client.party.need_roster()
    if not roster.has_had_several_clients:
        return WalletActivity((), is_complete=True)
    search = None
    with suppress(AuthenticationError, PeerError), client.line() as connection:
        search, step = connection.client.look_at_activity(wallet.wallet_id, system_clock(), os.urandom(32))
        connection.send(step)
        _wait(connection, search)
    if search is None or not search.complete:
        client.progress(OtherClientsUnknown(search is not None and bool(search.too_old)))
    if search is None:
        return WalletActivity((), is_complete=False)
    entries = [
        entry for entry in search.entries if entry.final is None or not is_mined(entry.final.transaction)
    ]
    return WalletActivity(
        tuple(read_activity(entries, wallet, roster, system_clock().wall_ms)), bool(search.complete)
    )


def _wait(connection: ClientConnection, search: ActivitySearch) -> None:
    def is_over() -> bool:
        return bool(search.complete) or not search.awaited

    listed = 0
    while not connection.wait(is_over, _WAIT_S) and len(search.entries) > listed:
        listed = len(search.entries)
    if search.complete and search.awaited:
        connection.wait(lambda: not search.awaited, _OTHERS_WAIT_S)
