"""Caches each script's transaction history from an Electrum server, and refetches it after each change."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from hashlib import sha256
from heapq import nsmallest
from typing import Any

from chain.connection import parsing_reply
from chain.electrum_session import ErrorReply, Session
from chain.source import ChainFault, Reporter, Step

SUBSCRIBE = "blockchain.scripthash.subscribe"
_GET_HISTORY = "blockchain.scripthash.get_history"
_AT_ONCE = 250

_PER_REVIEW = 10

_HISTORY_COST, _ENTRY_COST = 0.5, 0.025
"""What ElectrumX charges by default for a history and for each confirmed entry, with the bandwidth, rounded up."""

_REVIEW_SHARE = 0.25
"""The part of a connection's allowance that reviews may use."""

Entry = tuple[int, bytes]
"""A height (0 or less in the mempool) and a txid in internal order."""


def script_hash(script: bytes) -> str:
    """Return the script hash (reversed SHA-256, in hex) by which the Electrum protocol identifies a script."""
    return sha256(script).digest()[::-1].hex()


class Histories:
    """A cache of the transaction history that an Electrum server reports for each output script.

    A subscribed script is refetched when the server reports a change. Other scripts are refetched at every
    block.
    """

    def __init__(self, session: Session, reporter: Reporter) -> None:
        self._session, self._reporter = session, reporter
        self._known: dict[str, Sequence[Entry]] = {}
        self._stale: set[str] = set()
        self._polled: set[str] = set()
        self._can_subscribe = True
        self._reviews = 0
        self._last_review = Counter[str]()

    def changed(self, key: str) -> None:
        """Mark the cached transaction history of the script hash `key` as stale, so that it is fetched again."""
        if key in self._known:
            self._stale.add(key)

    def new_block(self, *, reorganised: bool) -> None:
        """Mark for refetching the script histories that a new block may have changed.

        These are the histories without a subscription, those with an unconfirmed transaction and, after a
        reorg, all non-empty ones. Waiting for the server's notification instead could miss a late one.
        """
        self._stale.update(self._polled)
        for key, history in self._known.items():
            if any(reorganised or height <= 0 for height, _ in history):
                self._stale.add(key)

    def of(self, scripts: Sequence[bytes]) -> set[Entry]:
        """Return the history entries of `scripts`, fetching those that are missing or stale."""
        keys = [script_hash(script) for script in scripts]
        new = [key for key in keys if key not in self._known]
        if len(keys) == 1:
            # A single script is polled. A swap scans each block only once, so it cannot rely on late
            # notifications.
            self._polled.update(new)
            self._stale.update(new)
        else:
            self._subscribe([*new, *(self._polled.intersection(keys) if self._can_subscribe else ())])
        self._refresh(self._stale.intersection(keys))
        return {entry for key in keys for entry in self._known[key]}

    def subscribed(self) -> set[Entry]:
        """Return the history entries (height, txid) of all subscribed scripts."""
        self._refresh(self._stale - self._polled)
        return {entry for key, history in self._known.items() if key not in self._polled for entry in history}

    def review(self, likely: Iterable[bytes]) -> float:
        """Refetch the subscribed histories whose turn it is. Up to half of them are those of `likely` scripts.

        Return the pause in seconds that keeps reviews within ElectrumX's default limits.
        """
        subscribed = self._known.keys() - self._polled
        last_review = self._last_review.__getitem__
        keys = nsmallest(_PER_REVIEW // 2, subscribed.intersection(map(script_hash, likely)), last_review)
        keys += nsmallest(_PER_REVIEW - len(keys), subscribed.difference(keys), last_review)
        self._reviews += 1
        for key in keys:
            self._last_review[key] = self._reviews
        self._refresh(keys, nudge=False)
        cost = sum(_HISTORY_COST + _ENTRY_COST * len(self._known[key]) for key in keys)
        return cost / (_REVIEW_SHARE * _allowance_per_s(len(subscribed)))

    def _subscribe(self, keys: Sequence[str]) -> None:
        done = 0
        # Subscribe to one script first, to learn whether the server supports subscriptions.
        for batch in (keys[:1], *_batches(keys[1:])) if keys else ():
            self._known.update(
                dict.fromkeys(batch, ())
            )  # before the request: a notification may overtake its reply
            with self._closing_on_fault():
                calls = [(SUBSCRIBE, [key]) for key in batch]
                statuses = self._session.ask(calls) if self._can_subscribe else [ErrorReply("")] * len(batch)
                for key, status in zip(batch, statuses, strict=True):
                    self._note_status(key, status)
            done += len(batch)
            self._reporter.progress(Step.ADDRESSES, done, len(keys))

    def _note_status(self, key: str, status: Any) -> None:
        self._polled.discard(key)
        if isinstance(status, ErrorReply):
            if status.is_overload:
                raise ChainFault(f"{self._session.where}: {status}")
            self._can_subscribe = False
            self._polled.add(key)
        if status is not None:  # None is the status of a script without history
            self._stale.add(key)

    def _refresh(self, keys: Iterable[str], *, nudge: bool = True) -> None:
        for batch in _batches(sorted(keys)):
            self._stale.difference_update(
                batch
            )  # first: a notification during the request makes it stale again
            with self._closing_on_fault(), parsing_reply(self._session.where):
                histories = self._session.results([(_GET_HISTORY, [key]) for key in batch], nudge=nudge)
                for key, history in zip(batch, histories, strict=True):
                    self._known[key] = [
                        (int(tx["height"]), bytes.fromhex(tx["tx_hash"])[::-1]) for tx in history
                    ]

    @contextmanager
    def _closing_on_fault(self) -> Iterator[None]:
        """Close the connection on a ChainFault, so that partly updated histories are never used."""
        try:
            yield
        except ChainFault:
            self._session.close()
            raise


def _allowance_per_s(subscriptions: int) -> float:
    """Return how much of a connection's cost ElectrumX forgets in a second, by default."""
    return 10_000 / (10_000 + 5 * subscriptions)


def _batches(keys: Sequence[str]) -> Iterator[Sequence[str]]:
    return (keys[at : at + _AT_ONCE] for at in range(0, len(keys), _AT_ONCE))
