"""A command's connection to the coordinators. It shows the user the verdicts, and knows when to stop waiting."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, suppress

from assent._client.keeping import is_kept, keep
from assent._client.payment_state.rules.model import Attempt, Payment
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.driving.signer import open_request, with_delay
from assent._client.payments.wording import cancel_advice
from assent._client.session import ClientSession
from assent._client.signing.closing import send_closes
from assent._client.signing.events import RemedyKnown
from assent._client.signing.followed_requests import FollowedRequests, RequestNews
from assent._client.signing.signing import Followed, RequestToSend
from assent._client.signing.verdicts import last_answers, node_verdict, report_news
from assent._client.syncing.state import SyncedWallet
from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError, PeerError, Waiting
from cluster.process.device_connection import CONNECT_S, ClientConnection
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.states import StatusState

__all__ = ["AttendedRequests", "collect_signatures"]

_VERDICTS_S = 15.0
"""How long the nodes get after the greeting and after each new approval, even if the caller does not want to wait."""

_LOOK_EVERY_S = 1.0

_COLLECT_S = 2.0

_UNANSWERED = (StatusState.ASKED_BEFORE, StatusState.FINAL)
"""The states of a request whose status, or whose announced signature, has yet to arrive."""


class AttendedRequests:
    """The `Requests` of a command that waits until `deadline` (monotonic). `stack` closes the connection."""

    def __init__(
        self, client: ClientSession, wallet: SyncedWallet, deadline: float, stack: ExitStack
    ) -> None:
        self._client = client
        self._wallet = wallet
        self._deadline = deadline
        self._stack = stack
        self._link: tuple[ClientConnection, FollowedRequests] | None = None
        self._shown: Followed | None = None
        self._approvals: set[str] | None = None
        """The nodes that have approved, or None until a coordinator has answered."""
        self._advised = ""
        self._end_s = deadline

    def send(self, requests: Sequence[RequestToSend]) -> None:
        """Connect, and store or resume requests."""
        if self._link is None:
            client = self._client
            connection = self._stack.enter_context(client.line())
            self._link = connection, FollowedRequests(client.progress, client.party, connection, lambda: None)
        self._link[1].add(requests)

    def close(self, wallet_id: bytes, request_ids: Sequence[bytes]) -> None:
        """Withdraw requests, and wait briefly for a coordinator, since the command may end next."""
        send_closes(self._client, wallet_id, request_ids)

    def news(self, wallet_id: bytes, only: bytes = b"") -> dict[bytes, RequestNews]:
        """Return the news of the requests that this command has sent."""
        return {} if self._link is None else self._link[1].news(wallet_id, only)

    def forget(self, request_ids: Collection[bytes]) -> None:
        """Stop following requests."""
        if self._link is not None:
            self._link[1].forget(request_ids)

    def follow(self, payment: Payment, attempt: Attempt, has_step: Callable[[], bool]) -> bool:
        """Wait until an attempt's request has ended or `has_step()` is true. Return False if it was not sent from here.

        Raises:
            ClusterError: the command should wait no longer, and the request is still open.
        """
        if self._link is None or attempt.request is None:
            return False
        connection, requests = self._link
        if attempt.request.id in requests.held:
            with self._wallet.locks.released():
                keep(self._client.party)
            with self._wallet.ledger.locked():  # this reads a cancellation that came during that wait
                if has_step():
                    return True
            requests.send_due()
        if (view := connection.client.signing.get(attempt.request.id)) is None:
            return False
        if self._shown is None or self._shown.view is not view:
            self._shown = Followed.of(self._client, view)
            self._end_s = max(self._deadline, time.monotonic() + _VERDICTS_S)
            self._approvals = None
        self._wait(connection, self._shown, payment, attempt, has_step)
        return True

    def _wait(
        self,
        connection: ClientConnection,
        shown: Followed,
        payment: Payment,
        attempt: Attempt,
        has_step: Callable[[], bool],
    ) -> None:
        client, view, offline = self._client, shown.view, attempt.record.offline
        look_at, is_step_due = time.monotonic() + _LOOK_EVERY_S, False

        def needs_round() -> bool:
            nonlocal look_at, is_step_due
            now_ms = self._wallet.ledger.now_ms()
            verdicts = [node_verdict("", node) for node in view.nodes.values()]
            if view.open and with_delay(payment, attempt, verdicts).needs_longer_request(now_ms):
                is_step_due = True
            elif time.monotonic() >= look_at:
                look_at, is_step_due = time.monotonic() + _LOOK_EVERY_S, has_step()
            return is_step_due

        end_s = 0.0
        while end_s < self._end_s and not is_step_due:  # each approval gives the nodes more time
            end_s = self._end_s
            started_s = time.monotonic()
            try:
                shown.wait(
                    client,
                    connection,
                    end_s - time.monotonic(),
                    offline=offline,
                    until=lambda: self._has_waited_enough(shown, payment),
                    is_outdated=needs_round,
                )
            except PeerError:
                if not connection.client.cluster.heard or connection.are_all_refused():
                    raise
                if started_s + CONNECT_S <= time.monotonic() < end_s:
                    end_s = 0.0  # the coordinator may be restarting
        if view.final is not None or view.parts:
            client.progress(shown.signed_event(client))
            if view.final is None:
                raise Waiting(
                    "waiting for an external co-signer: give it the PSBT from `assent psbt export`",
                    code="cosigner-needed",
                )
        elif not view.open or view.hopeless:
            report_news(client.progress, shown.verdicts, view)  # the next round raises the error
        elif not is_step_due:
            raise shown.failure(client, connection, offline=offline, resume="")

    def _has_waited_enough(self, shown: Followed, payment: Payment) -> bool:
        verdicts, now_s = shown.verdicts, time.monotonic()
        before, self._advised = self._advised, cancel_advice(payment, verdicts.summary())
        if self._advised not in ("", before) and verdicts.willing():
            self._client.progress(RemedyKnown(self._advised))
        needs_people = _waits_for_people(shown)
        approvals = set(verdicts.names(Decision.APPROVE))
        if not needs_people and (self._approvals is None or approvals - self._approvals):
            self._end_s = max(self._end_s, now_s + _VERDICTS_S)
        self._approvals = approvals.union(self._approvals or ())
        return needs_people and now_s >= self._deadline


def _waits_for_people(shown: Followed) -> bool:
    """Return True if all reachable nodes have judged the request, and only an approval or a delay is missing."""
    verdicts = shown.verdicts
    if not verdicts.have_answered():
        return False
    is_short = len(verdicts.names(Decision.APPROVE)) < verdicts.needed(shown.view) <= verdicts.willing()
    return is_short or verdicts.signers_awaited() is not None


def collect_signatures(client: ClientSession, wallet: SyncedWallet, skip: Collection[bytes] = ()) -> None:
    """Fetch the signatures of other payments that were approved after their commands ended. Request nothing."""
    state = wallet.ledger.state()
    unattended = (
        p for p in state.holders() if p.id not in skip and not wallet.locks.is_driven_elsewhere(p.id)
    )
    # A coordinator that lacks a request is sent it, but the state store may lack it too.
    attempts = [
        (attempt, payment.is_urgent(attempt) or is_kept(client.party.datadir, attempt.request.height + 1))
        for payment in unattended
        if (attempt := state.to_request(payment)) and attempt.request
    ]
    if not attempts:
        return
    with wallet.ledger.locked():  # once for all, because the record log is verified each time it is opened
        views = [
            SigningView(asked, state=StatusState.ASKED_BEFORE, may_send=may_send)
            for attempt, may_send in attempts
            if (asked := open_request(wallet, attempt))
        ]
    if not views:
        return
    with suppress(ClusterError), client.line() as connection:
        connection.client.signing.update({view.subject.request_id: view for view in views})

        def is_answered(view: SigningView) -> bool:
            # A status that arrives before the reply to our Hello is old, and the signature may still follow it.
            is_current = connection.client.cluster.greeted and view.state not in _UNANSWERED
            return view.final is not None or is_current

        answered = 0
        while not connection.wait(lambda: all(map(is_answered, views)), _COLLECT_S):
            before, answered = answered, sum(map(is_answered, views))
            if answered <= before:
                break
    refresh(wallet.ledger)
    roster = client.party.need_roster()
    for view in views:
        wallet.ledger.index.add_last_answers(view.subject.request_id, last_answers(roster, view))
    wallet.ledger.record_facts()
