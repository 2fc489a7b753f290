"""The signing requests that one connection to the coordinators follows, for a command or for the wallet service."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from assent._client.keeping import UploadAlarm, is_kept, must_keep
from assent._client.signing.errors import blocking_refusal, outcome_error
from assent._client.signing.phones import known_phones
from assent._client.signing.signing import (
    RequestToSend,
    StoredRequest,
    record_if_ended,
    send_stored,
    store_requests,
)
from assent._client.signing.verdicts import Verdicts, last_answers
from assent.events import Progress
from cluster.devices.client_views import ENDED, SigningView
from cluster.errors import ClusterError
from cluster.process.device_connection import ClientConnection
from cluster.process.party import Party
from cluster.protocol.requests.service.payment_results import NodeVerdict

__all__ = ["FollowedRequests", "RequestNews"]


@dataclass(frozen=True, slots=True)
class RequestNews:
    """The verdicts and replies on a request so far, and the error if the request has failed.

    `last_answers` is set once the request is signed.
    """

    verdicts: tuple[NodeVerdict, ...]
    error: ClusterError | None
    last_answers: tuple[NodeVerdict, ...] = ()


class FollowedRequests:
    """Records requests, sends each once the state store has it, and tells what has become of them.

    Nothing here waits. `wake` is called when the store has answered, and must lead to a call of `send_due`.
    """

    def __init__(
        self, progress: Progress, party: Party, connection: ClientConnection, wake: Callable[[], object]
    ) -> None:
        self._progress = progress
        self._party = party
        self._connection = connection
        self._views = connection.client.signing
        self._alarm = UploadAlarm(party.datadir, wake)
        self.held: dict[bytes, tuple[int, StoredRequest]] = {}
        """The unsent requests by id, each with the height of the log that the store must hold."""
        self._news: dict[bytes, tuple[object, RequestNews]] = {}
        """The news of each request as it was last returned, with the `_facts` that it was made from."""

    def __bool__(self) -> bool:
        return bool(self._views or self.held)

    def add(self, requests: Sequence[RequestToSend]) -> None:
        """Record requests in one commit. Send at once those that need no store."""
        party, stored = self._party, store_requests(self._connection, requests)
        if not must_keep(party.datadir):
            send_stored(self._progress, self._connection, stored)
            return
        party.enter()  # another process may have recorded a resumed request
        height = party.store.height
        party.leave()
        self.held |= {request.id: (height, request) for request in stored if not request.is_urgent}
        if urgent := [request for request in stored if request.is_urgent]:
            send_stored(self._progress, self._connection, urgent)
            is_kept(party.datadir, height)  # a new writer should learn of them, if the store works

    def send_due(self) -> None:
        """Send the requests that the store has confirmed, and have the others uploaded."""
        if self.held:
            self._alarm.set()
        for height in sorted({height for height, _ in self.held.values()}):
            if not is_kept(self._party.datadir, height):
                return
            kept = [request for needed, request in self.held.values() if needed == height]
            for request in kept:
                del self.held[request.id]
            send_stored(self._progress, self._connection, kept)

    def forget(self, request_ids: Collection[bytes]) -> None:
        """Stop following requests. Those that have ended unsigned are recorded, so that nobody resumes them."""
        for request_id in sorted(request_ids):
            self.held.pop(request_id, None)
            self._news.pop(request_id, None)
            if request_id in self._views:
                record_if_ended(self._connection, self._views[request_id])
                del self._views[request_id]

    def news(self, wallet_id: bytes, only: bytes = b"") -> dict[bytes, RequestNews]:
        """Return the news of each request of a wallet, or of `only` this one, by request id."""
        news = {
            request_id: RequestNews((), None)
            for request_id, (_, request) in self.held.items()
            if only in (b"", request_id) and request.view.subject.wallet.wallet_id == wallet_id
        }
        for request_id in self._views.keys() & {only} if only else self._views:
            if (view := self._views[request_id]).subject.wallet.wallet_id == wallet_id:
                view.resend_if_lost()  # that is no failure
                if self._has_changed(request_id):
                    self._news[request_id] = self._facts(view), self._news_of(view)
                news[request_id] = self._news[request_id][1]
        return news

    def has_news(self) -> bool:
        """Return True if a request has changed since `news` returned it."""
        return any(map(self._has_changed, self._views))

    def _has_changed(self, request_id: bytes) -> bool:
        known = self._news.get(request_id)
        return known is None or known[0] != self._facts(self._views[request_id])

    def _facts(self, view: SigningView) -> object:
        """Return all that a request's news depends on. Working out who must still approve costs far more."""
        nodes = [(key, node.reach, node.verdict) for key, node in view.nodes.items()]
        votes = view.votes.replies(), view.votes.approvers(), view.votes.air_gap
        return self._connection.client.roster, view.state, view.codes, view.final, view.parts, nodes, votes

    def _news_of(self, view: SigningView) -> RequestNews:
        roster = self._connection.client.roster
        has_failed = view.final is None and not view.parts and (view.state in ENDED or view.hopeless)
        verdicts = Verdicts(roster, known_phones(self._party.datadir) if has_failed else ())
        verdicts.events(view)
        if has_failed:
            error: ClusterError | None = outcome_error(view, verdicts, "", heard=True, resume="")
        else:
            error = blocking_refusal(view, verdicts)
        return RequestNews(verdicts.answers(), error, last_answers(roster, view))
