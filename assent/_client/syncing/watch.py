"""Follow the chain, and yield each deposit and payment of a wallet with a cursor to resume from."""

from __future__ import annotations

import threading
import time
from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import ExitStack, closing
from dataclasses import dataclass
from typing import ClassVar

from assent._client.events import BackendLost
from assent._client.keeping import NotKept, keep, must_keep
from assent._client.payment_state.events.event_log import EventLog, WalletEvent
from assent._client.store_gate import says_not_paid
from assent._client.syncing.state import SyncedWallet, backend_unreachable
from assent.events import Event, Level
from cluster.io.walletdb.events import Events
from cluster.io.walletdb.incoming import MempoolWatcher
from cluster.process.settings.config import Config
from taproot import WalletPath

__all__ = ["Activity", "follow_events", "watch"]

_PAGE = 500


@dataclass(frozen=True, slots=True)
class Activity:
    """A deposit, a payment, or the reversal of one by a reorg. `details["event"]` says which."""

    cursor: int
    details: Mapping[str, object]


class EventsWait(Event, frozen=True):
    """Events are held back until the state store answers."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return why."""
        return f"events wait: {self.reason}"


def watch(
    wallet: SyncedWallet, config: Config, *, after: int, confirmations: int, every_s: int | None, relay: bool
) -> Generator[Activity]:
    """Follow the chain, and yield each deposit, payment and reorg that affects the wallet.

    Args:
        after: the cursor of the last entry already seen. Only later entries are yielded.
        confirmations: how many confirmations a transaction needs before it is yielded.
        every_s: seconds between syncs. With None, stop after one pass, and raise ChainError if the
            backend is unreachable.
        relay: also yield unconfirmed deposits announced by Bitcoin peers. These are unverified and do not
            advance the cursor.
    """
    log, trouble = Events(wallet.book, confirmations), ""
    with ExitStack() as stack:
        mempool = (
            stack.enter_context(closing(MempoolWatcher(wallet.book, config.chain, config.socks)))
            if relay
            else None
        )
        while True:
            if mempool is not None:
                yield from _with_addresses(wallet, [(after, details) for details in mempool.events()])
            if wallet.tip is not None:
                log.gather(wallet.tip.height)
            for activity in _with_addresses(wallet, log.after(after)):
                yield activity
                after = activity.cursor
            reported, trouble = trouble, wallet.trouble or ("" if mempool is None else mempool.trouble)
            if every_s is None:
                break
            if trouble and trouble != reported:
                wallet.progress(BackendLost(trouble))
            time.sleep(every_s)
            wallet.sync()
    if trouble:
        raise backend_unreachable(trouble)


def follow_events(
    wallet: SyncedWallet, after: str | None, every_s: float | None, stop: threading.Event
) -> Iterator[WalletEvent]:
    """Sync every `every_s` seconds until `stop` is set, and yield the events of the wallet's log after a cursor.

    With `every_s` None, sync once, and raise ChainError after the stored events if the backend is unreachable.
    """
    log, reported = EventLog(wallet.book), ""
    while not stop.is_set():
        if wallet.follows_chain:
            wallet.sync()
        while events := log.after(after, _PAGE):
            _await_store(wallet, events, every_s, stop)
            for event in events:
                if stop.is_set():
                    return
                yield event
            after = events[-1].cursor
        if every_s is None:
            if wallet.follows_chain:
                wallet.online()
            return
        if wallet.trouble and wallet.trouble != reported:
            wallet.progress(BackendLost(wallet.trouble))
        reported = wallet.trouble
        stop.wait(every_s)


def _await_store(
    wallet: SyncedWallet, events: list[WalletEvent], every_s: float | None, stop: threading.Event
) -> None:
    """Wait until the state store holds the records behind `events`. A single pass raises NotKept instead."""
    party = wallet.ledger.party
    if party is None or not must_keep(party.datadir):
        return
    party.enter()  # the events may come from the newer records of another process
    is_reported = False
    while True:
        try:
            keep(party, fresh=any(map(says_not_paid, events)))
            return
        except NotKept as error:
            if every_s is None or error.code != "store-pending":
                raise
            if not is_reported:
                wallet.progress(EventsWait(str(error)))
            is_reported = True
        if stop.wait(every_s):
            return


def _with_addresses(
    wallet: SyncedWallet, entries: Iterable[tuple[int, dict[str, object]]]
) -> Iterator[Activity]:
    labels, public = wallet.labels.of("addr"), wallet.known.wallet.public
    for cursor, details in entries:
        if "address_index" in details:
            address = public.address(WalletPath(0, int(str(details["address_index"]))))
            details |= {"address": address, "label": labels.get(address, "")}
        yield Activity(cursor, details)
