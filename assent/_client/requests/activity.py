"""Ask the coordinators for a wallet's open and recently signed requests, and verify their answers."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from assent.events import Event, Level
from cluster.devices.queries.activity import ActivitySearch, ListedRequest, OwnRequestSearch, read_activity
from cluster.errors import AuthenticationError, PeerError
from cluster.process.clock import system_clock
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.requests.payment_orders import is_order
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:
    from assent._client.session import ClientSession
    from assent._client.syncing.state import SyncedWallet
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
"""How long each page of the remaining coordinators is awaited once one has listed the other clients' requests."""

_STOPS_WAIT_S = 1.0


class OtherClientsUnknown(Event, frozen=True):
    """No coordinator listed the payments of the wallet's other clients."""

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        """Return a warning that another client may be making the same payment or spending the same coins."""
        return (
            "cannot see the other clients' payments (no coordinator listed them in time); "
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
    """Gives each try at a client's own requests one deadline, and keeps an `unfinished` download for the next.

    `unheard` names the coordinators that have answered no try, and is None before the first.
    """

    unfinished: OwnRequestSearch | None = None
    unheard: frozenset[str] | None = None


def fetch_activity(
    client: ClientSession,
    wallet: Wallet,
    *,
    is_mined: Callable[[bytes], bool] = lambda _: False,
    is_urgent: bool = False,
    meanwhile: Callable[[], None] | None = None,
) -> WalletActivity:
    """Return the verified requests of the wallet's other clients, and warn if no coordinator lists them.

    If there has only ever been one client, nothing is sent. `is_mined` gets a raw signed transaction, and returning
    True leaves out its request, which saves verifying it. With `is_urgent`, the first whole list is enough, and
    further pages do not extend the wait. `meanwhile` is called again and again until the result is ready.
    """
    roster = client.party.need_roster()
    if not roster.has_had_several_clients:
        return WalletActivity((), is_complete=True)
    search = None
    with suppress(AuthenticationError, PeerError), client.line() as connection:
        connection.meanwhile = meanwhile
        search, step = connection.client.look_at_activity(wallet.wallet_id, system_clock(), os.urandom(32))
        connection.send(step)
        _wait(connection, search, is_urgent=is_urgent)
    if search is None or not search.complete:
        client.progress(OtherClientsUnknown())
    if search is None:
        return WalletActivity((), is_complete=False)
    entries = [
        entry for entry in search.entries if entry.final is None or not is_mined(entry.final.transaction)
    ]
    return WalletActivity(
        verified(entries, wallet, roster, {}, meanwhile),
        bool(search.complete),
        _silent(roster, search.complete),
    )


def fetch_own_requests(
    client: ClientSession,
    wallet: Wallet,
    is_lost: Callable[[bytes], bool],
    timed: TimedQuestion | None = None,
    meanwhile: Callable[[], None] | None = None,
) -> WalletActivity:
    """Return the verified on-chain requests that the coordinators list as this client's, if their ids are `is_lost`.

    If pages are still arriving at the deadline of a `timed` question, every coordinator counts as silent, since
    the unfinished list may be the true one.
    """
    roster, search = client.party.need_roster(), None
    earlier = None if timed is None else timed.unfinished
    is_unfinished = earlier is not None
    with suppress(AuthenticationError, PeerError), client.line() as connection:
        connection.meanwhile = meanwhile
        search, step = connection.client.look_for_own_requests(
            wallet.wallet_id, is_lost, system_clock(), os.urandom(32), earlier
        )
        connection.send(step)
        deadline = math.inf if timed is None else time.monotonic() + _WAIT_S
        is_unfinished = not _wait_for_all(connection, search, deadline)
        # The stops that an old copy has missed come back on this connection too.
        connection.wait(
            lambda: all(map(connection.client.board_sync.has_delivered, search.complete)), _STOPS_WAIT_S
        )
    if search is None:
        return WalletActivity((), is_complete=False, silent=_silent(roster, ()))
    silent = _silent(roster, () if is_unfinished else search.complete)
    if timed is not None:
        timed.unfinished = search if is_unfinished else None
        timed.unheard = frozenset(silent) if timed.unheard is None else timed.unheard.intersection(silent)
    requests = verified(search.entries, wallet, roster, search.seen_ms, meanwhile)
    return WalletActivity(
        tuple(request for request in requests if not is_order(request.subject.psbt)),
        bool(search.complete) and not is_unfinished,
        silent,
    )


def scanned_wallet(wallet: SyncedWallet) -> Wallet:
    """Return a wallet with the addresses that blocks have used, which may be far beyond those in the client's log."""
    return wallet.known.wallet.with_used(wallet.book.next_index(0), wallet.book.next_index(1))


def verified(
    entries: Iterable[ActivityEntry],
    wallet: Wallet,
    roster: Roster,
    seen_ms: Mapping[bytes, int],
    meanwhile: Callable[[], None] | None = None,
) -> tuple[ListedRequest, ...]:
    """Return the valid requests among `entries`. No time from `seen_ms` is taken beyond now, or the signed expiry."""

    def in_turn() -> Iterator[ActivityEntry]:
        for entry in entries:
            if meanwhile is not None:
                meanwhile()
            yield entry

    now_ms = system_clock().wall_ms
    return tuple(
        replace(
            request,
            seen_ms=min(seen_ms.get(request.subject.request_id, now_ms), request.expires_at_ms, now_ms),
        )
        for request in read_activity(in_turn(), wallet, roster, now_ms)
    )


def _silent(roster: Roster, answered: Collection[bytes]) -> tuple[str, ...]:
    return tuple(entry.name for entry in roster.coordinators if entry.identity not in answered)


def _wait(connection: ClientConnection, search: ActivitySearch, *, is_urgent: bool = False) -> None:
    """Wait for one coordinator's whole list, and then briefly for the others."""

    def has_a_list() -> bool:
        return bool(search.complete) or not search.awaited

    if is_urgent:
        connection.wait(has_a_list, _WAIT_S)
        return
    _while_pages_arrive(connection, search, has_a_list, _WAIT_S)
    if search.complete and search.awaited:
        _while_pages_arrive(connection, search, lambda: not search.awaited, _OTHERS_WAIT_S)


def _wait_for_all(connection: ClientConnection, search: ActivitySearch, deadline: float) -> bool:
    """Wait for every reachable coordinator, since the fastest may be a spare that has seen no request."""

    def is_over() -> bool:
        return not any(not search.complete or connection.may_answer(key) for key in search.awaited)

    return _while_pages_arrive(connection, search, is_over, _WAIT_S, deadline)


def _while_pages_arrive(
    connection: ClientConnection,
    search: ActivitySearch,
    is_over: Callable[[], bool],
    wait_s: float,
    deadline: float = math.inf,
) -> bool:
    """Wait until `is_over()`, or no page arrives for `wait_s`. Return False if pages still arrive at `deadline`."""
    pages = search.pages
    while not connection.wait(is_over, wait_s) and search.pages > pages:
        if time.monotonic() >= deadline:
            return False
        pages = search.pages
    return True
