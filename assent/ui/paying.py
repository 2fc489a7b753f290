"""Drafts on the dashboard: each is parsed and checked here, shown, and confirmed with the passphrase."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from msgspec.structs import asdict

from assent._client.relayed.cancelling import check_relayed_cancel
from assent._client.relayed.connection import RelayError
from assent.ui import acts
from assent.ui.node_seat import NodeSeat
from assent.ui.notes import Notes
from assent.ui.passphrase import Owner
from assent.ui.seats import Facts
from assent.ui.services import Service, ask
from cluster.admin.draft_facts import spend_facts
from cluster.admin.draft_verbs import DraftWeighed, WeighDraft
from cluster.errors import AlreadyPaid, ClusterError, PeerError, Refused, StateError
from cluster.inputs.forms import form_text
from cluster.messages.types import MAX_NOTE_CHARS
from cluster.phone.drafting import SPEEDS, Shown, about, repeat_facts
from cluster.phone.first_device import payment_facts
from cluster.phone.own_payments import OwnPayments
from cluster.phone.typed import Typed
from cluster.records.payments import MAX_NAME_CHARS
from cluster.requests import wallet_payloads as payloads
from cluster.requests.draft_checks import check_payees, read_draft
from cluster.requests.phone_requests import Wish, expect
from taproot import CHANGE, SpendOutput

__all__ = ["Paying"]

_MOST_DRAFTS = 8


@dataclass(slots=True)
class Paying:
    """The drafts that are on a screen. `is_relayed` is True if another device makes them, so that it may lie."""

    service: Service
    node: NodeSeat | None
    notes: Notes
    is_relayed: bool
    _drafts: dict[str, Shown] = field(default_factory=dict)

    def fees(self, form: acts.GetFees) -> Facts:
        """Return the fee of each speed. They are unverified; a draft shows the fee that is signed."""
        typed = self._typed(form)
        if typed.is_invoice:
            return {"speeds": []}
        wish = payloads.QuoteFees((payloads.Payee(typed.to, typed.sats),), form.everything, SPEEDS)
        quotes = ask(self.service, form.wallet, wish, payloads.FeeQuotes).quotes
        return {"speeds": [asdict(quote) for quote in quotes if quote.within in SPEEDS]}

    def draft(self, form: acts.Draft) -> Facts:
        """Draft a payment by the repeat rules of `assent pay`, and check that it pays exactly what was typed."""
        typed = self._typed(form)
        note, name = (
            form_text(form.note, "note", MAX_NOTE_CHARS),
            form_text(form.name, "name", MAX_NAME_CHARS),
        )
        payee = payloads.Payee(typed.bill, typed.sats, name or typed.name)
        wish = payloads.DraftTransfer(
            (payee,), note, within=form.within, everything=form.everything, again=form.again
        )
        try:
            shown = self._fetch(form.wallet, wish)
        except AlreadyPaid as error:
            return repeat_facts(error, again=form.again)
        except ClusterError as error:
            if error.code in ("insufficient-funds", "dust-output"):
                error.facts["field"] = "amount"
            raise
        if shown.subject is None:  # an equal payment is on the network
            return {**_outline(shown), "spend": ""}
        paid = typed.check(shown.subject.spend)
        shown = replace(shown, to="" if typed.is_invoice else typed.to, name=name, is_sweep=form.everything)
        weighed = self._weigh(shown)
        paid_s = max(shown.drafted.paid_s, weighed.signed_s if weighed and self.is_relayed else 0)
        return {**self._offer(shown, [paid], weighed), "note": note, "name": payee.name, "paid_s": paid_s}

    def draft_bump(self, name: str, payment_id: str) -> Facts:
        """Draft a higher fee. The node checks another device's draft against the transaction that it saw signed."""
        shown = self._fetch(name, payloads.DraftBump(payment_id))
        payment = about(shown.drafted, payment_id)
        if shown.subject is None or not payment.txid:
            raise PeerError("the first device sent an empty draft", code="invalid-draft")
        sweeps = OwnPayments(self.notes, shown.wallet.wallet_id).stored.sweeps
        shown = replace(shown, is_sweep=bytes.fromhex(payment.txid.zfill(64))[::-1] in sweeps)
        weighed = self._weigh(shown, bumps=payment.txid if self.is_relayed else "")
        assert shown.subject is not None
        paid = [out for out in shown.subject.spend.outputs if out.path is None or out.path.branch != CHANGE]
        old_sats = (
            weighed.earlier_fee_sats if weighed and self.is_relayed else payment_facts(payment)["fee_sats"]
        )
        return {
            **self._offer(shown, paid, weighed),
            "note": payment.note,
            "paid_s": 0,
            "earlier_fee_sats": old_sats,
        }

    def draft_cancel(self, name: str, payment_id: str) -> Facts:
        """Draft a withdrawal, or a transaction that pays only the wallet."""
        shown = self._fetch(name, payloads.DraftCancel(payment_id))
        about(shown.drafted, payment_id)
        if shown.subject is not None and self.is_relayed:
            check_relayed_cancel(self.node, shown.subject, shown.drafted)
        elif shown.subject is not None:
            check_payees(shown.subject.spend, ())
        return {**self._offer(shown, (), self._weigh(shown)), "on_chain": shown.subject is not None}

    def pay(self, draft_id: str, owner: Owner) -> Facts:
        """Confirm a draft once. That is also the owner's approval, at this device's node, of exactly that PSBT."""
        if (shown := self._drafts.pop(draft_id, None)) is None:
            raise StateError("this draft is out of date; enter the payment again", code="stale-draft")
        name, subject = shown.wallet.charter.name, shown.subject
        self._weigh(shown)  # the wallet may have been frozen meanwhile
        sweep_txid = subject.spend.txid if subject and shown.is_sweep else b""
        own = OwnPayments(self.notes, shown.wallet.wallet_id)
        asyncio.run(own.add(shown.to, shown.name, sweep_txid, time.time_ns() // 1_000_000))
        try:
            answer = self.service.call(name, payloads.ConfirmDraft(shown.drafted.token), owner)[1]
        except RelayError as error:
            raise PeerError(f"{error}; it may have started anyway", code="outcome-unknown") from None
        payment_id = expect(answer, payloads.Accepted).payment.id
        if subject is None or self.node is None:
            return {"id": "", "payment": payment_id}

        def is_unsigned() -> bool:
            found = ask(self.service, name, payloads.GetPayments(payment_id), payloads.PaymentList).payments
            attempts = (attempt for payment in found for attempt in payment.attempts)
            return any(a.txid == subject.spend.txid_hex and not (a.signed or a.stopped) for a in attempts)

        return {"id": self.node.approve_own(subject.psbt_id, owner, is_unsigned), "payment": payment_id}

    def _typed(self, form: acts.Form) -> Typed:
        network = self.service.wallet(form.wallet).public.network
        typed = Typed.read(form.to, form.amount, network, everything=form.everything)
        typed.check_dust()
        return typed

    def _fetch(self, name: str, wish: Wish) -> Shown:
        client, answer = self.service.call(name, wish)
        drafted, wallet = expect(answer, payloads.Drafted), self.service.wallet(name)
        if not drafted.psbt and drafted.payment is None:
            raise PeerError("the first device sent an empty draft", code="invalid-draft")
        return Shown(wallet, read_draft(wallet, drafted.psbt, client) if drafted.psbt else None, drafted)

    def _weigh(self, shown: Shown, bumps: str = "") -> DraftWeighed | None:
        """Ask this device's node about a draft, if it can say. Raise Refused if a freeze makes it refuse."""
        if self.node is None or shown.subject is None:
            return None
        name, weighed = shown.wallet.charter.name, None
        try:
            weighed = self.node.call(
                WeighDraft(name, shown.drafted.psbt, shown.subject.client, bumps, shown.is_sweep)
            )
        except ClusterError as error:
            if bumps or error.code not in ("not-running", "unknown-verb"):
                raise
        if weighed is not None and weighed.is_frozen:
            raise Refused("this wallet is frozen, so nothing was started", code="wallet-frozen")
        return weighed

    def _offer(self, shown: Shown, paid: Sequence[SpendOutput], weighed: DraftWeighed | None) -> Facts:
        """Return what the page shows of a checked draft, under a new name by which it can be confirmed."""
        draft_id, facts = secrets.token_hex(16), _outline(shown)
        self._drafts[draft_id] = shown
        with suppress(KeyError, RuntimeError):  # another request has changed the drafts meanwhile
            while len(self._drafts) > _MOST_DRAFTS:
                del self._drafts[next(iter(self._drafts))]
        if shown.subject is not None:
            known = [] if weighed is None else weighed.paid_before
            facts |= spend_facts(shown.subject.spend, paid, lambda payee: payee.hex() in known)
        return {**facts, "spend": draft_id, **({} if weighed is None else {"needs": weighed.needs})}


def _outline(shown: Shown) -> Facts:
    earlier = shown.drafted.payment
    return {
        "wallet": shown.wallet.charter.name,
        "notices": list(shown.drafted.notices),
        "earlier": None if earlier is None else payment_facts(earlier),
    }
