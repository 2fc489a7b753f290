"""Drafts other devices' payments, fee bumps and cancellations, and stores them once their owners confirm."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace

from msgspec import structs

from assent._client.lightning.invoices import parse_invoice
from assent._client.lightning.payment import InvoicePayment
from assent._client.parsing.payees import Payee as ParsedPayee
from assent._client.payment_state.rules.model import OPEN, fingerprint
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.other_half import check_invoice_half, check_keeps_way
from assent._client.payments.drafting.drafting import coins_spent
from assent._client.payments.driving.broadcasting import Broadcaster
from assent._client.payments.driving.refused_here import is_shared_withdrawal
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order
from assent._client.payments.planning.plan import Plan, StalePlan, commit
from assent._client.payments.planning.replacing import ReplacementPlanner
from assent._client.payments.planning.screening import screen_names, screen_plan
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.repeats.repeats import find_named
from assent._client.payments.results.results import PaymentInfo
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from assent.phone.allowance import Allowance
from assent.phone.reports import HERE, is_own, short, shown_info, shown_payment
from assent.phone.tokens import Tokens
from cluster.errors import AlreadyPaid, ClusterError, Refused, UsageError
from cluster.protocol.inputs.destinations import read_destination
from cluster.protocol.inputs.sources import linked_source, names_source, read_source
from cluster.protocol.records.client.payments import Origin, PaymentKind, Role
from cluster.protocol.requests.service.wallet_payloads import (
    MAX_LABELS,
    Accepted,
    ConfirmDraft,
    DraftBump,
    DraftCancel,
    Drafted,
    DraftTransfer,
    FeeQuote,
    FeeQuotes,
    Payee,
    QuoteFees,
)
from policy.profile.wording import sats
from taproot import least_sats
from taproot.lightning.invoices import is_lightning

__all__ = ["MAX_OPEN", "DeviceInstructions", "DraftRows", "is_cancellation"]

MAX_OPEN = 20
"""How many unsigned payments one device may have, so that a stolen one cannot use up the client's requests."""

_DAY_MS = 24 * 3_600_000
_CANCEL_PREFIX = b"stop"


def is_cancellation(wish: object) -> bool:
    """Return True if `wish` drafts or confirms a cancellation. A replay always gets the same answer."""
    if isinstance(wish, ConfirmDraft):
        return wish.token.startswith(_CANCEL_PREFIX)
    return isinstance(wish, DraftCancel)


class DraftRows(DraftTransfer, frozen=True):
    """A transfer whose payees are the rows of a file. Another device receives it as a plain `DraftTransfer`."""


@dataclass(frozen=True, slots=True)
class _Draft:
    """A plan that a device has been shown, and the request for it. `wish` is None once the plan is stored."""

    plan: Plan
    wish: DraftTransfer | DraftCancel | DraftBump | None
    order: Order | None = None


@dataclass(slots=True)
class DeviceInstructions:
    """The drafts that devices have not confirmed yet, and those that they confirmed lately."""

    _drafts: Tokens[_Draft] = field(default_factory=Tokens)
    _allowance: Allowance = field(default_factory=Allowance)

    def draft_payment(self, wallet: SyncedWallet, device: str, wish: DraftTransfer) -> Drafted:
        """Plan a payment for `device`, by the repeat rules of `assent pay`. Nothing is stored."""
        with _naming(wallet, device, b""):
            planner = _planner_for(wallet, device, wish)
            match = planner.repeat().match
            check_keeps_way(wallet, planner.order)
        with _naming(wallet, device, b"" if match is None else match.id):
            Broadcaster(
                wallet, patient=False
            ).resend_all()  # coin selection needs to know which change exists
            plan = planner()
            _check_permitted(wallet, device, plan)
        screen_names(wallet, plan)
        is_over = plan.was_broadcast or (match is not None and match.stop is not None)
        return self._offer(wallet, device, _Draft(plan, wish, planner.order), has_transaction=not is_over)

    def draft_cancel(self, wallet: SyncedWallet, device: str, wish: DraftCancel) -> Drafted:
        """Plan the withdrawal or cancellation of a payment that `device` may cancel. Nothing is stored."""
        payment_id = (
            find_named(wallet.ledger, wish.name) if wish.name else _newest_unconfirmed(wallet, device)
        )
        with _naming(wallet, device, payment_id):
            plan = _replacement_planner(wallet, payment_id, wish)()
            _check_permitted(wallet, device, plan)
        return self._offer(wallet, device, _Draft(plan, wish), has_transaction=True)

    def draft_bump(self, wallet: SyncedWallet, device: str, wish: DraftBump) -> Drafted:
        """Plan a higher fee for a signed payment that `device` started. Nothing is stored."""
        payment_id = find_named(wallet.ledger, wish.name)
        with _naming(wallet, device, payment_id):
            _check_bumpable(wallet, payment_id)
            plan = _replacement_planner(wallet, payment_id, wish)()
            _check_permitted(wallet, device, plan)
        return self._offer(wallet, device, _Draft(plan, wish), has_transaction=True)

    def quote_fees(self, wallet: SyncedWallet, device: str, wish: QuoteFees) -> FeeQuotes:
        """Return a new payment's fee at each target that works. An invoice has none, as planning it makes a swap."""
        quotes = []
        for within in (
            () if any(is_lightning(p.to) or names_source(p.to) for p in wish.payees) else wish.targets
        ):
            transfer = DraftTransfer(wish.payees, within=within, everything=wish.everything)
            with suppress(ClusterError):
                planner = _planner_for(wallet, device, transfer)
                if _repeats(planner):
                    planner = _planner_for(wallet, device, structs.replace(transfer, again=True))
                if (attempt := planner().transaction) is not None:
                    quotes.append(FeeQuote(within, attempt.fee_sats, attempt.rate_kvb))
        return FeeQuotes(tuple(quotes))

    def confirm(self, wallet: SyncedWallet, device: str, token: bytes, client: ClientSession) -> Accepted:
        """Sign and store the draft with this token, if it is unchanged. A replay only repeats the answer."""
        # A coordinator that replays a request must not get a signed refusal of a payment that was started.
        if (started := wallet.ledger.index.load(token)) is not None and is_own(started.record, device):
            return Accepted(shown_payment(wallet, device, token))
        draft = self._drafts.find(wallet, device, token)
        plan = draft.plan
        if draft.wish is not None:
            self._drafts.discard(wallet, device, token)  # a refusal is final, or a replay could succeed later
            with _naming(wallet, device, plan.payment.id):
                if plan.attempt is not None and device != HERE:
                    self._allowance.check(wallet, device)
                if plan.is_new and draft.order is not None and draft.order.swapped is None:
                    check_invoice_half(PaymentCommand(wallet, lambda: client), draft.order, keeps_way=True)
                has_rows = isinstance(draft.wish, DraftRows) or len(plan.payment.outputs) > 1
                screen_plan(client, wallet, plan, has_rows=has_rows)
                authority = Authority.of(client, wallet.ledger.wallet_id)
                plan = _store(wallet, device, plan, draft.wish, authority, draft.order)
            if plan.attempt is not None:
                self._allowance.add(device, plan.attempt)
            self._drafts.issue(wallet, device, _Draft(plan, None), token)
        return Accepted(shown_payment(wallet, device, plan.payment.id), plan.was_broadcast)

    def is_urgent(self, wallet: SyncedWallet, device: str, wish: object) -> bool:
        """Return True if `wish` drafts or confirms a cancellation; see `Plan.is_urgent`."""
        if isinstance(wish, ConfirmDraft):
            with suppress(StalePlan):
                return self._drafts.find(wallet, device, wish.token).plan.is_urgent
        return isinstance(wish, DraftCancel)

    def stored_plan(self, wallet: SyncedWallet, device: str, token: bytes) -> Plan:
        """Return the plan that `confirm` has just stored for this token."""
        return self._drafts.find(wallet, device, token).plan

    def _offer(self, wallet: SyncedWallet, device: str, draft: _Draft, *, has_transaction: bool) -> Drafted:
        plan = draft.plan
        attempt = plan.transaction if has_transaction else None
        token = _CANCEL_PREFIX + os.urandom(12) if isinstance(draft.wish, DraftCancel) else b""
        labels = () if attempt is None else coins_spent(wallet, attempt).labels
        return Drafted(
            # A new payment's id is its token, so that a replay is recognised after a restart too.
            token=self._drafts.issue(wallet, device, draft, plan.payment.id if plan.is_new else token),
            psbt=b"" if attempt is None else attempt.psbt,
            payment=None if plan.is_new else shown_payment(wallet, device, plan.payment.id),
            paid_s=_last_paid_s(wallet, draft),
            deadline_s=0 if attempt is None else attempt.deadline_ms // 1000,
            notices=tuple(short(notice.describe()) for notice in plan.notices),
            description="" if plan.order is None else plan.order.payee_description,
            labels=tuple(map(short, labels[:MAX_LABELS])),
            more_labels=len(labels[MAX_LABELS:]),
        )


def _repeats(planner: PaymentPlanner) -> bool:
    """Return True if the order repeats a payment, also one from before a move."""
    try:
        return planner.repeat().match is not None
    except AlreadyPaid as error:
        return isinstance(error.facts.get("payment"), PaymentInfo)


def _store(
    wallet: SyncedWallet,
    device: str,
    shown: Plan,
    wish: DraftTransfer | DraftCancel | DraftBump,
    authority: Authority,
    drafted: Order | None,
) -> Plan:
    """Plan the instruction again at the fee rate that was shown, and store it if the result is the same."""
    if shown.attempt is not None:
        wish = structs.replace(wish, rate_kvb=shown.attempt.rate_kvb)
    planner = (
        _replacement_planner(wallet, shown.payment.id, wish)
        if isinstance(wish, DraftCancel | DraftBump)
        else _planner_for(wallet, device, wish, drafted)
    )

    def checked(earlier: Plan | None) -> Plan:
        match = planner.repeat().match if isinstance(planner, PaymentPlanner) else None
        with _naming(
            wallet, device, b"" if match is None else match.id
        ):  # it may not be the one that was shown
            plan = planner(earlier)
        _check_permitted(wallet, device, plan)
        return plan

    # No revision matches -1, so the plan is checked against the blocks and labels that have changed meanwhile.
    return commit(wallet, replace(shown, revision=-1), checked, authority, was_shown=True)


def _replacement_planner(
    wallet: SyncedWallet, payment_id: bytes, wish: DraftCancel | DraftBump
) -> ReplacementPlanner:
    fee = Fee(wish.rate_kvb or None, wish.within)
    if isinstance(wish, DraftBump):
        # The device checks what the payee would lose, and has its owner ask for that before it confirms.
        return ReplacementPlanner(wallet, payment_id, Role.BUMP, fee, raises_estimate=True, from_amount=True)
    return ReplacementPlanner(wallet, payment_id, Role.CANCEL, fee, wish.on_chain)


def _check_bumpable(wallet: SyncedWallet, payment_id: bytes) -> None:
    """Raise UsageError unless a device could verify the bump: that of a signed payment to addresses."""
    state = wallet.ledger.state(payment_id)
    payment = state.payments[payment_id]
    is_plain = payment.record.kind in (PaymentKind.PAY, PaymentKind.SWEEP) and payment.stop is None
    if not state.confirmations(payment) and (not is_plain or state.standing(payment) is None):
        raise UsageError(
            "only the fee of a signed payment to an address can be raised here", code="not-bumpable"
        )


def _planner_for(
    wallet: SyncedWallet, device: str, wish: DraftTransfer, drafted: Order | None = None
) -> PaymentPlanner:
    network = wallet.book.wallet.network
    order = Order(
        PaymentKind.SWEEP if wish.everything else PaymentKind.PAY,
        fee=Fee(wish.rate_kvb or None, wish.within),
        again=wish.again,
        key=wish.key,
        note=wish.note,
        replaces=wish.replaces,
        origin=Origin.TERMINAL if device == HERE else Origin.DEVICE,
        device=device,
        front_end="dashboard" if device == HERE else "",
    )
    if not wish.payees or (wish.everything and len(wish.payees) > 1):
        raise UsageError("a payment needs a payee, and sending all funds exactly one", code="no-payee")
    if (
        drafted is not None and drafted.source_name and drafted.swapped
    ):  # only the invoice that was shown is paid
        return InvoicePayment(drafted.swapped, replace(drafted, fee=order.fee)).planner(wallet)
    if len(wish.payees) == 1 and names_source(wish.payees[0].to) and not (wish.everything or wish.replaces):
        return _swap_for_source(wallet, order, wish.payees[0])
    if any(is_lightning(payee.to) for payee in wish.payees):
        if len(wish.payees) > 1 or wish.everything or wish.again:
            raise UsageError("a Lightning invoice is paid alone, and only once", code="invoice-not-alone")
        invoice = parse_invoice(wish.payees[0].to, network)
        return InvoicePayment(invoice, replace(order, kind=PaymentKind.INVOICE)).planner(wallet)
    places = [(payee, read_destination(payee.to, network, "the address")) for payee in wish.payees]
    order = replace(order, usual_life_ms=(wish.days or 0) * _DAY_MS).paying(
        [
            ParsedPayee(
                to.script,
                0 if wish.everything else p.sats,
                p.name,
                to.invoice,
                linked_source(p.to, network),
                p.new_address,
            )
            for p, to in places
        ]
    )
    for output in () if wish.everything else order.outputs:
        if output.sats < (limit := least_sats(output.script)):
            raise UsageError(
                f"{sats(output.sats)} is below the dust limit; pay {sats(limit)} or more", code="dust-output"
            )
    return PaymentPlanner(wallet, order)


def _swap_for_source(wallet: SyncedWallet, order: Order, payee: Payee) -> PaymentPlanner:
    from assent._client.channels.payments.choosing import Via
    from assent._client.channels.payments.intake import invoice_of
    from assent._client.channels.payments.sources import sourced_order
    from assent.phone.sources import check_not_a_name

    def unlock() -> ClientSession:
        raise ValueError("only an offer needs the client's keys, and no swap pays one")

    command, source = PaymentCommand(wallet, unlock), read_source(payee.to, wallet.book.wallet.network)
    check_not_a_name(wallet, source)
    order = sourced_order(command, order, source, 1000 * payee.sats or None, via=Via.SWAP)
    return InvoicePayment(invoice_of(order), order).planner(wallet)


def _check_permitted(wallet: SyncedWallet, device: str, plan: Plan) -> None:
    """Raise Refused if the plan changes another device's payment, or if `device` has too many that are unsigned.

    Otherwise a stolen phone could withdraw every payment that moves the coins to safety.
    """
    if device == HERE or (not is_own(plan.payment, device) and is_shared_withdrawal(wallet, plan)):
        return
    state = wallet.ledger.state(*(stop.payment for stop in plan.stops))
    changed = [state.payments[stop.payment].record for stop in plan.stops]
    changed += [plan.payment] if plan.attempt is not None or plan.role is not Role.PAY else []
    if other := next((record for record in changed if not is_own(record, device)), None):
        raise Refused(
            f"payment {other.id.hex()[:12]} was started on {other.device or 'the first device'}, so this device "
            "cannot change or cancel it; do that there, or reject it here",
            code="not-own-payment",
        )
    own = (payment for payment in state.holders() if is_own(payment.record, device))
    if plan.is_new and sum(state.status(p) in OPEN and state.best(p) is None for p in own) >= MAX_OPEN:
        raise Refused(
            f"{MAX_OPEN} payments from {device} are still waiting; approve or cancel those first",
            code="too-many-payments",
        )


def _newest_unconfirmed(wallet: SyncedWallet, device: str) -> bytes:
    """Return the id of the device's newest unconfirmed payment. A stopped one counts, as for `assent cancel`."""
    state = wallet.ledger.state()
    for payment_id in wallet.ledger.index.newest(unpaid=True):
        payment = state.payments.get(payment_id) or wallet.ledger.index.load(payment_id)
        if payment is None or not is_own(payment.record, device):
            continue
        if payment_id not in state.payments or not state.confirmations(payment):
            return payment_id
    raise UsageError(
        "this device has no unconfirmed payment; see `assent payments`", code="no-unconfirmed-payment"
    )


def _last_paid_s(wallet: SyncedWallet, draft: _Draft) -> int:
    """Return when the newest equal payment was started, if it is confirmed and the draft is a new payment."""
    plan = draft.plan
    equal = wallet.ledger.index.equal(
        fingerprint(plan.payment.kind, plan.payment.outputs, plan.payment.reference)
    )
    if not plan.is_new or (payment_id := next(equal, None)) is None:
        return 0
    state = wallet.ledger.state(payment_id)
    payment = state.payments[payment_id]
    return payment.record.at_ms // 1000 if state.confirmations(payment) else 0


@contextmanager
def _naming(wallet: SyncedWallet, device: str, payment_id: bytes) -> Iterator[None]:
    """Attach the payment, if it exists, to any ClusterError in the `with` block that names none yet."""
    try:
        yield
    except ClusterError as error:
        if isinstance(earlier := error.facts.get("payment"), PaymentInfo):
            error.facts = {"payment": shown_info(earlier, device), "is_shown": True}
        elif "payment" not in error.facts and wallet.ledger.index.load(payment_id) is not None:
            error.facts = {"payment": shown_payment(wallet, device, payment_id), "is_shown": True}
        raise
