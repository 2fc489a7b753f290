"""Accepts programs' payments without waiting for the network. The wallet service drafts and drives them."""

from __future__ import annotations

import os
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from assent._client.addresses.payee_names import ask_own_node, check_claims, claims_of
from assent._client.payment_state.channel_accounts import in_channels_advice
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.ledger import TURN_S
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment, Status, life_ms
from assent._client.payments.all_wallets import AllWallets, all_wallets
from assent._client.payments.authority import Authority
from assent._client.payments.drafting.coins import unfrozen_sats
from assent._client.payments.drafting.intending import check_payees, verified_intent
from assent._client.payments.errors import already_paid, in_other_wallet
from assent._client.payments.order import Order
from assent._client.payments.planning.once import check_unpaid, checked_repeat
from assent._client.payments.repeats import bills
from assent._client.payments.repeats.bills import Earlier, Match
from assent._client.payments.repeats.repeats import Repeat
from assent._client.payments.results.results import PaymentInfo, payment_info
from assent._client.syncing.state import SyncedWallet
from assent._client.tokens.daily_sum import left_today_msat, renewal_trouble
from cluster.errors import AuthenticationError, ChainError, ClusterError, Refused, UsageError
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.client.payments import IntentRecord, PaymentRecord, QueuedRecord
from cluster.protocol.records.client.tokens import Scope, TokenRecord
from cluster.protocol.records.log import Body
from policy.profile.wording import sats
from taproot import CHANGE, WalletPath
from taproot.build import least_sats
from taproot.choose import Terms

__all__ = [
    "MAX_PAYEES",
    "Accepted",
    "ChannelIntake",
    "Submission",
    "accept",
    "accepted_before",
    "check_outputs",
    "check_owner",
]

MAX_PAYEES = 2_000
"""The most outputs of a queued payment. Bitcoin Core relays no transaction with more than about 2,300."""

_LEAST_RATE_KVB = 1_000
_NAMES_FRESH_S = 10.0


@dataclass(frozen=True, slots=True)
class Submission:
    """An order with a key, and the token that asks, if any. With `batch` it may share a transaction."""

    order: Order
    token: TokenRecord | None = None
    batch: bool = False


@dataclass(frozen=True, slots=True)
class Accepted:
    """The payment that a submission means. `is_new` is False if its key was known."""

    payment: PaymentInfo
    is_new: bool


@dataclass(frozen=True, slots=True)
class ChannelIntake:
    """The rules by which `accept` takes an order to pay through channels. Each raises ClusterError to refuse it.

    Attributes:
        check_wallet: checks that the wallet can have channels.
        repeated: returns the payment that the order repeats, or None.
        records: returns a new payment and all its records, given the id of the token that asks or empty bytes.
        fee_cap_msat: returns the most that routing may cost for the order.
    """

    check_wallet: Callable[[SyncedWallet], None]
    repeated: Callable[[AllWallets, Order], Earlier | None]
    records: Callable[[AllWallets, Authority, Order, bytes], tuple[PaymentRecord, list[Body]]]
    fee_cap_msat: Callable[[Order], int]


def accept(
    wallet: SyncedWallet,
    authority: Authority,
    submissions: Sequence[Submission],
    channels: ChannelIntake | None = None,
) -> list[Accepted | ClusterError]:
    """Store the new payments among `submissions` as queued, and return a result or an error for each submission.

    An error in the result means that this submission stored nothing. If the call raises, any of them may be stored.
    Without `channels`, an order to pay through channels raises ValueError.
    """
    results = list[tuple[bytes, bool] | Accepted | ClusterError]()
    _refresh_names(wallet, submissions)
    while len(results) < len(submissions):
        results += _store_some(wallet, authority, submissions[len(results) :], channels)
    state = wallet.ledger.state_of(*(result[0] for result in results if isinstance(result, tuple)))
    return [
        Accepted(payment_info(wallet.ledger, state, state.payments[result[0]]), result[1])
        if isinstance(result, tuple)
        else result
        for result in results
    ]


def _refresh_names(wallet: SyncedWallet, submissions: Sequence[Submission]) -> None:
    """Ask this device's node for the listed payees now and then. Without one, only the nodes refuse a name."""
    party, charter = wallet.ledger.party, wallet.known.wallet.charter
    is_named = any(it.order.is_plain and output.name for it in submissions for output in it.order.outputs)
    is_due = is_named and time.monotonic() >= wallet.names_due_s
    if party is not None and is_due:
        wallet.has_fresh_names = ask_own_node(party.datadir, charter, wallet.labels)
        wallet.names_due_s = time.monotonic() + _NAMES_FRESH_S


def accepted_before(
    wallet: SyncedWallet, authority: Authority, submission: Submission, channels: ChannelIntake
) -> Accepted | None:
    """Return the payment of a source's bill, or None if its invoice may be fetched. Raise if `accept` would refuse."""
    with all_wallets(wallet.ledger) as wallets:
        intake = _Intake(wallet, authority, wallets, channels)
        if (earlier := intake.admit(submission)) is not None and earlier.match is Match.KEY:
            return Accepted(
                payment_info(wallets[earlier.wallet], earlier.state, earlier.payment), is_new=False
            )
        check_unpaid(wallets, submission.order)
        if submission.token is not None:
            intake.check_token(submission.token, None)
    return None


def _store_some(
    wallet: SyncedWallet,
    authority: Authority,
    submissions: Sequence[Submission],
    channels: ChannelIntake | None,
) -> list[tuple[bytes, bool] | Accepted | ClusterError]:
    """Store as many of the first submissions as one turn at the client's lock allows, and at least one."""
    results = list[tuple[bytes, bool] | Accepted | ClusterError]()
    with all_wallets(wallet.ledger) as wallets:
        intake, end = _Intake(wallet, authority, wallets, channels), time.monotonic() + TURN_S
        for submission in submissions:
            if intake.depends_on_commit(submission.order):
                intake.store()  # this submission may depend on an earlier one
                intake = _Intake(wallet, authority, wallets, channels)
            try:
                results.append(intake.add(submission))
            except ClusterError as error:
                results.append(error)
            if time.monotonic() > end:
                break
        intake.store()
    return results


def check_owner(wallet: SyncedWallet, token: TokenRecord, payment_id: bytes) -> None:
    """Raise unless `token` is valid and started this payment."""
    _check_not_revoked(wallet, token)
    payment = wallet.ledger.index.load(payment_id)
    if payment is None or payment.token != token.id:
        raise _not_yours(payment_id)


def check_outputs(order: Order) -> None:
    """Raise UsageError unless a transaction can have these outputs. One that cannot would hold up its whole batch."""
    if not 0 < len(order.outputs) <= MAX_PAYEES:
        raise UsageError(f"a payment needs 1 to {MAX_PAYEES:,} outputs", code="invalid-payment")
    for index, output in enumerate(order.outputs):
        if output.sats < (limit := least_sats(output.script)):
            raise UsageError(
                f"output {index}: {sats(output.sats)} is below the dust limit; pay {sats(limit)} or more",
                code="dust-output",
            )


class _Intake:
    """The submissions of one commit. The caller holds the client's lock."""

    def __init__(
        self, wallet: SyncedWallet, authority: Authority, wallets: AllWallets, channels: ChannelIntake | None
    ) -> None:
        self._wallet, self._authority, self._wallets = wallet, authority, wallets
        self._channels = channels
        self._records: list[Body] = []
        self._queued = Counter[bytes]()
        self._left_msat: dict[bytes, int] = {}
        self._owed_sats = 0
        self._keys: set[str | None] = set()
        self._has_retry = False
        self._hashes: set[bytes] = set()
        self._has_channel_payment = False

    def depends_on_commit(self, order: Order) -> bool:
        """Return True if the order may mean, or be affected by, a payment that is not stored yet."""
        shares_invoice = any(invoice.payment_hash in self._hashes for invoice in order.invoices)
        return order.key in self._keys or self._has_retry or shares_invoice or order.is_key_random

    def add(self, submission: Submission) -> tuple[bytes, bool] | Accepted:
        """Return the id of the payment that a submission means and whether it is new, or another wallet's payment."""
        order, token = submission.order, submission.token
        if (earlier := self.admit(submission)) and not earlier.is_here and earlier.match is Match.KEY:
            ledger = self._wallets[earlier.wallet]
            return Accepted(payment_info(ledger, earlier.state, earlier.payment), is_new=False)
        if order.invoice is not None and order.key is not None:
            return self._add_invoice(order, token)
        return self._add_outputs(submission)

    def admit(self, submission: Submission) -> Earlier | None:
        """Raise unless the token and the wallet may take the order. Return an earlier payment of its bill."""
        order, token = submission.order, submission.token
        if token is not None:
            _check_not_revoked(self._wallet, token)
            may_pay = Scope.PAY in token.scopes and token.wallet_id == self._wallet.ledger.wallet_id
            if token.app and not (may_pay and order.invoice):
                raise Refused(
                    "a connection needs the scope pay, and pays only through the channels of its own wallet",
                    code="not-for-connection",
                )
        if order.invoice is not None or order.source_name:
            self._need_channels().check_wallet(self._wallet)
        self._check_retried(order, token)
        if (earlier := bills.earlier_payment(self._wallets, order)) is not None and not earlier.is_here:
            is_invoice = earlier.match is Match.INVOICE  # that refusal shows no amount and no txid
            if token is not None and token.wallet_id and not is_invoice:
                raise in_other_wallet()
        return earlier

    def _add_outputs(self, submission: Submission) -> tuple[bytes, bool]:
        order, token = submission.order, submission.token
        if order.key is None or not order.is_plain or order.intent.signs:
            raise UsageError("only a plain payment with a key can be queued", code="invalid-payment")
        repeat = checked_repeat(self._wallets, order, lambda state: False, for_draft=False)
        if repeat.match is not None and repeat.is_too_late:
            raise already_paid(repeat.state, repeat.match, "nothing more was paid")
        if repeat.match is not None:
            if _takes_intent(repeat.state, repeat.match, submission):
                self._records += self._intent_records(order, repeat.match.id)
            return repeat.match.id, False
        check_outputs(order)
        if self._wallet.has_fresh_names:
            claims = claims_of(order, self._wallet.book.wallet.network)
            check_claims(claims, self._wallet.labels, is_local=token is None)
        if token is not None:
            self.check_token(token, (repeat.replaces or repeat.elsewhere) if order.replaces else None)
        self._check_clock()
        self._check_funds(order)
        return self._queue(submission, repeat), True

    def _intent_records(self, order: Order, payment_id: bytes) -> list[Body]:
        if (intent := verified_intent(self._wallet, order.intent.given)) is None:
            return []
        check_payees(intent, order.outputs)
        self._keys.add(order.key)
        return [IntentRecord(self._wallet.ledger.now_ms(), payment_id, b"", intent.signed)]

    def _add_invoice(self, order: Order, token: TokenRecord | None) -> tuple[bytes, bool]:
        channels = self._need_channels()
        if (repeated := channels.repeated(self._wallets, order)) is not None:
            return repeated.payment.id, False
        self._check_clock()
        if token is not None:
            self.check_token(token, None)
        token_id = b"" if token is None else token.id
        if app := token.app if token else None:
            order = replace(order, max_fee_msat=min(channels.fee_cap_msat(order), 1000 * app[2]))
        payment, records = channels.records(self._wallets, self._authority, order, token_id)
        if token and app and order.invoice:
            self._charge(token, order.invoice.amount_msat + channels.fee_cap_msat(order))
        self._records += records
        self._hashes.add(order.reference)
        self._has_channel_payment = True
        self._queued[token_id] += 1
        self._keys.add(order.key)
        return payment.id, True

    def _charge(self, token: TokenRecord, msat: int) -> None:
        if token.id not in self._left_msat:
            self._left_msat[token.id] = left_today_msat(self._wallet.ledger, token)
        if msat > (left_msat := self._left_msat[token.id]):
            app = token.app
            trouble = renewal_trouble(self._wallet.ledger) if app and msat <= 1000 * app[1] else ""
            raise Refused(
                f"this payment needs {-(-msat // 1000):,} sat with its fee cap, but {left_msat // 1000:,} sat is left "
                f"of the connection's daily sum; {trouble or 'wait, or create a connection with a higher sum'}",
                code="daily-sum-exceeded",
            )
        self._left_msat[token.id] -= msat

    def _need_channels(self) -> ChannelIntake:
        if self._channels is None:
            raise ValueError("an order to pay through channels needs a ChannelIntake")
        return self._channels

    def store(self) -> None:
        """Commit the new payments."""
        if self._records:
            self._wallet.ledger.append(self._records)
        if self._has_channel_payment:
            Reporter(self._wallet.ledger).report_channels()

    def _check_retried(self, order: Order, token: TokenRecord | None) -> None:
        """Raise UsageError unless a new payment's `replaces` can only mean the payment that the program intends."""
        if order.replaces is None or any(self._wallets.with_key(order.key or "")):
            return
        holder, retried_id = self._wallets.named(order.replaces, is_exact=True)
        if token is not None and token.wallet_id and bills.retried_elsewhere(self._wallets, order):
            raise in_other_wallet()  # a retry of any amount would make that bill count as paid
        if self._wallets[holder].index.members(retried_id):
            raise UsageError(
                "`replaces` names a whole batch; give the key or the id of the payment to retry",
                code="invalid-payment",
            )

    def check_token(self, token: TokenRecord, retried: Payment | None) -> None:
        """Raise Refused unless the token may queue another payment."""
        queue, channels = self._wallet.ledger.index.queue, self._wallet.ledger.index.channels
        # After a rotation, the new token retries what the revocation of the old one withdrew.
        if retried is not None and retried.token != token.id and not queue.is_revoked(retried.token):
            raise _not_yours(retried.id)
        if token.id not in self._queued:
            self._queued[token.id] = queue.waiting(token.id)[0] + channels.count_waiting(token.id)
        if self._queued[token.id] >= token.max_queued:
            raise Refused(
                f"this token already has {token.max_queued:,} queued payments; try again when some are drafted",
                code="too-many-queued",
            )

    def _check_clock(self) -> None:
        """Raise ChainError if a new payment's deadline would pass as soon as the clock is corrected."""
        from assent._client.payment_state.clock import check_not_behind  # `assent pay` does not need it

        ledger = self._wallet.ledger
        check_not_behind(ledger.book, ledger.now_ms(), ledger.synced_s or 0, self._wallet.known.since_s)

    def _check_funds(self, order: Order) -> None:
        """Raise ChainError unless the wallet can pay this too, once its coins are confirmed and its change is back."""
        terms = Terms(self._wallet.book.wallet, order.fee.rate_kvb or _LEAST_RATE_KVB, WalletPath(CHANGE, 0))
        needed_sats = sum(o.sats for o in order.outputs) + terms.fee(1, [o.script for o in order.outputs])
        is_scan_due = self._is_scan_due  # before the balance, since a scan can end at any moment
        if needed_sats > (left_sats := max(0, self._free_sats - self._owed_sats)):
            if is_scan_due:
                raise ChainError(
                    "the balance is unknown until this new writer has scanned the chain; try again",
                    code="scan-unfinished",
                )
            parts = (
                f"insufficient funds: {sats(left_sats)} is left, not counting frozen coins and queued payments",
                f"{sats(needed_sats - left_sats)} more needed",
                in_channels_advice(self._wallet.ledger),
            )
            raise ChainError("; ".join(filter(None, parts)), code="insufficient-funds")

    @cached_property
    def _is_scan_due(self) -> bool:
        return self._wallet.ledger.is_scan_due

    @cached_property
    def _free_sats(self) -> int:
        wallet, book = self._wallet, self._wallet.book
        if wallet.ledger.synced_s is None:
            raise ChainError(
                "the balance is unknown, because this wallet was never synced; check the chain backend",
                code="never-synced",
            )
        with book.reading():
            return unfrozen_sats(wallet) - wallet.ledger.index.queue.owed_sats()

    def _queue(self, submission: Submission, repeat: Repeat) -> bytes:
        state, retried = repeat.state, repeat.replaces
        order, token_id = submission.order, b"" if submission.token is None else submission.token.id
        deadline_ms = state.now_ms + (order.life_ms or life_ms(offline=False))
        payment = repeat.new_record(order, os.urandom(16), order.fee.rate_kvb or 0, deadline_ms)
        # A batch can conflict with only one earlier payment, so a retry that needs the conflict rule goes alone.
        batch = submission.batch and not order.intent and (retried is None or not state.guards(retried))
        within = 0 if payment.rate_kvb else order.fee.within
        queued = QueuedRecord(state.now_ms, payment.id, token_id, within, batch, (), None)
        try:  # a record that cannot be read again would make the whole log unreadable
            decode(encode(payment), PaymentRecord), decode(encode(queued), QueuedRecord)
        except ValueError as error:
            raise UsageError(f"invalid payment: {error}", code="invalid-payment") from None
        intents = self._intent_records(order, payment.id)
        self._records += (
            payment,
            self._authority.sign(payment, queued),
            *order.bill_records(payment),
            *intents,
        )
        self._hashes.update(invoice.payment_hash for invoice in order.invoices)
        self._queued[token_id] += 1
        self._owed_sats += sum(output.sats for output in order.outputs)
        self._keys.add(order.key)
        self._has_retry |= bool(payment.replaces)
        return payment.id


def _takes_intent(state: PaymentState, payment: Payment, submission: Submission) -> bool:
    """Return True if a repeat brings a new intent for its own payment, which has no transaction that can be mined."""
    known = (None, payment.next_intent, *(attempt.intent for attempt in payment.attempts))
    is_own = submission.token is None or submission.token.id == payment.token
    is_alone = payment.queued is None or not payment.queued.record.batch
    is_new = submission.order.intent.given not in known
    return is_new and is_own and is_alone and state.status(payment) is Status.QUEUED


def _check_not_revoked(wallet: SyncedWallet, token: TokenRecord) -> None:
    if wallet.ledger.index.queue.is_revoked(token.id):
        raise AuthenticationError("this token was revoked", code="token-revoked")


def _not_yours(payment_id: bytes) -> ClusterError:
    return Refused(
        f"payment {payment_id.hex()[:12]} was not started with this token", code="not-your-payment"
    )
