"""Payments from a phone. The computer that ran `assent start` builds the PSBT, and the phone verifies it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from msgspec.structs import asdict

from cluster.admin.app_views import invoices_of
from cluster.admin.facts import called
from cluster.errors import AlreadyPaid, ClusterError, PeerError, Refused, StateError
from cluster.inputs.forms import form_text
from cluster.judge.judgement import NO_REPLIES
from cluster.keys.seed import Seed
from cluster.messages.codec import stored_message
from cluster.messages.kinds import MAX_NOTE_CHARS, Request
from cluster.node.ticket import State
from cluster.phone.first_device import Facts, FirstDevice, OlderRelease, payment_facts
from cluster.phone.host import Journal, PhoneHost
from cluster.phone.node import PhoneNode
from cluster.phone.own_approvals import OwnApprovals
from cluster.phone.person import PhonePerson
from cluster.phone.typed import Typed
from cluster.records.journal import RequestRecord, SignedRecord, read
from cluster.records.log import Record
from cluster.records.swaps import SwapLocked
from cluster.requests.draft_checks import check_cancel, read_draft
from cluster.requests.phone_requests import DraftPayment, Pay, PaymentAccepted, PaymentDraft
from cluster.requests.psbt_id import psbt_id
from cluster.requests.subject import Subject
from cluster.requests.wallet_payloads import (
    Accepted,
    AddressTaken,
    ConfirmDraft,
    DraftCancel,
    Drafted,
    DraftTransfer,
    GetPayments,
    GetToken,
    Payee,
    PaymentList,
    PaymentShown,
    TakeAddress,
    Token,
)
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Unusual
from taproot import Spend, SpendOutput, payee_text

__all__ = ["Paying"]

PATIENCE_MS = 10_000
"""How long `pay` waits for the signing request. A later one gets the stored approval when it arrives."""

_OLDER_DEADLINE_S = 86_400
"""How long a first device of release 3 keeps trying a payment."""

_STOPPED = frozenset({"cancelling", "cancelled", "withdrawn", "failed"})


@dataclass(frozen=True, slots=True)
class _Shown:
    """The draft on the owner's screen. `subject` is None for a cancellation that needs no transaction."""

    wallet: Wallet
    subject: Subject | None
    drafted: Drafted
    is_older: bool = False

    @property
    def id(self) -> str:
        return (self.drafted.token if self.subject is None else self.subject.psbt_id).hex()


class Paying:
    """A phone's actions for its balance, addresses and payments."""

    def __init__(
        self,
        running: PhoneNode | PhonePerson,
        journal: Journal,
        world: PhoneHost,
        carry: Callable[[bytes], Awaitable[bytes]],
    ) -> None:
        """Create the actions. `carry` sends a request to the first device and returns its answer."""
        self.running, self.journal, self.world = running, journal, world
        self._first = FirstDevice(running, journal, world, carry)
        self._approvals = OwnApprovals(running, journal, world) if isinstance(running, PhoneNode) else None
        self._shown: _Shown | None = None
        self.is_barred = False
        """True if the first device refused the last draft because this phone may not pay."""

    async def holdings(self, name: str, *, fresh: bool) -> Facts:
        """Return a wallet's cached balance and history, or {} if none is cached. With `fresh`, fetch them first."""
        wallet = called(name, self.running.wallets)
        if fresh and (overview := await self._first.refresh(wallet)) is not None:
            await self._forget_stopped(overview.payments)
        return self._first.cached(wallet)

    async def payment(self, name: str, payment_id: str) -> Facts:
        """Fetch the current state of one payment from the first device."""
        wallet = called(name, self.running.wallets)
        _, found = await self._first.ask_newer(wallet, GetPayments(payment_id), PaymentList)
        if [payment.id for payment in found.payments] != [payment_id]:
            raise PeerError("the first device answered about another payment", code="malformed-reply")
        await self._forget_stopped(found.payments)
        return payment_facts(found.payments[0])

    async def new_address(self, name: str) -> Facts:
        """Have the first device hand out a receive address, and return its `index` for this phone to derive.

        A first device of release 3 hands out none. It only names its next one, so `is_reserved` is False.
        """
        wallet = called(name, self.running.wallets)
        try:
            _, token = await self._first.ask_newer(wallet, GetToken(), Token)
        except OlderRelease as older:
            return {"index": older.holdings.next_receive, "is_reserved": False}
        _, taken = await self._first.ask(wallet, TakeAddress(token.token), AddressTaken)
        return {"index": taken.index, "is_reserved": True}

    async def draft(
        self, name: str, to: str, amount: str, within: int, *, note: str = "", again: bool = False
    ) -> Facts:
        """Request a PSBT that pays `amount` to `to`, verify it, and return a summary for the owner."""
        self._shown = None
        wallet = called(name, self.running.wallets)
        typed = Typed.read(to, amount, wallet.public.network)
        typed.check_dust()
        note = form_text(note, "note", MAX_NOTE_CHARS)
        wish = DraftTransfer((Payee(typed.to, typed.sats, typed.name),), note, within=within, again=again)
        try:
            shown = await self._fetch_draft(wallet, wish)
        except AlreadyPaid as error:
            return _repeat_facts(error, again=again)
        except ClusterError as error:
            self.is_barred = error.code == "not-a-payer"
            raise
        self.is_barred = False
        if shown.subject is None:  # an equal payment is on the network
            return _draft_facts(shown, 0)
        spend = shown.subject.spend
        paid = typed.check(spend)
        self._refuse_if_frozen(shown.subject)
        self._shown = shown
        return {
            **_draft_facts(shown, paid.amount_sats),
            "payments": [{"to": payee_text(paid.payee, spend.network), "amount_sats": paid.amount_sats}],
            "note": note,
            "paid_s": max(shown.drafted.paid_s, self._signed_s(paid, spend)),
        }

    async def draft_cancel(self, name: str, payment_id: str) -> Facts:
        """Request a draft that cancels a payment, verify it, and return a summary for the owner."""
        self._shown = None
        wallet = called(name, self.running.wallets)
        client, drafted = await self._first.ask_newer(wallet, DraftCancel(payment_id), Drafted)
        if drafted.payment is None or drafted.payment.id != payment_id:
            raise PeerError("the first device answered about another payment", code="malformed-reply")
        subject = read_draft(wallet, drafted.psbt, client) if drafted.psbt else None
        if subject is not None:
            check_cancel(subject.spend)
            self._refuse_if_frozen(subject)
        self._shown = _Shown(wallet, subject, drafted)
        return {**_draft_facts(self._shown, 0), "on_chain": subject is not None}

    async def pay(self, draft_id: str, seed: Seed) -> Facts:
        """Approve the draft that the owner reviewed, and have the first device carry it out.

        Return the `payment`'s id ("" beside release 3), and the `id` of the signing request ("" if it has not
        arrived). `seed` unlocks the key share and is wiped afterwards.
        """
        node, approvals, shown, self._shown = self.running, self._approvals, self._shown, None
        if shown is None or shown.id != draft_id or not isinstance(node, PhoneNode) or approvals is None:
            seed.wipe()
            raise StateError(
                "This draft is out of date. Go back and enter the payment again.", code="stale-draft"
            )
        with node.lent(seed):
            if shown.subject is None:
                return {"id": "", "payment": await self._confirm(shown)}
            return await self._approve(node, approvals, shown, shown.subject)

    async def resume(self, seed: Seed) -> None:
        """Unlock the key share with `seed` if earlier approvals or a change of nodes need it. `seed` is wiped."""
        node = self.running
        await self.apply_approvals()
        if not isinstance(node, PhoneNode) or not node.awaits_share():
            seed.wipe()
            return
        with node.lent(seed):
            await node.running.do(node.node.on_vault_locked)  # this evaluates every request again

    async def apply_approvals(self) -> None:
        """Give the owner's stored approvals to the signing requests that have arrived for them."""
        if self._approvals is not None:
            await self._approvals.apply()

    async def _fetch_draft(self, wallet: Wallet, wish: DraftTransfer) -> _Shown:
        try:
            client, drafted = await self._first.ask_newer(wallet, wish, Drafted)
        except OlderRelease:
            if wish.note:
                raise PeerError(
                    "The first device's release takes no note. Upgrade it, or leave the note empty.",
                    code="upgrade-needed",
                ) from None
            return await self._fetch_older_draft(wallet, wish.payees[0], wish.within)
        is_repeat = drafted.payment is not None and not drafted.psbt
        return _Shown(wallet, None if is_repeat else read_draft(wallet, drafted.psbt, client), drafted)

    async def _fetch_older_draft(self, wallet: Wallet, payee: Payee, within: int) -> _Shown:
        client, old = await self._first.ask(wallet, DraftPayment(payee.to, payee.sats, within), PaymentDraft)
        deadline_s = self.world.now().wall_ms // 1000 + _OLDER_DEADLINE_S
        drafted = Drafted(old.token, old.psbt, None, old.paid_s, deadline_s, ())
        return _Shown(wallet, read_draft(wallet, old.psbt, client), drafted, is_older=True)

    def _refuse_if_frozen(self, subject: Subject) -> None:
        """Raise Refused if a freeze makes this node refuse the draft, which would otherwise only reserve coins."""
        node = self.running
        if not isinstance(node, PhoneNode) or not node.judge.frozen(subject.wallet.wallet_id):
            return
        if "policy-frozen" in node.judge.judge(subject, NO_REPLIES, self.world.now()).codes:
            raise Refused(
                "This wallet is frozen, so nothing was started. See Freeze and recover.", code="wallet-frozen"
            )

    async def _approve(
        self, node: PhoneNode, approvals: OwnApprovals, shown: _Shown, subject: Subject
    ) -> Facts:
        self._refuse_if_frozen(subject)
        since = len(self.journal.records)
        await approvals.add(subject, shown.drafted.deadline_s)
        try:
            payment_id = await self._confirm(shown)
        except ClusterError as error:
            if error.code != "outcome-unknown":
                await approvals.drop(lambda kept: kept.psbt_id == subject.psbt_id)
            raise
        if shown.drafted.payment is None or subject.spend.outputs_to_others:  # a cancel outlives the stop
            await approvals.assign(subject.psbt_id, payment_id)
        request_id = await self._request(node, subject, since)
        ticket = node.node.ticket(request_id)
        if ticket is not None and ticket.state is State.REFUSED:
            with suppress(StateError):  # only the owner's own rejection can be taken back
                await node.approve_typed(request_id)
        await approvals.apply()
        if request_id:
            await approvals.drop(lambda kept: kept.psbt_id == subject.psbt_id)
        return {"id": request_id.hex(), "payment": payment_id}

    async def _confirm(self, shown: _Shown) -> str:
        """Tell the first device to carry out a draft. Return the payment's id, or "" beside release 3."""
        try:
            if shown.is_older:
                await self._first.ask(shown.wallet, Pay(shown.drafted.token), PaymentAccepted)
                return ""
            _, accepted = await self._first.ask(shown.wallet, ConfirmDraft(shown.drafted.token), Accepted)
        except PeerError as error:
            raise PeerError(
                f"{error}; it may have started anyway, so check the history before you try again",
                code="outcome-unknown",
            ) from None
        await self._forget_stopped([accepted.payment])
        return accepted.payment.id

    async def _forget_stopped(self, payments: Iterable[PaymentShown]) -> None:
        stopped = {payment.id for payment in payments if payment.status in _STOPPED}
        if self._approvals is not None:
            await self._approvals.drop(lambda kept: kept.payment_id in stopped)

    def _signed_s(self, paid: SpendOutput, spend: Spend) -> int:
        """Return the Unix time when this phone last signed a duplicate of the payment `paid`, or 0 if it never
        did.

        A duplicate has the same payee and amount (or invoice hash) but shares no input with `spend`, so both
        could confirm. This exposes a server that falsely reports a payment as failed to make the owner pay
        twice.
        """
        coins = {(coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs}
        payment_hash = None if paid.swap is None else paid.swap.invoice.payment_hash
        for record in reversed(self.journal.records):
            entry = read(record) if record.kind in {"signed", "swap-locked"} else None
            if isinstance(entry, SwapLocked):
                is_same = entry.payment_hash == payment_hash
            elif isinstance(entry, SignedRecord):
                is_same = (paid.script_pubkey, paid.amount_sats) in entry.payments
            else:
                continue
            if is_same and coins.isdisjoint(entry.outpoints):
                return entry.at_ms // 1000
        return 0

    async def _request(self, node: PhoneNode, shown: Subject, since: int) -> bytes:
        """Wait until the node is asked to sign the PSBT `shown`. Return that request's id, or b"" on a timeout.

        The request must be open, rejected by the owner, or logged after record number `since`. Its PSBT and
        leaf must match exactly. Any other PSBT, even of the same transaction, needs the owner's separate
        approval.
        """
        end_ms, wanted = self.world.now().monotonic_ms + PATIENCE_MS, shown.psbt_id
        while self.world.now().monotonic_ms < end_ms:
            tickets, now_ms = node.node.signing.tickets, self.world.now().wall_ms
            refused = [
                known for known in tickets.whole.values() if known.said_no and known.expires_at_ms >= now_ms
            ]
            arrived, since = self.journal.records[since:], len(self.journal.records)
            request_ids = (
                *(ticket.request_id for ticket in tickets.live() if ticket.psbt_id == wanted),
                *_requests_in(arrived, shown),
                *(ticket.request_id for ticket in refused if ticket.psbt_id == wanted),
            )
            if request_ids:
                return request_ids[0]
            await self.world.pause(50)
        return b""


def _repeat_facts(error: AlreadyPaid, *, again: bool) -> Facts:
    """Return the payment that a draft would repeat, so that the owner can ask for a second one."""
    earlier = error.facts.get("payment")
    if again or not isinstance(earlier, PaymentShown):
        raise AlreadyPaid("This was paid again only lately. Wait until that payment has six confirmations.")
    return {"earlier": payment_facts(earlier)}


def _draft_facts(shown: _Shown, paid_sats: int) -> Facts:
    """Return what the page shows of every draft. `paid_sats` goes to the payee, who may be the wallet itself."""
    earlier = shown.drafted.payment
    facts: Facts = {
        "spend": shown.id,
        "wallet": shown.wallet.charter.name,
        "notices": list(shown.drafted.notices),
        "earlier": None if earlier is None else payment_facts(earlier),
    }
    if shown.subject is None:
        return facts
    spend = shown.subject.spend
    return {
        **facts,
        "payments": [],
        "invoices": [asdict(invoice) for invoice in invoices_of(spend)],
        "sent_sats": paid_sats,
        "fee_sats": spend.fee_sats,
        "change_sats": spend.change_sats + spend.sent_sats - paid_sats,
        "warnings": list(Unusual.of(spend, ()).lines()),
    }


def _requests_in(records: Iterable[Record], shown: Subject) -> Iterator[bytes]:
    """Yield the id of each signing request in `records`, open or ended, that is for the PSBT in `shown`."""
    for record in records:
        if record.kind == "request" and record.wallet_id == shown.wallet.wallet_id:
            entry = read(record)
            assert isinstance(entry, RequestRecord)
            message = stored_message(entry.request)
            assert isinstance(message.body, Request)
            if psbt_id(shown.wallet, message.body.leaf, message.body.psbt) == shown.psbt_id:
                yield message.header.request_id
