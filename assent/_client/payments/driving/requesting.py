"""How a command asks the nodes for a signature, and waits for it."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from assent._client.datadir.records import reading_records
from assent._client.keeping import is_kept, keep
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.model import LONG_LIFE_MS, Attempt, Payment
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.drafting.drafting import as_usage_error
from assent._client.payments.wording import cancel_advice
from assent._client.session import ClientSession
from assent._client.signing import signing
from assent._client.signing.closing import close_requests
from assent._client.signing.errors import SENDER_REFUSED
from assent._client.signing.events import RemedyKnown
from assent._client.signing.verdicts import NodeVerdict, Verdicts, has_judged, last_answers, node_verdict
from assent._client.syncing.state import SyncedWallet
from assent.events import Event
from cluster.devices.asked import ClientRequest, stored_request
from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError, NoQuorum, Refused, Waiting
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.states import StatusState
from cluster.protocol.records.payments import PaymentKind
from cluster.protocol.requests.subject import Subject
from policy.judging.tags import HOURS

__all__ = [
    "CommandSigner",
    "awaits_next_key",
    "collect_signatures",
    "needs_a_week",
    "open_request",
    "request_life_s",
    "request_to_resume",
    "store_verdicts",
    "without_unproven_refusal",
]

_NEXT_KEY_LIFE_S = 21 * 86_400
"""A week more than the ready policies' longest delay. The seed of a change that was given up stays on disk."""

_FIRST_VERDICTS_S = 15
"""How long the nodes get for their first verdicts, even if the caller does not want to wait."""

_RECENT_S = 10.0
"""A node's approval this shortly before the timeout shows that the nodes are slow, and not stuck."""

_COLLECT_S = 2.0
_LOOK_EVERY_S = 1.0

_IDLE_S = 60.0
"""A chain backend may close a connection that was idle for this long."""

_UNANSWERED = (StatusState.ASKED_BEFORE, StatusState.FINAL)
"""The states of a request whose status, or whose announced signature, has yet to arrive."""


@dataclass(slots=True)
class CommandSigner:
    """A `Signer` that connects for each request, reports the verdicts, and waits until `deadline` (monotonic)."""

    client: ClientSession
    wallet: SyncedWallet
    deadline: float
    _looked_at: float = 0.0
    _advised: str = ""
    _approvals: set[tuple[bytes, str]] = field(default_factory=set)
    _moving_until: float = 0.0

    def request(self, payment: Payment, attempt: Attempt, subject: Subject) -> None:
        """Ask for a signature, and return once it is stored or no longer wanted. Raise if the wait ends otherwise."""
        started = time.monotonic()
        timeout_s = max(_FIRST_VERDICTS_S, int(self.deadline - started))
        try:
            with as_usage_error():
                view, verdicts = signing.ask(
                    self.client,
                    subject,
                    request_to_resume(self.wallet, attempt),
                    timeout_s,
                    request_life_s(self.wallet.ledger, attempt),
                    offline=attempt.record.offline,
                    until=lambda view, verdicts: self._has_waited_enough(payment, attempt, view, verdicts),
                    advise=lambda verdicts: self._advice(payment, verdicts),
                    is_too_short=lambda view: needs_a_week(
                        payment, attempt, [node_verdict("", node) for node in view.nodes.values()]
                    ),
                    resume="",
                    await_store=lambda: self._await_store(payment, attempt),
                )
        except signing.RequestTooShort:
            if (due := self._still_due(payment, attempt, catch_up=True)) is not None:
                self.request(payment, replace(due, is_delayed=True), subject)
            return
        except ClusterError as error:
            due = self._still_due(payment, attempt, catch_up=True)
            if due is None:
                return
            needs_longer = due.needs_longer_request and not attempt.is_delayed
            if (needs_longer and not isinstance(error, Refused)) or self._was_cut_short(
                error, started + timeout_s
            ):
                self.request(payment, due, subject)
                return
            raise without_unproven_refusal(error) from None
        store_verdicts(self.wallet.ledger, payment, attempt, verdicts.answers())
        _store_last_answers(self.client, self.wallet, [view])
        if view.final is None:
            raise Waiting(
                "waiting for an external co-signer: give it the PSBT from `assent psbt export`",
                code="cosigner-needed",
            )
        if time.monotonic() - started > _IDLE_S:
            self.wallet.disconnect()
            self.wallet.sync()

    def close(self, request_ids: Sequence[bytes]) -> None:
        """Close requests, waiting only briefly for a coordinator."""
        close_requests(self.client, self.wallet.ledger.wallet_id, request_ids)

    def _was_cut_short(self, error: ClusterError, timeout_at: float) -> bool:
        """Return True if the wait timed out soon after a new approval, and the nodes may still sign by themselves."""
        is_open = isinstance(error, NoQuorum | Waiting)
        return is_open and timeout_at <= time.monotonic() < self._moving_until

    def _await_store(self, payment: Payment, attempt: Attempt) -> None:
        party = self.client.party
        if payment.is_urgent(attempt):
            with self.wallet.ledger.locked():
                height = party.store.height
            is_kept(party.datadir, height)  # a new writer should learn of it, if the store works
            return
        with self.wallet.locks.released():
            keep(party)
        if self._still_due(payment, attempt, catch_up=True) is None:
            raise Waiting("the payment has changed meanwhile", code="payment-pending")

    def _advice(self, payment: Payment, verdicts: Verdicts) -> list[Event]:
        before, self._advised = self._advised, cancel_advice(payment, verdicts.summary())
        return (
            [RemedyKnown(self._advised)] if self._advised not in ("", before) and verdicts.willing() else []
        )

    def _has_waited_enough(
        self, payment: Payment, attempt: Attempt, view: SigningView, verdicts: Verdicts
    ) -> bool:
        now_s = time.monotonic()
        if new := {(attempt.txid, name) for name in verdicts.names(Decision.APPROVE)} - self._approvals:
            self._approvals |= new
            self._moving_until = now_s + _RECENT_S
        if now_s < self._moving_until and _waits_for_people(view, verdicts):
            self._moving_until = 0.0
        is_over = not view.open or (now_s >= self.deadline and _waits_for_people(view, verdicts))
        if is_over or now_s - self._looked_at >= _LOOK_EVERY_S:
            self._looked_at = now_s
            store_verdicts(self.wallet.ledger, payment, attempt, verdicts.answers())
            self.wallet.ledger.record_facts()
            if is_over or (due := self._still_due(payment, attempt, catch_up=False)) is None:
                return True
            return due.needs_longer_request and not attempt.is_delayed and _waits_for_people(view, verdicts)
        return False

    def _still_due(self, payment: Payment, attempt: Attempt, *, catch_up: bool) -> Attempt | None:
        """Return the attempt as it is now, or None once another process has stopped it or stored its signature."""
        state = refresh(self.wallet.ledger, payment.id) if catch_up else self.wallet.ledger.state(payment.id)
        due = state.to_request(state.payments[payment.id])
        return due if due is not None and due.txid == attempt.txid else None


def _waits_for_people(view: SigningView, verdicts: Verdicts) -> bool:
    """Return True if all reachable nodes have judged the request, and only an approval or a delay is missing."""
    if not verdicts.have_answered():
        return False
    is_short = len(verdicts.names(Decision.APPROVE)) < verdicts.needed(view) <= verdicts.willing()
    return is_short or verdicts.signers_awaited() is not None


def needs_a_week(payment: Payment, attempt: Attempt, verdicts: Sequence[NodeVerdict]) -> bool:
    """Return True if verdicts report a delay or a wait for some signers, and the attempt has the usual deadline.

    An approval expires with its request, so people should be shown only the request that outlives the wait.
    """
    holding = [verdict for verdict in verdicts if verdict.decision in ("ask", "wait")]
    codes = [code for verdict in holding for code in verdict.codes]
    can_extend = _may_extend(payment, attempt, codes) and not (attempt.is_delayed or attempt.record.offline)
    return can_extend and any(it.wait_left_s is not None or it.delay_ends_ms for it in holding)


def _may_extend(payment: Payment, attempt: Attempt, codes: Collection[str]) -> bool:
    """Return True if a longer request may replace this one. Outside a policy's hours it would be refused."""
    return payment.record.kind is not PaymentKind.INVOICE and attempt.life_ms is None and HOURS not in codes


def without_unproven_refusal(error: ClusterError) -> ClusterError:
    """Keep a payment open if only the coordinator says that it was refused or withdrawn."""
    if isinstance(error, Refused) and error.code in ("refusal-unproven", "request-withdrawn"):
        return NoQuorum(str(error), code=error.code)
    return error


def awaits_next_key(ledger: Ledger, payment: Payment, error: ClusterError) -> bool:
    """Return True if a refused payment stays open, since approving the client's next key suspends its present one."""
    if ledger.party is None or SENDER_REFUSED not in error.facts or payment.record.kind is PaymentKind.RESCUE:
        return False
    try:
        proposed_s = ledger.party.datadir.next_key_date_file.stat().st_mtime
    except OSError:
        return False
    return ledger.now_ms() / 1000 - proposed_s < _NEXT_KEY_LIFE_S


def store_verdicts(
    ledger: Ledger, payment: Payment, attempt: Attempt, answers: Sequence[NodeVerdict]
) -> None:
    """Store verdicts and replies for `assent payments`. A policy's delay extends the usual deadline."""
    is_delayed = any(
        (answer.decision == "wait" and has_judged(answer.codes)) or answer.wait_left_s is not None
        for answer in answers
    )
    codes = [code for answer in answers if answer.decision == "wait" for code in answer.codes]
    if answers:
        ledger.index.store_verdicts(
            attempt.txid, answers, is_delayed=is_delayed and _may_extend(payment, attempt, codes)
        )


def request_life_s(ledger: Ledger, attempt: Attempt) -> int:
    """Return how long a new request for an attempt stays valid."""
    return max(1, min(attempt.deadline_ms - ledger.now_ms(), LONG_LIFE_MS) // 1000)


def request_to_resume(wallet: SyncedWallet, attempt: Attempt) -> ClientRequest | None:
    """Return the attempt's open request, or None if a new one must be sent."""
    return None if attempt.needs_longer_request else open_request(wallet, attempt)


def open_request(wallet: SyncedWallet, attempt: Attempt) -> ClientRequest | None:
    """Return the attempt's request from the record log, or None if it has none that is open and unexpired."""
    request, party = attempt.request, wallet.ledger.party
    if request is None or party is None or request.expires_ms <= wallet.ledger.now_ms():
        return None
    with wallet.ledger.locked(), reading_records(party):
        asked = stored_request(party.store.at(request.height)[0], wallet.known.wallet)
    # No instruction covers the index, so an altered one must not revive the request for another transaction.
    is_same = asked and (asked.subject.request_id, asked.subject.psbt) == (request.id, attempt.record.psbt)
    return asked if is_same else None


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
    _store_last_answers(client, wallet, views)


def _store_last_answers(client: ClientSession, wallet: SyncedWallet, views: Iterable[SigningView]) -> None:
    roster = client.party.need_roster()
    for view in views:
        wallet.ledger.index.add_last_answers(view.subject.request_id, last_answers(roster, view))
    wallet.ledger.record_facts()
