"""The steps of a round that need the client's key: draft an attempt again, request its signature, close requests."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from assent._client.payment_state.loading import Extent
from assent._client.payment_state.refused_coins import with_refusal
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority, conforms
from assent._client.payments.drafting.drafting import (
    AttemptTerms,
    draft_payment,
    read_payment,
    record_of,
    selector_for,
)
from assent._client.payments.drafting.intending import verified_intent
from assent._client.payments.driving.request_notes import fitted_names, note_text, origin_name
from assent._client.payments.driving.signer import Signer, awaits_next_key
from assent._client.payments.events import BatchReplaced, BatchSplit, PaymentRedrafted
from assent._client.payments.planning.batches import BatchLimit, batch_without_payees, split_if_too_large
from assent._client.payments.planning.plan import superseding
from assent._client.signing.forbidden import forbidden_scripts
from assent._client.stops.tagging import Tagger
from assent._client.syncing.state import SyncedWallet
from cluster.errors import NoQuorum, Refused, Waiting
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.changes.tags import TAG_SIGNED, TAG_WITHDRAWN, TOKEN_REVOKED
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.client.payments import PaymentKind, Role, StopReason, StopRecord
from cluster.protocol.requests.notes import write_note
from policy.judging.lightning.channel_tags import INVOICE_TWICE
from policy.judging.tags import OWNER_NO
from policy.profile.named_wallets import WALLET
from taproot.choose import Draft

__all__ = ["Driver", "note_of"]

_SWEEPS_MORE = "its coins were replaced by larger ones, and sending those needs a new payment"
_OLD_COPY = (
    "nodes say that a later copy of this client has paid or stopped this; see `assent service resume --list`"
)


@dataclass(frozen=True, slots=True)
class Driver:
    """Advances the payments of one wallet. The caller holds the lock of each payment that it passes."""

    wallet: SyncedWallet
    authority: Authority
    signer: Signer
    tagger: Tagger
    batch_limit: BatchLimit = field(default_factory=BatchLimit)

    def redraft(self, payment_id: bytes) -> None:
        """Replace a displaced attempt, and request the new one. Every step can be repeated after a crash."""
        self._draft(payment_id)
        self.close_requests()
        try:
            state = refresh(self.wallet.ledger, payment_id)
            self.request(state, state.payments[payment_id])
        finally:
            state = refresh(self.wallet.ledger)
        if state.to_close():
            self.close_requests()

    def close_requests(self) -> None:
        """Close the requests of all stopped payments, and of superseded or signed attempts."""
        closed: list[bytes] = []
        # A delayed attempt has two open requests, and shows the older one only once the newer is closed.
        while request_ids := [i for i in refresh(self.wallet.ledger).to_close() if i not in closed]:
            self.signer.close(request_ids)
            closed += request_ids

    def _draft(self, payment_id: bytes) -> None:
        ledger = self.wallet.ledger
        with ledger.locked():
            state = refresh(ledger, payment_id)
            payment = state.payments[payment_id]
            displaced = state.to_redraft(payment)
            if displaced is None:
                return
            self.authority.check(payment, displaced.record)
            terms = replace(
                AttemptTerms.of(displaced), intent=verified_intent(self.wallet, payment.next_intent)
            )
            draft = self._draft_again(state, payment, displaced, terms)
            if _sweeps_more(payment, displaced, draft):
                ledger.append([StopRecord(state.now_ms, payment_id, b"", StopReason.CONFLICT, _SWEEPS_MORE)])
                return
            attempt = record_of(self.wallet, payment_id, self.wallet.psbt_of(draft), terms)
            instructed = self.authority.sign(payment.record, attempt)
            ledger.append([*superseding(state, payment), instructed, *terms.intent_records(attempt)])
        self.wallet.progress(PaymentRedrafted(payment.short_id))

    def _draft_again(
        self, state: PaymentState, payment: Payment, displaced: Attempt, terms: AttemptTerms
    ) -> Draft:
        guards = state.guards(payment)
        selector = selector_for(self.wallet, state, terms, [payment], guards)
        if not displaced.pays:
            from assent._client.payments.planning.replacing import draft_cancel  # `pay` does not need it

            return draft_cancel(selector, payment, terms.intent)
        if payment.record.kind in (PaymentKind.SWEEP, PaymentKind.CONSOLIDATE):
            # The owner did not agree to move coins that have arrived since.
            related = state.graph.conflicting(displaced.txid, selector.candidates)
            selector = replace(
                selector, candidates={point: selector.candidates[point] for point in sorted(related)}
            )
        return draft_payment(selector, payment.record, terms, guards)

    def request(self, state: PaymentState, payment: Payment) -> None:
        """Request the signature that a payment needs, if any. `state` must have been loaded under its lock."""
        attempt = state.to_request(payment)
        if attempt is None:
            return
        self.authority.check(payment, attempt.record)
        subject = read_payment(
            self.wallet,
            attempt.record.psbt,
            attempt.record.leaf,
            note_of(self.wallet.book, payment, attempt),
            attempt.intent,
        )
        try:
            if not conforms(payment.record, attempt.record, subject.spend):
                raise Refused(
                    "the stored transaction does not pay what the payment says, so it was dropped",
                    code="replacement-overpays",
                )
            tags = self.tagger.for_attempt(self.wallet.ledger, payment, attempt)
            verdicts = self.signer.request(
                payment, attempt, replace(subject, tags=tags, names=names_of(payment, attempt))
            )
        except Refused as refusal:
            if refusal.code in ("refusal-unproven", "request-withdrawn"):  # only the coordinator says so
                raise NoQuorum(str(refusal), code=refusal.code) from None
            if awaits_next_key(self.wallet.ledger, payment, refusal):
                raise Waiting(
                    "the payment waits for the client's new key (`assent member list`)", code="member-pending"
                ) from None
            if attempt.record.role is Role.PAY and _shows_old_copy(refusal):
                raise Waiting(_OLD_COPY, code="payment-pending") from None
            if not self._record_refusal(payment, attempt, refusal):
                raise
            return
        if attempt.request and (refusers := [said.node for said in verdicts if OWNER_NO in said.codes]):
            from assent._client.payments.driving.refused_here import withdraw_if_refused  # few are refused

            withdraw_if_refused(self.wallet, self.authority, attempt.request.id, refusers)

    def _record_refusal(self, payment: Payment, attempt: Attempt, refusal: Refused) -> bool:
        """Stop a refused attempt. Return True if it was a batch's, and smaller batches take its place."""
        ledger, detail = self.wallet.ledger, str(refusal)[:MAX_NOTE_CHARS]
        forbidden = set(forbidden_scripts(refusal))
        with ledger.locked(), ledger.limited_to(Extent.NONE):
            if forbidden:
                smaller = batch_without_payees(ledger, self.authority, payment.id, forbidden)
            else:
                smaller = split_if_too_large(ledger, self.authority, payment.id, self.batch_limit)
            stop = StopRecord(ledger.now_ms(), payment.id, attempt.txid, StopReason.REFUSED, detail)
            ledger.append([*smaller, with_refusal(stop, refusal)])
            refresh(ledger, payment.id)  # otherwise it would show as queued for a moment
        if smaller and forbidden:
            self.wallet.progress(BatchReplaced(str(refusal)))
        elif smaller:
            self.wallet.progress(BatchSplit(len(payment.record.outputs), self.batch_limit.outputs))
        return bool(smaller)


def _shows_old_copy(refusal: Refused) -> bool:
    """Return True if nodes have refused a request for its tags. The client's own request or stop then decides.

    To fail the payment instead would call a paid bill unpaid, or end all other members of a withdrawn payment's batch.
    """
    codes = refusal.facts.get("codes")
    if not isinstance(codes, dict) or INVOICE_TWICE in codes:
        return False
    return not codes.keys().isdisjoint((TAG_SIGNED, TAG_WITHDRAWN, TOKEN_REVOKED))


def _sweeps_more(payment: Payment, displaced: Attempt, draft: Draft) -> bool:
    """Return True if a sweep's new draft spends more than the owner agreed to, as after its parent was cancelled."""
    agreed_sats = displaced.record.fee_sats + sum(sats for _, sats in displaced.record.outputs)
    is_sweep = payment.record.kind is PaymentKind.SWEEP and displaced.pays
    return is_sweep and sum(coin.amount_sats for coin in draft.coins) > agreed_sats


def note_of(book: WalletDb, payment: Payment, attempt: Attempt) -> str:
    """Return the note for an attempt's request: the payment's note and its origin."""
    if not attempt.pays:
        return write_note("cancels an earlier payment", "")
    return write_note(note_text(book, payment.record), origin_name(payment.record))


def names_of(payment: Payment, attempt: Attempt) -> tuple[ClaimedName, ...]:
    """Return the payees' names for an attempt's request. A name that was listed since must not stop a fee bump."""
    if not attempt.pays or payment.is_funding:  # all fundings have one name, and each has a new address
        return ()
    # A transaction has the payment's outputs in order, and then the change.
    outputs = zip(payment.record.outputs, attempt.record.outputs, strict=False)
    is_bump, moved = attempt.record.role is Role.BUMP, set(payment.record.new_addresses)
    names = [
        ClaimedName(index, output.name, has_moved=is_bump or script in moved)
        for index, (output, (script, _)) in enumerate(outputs)
        if output.name
        and output.script == script
        and not output.name.startswith(WALLET)  # nodes know our wallets
    ]
    return fitted_names(names, attempt.record.psbt)
