"""The wallet service's real worker on a simulated `Computer`. It keeps its memory until the computer stops."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from payments.computer import Computer

from assent._client.payments.programs.queued import draft_next
from assent._client.retrying import ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.service_config import ServiceConfig
from assent._client.signing.followed_requests import FollowedRequests, RequestNews
from assent._client.signing.signing import RequestToSend
from assent._client.syncing.state import SyncedWallet
from assent.service.worker import WalletWorker
from cluster.devices.client_views import ENDED
from cluster.errors import ClusterError

SETTINGS = ServiceConfig(batch_every_s=15, batch_size=3)

_MOST_ROUNDS = 100


class Requests:
    """`OpenRequests` without a thread. `on_answer` gets the txid of each request that the nodes judge."""

    def __init__(self, session: ClientSession, on_answer: Callable[[bytes], None]) -> None:
        self._coordinator, self._connection, self._on_answer = session.coordinator, session.line(), on_answer
        self._connection.roster = session.party.roster
        self._views = self._connection.signing
        self._followed = FollowedRequests(self._on_sent, session.party, self._connection, lambda: None)

    def _on_sent(self, event) -> None:
        self._coordinator.on_request(self._views[event.request_id].subject)

    def send(self, requests: Sequence[RequestToSend]) -> None:
        self._followed.add(requests)
        self.poll()

    def poll(self) -> bool:
        """Answer the open requests, and return True if that brings news."""
        before = (
            self.news(self._coordinator.setting.wallet.wallet_id),
            [view.state for view in self._views.values()],
        )
        self._followed.send_due()
        for view in self._views.values() if self._coordinator.nodes != "unreachable" else ():
            if view.final is None and view.state not in ENDED:
                self._on_answer(view.subject.spend.txid)
                self._coordinator.judge(view.asked)
                self._connection.answer(view)
        after = (
            self.news(self._coordinator.setting.wallet.wallet_id),
            [view.state for view in self._views.values()],
        )
        return repr(before) != repr(after)

    def close(self, wallet_id: bytes, request_ids: Sequence[bytes]) -> None:
        self.forget(request_ids)
        self._connection.send_closes(wallet_id, request_ids)

    def news(self, wallet_id: bytes, only: bytes = b"") -> dict[bytes, RequestNews]:
        return self._followed.news(wallet_id, only)

    def forget(self, request_ids: Collection[bytes]) -> None:
        self._followed.forget(request_ids)


class Service:
    """One process of the service. `errors` has the code of each payment's latest failed step, by its short id."""

    def __init__(self, computer: Computer, on_answer: Callable[[bytes], None]) -> None:
        self._computer, self._requests = computer, Requests(computer.session, on_answer)
        self.errors: dict[str, str] = {}
        self.is_running = False
        self.wallet = computer.keep(self._running())
        with self._watching():
            self.worker = WalletWorker(computer.session, self.wallet, self._requests, SETTINGS)

    @contextmanager
    def _running(self) -> Iterator[SyncedWallet]:
        with self._computer.another_process() as wallet:
            self.is_running = True
            yield wallet
        self.is_running = False

    def work(self, rounds: int | None = None) -> None:
        """Run the service's loop so many times, or until it has nothing to do."""
        with self._watching():
            for _ in range(rounds or _MOST_ROUNDS):
                self.worker.has_work()
                if not (self.worker.step() | self._requests.poll()):
                    return
        assert rounds, "I7 the worker never rests"

    @contextmanager
    def _watching(self) -> Iterator[None]:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(
                "assent.service.worker.log_stamp", lambda _: self._computer.session.party.store.head
            )
            patch.setattr("assent.service.worker.ServiceTrouble", SimpleNamespace(of=self._trouble))
            patch.setattr(
                "assent._client.payments.driving.rounds.ServiceTrouble", SimpleNamespace(of=self._trouble)
            )
            patch.setattr("assent.service.queueing.draft_next", self._draft_next)
            yield

    def _trouble(self, subject: str, error: Exception, *more) -> ServiceTrouble:
        """Note an error. Raise an unexpected one, such as the oracle's, which the worker would only report."""
        if not isinstance(error, ClusterError):
            raise error
        self.errors[subject.removeprefix("payment ")] = error.code
        return ServiceTrouble.of(subject, error, *more)

    def _draft_next(self, *arguments) -> dict[bytes, ClusterError]:
        errors = draft_next(*arguments)
        self.errors |= {payment_id.hex()[:12]: error.code for payment_id, error in errors.items()}
        return errors
