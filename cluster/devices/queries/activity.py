"""Fetches and verifies a wallet's open and recently signed requests.

A coordinator can omit a request, or show one that was withdrawn. It cannot invent or alter one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass

from cluster.protocol.board.votes import Votes
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import NO_ID, Kind, Request
from cluster.protocol.messages.spending.activity import Activity, ActivityEntry, ActivityQuery
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.proof_requests import is_proof
from cluster.protocol.requests.subject import Signed, Subject, read_once
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["ActivitySearch", "ListedRequest", "OwnRequestSearch", "read_activity"]

MAX_PAGES = 16
"""The most pages to fetch from one coordinator, which could otherwise send them endlessly."""


@dataclass(frozen=True, slots=True)
class ListedRequest:
    """A verified request of a client in the roster. `transaction` is its signed transaction, or None if unsigned.

    `seen_ms` is when its source claims to have stored it, or 0.
    """

    subject: Subject
    expires_at_ms: int
    votes: Votes
    transaction: bytes | None
    seen_ms: int = 0


class ActivitySearch:
    """A download of a wallet's `Activity` from each coordinator, page by page.

    `entries` are unverified, and `read_activity` checks them. `complete` holds the coordinators that sent their
    whole list, and `refused` those of another release. `pages` counts the pages received.
    """

    def __init__(self, wallet_id: bytes, question: bytes, coordinators: Iterable[bytes]) -> None:
        self._wallet_id, self._question = wallet_id, question
        self._cursors = {coordinator: [NO_ID] for coordinator in coordinators}
        self._asked: set[bytes] = set()
        self.entries: list[ActivityEntry] = []
        self.pages = 0
        self.complete: set[bytes] = set()
        self.refused: set[bytes] = set()

    @property
    def awaited(self) -> list[bytes]:
        """The coordinators from which more is expected."""
        return list(self._cursors)

    def send(self, coordinator: bytes, turn: Turn, *, again: bool) -> None:
        """Ask a coordinator for its next page, unless that was already done. With `again`, ask anyway."""
        if again or coordinator not in self._asked:
            self._asked.add(coordinator)
            after, topic = self._cursors[coordinator][-1], Topic(self._wallet_id, self._question)
            # The reply repeats the session id, which tells a duplicate page from the next one.
            turn.send_about(topic, Kind.ACTIVITY_QUERY, coordinator, self._query(after), session_id=after)

    def _query(self, after: bytes) -> ActivityQuery:
        return ActivityQuery(after)

    def _keep(self, page: Activity) -> bool:
        """Keep a page's entries. Return True if the next page is needed."""
        self.entries += page.entries
        return page.more

    def skip(self, coordinator: bytes) -> None:
        """Stop waiting for a coordinator of another release."""
        del self._cursors[coordinator]
        self.refused.add(coordinator)

    def receive(self, message: Message) -> None:
        """Keep a page that was asked for, and ignore any other message."""
        header, page, coordinator = message.header, message.body, message.header.sender
        cursors = self._cursors.get(coordinator)
        if not isinstance(page, Activity) or cursors is None:
            return
        if (header.request_id, header.session_id) != (self._question, cursors[-1]):
            return
        needs_more = self._keep(page)
        self.pages += 1
        self._asked.discard(coordinator)
        if not needs_more:
            self.complete.add(coordinator)
        if needs_more and page.entries and len(cursors) < MAX_PAGES:
            cursors.append(page.entries[-1].request_id)
        else:
            del self._cursors[coordinator]


class OwnRequestSearch(ActivitySearch):
    """A download of the client's own requests whose ids are `is_lost`. It ends with the first page that has none."""

    def __init__(
        self,
        wallet_id: bytes,
        question: bytes,
        coordinators: Iterable[bytes],
        is_lost: Callable[[bytes], bool],
    ) -> None:
        super().__init__(wallet_id, question, coordinators)
        self._is_lost = is_lost
        self.seen_ms: dict[bytes, int] = {}

    def continue_from(self, earlier: OwnRequestSearch) -> None:
        """Take over the pages of an interrupted download, which still count towards `MAX_PAGES`."""
        self._cursors = {key: [*ids] for key, ids in earlier._cursors.items() if key in self._cursors}
        self.entries = earlier.entries.copy()
        self.seen_ms = earlier.seen_ms.copy()
        self.complete = earlier.complete.copy()
        self.refused = earlier.refused.copy()

    def _query(self, after: bytes) -> ActivityQuery:
        return ActivityQuery(after, own=True)

    def _keep(self, page: Activity) -> bool:
        count = len(self.entries)
        for entry, seen_ms in zip(page.entries, page.seen_ms, strict=False):
            if self._is_lost(entry.request_id):
                self.entries.append(entry)
                # One coordinator must not make a request look old that another reports as new.
                self.seen_ms[entry.request_id] = max(seen_ms, self.seen_ms.get(entry.request_id, 0))
        return page.more and len(self.entries) > count


def read_activity(
    entries: Iterable[ActivityEntry], wallet: Wallet, roster: Roster, wall_ms: int
) -> list[ListedRequest]:
    """Return each valid request for `wallet` among `entries` once, unless it expired unsigned. Drop the rest."""
    listed: dict[bytes, ListedRequest] = {}
    for entry in entries:
        old = listed.get(entry.request_id)
        if old is None or (old.transaction is None and entry.final is not None):
            with suppress(BadMessage, BadRequest):
                listed[entry.request_id] = _read_entry(entry, wallet, roster)
        if (request := listed.get(entry.request_id)) is not None:
            request.votes.add(entry, request.subject, roster, wall_ms)
    return [item for item in listed.values() if item.transaction is not None or item.expires_at_ms >= wall_ms]


def _read_entry(entry: ActivityEntry, wallet: Wallet, roster: Roster) -> ListedRequest:
    if entry.request is None:
        raise BadMessage("activity-request", "the entry has no request")
    message = open_inner(entry.request, Kind.REQUEST)
    header, body = message.header, message.body
    assert isinstance(body, Request)
    is_ours = (header.cluster_id, header.wallet_id) == (roster.cluster_id, wallet.wallet_id)
    # A transaction that was signed before its client was removed can still be broadcast.
    is_signed_before = entry.final is not None and roster.standing(header.sender).is_gone
    if not is_ours or not (roster.client(header.sender) or is_signed_before):
        raise BadMessage("request-stranger", "the request is not from a client of this cluster and wallet")
    if is_proof(body.psbt):
        raise BadMessage("activity-request", "the request is for a proof, which is no payment")
    subject = read_once(wallet, body, header.sender)
    if not subject.request_id == header.request_id == entry.request_id:
        raise BadRequest("request-id", "the request id does not match the PSBT, client and note")
    final = entry.final
    transaction = None if final is None else subject.finalise(Signed(final.signatures, final.signers))
    return ListedRequest(subject, header.expires_at_ms, Votes(), transaction)
