"""Turns attempts into signing requests, and the nodes' answers into stored verdicts. It never waits for the nodes.

A node's delay runs only while a request is open, so the first verdict `wait` is answered with a second request that
lasts until day 7. The first stays open too, since a node that missed the second would otherwise restart its delay. A
deadline that the user chose is never extended.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Protocol

from assent._client.datadir.records import reading_records
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import LONG_LIFE_MS, Attempt, Payment
from assent._client.payments.drafting.drafting import as_usage_error
from assent._client.signing.awaited_words import has_judged
from assent._client.signing.closing import record_closed
from assent._client.signing.errors import SENDER_REFUSED
from assent._client.signing.followed_requests import RequestNews
from assent._client.signing.signing import RequestToSend
from assent._client.syncing.state import SyncedWallet
from cluster.devices.asked import ClientRequest, stored_request
from cluster.errors import ClusterError
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.payment_results import NodeVerdict
from cluster.protocol.requests.subject import Subject
from policy.judging.tags import HOURS

__all__ = ["Requests", "Signer", "awaits_next_key", "open_request", "with_delay"]

_NEXT_KEY_PAUSE_S = 300.0


_NEXT_KEY_LIFE_S = 21 * 86_400
"""A week more than the ready policies' longest delay. The seed of a change that was given up stays on disk."""


class Requests(Protocol):
    """A process's `FollowedRequests`, behind a connection that opens when it is needed."""

    def send(self, requests: Sequence[RequestToSend]) -> None:
        """Store and send, or resume, requests of one wallet."""

    def close(self, wallet_id: bytes, request_ids: Sequence[bytes]) -> None:
        """Stop following requests whose closing is stored, and sign their withdrawals."""

    def news(self, wallet_id: bytes, only: bytes = b"") -> dict[bytes, RequestNews]:
        """Return the news of each request that is being followed, or of `only` this one."""

    def forget(self, request_ids: Collection[bytes]) -> None:
        """Stop following requests."""


@dataclass(slots=True)
class Signer:
    """Requests the signatures of one wallet's payments. A signature appears in the record log when it arrives."""

    wallet: SyncedWallet
    requests: Requests
    _gathered: list[RequestToSend] | None = None
    _paused_until: dict[bytes, float] = field(default_factory=dict)
    """When each txid that waits for the client's next key is requested again, as that change may be given up."""

    @contextmanager
    def gathering(self) -> Iterator[None]:
        """Store the requests of a `with` block in one commit at its end, and send them then."""
        gathered = self._gathered = list[RequestToSend]()
        try:
            yield
        finally:
            self._gathered = None
        if gathered:
            self.requests.send(gathered)

    def request(self, payment: Payment, attempt: Attempt, subject: Subject) -> Sequence[NodeVerdict]:
        """Send or resume an attempt's request, or else store its verdicts, and return them. Raise if it has failed."""
        ledger = self.wallet.ledger
        request_id = self._request_id(attempt)
        news = self.requests.news(ledger.wallet_id, request_id).get(request_id) if request_id else None
        if news is not None and news.error is None:
            attempt = with_delay(payment, attempt, news.verdicts)
        needs_longer = attempt.needs_longer_request(ledger.now_ms())
        if news is None or needs_longer:
            with as_usage_error():
                subject.tasks(frozenset())  # the second parser must agree before anybody is asked
            request = RequestToSend(
                subject,
                None if needs_longer else open_request(self.wallet, attempt),
                max(1, min(attempt.deadline_ms - ledger.now_ms(), LONG_LIFE_MS) // 1000),
                payment.is_urgent(attempt),
            )
            if self._gathered is None:
                self.requests.send([request])
            else:
                self._gathered.append(request)
            return attempt.verdicts
        _store_verdicts(ledger, payment, attempt, news.verdicts)
        ledger.record_facts()
        if news.error is not None:
            self.requests.forget([request_id])
            if awaits_next_key(ledger, payment, news.error):
                self._paused_until[attempt.txid] = time.monotonic() + _NEXT_KEY_PAUSE_S
            raise news.error
        return news.verdicts

    def store_news(self, attempts: Sequence[tuple[Payment, Attempt]]) -> set[bytes]:
        """Store in one commit the verdicts that call for no `request`, and return the ids of their payments."""
        ledger, stored = self.wallet.ledger, set[bytes]()
        if not any(attempt.request for _, attempt in attempts):
            return stored
        by_request = self.requests.news(ledger.wallet_id)
        with ledger.book.writing():
            for payment, attempt in attempts:
                news = by_request.get(self._request_id(attempt))
                if news is None or news.error is not None:
                    continue
                current = with_delay(payment, attempt, news.verdicts)
                if not current.needs_longer_request(ledger.now_ms()):
                    _store_verdicts(ledger, payment, current, news.verdicts)
                    stored.add(payment.id)
        ledger.record_facts()
        return stored

    def close(self, request_ids: Sequence[bytes]) -> None:
        """Record that these requests are closed, and have the coordinators told as soon as they can be reached."""
        ledger = self.wallet.ledger
        assert ledger.party is not None
        record_closed(ledger.party, ledger.wallet_id, request_ids)
        self.requests.close(ledger.wallet_id, request_ids)

    def has_news(self, attempt: Attempt) -> bool:
        """Return True if `request` has something to do for an attempt."""
        request_id = self._request_id(attempt)
        news = self.requests.news(self.wallet.ledger.wallet_id, request_id) if request_id else {}
        return _is_new(news.get(request_id), attempt, self.wallet.ledger.now_ms())

    def with_news(self, state: PaymentState) -> list[tuple[Payment, Attempt]]:
        """Return the attempts for which `request` has something to do, and stop following all unwanted requests."""
        news = self.requests.news(self.wallet.ledger.wallet_id)
        unsigned = [(p, attempt) for p in state.holders() if (attempt := state.to_request(p)) is not None]
        if unwanted := news.keys() - {self._request_id(attempt) for _, attempt in unsigned}:
            with self.wallet.book.writing():
                for request_id in unwanted:  # the last reply can arrive together with the signature
                    self.wallet.ledger.index.add_last_answers(request_id, news[request_id].last_answers)
            self.wallet.ledger.record_facts()
            self.requests.forget(unwanted)
        self._paused_until = {txid: at for txid, at in self._paused_until.items() if time.monotonic() < at}
        return [
            (p, attempt)
            for p, attempt in unsigned
            if attempt.txid not in self._paused_until
            and _is_new(news.get(self._request_id(attempt)), attempt, state.now_ms)
        ]

    def _request_id(self, attempt: Attempt) -> bytes:
        """Return the id of the attempt's open, unexpired request, or empty bytes."""
        request = attempt.request
        return request.id if request is not None and request.expires_ms > self.wallet.ledger.now_ms() else b""


def with_delay(payment: Payment, attempt: Attempt, verdicts: Sequence[NodeVerdict]) -> Attempt:
    """Mark an attempt as delayed if verdicts report a delay, or a wait for some signers.

    An approval expires with its request, so people should be shown only the request that outlives the wait.
    """
    holding = [verdict for verdict in verdicts if verdict.decision in ("ask", "wait")]
    codes = [code for verdict in holding for code in verdict.codes]
    can_extend = _may_extend(payment, attempt, codes) and not (attempt.is_delayed or attempt.record.offline)
    is_delayed = can_extend and any(it.wait_left_s is not None or it.delay_ends_ms for it in holding)
    return replace(attempt, is_delayed=True) if is_delayed else attempt


def _is_new(news: RequestNews | None, attempt: Attempt, now_ms: int) -> bool:
    if news is None or attempt.needs_longer_request(now_ms):
        return True
    return news.error is not None or news.verdicts not in ((), attempt.verdicts)


def _may_extend(payment: Payment, attempt: Attempt, codes: Collection[str]) -> bool:
    """Return True if a longer request may replace this one. Outside a policy's hours it would be refused."""
    return payment.record.kind is not PaymentKind.INVOICE and attempt.life_ms is None and HOURS not in codes


def awaits_next_key(ledger: Ledger, payment: Payment, error: ClusterError) -> bool:
    """Return True if a refused payment stays open, since approving the client's next key suspends its present one."""
    if ledger.party is None or SENDER_REFUSED not in error.facts or payment.record.kind is PaymentKind.RESCUE:
        return False
    try:
        proposed_s = ledger.party.datadir.next_key_date_file.stat().st_mtime
    except OSError:
        return False
    return ledger.now_ms() / 1000 - proposed_s < _NEXT_KEY_LIFE_S


def _store_verdicts(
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
