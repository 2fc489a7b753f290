"""The dashboard's side of `Drafts`: the ways to the wallet service and the node, and confirming by passphrase."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from msgspec import structs

from assent._client.relayed.checks import check_relayed_cancel
from assent._client.relayed.connection import RelayError
from assent.phone.instructions import DraftRows
from assent.ui.acts import Batch, GetBatchFees
from assent.ui.batches import Rows
from assent.ui.node_seat import NodeSeat
from assent.ui.notes import Notes
from assent.ui.own_service import OwnService
from assent.ui.passphrase import Owner
from assent.ui.payees import Payees
from assent.ui.seats import Facts
from assent.ui.services import Service, ask
from cluster.admin.control.draft_needs import DraftWeighed, WeighDraft
from cluster.admin.signing.draft_verbs import CheckCancel
from cluster.errors import AlreadyPaid, ClusterError, PeerError, Refused, StateError
from cluster.features.phone.device.wallet.drafts import Drafts, Shown, outline, repeat_facts
from cluster.protocol.inputs.forms import form_rate, form_text
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.payees.shown import Payment
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.phone_requests import Result, Wish, expect
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.named_wallets import WALLET
from taproot import SpendOutput

__all__ = ["Paying"]

_MOST_DRAFTS = 8


class Paying(Drafts):
    """The drafts that are on a screen. Each browser tab may have its own."""

    def __init__(
        self, service: Service, node: NodeSeat | None, notes: Notes, payees: Payees, *, is_relayed: bool
    ) -> None:
        super().__init__(notes, is_relayed=is_relayed)
        self.service, self.node, self._payees = service, node, payees
        self._drafts: dict[str, Shown] = {}
        self._rows: dict[str, Rows] = {}

    def pay(self, draft_id: str, owner: Owner) -> Facts:
        """Confirm a draft once. That is also the owner's approval, at this device's node, of exactly that PSBT."""
        if (shown := self._drafts.pop(draft_id, None)) is None:
            raise StateError("this draft is out of date; enter the payment again", code="stale-draft")
        name, subject, rows = shown.wallet.charter.name, shown.subject, self._rows.pop(draft_id, None)
        asyncio.run(self._prepare_confirmation(shown, time.time_ns() // 1_000_000))
        try:
            answer = self.service.call(name, payloads.ConfirmDraft(shown.drafted.token), owner)[1]
        except RelayError as error:
            raise PeerError(f"{error}; it may have started anyway", code="outcome-unknown") from None
        except Refused as error:
            raise (error if rows is None else rows.refusal(error)) from None
        payment_id = expect(answer, payloads.Accepted).payment.id
        if subject is None or self.node is None:
            return {"id": "", "payment": payment_id}

        def is_unsigned() -> bool:
            found = ask(self.service, name, payloads.GetPayments(payment_id), payloads.PaymentList).payments
            attempts = (attempt for payment in found for attempt in payment.attempts)
            return any(a.txid == subject.spend.txid_hex and not (a.signed or a.stopped) for a in attempts)

        return {"id": self.node.approve_own(subject.psbt_id, owner, is_unsigned), "payment": payment_id}

    async def answer_batch(self, act: Batch) -> Facts:
        """Return a batch's fees, or its draft by the repeat rules of `assent pay`. Raise for a row that is wrong."""
        wallet = self._wallet(act.wallet)
        rows = Rows.read(act, wallet.public.network)
        if isinstance(act, GetBatchFees):
            return await self._quote(wallet, rows.payees())
        note = form_text(act.note, "note", MAX_NOTE_CHARS)
        wish = DraftRows(
            rows.payees(act.new_address),
            note,
            rate_kvb=form_rate(act.rate),
            within=act.within,
            again=act.again,
        )
        try:
            shown = await self._fetch_payment(wallet, structs.replace(wish, days=act.days))
        except AlreadyPaid as error:
            return repeat_facts(error, again=act.again)
        if shown.subject is None:  # an equal batch is on the network
            return {**outline(shown), "spend": ""}
        paid = rows.outputs_in(shown.subject.spend)
        shown = shown.named(paid, wish.payees)
        weighed = self._weigh(shown)
        # The node also knows of a single row that it has signed, as after a file was corrected and chosen again.
        paid_s = max(shown.drafted.paid_s, 0 if weighed is None else weighed.signed_s)
        facts = self._show(shown, paid, weighed) | rows.facts(None if weighed is None else weighed.forbidden)
        if facts["spend"]:
            self._rows[str(facts["spend"])] = rows
        return {**facts, "note": note, "paid_s": paid_s}

    def _wallet(self, name: str) -> Wallet:
        return self.service.wallet(name)

    async def _ask[Wanted: Result](
        self, wallet: Wallet, wish: Wish, kind: type[Wanted]
    ) -> tuple[bytes, Wanted]:
        client, answer = self.service.call(wallet.charter.name, wish)
        return client, expect(answer, kind)

    def _ask_node(
        self, shown: Shown, subject: Subject, payee: SpendOutput | None, bumps: str
    ) -> DraftWeighed | None:
        if self.node is None:
            return None
        name, psbt = shown.wallet.charter.name, shown.drafted.psbt
        contacts = self._contacts(shown.wallet)
        try:
            return self.node.call(
                WeighDraft(name, psbt, subject.client, bumps, shown.is_sweep, subject.names, contacts)
            )
        except ClusterError as error:
            if bumps or error.code != "not-running":
                raise
        return None

    def _payees_in(self, shown: Shown, subject: Subject, weighed: DraftWeighed | None) -> Sequence[Payment]:
        """Add what this device's own client knows: its labels, and the payments that asked nobody."""
        known, earlier = super()._payees_in(shown, subject, weighed), shown.drafted.payment
        if not isinstance(self.service, OwnService):
            return known
        payment_id = b"" if earlier is None else bytes.fromhex(earlier.id)
        of_client = self.service.payees_of(shown.wallet.charter.name, subject, payment_id)
        return [_merged(*both) for both in zip(known, of_client, strict=True)]

    def _check_cancel(self, subject: Subject, drafted: payloads.Drafted) -> None:
        check_relayed_cancel(self.node, subject, drafted)

    def _check_resent(self, shown: Shown, subject: Subject, txid: str) -> None:
        if self.node is None:
            raise Refused("a device without a node cannot check a replacement", code="cancel-unverified")
        name, psbt = shown.wallet.charter.name, shown.drafted.psbt
        self.node.call(CheckCancel(name, psbt, subject.client, txid, is_resent=True))

    def _offer(self, shown: Shown) -> str:
        if shown.name.startswith(WALLET):  # the next payment to that wallet gets another address
            shown = replace(shown, to="", name="")
        elif self._payees.is_shared(shown.wallet.charter.name, shown.to, shown.name):
            shown = replace(
                shown, name=""
            )  # a copy here would still be paid after the name was removed there
        draft_id = secrets.token_hex(16)
        self._drafts[draft_id] = shown
        with suppress(KeyError, RuntimeError):  # another request has changed the drafts meanwhile
            while len(self._drafts) > _MOST_DRAFTS:
                oldest = next(iter(self._drafts))
                self._rows.pop(oldest, None)
                del self._drafts[oldest]
        return draft_id


def _merged(*accounts: Payment) -> Payment:
    """Return the account of a payee with the most telling status, and with the warnings that any has."""
    ranked = [PayeeStatus.REMOVED, *PayeeStatus]
    best = min(accounts, key=lambda payment: ranked.index(payment.status or PayeeStatus.NEW))
    warned = next((payment for payment in accounts if payment.namesake), best)
    unusual = next((payment for payment in accounts if payment.is_unusual), best)
    return structs.replace(
        best,
        is_unusual=unusual.is_unusual,
        last_sats=unusual.last_sats,
        namesake=warned.namesake,
        said_to_have_moved=warned.said_to_have_moved,
        attention=max(best.attention, warned.attention, unusual.attention),
    )
