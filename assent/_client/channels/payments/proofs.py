"""Decides what a host's news proves about a payment. This module does no I/O.

A payment is paid only by a preimage, and has failed only by the signatures of w members on exactly this payment.

A request is made only after the host has answered a quote, because nobody but the members can end it. If they sign
that it has lapsed, the payment is queued again. An end with a sum and no preimage, as after a forced close, stays
pending for good.
"""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property

from msgspec.structs import replace

from assent._client.payment_state.rules.model import Payment
from cluster.errors import one_line
from cluster.features.channels.protocol.clients.payments import News, PaymentNews, PayTrouble
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.client.payments import ChannelResultRecord, StopReason, StopRecord
from cluster.protocol.records.log import Body
from lightning.group import Group
from lightning.log import state as log
from lightning.log.certificates import check_verdicts, ends_in
from lightning.log.steps import End, Lapsed
from lightning.preimages import hash_of
from lightning.values import Refusal

__all__ = ["Proofs", "result_records", "trouble_of"]

_HOSTS_TROUBLES = frozenset(PayTrouble) - {PayTrouble.REFUSED}


class Proofs:
    """The results in one message. Its certificates are verified once, and only if a result is asked for."""

    def __init__(self, group: Group, news: News) -> None:
        self._group, self._news = group, news

    def end_of(self, payment: log.Payment) -> End | None:
        """Return the certified end of a payment. One with the same id and other terms is another payment's."""
        return self._ends.get(payment)

    def has_lapsed(self, payment: log.Payment, said: PaymentNews) -> bool:
        """Return True if w members have stated that they never approve this payment."""
        for group in self._group.sharings or (self._group,):  # the members may have changed since
            with suppress(Refusal):
                check_verdicts(group, Lapsed(payment), said.lapsed)
                return True
        return False

    @cached_property
    def _ends(self) -> dict[log.Payment, End]:
        ends: dict[log.Payment, End] = {}
        for proof in self._news.proofs:
            with suppress(Refusal):
                ends |= {end.payment: end for end in ends_in(self._group, proof)}
        return ends


def result_records(payment: Payment, said: PaymentNews, proofs: Proofs, now_ms: int) -> list[Body]:
    """Return the records of what `said` newly proves about a payment's request, if anything."""
    channel = payment.channel
    if channel is None or channel.request is None or channel.request.request_id != said.id:
        return []
    order, request, payment_hash = channel.order, channel.request, payment.record.reference
    logged = log.Payment(
        said.id, payment_hash, order.amount_msat, order.max_fee_msat, request.last_block, request.last_height
    )
    end = proofs.end_of(logged)
    offered = (channel.preimage, said.preimage, None if end is None else end.preimage)
    preimage = next((secret for secret in offered if secret and hash_of(secret) == payment_hash), b"")
    sent_msat = channel.sent_msat if end is None else end.sent_msat
    if sent_msat is None and said.lapsed and proofs.has_lapsed(logged, said):
        if not preimage:
            return [ChannelResultRecord(now_ms, payment.id, said.id, b"", 0, True, "")]
        sent_msat = 0
    if (preimage, sent_msat) == (channel.preimage, channel.sent_msat):
        return []
    tag = "" if preimage or said.trouble is None else said.trouble.tag
    result = ChannelResultRecord(now_ms, payment.id, said.id, preimage, sent_msat, False, tag)
    if preimage or sent_msat:
        sent_ms = max(said.ended_ms or now_ms, request.at_ms)
        return [replace(result, reported_ms=sent_ms) if sent_ms < now_ms else result]
    return [result, StopRecord(now_ms, payment.id, b"", _reason(tag), trouble_of(said.trouble))]


def trouble_of(trouble: Refused | None) -> str:
    """Return the host's reason why a payment waits or has failed, escaped; or ""."""
    if trouble is None:
        return ""
    reason = one_line(trouble.reason)[: MAX_NOTE_CHARS - 70]
    return reason if trouble.tag in reason else f"{reason} ({trouble.tag})"


def _reason(tag: str) -> StopReason:
    if tag == PayTrouble.EXPIRED:
        return StopReason.EXPIRED
    return StopReason.REJECTED if not tag or tag in _HOSTS_TROUBLES else StopReason.REFUSED
