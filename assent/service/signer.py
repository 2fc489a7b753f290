"""The driver's `Signer` in the wallet service. It never waits for the nodes."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import Attempt, Payment
from assent._client.payments.drafting.drafting import as_usage_error
from assent._client.payments.driving.requesting import (
    awaits_next_key,
    needs_a_week,
    request_life_s,
    request_to_resume,
    store_verdicts,
    without_unproven_refusal,
)
from assent._client.signing.closing import record_closed
from assent._client.signing.signing import RequestToSend
from assent._client.syncing.state import SyncedWallet
from assent.service.requests import OpenRequests, RequestNews
from cluster.protocol.requests.subject import Subject

__all__ = ["ServiceSigner"]

_NEXT_KEY_PAUSE_S = 300.0


@dataclass(slots=True)
class ServiceSigner:
    """Requests the signatures of one wallet's payments. A signature appears in the record log when it arrives."""

    wallet: SyncedWallet
    requests: OpenRequests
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

    def request(self, payment: Payment, attempt: Attempt, subject: Subject) -> None:
        """Send or resume an attempt's request, or else store its verdicts. Raise if the request has failed."""
        ledger = self.wallet.ledger
        request_id = self._request_id(attempt)
        news = self.requests.news(ledger.wallet_id, request_id).get(request_id) if request_id else None
        if news is not None and news.error is None:
            attempt = _with_delay(payment, attempt, news)
        if news is None or attempt.needs_longer_request:
            with as_usage_error():
                subject.tasks(frozenset())  # the second parser must agree before anybody is asked
            request = RequestToSend(
                subject,
                request_to_resume(self.wallet, attempt),
                request_life_s(ledger, attempt),
                payment.is_urgent(attempt),
            )
            if self._gathered is None:
                self.requests.send([request])
            else:
                self._gathered.append(request)
            return
        store_verdicts(ledger, payment, attempt, news.verdicts)
        ledger.record_facts()
        if news.error is not None:
            self.requests.forget([request_id])
            if awaits_next_key(ledger, payment, news.error):
                self._paused_until[attempt.txid] = time.monotonic() + _NEXT_KEY_PAUSE_S
            raise without_unproven_refusal(news.error)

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
                if not (current := _with_delay(payment, attempt, news)).needs_longer_request:
                    store_verdicts(ledger, payment, current, news.verdicts)
                    stored.add(payment.id)
        ledger.record_facts()
        return stored

    def close(self, request_ids: Sequence[bytes]) -> None:
        """Record that these requests are closed, and have the coordinators told as soon as they can be reached."""
        ledger = self.wallet.ledger
        assert ledger.party is not None
        record_closed(ledger.party, ledger.wallet_id, request_ids)
        self.requests.close(ledger.wallet_id, request_ids)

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
            and _is_new(news.get(self._request_id(attempt)), attempt)
        ]

    def _request_id(self, attempt: Attempt) -> bytes:
        """Return the id of the attempt's open, unexpired request, or empty bytes."""
        request = attempt.request
        return request.id if request is not None and request.expires_ms > self.wallet.ledger.now_ms() else b""


def _with_delay(payment: Payment, attempt: Attempt, news: RequestNews) -> Attempt:
    return replace(attempt, is_delayed=True) if needs_a_week(payment, attempt, news.verdicts) else attempt


def _is_new(news: RequestNews | None, attempt: Attempt) -> bool:
    if news is None or attempt.needs_longer_request:
        return True
    return news.error is not None or news.verdicts not in ((), attempt.verdicts)
