"""Answers the requests of phones and of other nodes' owners, which a coordinator passes on."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from functools import partial
from hashlib import sha256
from threading import Lock
from typing import NamedTuple

from assent._client.addresses.lanes import stored_history
from assent._client.keeping import NotKept
from assent._client.members.roster_stores import barred_parties
from assent._client.retrying import ServiceTrouble
from assent._client.settings.device_access import record_gateway_access
from assent._client.store_gate import StoreGate, public_text
from assent.events import Progress
from assent.phone.channels import channels_shown
from assent.phone.instructions import is_cancellation
from assent.phone.lightning import InvoiceQuestion, answer_dashboard
from assent.phone.reports import failed
from assent.phone.store_waits import held_answer
from assent.phone.wallet_service import PhoneWalletService
from assent.service.tasks import TaskThread
from cluster.errors import ClusterError, Refused, StateError, UsageError, Waiting
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import Deferred, Request
from cluster.process.party import opened
from cluster.protocol.inputs.sources import names_source
from cluster.protocol.keys.seed import Keys
from cluster.protocol.members.lanes import is_reserve
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.invoice_payloads import QuoteSource
from cluster.protocol.requests.service.phone_requests import (
    Wish,
    addressee_of,
    needs_owner,
    only_reads,
    own_result,
    read_phone_request,
    write_result,
)
from cluster.protocol.requests.service.wallet_payloads import DraftTransfer, GetLane
from cluster.protocol.roster.roster import Roster

__all__ = ["DeviceRequests"]


_KEPT_ANSWERS = 8
"""How many answers are kept for the copies of a request that arrive through other coordinators."""


class _HeldAnswer(NamedTuple):
    """A signed answer, and the confirmation that it needs, if any."""

    signed: bytes
    confirmation: Future[None] | None


def _once_kept(answered: Future[_HeldAnswer]) -> Future[bytes]:
    """Return the future of what is sent. An error goes out unsigned, so the device treats the outcome as unknown."""
    sent = Future[bytes]()

    def finish(error: BaseException | None) -> None:
        if isinstance(error, NotKept):
            # After a StateError, the device looks for the writer at its other coordinators.
            kind = StateError if error.code in ("not-writer", "log-replaced") else Waiting
            error = kind(public_text(error), code=error.code)
        with suppress(InvalidStateError):  # nobody waits any more
            if error is None:
                sent.set_result(answered.result().signed)
            else:
                sent.set_exception(error)

    def hold(_: object) -> None:
        if answered.cancelled():
            return
        if answered.exception() is None and (confirmation := answered.result().confirmation) is not None:
            confirmation.add_done_callback(lambda done: finish(done.exception()))
        else:
            finish(answered.exception())

    sent.add_done_callback(lambda _: answered.cancel())
    answered.add_done_callback(hold)
    return sent


class DeviceRequests:
    """Answers requests one at a time in a thread of its own, since an answer may need a sync with the chain.

    Each device has another thread for its requests that wait for a payee. Those store no payment.
    Cancellations have a thread too, so that they wait for no question of another request. A confirmation and its
    replays always share a thread.
    """

    def __init__(
        self, progress: Progress, datadir: DataDir, keys: Keys, roster: Callable[[], Roster | None]
    ) -> None:
        """`roster()` is the client's newest roster, or None if that has not been read yet."""
        self._roster = roster
        self._progress, self._datadir, self._keys = progress, datadir, keys
        self._threads = defaultdict[bytes, TaskThread](partial(TaskThread, "devices"))
        self._store = StoreGate(datadir)
        self._opening = Lock()
        self._tables = Lock()
        self._answers: dict[bytes, bytes] = {}
        self._service: PhoneWalletService | None = None
        self._waiting: dict[Deferred, Future[bytes]] = {}

    @property
    def is_busy(self) -> bool:
        """True while `deliver` has work to do."""
        return bool(self._waiting)

    def accept(self, request: Request) -> Deferred:
        """Queue a request from the control socket. Raise UsageError if it is not a device's request.

        The dashboard and the commands on this device ask about channels here, because they keep no keys for a host.
        """
        if request.get("do") == "channel-list":
            from assent._client.channels.status.showing import (
                answer_listing,  # imported late: it loads channel code
            )

            return self._queue(lambda: answer_listing(self._datadir, self._keys, str(request.get("wallet"))))
        if request.get("do") == "channel-wallets":
            return self._queue(lambda: encode(channels_shown(self._datadir, self._keys)))
        if request.get("do") == "invoices":
            wallet, wish = str(request.get("wallet")), str(request.get("wish"))
            task = partial(answer_dashboard, self._datadir, self._keys, wallet, wish)
            return self._queue(task, self._thread_of(request))
        try:
            message = bytes.fromhex(str(request["errand"]))
        except (KeyError, ValueError):
            raise UsageError("the wallet service answers only the wallet requests of other devices") from None
        reply = Deferred()
        self._waiting[reply] = self.submit(message)
        return reply

    def submit(self, message: bytes) -> Future[bytes]:
        """Queue a device's request, from any thread."""
        thread = self._thread_of({"errand": message.hex()})
        answered = self._submit(partial(self._answer_and_hold, message), thread)
        return _once_kept(answered)

    def deliver(self) -> None:
        """Pass on the answers that are ready, and drop the queued requests that nobody waits for."""
        for reply, future in tuple(self._waiting.items()):
            if reply.abandoned:
                future.cancel()
            elif not future.done():
                continue
            elif isinstance(error := future.exception(), ClusterError):
                reply.fail(error)
            else:
                reply.answer({"answer": future.result().hex()})
            del self._waiting[reply]

    def _thread_of(self, request: Request) -> bytes:
        """Return the key of a request's thread: its device if it asks a payee, and b"" for an ordinary request."""
        with suppress(ValueError, ClusterError):  # the answer says what is wrong
            if request.get("do") == "invoices":
                question = decode(bytes.fromhex(str(request.get("wish"))), InvoiceQuestion)
                return b"dashboard" if _asks_payee(question.wish) else b""
            if (roster := self._roster()) is not None:
                sender, signed = read_phone_request(bytes.fromhex(str(request["errand"])), roster)
                if is_cancellation(signed.wish):
                    return b"cancellations"
                return sender if _asks_payee(signed.wish) else b""
        return b""

    def _queue(self, task: Callable[[], bytes], thread: bytes = b"") -> Deferred:
        reply = Deferred()
        self._waiting[reply] = self._submit(task, thread)
        return reply

    def _submit[Answer](self, task: Callable[[], Answer], thread: bytes) -> Future[Answer]:
        with self._tables:
            return self._threads[thread].submit(lambda: self._answer(task))

    def _answer_and_hold(self, message: bytes) -> _HeldAnswer:
        self._store.check_writer()
        answer = self._answer_once(message)
        if not self._store.is_on:
            return _HeldAnswer(answer, None)
        _, request = read_phone_request(message, self._opened_service().roster)
        result, confirmation = held_answer(self._store, request.wish, own_result(answer))
        return _HeldAnswer(write_result(result, message, self._keys.identity()), confirmation)

    def _answer_once(self, message: bytes) -> bytes:
        service, digest = self._opened_service(), sha256(message).digest()
        client = service.roster.client(self._keys.identity().public)
        if client is None or addressee_of(message) != client.name:
            raise StateError(
                "the request is meant for the wallet service of another client", code="not-running"
            )
        answer = self._answers.get(digest) or self._answer_if_allowed(service, message, client.name)
        with self._tables:
            self._answers = dict([*self._answers.items(), (digest, answer)][-_KEPT_ANSWERS:])
        return answer

    def _answer_if_allowed(self, service: PhoneWalletService, message: bytes, client: str) -> bytes:
        sender, request = read_phone_request(message, service.roster)
        if only_reads(request.wish):
            return service.answer(message)
        with opened(self._datadir, "client") as party:
            may_act, payers = record_gateway_access(party)
            # An enabled client hands out addresses without an answer, so this one must make room for it.
            may_act |= isinstance(request.wish, GetLane) and is_reserve(stored_history(party), sender)
        service.payers = payers
        device = service.roster.name_of(sender)
        refusal = Refused(
            f"{client} lets {device} only read the wallet; use its own computer, or have its owner run "
            "`assent client allow payments` there, with --payer for each node that may pay",
            code="reads-only",
        )
        if needs_owner(request.wish) and not (may_act and (payers is None or device in payers)):
            raise refusal  # unsigned, since this may be the replay of a confirmation that was allowed
        if not may_act:
            return write_result(failed(refusal), message, self._keys.identity())
        return service.answer(message)

    def _answer[Answer](self, task: Callable[[], Answer]) -> Answer:
        try:
            return task()
        except ClusterError:
            raise
        except Exception as error:
            trouble = ServiceTrouble.of("a device's request", error)
            self._progress(trouble)
            raise ClusterError(trouble.reason) from None

    def _opened_service(self) -> PhoneWalletService:
        """Create the service at the first request, because the client may have had no roster at the start."""
        with self._opening:
            if self._service is None:
                with opened(self._datadir, "client") as party:
                    roster = party.need_roster()
                barred = partial(barred_parties, self._datadir)
                self._service = PhoneWalletService(
                    self._progress, self._datadir, self._keys, roster, barred=barred
                )
            elif (newest := self._roster()) is not None and newest.epoch >= self._service.roster.epoch:
                self._service.roster = newest
            return self._service


def _asks_payee(wish: Wish) -> bool:
    if isinstance(wish, DraftTransfer):
        return len(wish.payees) == 1 and names_source(wish.payees[0].to)
    return isinstance(wish, QuoteSource)
