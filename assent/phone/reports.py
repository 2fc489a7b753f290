"""What the wallet service tells other devices about a wallet's balance, history and payments."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate, islice

from msgspec import convert
from msgspec.structs import replace

from assent._client.books import holdings
from assent._client.books.channel_rows import TITLES
from assent._client.books.holdings import History, HistoryEntry
from assent._client.lightning.offers import lockup_notes
from assent._client.payment_state.labels import payment_title
from assent._client.payment_state.model import HOLDING, Status
from assent._client.payments.commands.payment_search import look_for_payments
from assent._client.payments.repeats.other_clients import glance_at_own_node
from assent._client.payments.repeats.repeats import find_named
from assent._client.payments.results.listing import find_payment, list_payments
from assent._client.payments.results.results import PaymentInfo, payment_info, payment_result
from assent._client.payments.results.standing import check_not_failed, is_sent, still_open
from assent._client.price import current_price
from assent._client.signing.verdicts import NodeVerdict
from assent._client.stops.present import confirming_withdrawal
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError, one_line
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.payments import Origin, PaymentRecord, Role
from cluster.protocol.records.table import read
from cluster.protocol.requests import wallet_payloads as payloads
from cluster.protocol.requests.phone_requests import MAX_HISTORY
from cluster.protocol.requests.wallet_payloads import MAX_LISTED, Failed, PaymentShown
from taproot import OutPoint

__all__ = [
    "HERE",
    "failed",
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

_MOST_LISTED_BYTES = MAX_RELAYED_BYTES * 3 // 4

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
    return one_line(text)[:400]


def failed(error: ClusterError) -> Failed:
    """Return an error as a device gets it."""
    payment = error.facts.get("payment")
    shown = payment if isinstance(payment, PaymentShown) else None
    return Failed(type(error).__name__, error.code, str(error)[:8_192], shown)


def shown_payment(wallet: SyncedWallet, device: str, payment_id: bytes) -> PaymentShown:
    """Return a stored payment as `device` may see it."""
    state = wallet.ledger.state(payment_id)
    return _shown(payment_info(wallet, state, state.payments[payment_id]), device)


def shown_info(info: PaymentInfo, device: str) -> PaymentShown:
    """Return the facts of any wallet's payment as `device` may see them."""
    return _shown(info, device)


def payments(wallet: SyncedWallet, device: str, wish: payloads.GetPayments) -> payloads.PaymentList:
    """Return the payment that `wish` names, or else the newest and the open ones."""
    if wish.name:
        info = find_payment(wallet, wish.name)
        shown = _shown(_with_signers(wallet, info), device)
        return payloads.PaymentList((shown,), short(wallet.trouble), _withdrawal(wallet, info))
    look_for_payments(None, wallet)
    listed = list_payments(wallet, wish.limit)[-MAX_LISTED:]
    return payloads.PaymentList(_fitting(listed, device), short(wallet.trouble))


def standing(wallet: SyncedWallet, device: str, wish: payloads.GetStanding) -> payloads.Standing | Failed:
    """Return how far an instruction has come, or the error that has ended it."""
    payment_id, role = find_named(wallet.ledger, wish.payment), Role(wish.role)
    state = wallet.ledger.state(payment_id)
    payment = state.payments[payment_id]
    result = payment_result(wallet, state, payment, was_broadcast=False, was_signed=False)
    shown = _shown(result.payment, device)
    try:
        check_not_failed(state, payment, role, bytes.fromhex(wish.txid.zfill(64))[::-1])
    except ClusterError as error:
        return replace(failed(error), payment=shown)
    unsent = None if is_sent(state, payment, role) else failed(still_open(state, payment))
    verdicts = convert(result.verdicts, tuple[payloads.VerdictShown, ...], from_attributes=True)
    return payloads.Standing(
        shown, unsent, result.state, result.txid, result.sent_sats, result.fee_sats, verdicts
    )


def overview(wallet: SyncedWallet, device: str, limit: int) -> payloads.Overview:
    """Return the balance and, unless `limit` is 0, the history. Raise ChainError if the balance is unknown.

    The page asks for at most `MAX_HISTORY` transactions, and gets a payee's name or the note where there is no label.
    `assent history` asks for more, and gets only real labels.
    """
    glance_at_own_node(wallet)
    balance = holdings.balance(wallet)
    funds = convert(balance, payloads.Funds, from_attributes=True)
    fresh = holdings.freshness(wallet)
    history = holdings.history(wallet, limit) if limit else History((), (), frozenset(), {})
    notes = lockup_notes(wallet) if limit else {}

    def label(entry: HistoryEntry) -> str:
        text = notes.get(entry.txid, entry.label) or _address_label(wallet, entry)
        if entry.channel_kind:
            return ": ".join(filter(None, (TITLES[entry.channel_kind].capitalize(), text)))
        if text or entry.payment is None or limit > MAX_HISTORY:
            return text
        title = payment_title(wallet.ledger, bytes.fromhex(entry.payment))
        return ": ".join(filter(None, (f"{entry.payees} payees", title))) if entry.payees > 1 else title

    entries = tuple(_transaction(entry, history, label(entry)) for entry in reversed(history.entries))
    return payloads.Overview(
        funds,
        height=fresh.height or 0,
        tip_s=fresh.tip_time or 0,
        trouble=short(fresh.trouble),
        payments=_fitting(_outside_history(wallet, limit), device),
        history=entries,
        left_out=max(0, wallet.book.history_length() - limit) if limit else 0,
        synced_s=fresh.synced_time or 0,
        unfinished=tuple(
            payloads.UnfinishedShown(entry.txid, entry.state, short(history.summaries[entry.txid]))
            for entry in history.unfinished[-MAX_LISTED:]
        ),
    )


def price(client: DataDir) -> payloads.PriceShown:
    """Return the last price from the client's price source, if it has one."""
    found = current_price(client)
    return payloads.PriceShown(
        None if found is None else payloads.PriceQuote(found.currency, found.per_btc, found.at_s)
    )


def _shown(info: PaymentInfo, device: str) -> PaymentShown:
    """Convert a payment. Its number proves that an approver saw the requesting device, so only that one gets it."""
    visible = info if is_own(info, device) else replace(info, number=None)
    visible = replace(
        visible, explanation=info.explanation[:MAX_NOTE_CHARS], attempts=info.attempts[-MAX_LISTED:]
    )
    if info.channel is not None:  # the field for an address cannot hold a node id
        visible = replace(visible, outputs=tuple(replace(output, address=None) for output in info.outputs))
    if info.invoice is not None:
        visible = replace(visible, invoice=replace(info.invoice, stage=info.invoice.stage.replace("_", "-")))
    return convert(visible, PaymentShown, from_attributes=True)


def _with_signers(wallet: SyncedWallet, info: PaymentInfo) -> PaymentInfo:
    """Count the signers as having approved. The signature usually arrives before the last of their verdicts."""
    party, known = wallet.ledger.party, wallet.known.wallet
    # After a resharing, the signers' numbers in an old record may mean other nodes.
    if party is None or not info.attempts or (known.holders is not None and info.final):
        return info
    attempt = wallet.ledger.state(bytes.fromhex(info.id)).attempt(bytes.fromhex(info.attempts[-1].txid)[::-1])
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


def _fitting(listed: Sequence[PaymentInfo], device: str) -> tuple[PaymentShown, ...]:
    """Convert payments, and leave out the largest if an answer cannot hold all. A batch may have 2,000 outputs."""
    shown = [_shown(replace(info, payee_texts=None), device) for info in listed]
    by_size = sorted((len(encode(payment)), payment.id) for payment in shown)
    totals = accumulate(size for size, _ in by_size)
    kept = {id_ for (_, id_), total in zip(by_size, totals, strict=True) if total <= _MOST_LISTED_BYTES}
    return tuple(payment for payment in shown if payment.id in kept)


def _transaction(entry: HistoryEntry, history: History, label: str) -> payloads.TransactionShown:
    unconfirmed = "reverted" if entry.reverted else "signed" if entry.txid in history.unsent else "waiting"
    return payloads.TransactionShown(
        entry.txid,
        entry.sats,
        entry.fee_sats,
        entry.height or 0,
        entry.time,
        "confirmed" if entry.height else unconfirmed,
        short(label),
        entry.payment or "",
    )


def _address_label(wallet: SyncedWallet, entry: HistoryEntry) -> str:
    """Return the label of an address at which an incoming transaction arrived, or ""."""
    book, txid = wallet.book, bytes.fromhex(entry.txid)[::-1]
    coins = (
        book.coin(OutPoint(txid, vout)) for vout in sorted(book.own_outputs(txid) if entry.sats > 0 else ())
    )
    labels = (wallet.labels.get("addr", book.wallet.address(coin.path)) for coin in coins if coin is not None)
    return next(filter(None, labels), "")


def _outside_history(wallet: SyncedWallet, limit: int) -> list[PaymentInfo]:
    """Return the open and lately stopped payments that have no transaction in the history, newest first."""
    since_ms = wallet.ledger.now_ms() - _STOPPED_MS

    def is_elsewhere(info: PaymentInfo) -> bool:
        return info.origin is Origin.CHAIN and wallet.ledger.index.load(bytes.fromhex(info.id)) is None

    def is_listed(info: PaymentInfo) -> bool:
        if info.status in HOLDING:
            return info.status in (Status.QUEUED, Status.AWAITING_APPROVAL) or is_elsewhere(info)
        return info.status in (Status.WITHDRAWN, Status.FAILED) and info.created_ms > since_ms

    listed = filter(is_listed, reversed(list_payments(wallet, limit) if limit else ()))
    return sorted(listed, key=is_elsewhere)[:limit]  # another client's must not push out this one's
