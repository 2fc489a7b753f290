"""The steps that every payment shares: resume or draft, store, sign, broadcast, and wait for confirmation."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from msgspec import Struct

from assent._client.broadcast import broadcast
from assent._client.events import BackendLost, ConfirmationAwaited, report_payment
from assent._client.overpay import refuse_overpayment
from assent._client.session import ClientSession
from assent._client.signing import obtain_signature
from assent._client.state import SyncedWallet
from assent._client.verdicts import NodeVerdict
from chain.source import ChainTx
from cluster.errors import Refused, UsageError, Waiting
from cluster.messages.kinds import NO_ID, Request
from cluster.requests.bad_request import BadRequest
from cluster.requests.subject import Subject, read_once
from cluster.walletdb.payments import ASKED_FOR_S, NEVER_SENT, ROUND_TRIP_S, PendingPayment, State, leaf_of
from cluster.walletdb.states import OnChain
from taproot.choose import Draft

__all__ = [
    "Deliver",
    "PaymentResult",
    "begin",
    "read_payment",
    "resume_or_draft",
    "settle",
    "sign_and_broadcast",
]

_LOOK_EVERY_S = 3.0

_MIN_SIGNING_S = 15
"""The nodes get at least this long to sign, even if the caller does not want to wait for a confirmation."""

_IDLE_S = 60.0
"""A chain backend may close a connection that was idle for this long."""


class PaymentResult(Struct, frozen=True):
    """The outcome of a signed payment: its txid, amounts and confirmation state.

    `verdicts` holds the nodes' verdicts. It is empty if an earlier run had already obtained the signature.
    """

    wallet: str
    state: OnChain
    txid: str
    sent_sats: int
    fee_sats: int
    verdicts: tuple[NodeVerdict, ...]


Deliver = Callable[[PaymentResult], None]
"""A callback that shows a payment's result. Until it returns, repeating the command resumes the same payment."""


def resume_or_draft(
    wallet: SyncedWallet,
    payment_key: str,
    draft: Callable[[], Draft],
    *,
    resumes: Callable[[PendingPayment], bool] = lambda _: True,
) -> PendingPayment | Draft:
    """Return the unfinished payment stored under `payment_key`, or call `draft()` to build a new transaction.

    `resumes` can veto the stored payment: if it returns False, a new transaction is built anyway.
    """
    earlier = wallet.payments.open(payment_key)
    return earlier if earlier is not None and resumes(earlier) else draft()


def begin(
    client: ClientSession,
    wallet: SyncedWallet,
    payment_key: str,
    payment: PendingPayment | Draft,
    *,
    replaces: bytes = b"",
) -> PendingPayment:
    """Store a newly built transaction as a pending payment, so that it can be resumed after an interruption.

    Call this before asking any node to sign. A payment that is already stored is returned unchanged.
    """
    if isinstance(payment, PendingPayment):
        return payment
    psbt = wallet.psbt_of(payment)
    txid = read_payment(client, wallet, psbt, leaf_of(payment_key)).spend.txid
    coins = [coin.outpoint for coin in payment.coins]
    return wallet.payments.begin(payment_key, psbt, txid, coins, replaces=replaces)


def read_payment(client: ClientSession, wallet: SyncedWallet, psbt: bytes, leaf: str) -> Subject:
    """Parse a payment's PSBT as the nodes will. Raise UsageError if they would reject it."""
    with _as_usage_error():
        return read_once(
            wallet.known.wallet, Request(psbt, "", NO_ID, None, leaf), client.party.part.identity
        )


def settle(
    client: ClientSession,
    wallet: SyncedWallet,
    pending: PendingPayment,
    deliver: Deliver,
    *,
    wait_s: float = 0,
) -> PaymentResult:
    """Carry a stored payment through signing, broadcast and confirmation, skipping the steps that are done.

    Wait up to `wait_s` seconds for the confirmation. Then call `deliver` to show the result, and return that
    result.

    Raises:
        Refused: the payment was refused.
        Waiting, NoQuorum: the payment is not signed yet. Call again to resume.
        ChainError: the payment is signed, but the network rejected it or is unreachable.
    """
    deadline = time.monotonic() + wait_s
    subject = read_payment(client, wallet, pending.psbt, pending.leaf)
    report_payment(client.progress, subject.spend)
    verdicts = sign_and_broadcast(client, wallet, pending, subject, wait_s)
    client.party.leave()  # other commands may use the record log during the wait
    current, state = _await_confirmation(wallet, pending, deadline)
    if current is not pending:
        subject = read_payment(client, wallet, current.psbt, current.leaf)
    name, spend = wallet.known.wallet.charter.name, subject.spend
    result = PaymentResult(name, state, current.txid[::-1].hex(), spend.sent_sats, spend.fee_sats, verdicts)
    deliver(result)
    # Close the payment only now. A user who saw no result repeats the command, and that must not pay again.
    if state is OnChain.CONFIRMED:
        wallet.payments.move(current.number, State.CONFIRMED)
    return result


def sign_and_broadcast(
    client: ClientSession, wallet: SyncedWallet, pending: PendingPayment, subject: Subject, wait_s: float
) -> tuple[NodeVerdict, ...]:
    """Get a payment signed if it is still unsigned, and broadcast it if it is unconfirmed. Raises as `settle` does."""
    verdicts: tuple[NodeVerdict, ...] = ()
    if wallet.book.state(pending.txid) is OnChain.UNKNOWN:
        refuse_overpayment(wallet, pending, subject.spend)
        started = time.monotonic()
        verdicts = _sign(client, wallet, pending, subject, wait_s)
        if time.monotonic() - started > _IDLE_S:
            wallet.disconnect()
            wallet.sync()
    if wallet.book.state(pending.txid) is OnChain.WAITING:
        broadcast(wallet, pending)
    return verdicts


def _sign(
    client: ClientSession, wallet: SyncedWallet, pending: PendingPayment, subject: Subject, wait_s: float
) -> tuple[NodeVerdict, ...]:
    """Have the nodes sign a payment, store the signed transaction without broadcasting it, and return the verdicts."""
    offline = wallet.payments.is_offline(pending)
    try:
        with _as_usage_error():
            result = obtain_signature(
                client,
                subject,
                timeout_s=max(_MIN_SIGNING_S, int(wait_s)),
                life_s=ROUND_TRIP_S if offline else ASKED_FOR_S,
                offline=offline,
                before_asking=lambda: wallet.payments.move(pending.number, State.ASKED),
            )
    except Refused as refused:
        wallet.payments.move(pending.number, State.FAILED, str(refused))
        raise
    if result.final is None:
        raise Waiting(
            "waiting for an external co-signer: give it the PSBT from `assent psbt export`",
            code="cosigner-needed",
        )
    wallet.book.take([ChainTx.read(result.final.tx)])
    wallet.payments.move(pending.number, State.SIGNED, NEVER_SENT)
    return result.verdicts.summary()


def _await_confirmation(
    wallet: SyncedWallet, pending: PendingPayment, deadline: float
) -> tuple[PendingPayment, OnChain]:
    """Wait until a payment confirms, a conflicting transaction replaces it, or `deadline` passes.

    Return the payment and its state. If a fee bump of the payment replaced it, follow and return the fee bump
    instead.
    """
    is_announced = False
    while True:
        state = wallet.book.state(pending.txid)
        other = wallet.payments.open(pending.payment_key) if state is OnChain.REPLACED else None
        if other is not None and wallet.book.raw(other.txid):  # a version with another fee took its place
            pending, state = other, wallet.book.state(other.txid)
        if state is not OnChain.WAITING or time.monotonic() >= deadline:
            return pending, state
        if not is_announced:
            wallet.progress(ConfirmationAwaited())
            is_announced = True
        time.sleep(min(_LOOK_EVERY_S, max(0.0, deadline - time.monotonic())))
        was_online = wallet.source is not None
        wallet.sync()
        if was_online and wallet.source is None:
            wallet.progress(BackendLost(wallet.trouble))


@contextmanager
def _as_usage_error() -> Iterator[None]:
    try:
        yield
    except BadRequest as bad:
        raise UsageError(f"invalid payment: {bad}", code="invalid-payment") from None
