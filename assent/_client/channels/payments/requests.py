"""Chooses the payments through channels that get a request next, and makes those requests."""

from __future__ import annotations

import math
import os
from collections import Counter
from collections.abc import Container
from contextlib import suppress
from itertools import islice, zip_longest

from assent._client.channels.loop_secrets import LoopSecrets, sealing_key
from assent._client.channels.news_line import NewsLine
from assent._client.channels.payments.jams import Jams
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import loop_of
from assent._client.payment_state.rules.by_channel import SENDING, UNDECIDED, ByChannel
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.authority import Authority
from assent._client.payments.driving.request_notes import note_text, origin_name
from assent._client.payments.programs.request_share import RequestShare
from assent._client.stops.tagging import Tagger
from cluster.errors import StateError
from cluster.features.channels.protocol.clients.payments import News
from cluster.features.channels.protocol.subjects import payment_of
from cluster.process.device_connection import now
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.records.client.payments import (
    ChannelOrderRecord,
    ChannelRequestRecord,
    PaymentRecord,
    StopReason,
    StopRecord,
)
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.notes import write_note
from cluster.protocol.requests.payment_orders import PaymentOrder, write_order
from cluster.protocol.requests.subject import read_once
from lightning.log.state import MAX_PAYMENTS
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.spend import offer_of

__all__ = ["expiry", "next_to_request", "request_or_stop"]

_MOST_ACTIVE, _MOST_OPEN = 120, 240
"""The most requests that the host works on, and with those that wait for people. Those that peers hold come on top."""

_HEIGHTS_AHEAD = 128
_BLOCKS_AHEAD = 2_000
"""The longest that a payment's HTLCs may lock its money. Policies and lnd allow 2,016 blocks by default."""

_MOST_REQUESTS = 10
"""A host that understates the log's height could otherwise have requests lapse until the disk is full."""

_EXPIRED = "it was not sent before its deadline, or before the invoice expired"


def next_to_request(ledger: Ledger, held: Container[bytes], jams: Jams) -> list[bytes]:
    """Return the ids of the waiting payments that may start now. Tokens take turns, each within its limit.

    `held` has the ids of the requests whose HTLCs are with peers, or that wait for a slow channel.
    """
    index, tokens = ledger.index, list(ledger.index.channels.waiting_tokens())
    if not tokens:
        return []
    requested = index.channels.requested()
    counted = [row for row in requested if row.request_id not in held]
    active = sum(row.progress != UNDECIDED for row in counted)
    room = max(0, min(_MOST_ACTIVE - active, _MOST_OPEN - len(counted), MAX_PAYMENTS - len(requested)))
    unapproved = Counter(row.token for row in requested if row.progress != SENDING and not row.is_paid)
    having = Counter(row.token for row in requested)
    limits = {token: min(room, index.queue.max_unsigned(token) - unapproved[token]) for token in tokens}
    # Their channel may jam again at once, so those that were kept back leave half of the places to others.
    spare = max(0, _MOST_ACTIVE / 2 - sum(row.payment in jams.needs for row in counted))
    most_kept = math.ceil(spare / len(tokens))
    queues = [
        [(token, payment_id) for payment_id in jams.waiting(token, limits[token], most_kept)]
        for token in sorted(tokens, key=having.__getitem__)
    ]
    if not (in_turn := [item for turn in zip_longest(*queues) for item in turn if item]):
        return []
    share = RequestShare(ledger, by_channel=True)
    return list(islice((payment_id for token, payment_id in in_turn if share.take(token)), room))


def expiry(payment_id: bytes, now_ms: int) -> StopRecord:
    """Return the stop of a payment that has no request at its deadline."""
    return StopRecord(now_ms, payment_id, b"", StopReason.EXPIRED, _EXPIRED)


def request_or_stop(
    ledger: Ledger,
    line: NewsLine,
    authority: Authority,
    keys: ConnectionKeys,
    payment: Payment,
    channel: ByChannel,
    latest: News,
) -> ChannelRequestRecord | StopRecord:
    """Return the record of a new request for a payment that has none, or its stop if it cannot have one."""
    moment, record, order = now(), payment.record, channel.order
    loop = loop_of(ledger.book, payment.id)

    def stop(detail: str) -> StopRecord:
        return StopRecord(moment.wall_ms, payment.id, b"", StopReason.REJECTED, detail)

    if moment.wall_ms >= record.deadline_ms:
        return expiry(payment.id, moment.wall_ms)
    if not authority.has_signed(record, order):
        return stop("it has no valid instruction from this client")
    if channel.requests >= _MOST_REQUESTS:
        return stop(f"{_MOST_REQUESTS} requests came too late for the channels' log; check the host")
    if loop and (loop.claims or loop.failure):
        return stop("the hash of a loop out is not ordered again once its preimage may be out")
    terms, only = (loop.offer.terms, loop.offer.channel or None) if loop else (None, None)
    try:
        sealed = LoopSecrets.of(loop, sealing_key(keys)).for_order(loop, sealing_key(keys)) if loop else None
    except StateError:
        return stop("this client cannot open the loop out's secrets, so it could not claim the coins")
    last_block, last_height = latest.tip + _BLOCKS_AHEAD, latest.height + _HEIGHTS_AHEAD
    ordered = write_order(
        PaymentOrder(
            order.invoice,
            order.max_fee_msat,
            last_block,
            last_height,
            terms,
            only,
            sealed,
            _chosen_msat(order),
        )
    )
    tags, note = Tagger.of(keys).for_channels(payment), _note(ledger, record, channel)
    body = Request(ordered, note, NO_ID, tags=tags, names=_names(record))
    try:
        subject = read_once(line.wallet, body, authority.identity.public)
    except BadRequest as bad:
        return stop(f"the nodes could not read its request ({bad.code})")
    # A proof names the payment as the members read it, and is recognised by these records.
    logged = payment_of(subject)
    if (logged.payment_hash, logged.msat) != (record.reference, order.amount_msat):
        return stop("its records do not match its invoice")
    request_id, request = line.connection.client.write_order(
        subject, line.host.identity, record.deadline_ms - moment.wall_ms, moment, os.urandom(32)
    )
    return ChannelRequestRecord(moment.wall_ms, payment.id, request_id, last_block, last_height, request)


def _chosen_msat(order: ChannelOrderRecord) -> int | None:
    """Return the amount of an order whose invoice has none."""
    with suppress(NotProven):  # reading the request reports that
        return None if read_invoice(order.invoice).amount_msat else order.amount_msat
    return None


def _note(ledger: Ledger, record: PaymentRecord, channel: ByChannel) -> str:
    """Return what the members cannot verify: the payment's note, and who has asked."""
    is_app = bool(ledger.book.rows("SELECT 1 FROM app_token WHERE token = ?", channel.order.token))
    return write_note(note_text(ledger.book, record), origin_name(record, is_app=is_app))


def _names(record: PaymentRecord) -> tuple[ClaimedName, ...]:
    """Return the payee's name, such as its Lightning address. An offer has only its id."""
    payee = record.outputs[0]
    return (ClaimedName(0, payee.name),) if payee.name and not offer_of(payee.script) else ()
