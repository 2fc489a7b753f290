"""What the wallet service tells other devices about a wallet's balance, history and payments."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate, islice

from msgspec.structs import replace

from assent._client.books import holdings
from assent._client.lightning.offers import lockup_notes
from assent._client.payment_state.rules.model import HOLDING, Status
from assent._client.payments.commands.payment_search import look_for_payments
from assent._client.payments.repeats.other_clients import glance_at_own_node
from assent._client.payments.repeats.repeats import find_named
from assent._client.payments.results.listing import find_payment, list_payments
from assent._client.payments.results.results import approved_attempt, payment_info, payment_result
from assent._client.payments.results.standing import check_not_failed, is_sent, still_open
from assent._client.price import current_price
from assent._client.stops.present import confirming_withdrawal
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError, one_line
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES
from cluster.protocol.records.client.payments import Origin, PaymentRecord
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.bounds import MAX_LISTED, MAX_LONG_CHARS, MAX_SHORT_CHARS
from cluster.protocol.requests.service.payment_results import NodeVerdict, PaymentInfo
from cluster.protocol.requests.service.phone_requests import MAX_HISTORY
from cluster.protocol.requests.service.wallet_payloads import Failed

__all__ = [
    "HERE",
    "MOST_BYTES",
    "failed",
    "fitting",
    "is_own",
    "overview",
    "payments",
    "price",
    "short",
    "shown_info",
    "shown_payment",
    "standing",
]

HERE = ""
"""Stands for a device's name if the owner asks at the client itself, in its dashboard."""

MOST_BYTES = MAX_RELAYED_BYTES - 4096
"""What the lists may take of one signed answer."""

_MOST_EARLIER_BYTES = 256 * 1024
"""A phone fetches and stores the history's payments with each overview."""

_MAX_SEARCHED = 1_000
"""How many of the newest signatures are searched for the signers of a payment."""

_STOPPED_MS = 86_400_000
"""How long a payment that was stopped stays in the overview."""


def is_own(payment: PaymentRecord | PaymentInfo, device: str) -> bool:
    """Return True if a payment was entered on the device with this name."""
    return (
        payment.origin is (Origin.TERMINAL if device == HERE else Origin.DEVICE) and payment.device == device
    )


def short(text: str) -> str:
    """Return `text` as one line that fits a payload's short fields."""
    return one_line(text)[:MAX_SHORT_CHARS]


def failed(error: ClusterError) -> Failed:
    """Return an error as a device gets it. Its payment is sent only if the fact `is_shown` says that it may be."""
    payment = error.facts.get("payment")
    shown = payment if isinstance(payment, PaymentInfo) and error.facts.get("is_shown") else None
    return Failed(type(error).__name__, error.code, str(error)[:MAX_LONG_CHARS], shown)


def shown_payment(wallet: SyncedWallet, device: str, payment_id: bytes) -> PaymentInfo:
    """Return a stored payment as `device` may see it."""
    state = wallet.ledger.state(payment_id)
    return shown_info(payment_info(wallet.ledger, state, state.payments[payment_id]), device)


def shown_info(info: PaymentInfo, device: str) -> PaymentInfo:
    """Cut a payment to its bounds. Only the requesting device gets its number, which proves that it was seen."""
    return replace(
        info,
        number=info.number if is_own(info, device) else None,
        label=info.label if device == HERE else "",
        explanation=one_line(info.explanation)[:MAX_NOTE_CHARS],
        attempts=info.attempts[-MAX_LISTED:],
        source=info.source and info.source[-MAX_SHORT_CHARS:],  # the end has the domain
    )


def fitting(listed: Sequence[PaymentInfo], device: str, most_bytes: int) -> tuple[PaymentInfo, ...]:
    """Return a list for `device`, without the payees' texts and, if it must, the largest payments, such as batches."""
    shown = [shown_info(replace(info, payee_texts=None), device) for info in listed]
    by_size = sorted((len(encode(payment)), place) for place, payment in enumerate(shown))
    count = bisect_right(list(accumulate(size for size, _ in by_size)), most_bytes)
    return tuple(shown[place] for place in sorted(place for _, place in by_size[:count]))


def payments(wallet: SyncedWallet, device: str, wish: payloads.GetPayments) -> payloads.PaymentList:
    """Return the payment that `wish` names, or else the newest and the open ones."""
    if wish.name:
        info = find_payment(wallet, wish.name)
        shown = shown_info(_with_signers(wallet, info), device)
        return payloads.PaymentList((shown,), short(wallet.trouble), _withdrawal(wallet, info))
    look_for_payments(None, wallet)
    listed = list_payments(wallet, wish.limit)[-MAX_LISTED:]
    return payloads.PaymentList(fitting(listed, device, MOST_BYTES), short(wallet.trouble))


def standing(wallet: SyncedWallet, device: str, wish: payloads.GetStanding) -> payloads.Standing | Failed:
    """Return how far an instruction has come, or the error that has ended it."""
    payment_id, role = find_named(wallet.ledger, wish.payment), wish.role
    state = wallet.ledger.state(payment_id)
    payment = state.payments[payment_id]
    result = payment_result(wallet, state, payment, was_broadcast=False, was_signed=False)
    shown = shown_info(result.payment, device)
    try:
        check_not_failed(state, payment, role, bytes.fromhex(wish.txid.zfill(64))[::-1])
    except ClusterError as error:
        return replace(failed(error), payment=shown)
    unsent = None if is_sent(state, payment, role) else failed(still_open(state, payment))
    return payloads.Standing(replace(result, payment=shown), unsent)


def overview(wallet: SyncedWallet, device: str, limit: int) -> payloads.Overview:
    """Return the balance and, unless `limit` is 0, the history. Raise ChainError if the balance is unknown.

    The page asks for at most `MAX_HISTORY` transactions, and also gets their payments.
    """
    glance_at_own_node(wallet)
    balance, fresh = holdings.balance(wallet), holdings.freshness(wallet)
    answer = payloads.Overview(balance, replace(fresh, trouble=short(fresh.trouble)))
    if not limit:
        return answer
    answer = _with_history(wallet, answer, limit)
    newest = list_payments(wallet, limit)[::-1]
    outside = fitting(_outside_history(wallet, newest)[:limit], device, MOST_BYTES - len(encode(answer)))
    answer = replace(answer, payments=outside)
    if limit > MAX_HISTORY:
        return answer
    room = min(_MOST_EARLIER_BYTES, MOST_BYTES - len(encode(answer)))
    return replace(answer, earlier=fitting(_earlier(wallet, answer, newest)[:MAX_LISTED], device, room))


def price(client: DataDir) -> payloads.PriceShown:
    """Return the last price from the client's price source, if it has one."""
    found = current_price(client)
    return payloads.PriceShown(
        None if found is None else payloads.PriceQuote(found.currency, found.per_btc, found.at_s)
    )


def _with_signers(wallet: SyncedWallet, info: PaymentInfo) -> PaymentInfo:
    """Count the signers as having approved. The signature usually arrives before the last of their verdicts."""
    party, known = wallet.ledger.party, wallet.known.wallet
    # After a resharing, the signers' numbers in an old record may mean other nodes.
    if party is None or not info.attempts or (known.holders is not None and info.final):
        return info
    state = wallet.ledger.state(payment_id := bytes.fromhex(info.id))
    attempt = approved_attempt(state, state.payments[payment_id]) if payment_id in state.payments else None
    if attempt is None or not attempt.raw:
        return info
    with wallet.ledger.locked():
        records = islice(party.store.backwards("final", known.wallet_id), _MAX_SEARCHED)
        final = next((read(record) for record in records if attempt.raw in record.body), None)
        roster = party.need_roster()
    signers = final.signers if isinstance(final, FinalRecord) else ()
    answers = {answer.node: answer for answer in info.approvals}
    for name in (roster.name_of(m.identity) for i, m in enumerate(known.charter.members) if i in signers):
        answers[name] = NodeVerdict(name, answers[name].reach if name in answers else "", "approve", ())
    return replace(info, approvals=tuple(answers.values()))


def _withdrawal(wallet: SyncedWallet, info: PaymentInfo) -> payloads.ReceiptsShown | None:
    party = wallet.ledger.party
    if party is None or info.status is not Status.WITHDRAWN:
        return None
    if (confirming := confirming_withdrawal(wallet.ledger, bytes.fromhex(info.id))) is None:
        return None
    nodes = party.need_roster().nodes
    return payloads.ReceiptsShown(
        confirmed=tuple(node.name for node in nodes if node.identity in confirming),
        unconfirmed=tuple(node.name for node in nodes if node.identity not in confirming),
    )


def _with_history(wallet: SyncedWallet, answer: payloads.Overview, limit: int) -> payloads.Overview:
    history, notes = holdings.history(wallet, limit), lockup_notes(wallet)
    entries = [
        replace(entry, label=short(notes.get(entry.txid, entry.label))) for entry in reversed(history.entries)
    ]
    count = bisect_right(list(accumulate(len(encode(entry)) for entry in entries)), MOST_BYTES // 2)
    return replace(
        answer,
        history=tuple(entries[:count]),
        left_out=max(0, wallet.book.history_length() - limit) + len(entries) - count,
        unfinished=tuple(replace(it, summary=short(it.summary)) for it in history.unfinished[-MAX_LISTED:]),
    )


def _outside_history(wallet: SyncedWallet, newest: Sequence[PaymentInfo]) -> list[PaymentInfo]:
    """Return the open and lately stopped payments that have no transaction in the history."""
    since_ms = wallet.ledger.now_ms() - _STOPPED_MS

    def is_elsewhere(info: PaymentInfo) -> bool:
        return info.origin is Origin.CHAIN and wallet.ledger.index.load(bytes.fromhex(info.id)) is None

    def is_listed(info: PaymentInfo) -> bool:
        if info.status in HOLDING:
            return info.status in (Status.QUEUED, Status.AWAITING_APPROVAL) or is_elsewhere(info)
        return info.status in (Status.WITHDRAWN, Status.FAILED) and info.created_ms > since_ms

    return sorted(
        filter(is_listed, newest), key=is_elsewhere
    )  # another client's must not push out this one's


def _earlier(
    wallet: SyncedWallet, answer: payloads.Overview, newest: Sequence[PaymentInfo]
) -> list[PaymentInfo]:
    """Return the newest payments that `answer` lacks, and then the older ones of its history."""
    older = {entry.payment for entry in answer.history if entry.payment} - {info.id for info in newest}
    ids = [bytes.fromhex(payment_id) for payment_id in sorted(older)]
    state, listed = wallet.ledger.state(*ids), {info.id for info in answer.payments}
    others = [info for info in newest if info.id not in listed]
    return others + [payment_info(wallet.ledger, state, state.payments[id_]) for id_ in ids]
