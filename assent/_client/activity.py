"""Ask the coordinators for a wallet's open and recently signed requests, and verify their answers."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from assent.events import Event, Level
from cluster.devices.activity import ActivitySearch, ListedRequest, OwnRequestSearch, read_activity
from cluster.errors import AuthenticationError, PeerError
from cluster.process.clock import system_clock
from cluster.protocol.messages.activity import ActivityEntry
from cluster.protocol.requests.payment_orders import is_order
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:
    from assent._client.session import ClientSession
    from assent._client.state import SyncedWallet
    from cluster.process.device_connection import ClientConnection

__all__ = [
    "OtherClientsUnknown",
    "TimedQuestion",
    "WalletActivity",
    "fetch_activity",
    "fetch_own_requests",
    "scanned_wallet",
    "verified",
]

_WAIT_S = 3.0
"""How long each page of the list is awaited."""

_OTHERS_WAIT_S = 0.5
"""How long each page of the remaining coordinators is awaited once one has sent its whole list."""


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
    """Open and recently signed requests.

    `is_complete` is True if a coordinator claims that, and `silent` names those that did not send their whole list.
    """

    requests: tuple[ListedRequest, ...]
    is_complete: bool
    silent: tuple[str, ...] = ()


@dataclass(slots=True)
class TimedQuestion:
    """Gives each try at a client's own requests one deadline, and keeps an `unfinished` download for the next."""

    unfinished: OwnRequestSearch | None = None


def fetch_activity(
    client: ClientSession,
    wallet: Wallet,
    *,
    is_mined: Callable[[bytes], bool] = lambda _: False,
    is_urgent: bool = False,
) -> WalletActivity:
    """Return the verified requests of the wallet's other clients, and warn if no coordinator lists them.

    If there has only ever been one client, nothing is sent. `is_mined` gets a raw signed transaction, and returning
    True leaves out its request, which saves verifying it. With `is_urgent`, the first whole list is enough, and
    further pages do not extend the wait.
    """
    roster = client.party.need_roster()
    if not roster.has_had_several_clients:
        return WalletActivity((), is_complete=True)
    search = None
    with suppress(AuthenticationError, PeerError), client.line() as connection:
        search, step = connection.client.look_at_activity(wallet.wallet_id, system_clock(), os.urandom(32))
        connection.send(step)
        _wait(connection, search, is_urgent=is_urgent)
    if search is None or not search.complete:
        client.progress(OtherClientsUnknown(search is not None and bool(search.too_old)))
    if search is None:
        return WalletActivity((), is_complete=False)
    entries = [
        entry for entry in search.entries if entry.final is None or not is_mined(entry.final.transaction)
    ]
    return WalletActivity(
        verified(entries, wallet, roster, {}), bool(search.complete), _silent(roster, search.complete)
    )


def fetch_own_requests(
    client: ClientSession,
    wallet: Wallet,
    is_lost: Callable[[bytes], bool],
    timed: TimedQuestion | None = None,
) -> WalletActivity:
    """Return the verified on-chain requests that the coordinators list as this client's, if their ids are `is_lost`.

    A coordinator of release 14 is not asked, and does not count as silent. If pages are still arriving at the
    deadline of a `timed` question, every coordinator counts as silent, since the unfinished list may be the true one.
    """
    roster, search = client.party.need_roster(), None
    earlier = None if timed is None else timed.unfinished
    is_unfinished = earlier is not None
    with suppress(AuthenticationError, PeerError), client.line() as connection:
        search, step = connection.client.look_for_own_requests(
            wallet.wallet_id, is_lost, system_clock(), os.urandom(32), earlier
        )
        connection.send(step)
        deadline = math.inf if timed is None else time.monotonic() + _WAIT_S
        is_unfinished = not _wait(connection, search, deadline=deadline)
    if search is None:
        return WalletActivity((), is_complete=False, silent=_silent(roster, ()))
    if timed is not None:
        timed.unfinished = search if is_unfinished else None
    requests = verified(search.entries, wallet, roster, search.seen_ms)
    return WalletActivity(
        tuple(request for request in requests if not is_order(request.subject.psbt)),
        bool(search.complete) and not is_unfinished,
        _silent(roster, () if is_unfinished else search.complete | search.too_old),
    )


def scanned_wallet(wallet: SyncedWallet) -> Wallet:
    """Return a wallet with the addresses that blocks have used, which may be far beyond those in the client's log."""
    return wallet.known.wallet.with_used(wallet.book.next_index(0), wallet.book.next_index(1))


def verified(
    entries: Iterable[ActivityEntry], wallet: Wallet, roster: Roster, seen_ms: Mapping[bytes, int]
) -> tuple[ListedRequest, ...]:
    """Return the valid requests among `entries`. No time from `seen_ms` is taken beyond now, or the signed expiry."""
    now_ms = system_clock().wall_ms
    return tuple(
        replace(
            request,
            seen_ms=min(seen_ms.get(request.subject.request_id, now_ms), request.expires_at_ms, now_ms),
        )
        for request in read_activity(entries, wallet, roster, now_ms)
    )


def _silent(roster: Roster, answered: Collection[bytes]) -> tuple[str, ...]:
    return tuple(entry.name for entry in roster.coordinators if entry.identity not in answered)


def _wait(
    connection: ClientConnection,
    search: ActivitySearch,
    *,
    is_urgent: bool = False,
    deadline: float = math.inf,
) -> bool:
    """Wait for every coordinator, for as long as pages keep arriving. Return False if they still do at `deadline`."""
    if is_urgent:
        return connection.wait(lambda: bool(search.complete) or not search.awaited, _WAIT_S)

    def while_pages_arrive(is_over: Callable[[], bool], wait_s: float) -> bool:
        pages = search.pages
        while not connection.wait(is_over, wait_s) and search.pages > pages:
            if time.monotonic() >= deadline:
                return False
            pages = search.pages
        return True

    if not while_pages_arrive(lambda: bool(search.complete) or not search.awaited, _WAIT_S):
        return False
    if search.complete and search.awaited:
        return while_pages_arrive(lambda: not search.awaited, _OTHERS_WAIT_S)
    return True
