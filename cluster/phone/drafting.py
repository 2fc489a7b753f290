"""Drafts of payments, fee bumps and cancellations. The first device builds each PSBT, and the phone verifies it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from msgspec.structs import asdict

from cluster.admin.draft_facts import known_payees, needs_of, spend_facts
from cluster.admin.facts import called
from cluster.errors import AlreadyPaid, ClusterError, PeerError, Refused
from cluster.inputs.forms import form_text
from cluster.judge.judgement import NO_REPLIES
from cluster.messages.kinds import MAX_NOTE_CHARS
from cluster.phone.first_device import Facts, FirstDevice, OlderRelease, payment_facts
from cluster.phone.host import Journal, PhoneHost
from cluster.phone.node import PhoneNode
from cluster.phone.own_payments import OwnPayments
from cluster.phone.person import PhonePerson
from cluster.phone.typed import Typed
from cluster.requests.draft_checks import check_bump, check_cancel, read_draft
from cluster.requests.phone_requests import DraftPayment, PaymentDraft
from cluster.requests.subject import Subject
from cluster.requests.wallet_payloads import (
    DraftBump,
    DraftCancel,
    Drafted,
    DraftTransfer,
    FeeQuotes,
    Payee,
    PaymentShown,
    QuoteFees,
)
from cluster.wallets.wallet import Wallet
from taproot import Spend, SpendOutput

__all__ = ["SPEEDS", "Drafting", "Shown", "about", "repeat_facts"]

SPEEDS = (2, 6, 144)
"""The confirmation targets, in blocks, that the owner can choose from."""

_MAX_NAME_CHARS = 255

_OLDER_DEADLINE_S = 86_400
"""How long a first device of release 3 keeps trying a payment."""


@dataclass(frozen=True, slots=True)
class Shown:
    """The draft on the owner's screen. `subject` is None for a cancellation that needs no transaction.

    `to` and `name` are the address and name to remember. `is_sweep` is True if the owner chose to send all funds.
    """

    wallet: Wallet
    subject: Subject | None
    drafted: Drafted
    is_older: bool = False
    to: str = ""
    name: str = ""
    is_sweep: bool = False

    @property
    def id(self) -> str:
        """The name by which the page confirms this draft."""
        return (self.drafted.token if self.subject is None else self.subject.psbt_id).hex()


class Drafting:
    """A phone's actions up to the review of a draft. None of them needs the passkey or changes the wallet."""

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
        self._shown: Shown | None = None
        self.is_barred = False
        """True if the first device refused the last draft because this phone may not pay."""

    async def read_payee(self, name: str, to: str) -> Facts:
        """Return what an address, link or invoice says. Its name and note are the payee's own words."""
        wallet = called(name, self.running.wallets)
        typed = Typed.payee(to, wallet.public.network)
        return {
            "to": typed.to,
            "sats": typed.sats or None,
            "name": typed.name,
            "note": typed.note,
            "is_invoice": typed.is_invoice,
            "is_first": not self._has_paid(wallet, typed.script),
        }

    async def payees(self, name: str) -> Facts:
        """Return the addresses that the owner paid from this phone, and those in its own policy."""
        node, wallet_id = self.running, called(name, self.running.wallets).wallet_id
        profile = node.judge.profiles.profile_for(wallet_id) if isinstance(node, PhoneNode) else None
        return {"payees": known_payees(OwnPayments(self.journal, wallet_id).stored.payees, profile)}

    async def fees(self, name: str, to: str, amount: str, *, everything: bool = False) -> Facts:
        """Return the first device's fee for each speed. They are unverified; a draft shows the fee that is signed."""
        wallet = called(name, self.running.wallets)
        typed = Typed.read(to, amount, wallet.public.network, everything=everything)
        typed.check_dust()
        if typed.is_invoice:
            return {"speeds": []}
        wish = QuoteFees((Payee(typed.to, typed.sats),), everything, SPEEDS)
        _, answer = await self._first.ask_newer(wallet, wish, FeeQuotes)
        quotes = {quote.within: quote for quote in answer.quotes}
        return {"speeds": [asdict(quotes[within]) for within in SPEEDS if within in quotes]}

    async def draft(
        self,
        name: str,
        to: str,
        amount: str,
        within: int,
        *,
        note: str = "",
        again: bool = False,
        everything: bool = False,
        payee_name: str = "",
    ) -> Facts:
        """Request a PSBT that pays `amount` or `everything` to `to`, verify it, and return a summary for the owner."""
        self._shown = None
        wallet = called(name, self.running.wallets)
        typed = Typed.read(to, amount, wallet.public.network, everything=everything)
        typed.check_dust()
        note, payee_name = (
            form_text(note, "note", MAX_NOTE_CHARS),
            form_text(payee_name, "name", _MAX_NAME_CHARS),
        )
        payee = Payee(typed.bill, typed.sats, payee_name or typed.name)
        wish = DraftTransfer((payee,), note, within=within, everything=everything, again=again)
        try:
            shown = await self._fetch_draft(wallet, wish)
        except AlreadyPaid as error:
            return repeat_facts(error, again=again)
        except ClusterError as error:
            self._note_refusal(wallet, error)
            raise
        self.is_barred = False
        if shown.subject is None:  # an equal payment is on the network
            return self._show(shown, (), is_offered=False)
        spend = shown.subject.spend
        paid = typed.check(spend)
        signed_s = OwnPayments(self.journal, wallet.wallet_id).duplicate_signed_s(paid, spend)
        shown = replace(shown, to="" if typed.is_invoice else typed.to, name=payee_name, is_sweep=everything)
        paid_s = max(shown.drafted.paid_s, signed_s)
        return {**self._show(shown, [paid]), "note": note, "name": payee.name, "paid_s": paid_s}

    async def draft_bump(self, name: str, payment_id: str) -> Facts:
        """Request a draft that raises a payment's fee, verify it, and return a summary for the owner."""
        self._shown = None
        wallet = called(name, self.running.wallets)
        client, drafted = await self._first.ask_newer(wallet, DraftBump(payment_id), Drafted)
        payment = about(drafted, payment_id)
        subject = read_draft(wallet, drafted.psbt, client)
        earlier = self._signed_spend(subject, payment.txid)
        is_sweep = earlier.txid in OwnPayments(self.journal, wallet.wallet_id).stored.sweeps
        paid = check_bump(subject.spend, earlier, everything=is_sweep)
        facts = self._show(Shown(wallet, subject, drafted, is_sweep=is_sweep), paid)
        return {**facts, "note": payment.note, "paid_s": 0, "earlier_fee_sats": earlier.fee_sats}

    async def draft_cancel(self, name: str, payment_id: str) -> Facts:
        """Request a draft that cancels a payment, verify it, and return a summary for the owner."""
        self._shown = None
        wallet = called(name, self.running.wallets)
        client, drafted = await self._first.ask_newer(wallet, DraftCancel(payment_id), Drafted)
        payment = about(drafted, payment_id)
        subject = read_draft(wallet, drafted.psbt, client) if drafted.psbt else None
        if subject is not None:
            check_cancel(subject.spend, payment.txid, partial(self.running.answered.sharing_coins, wallet))
        return {**self._show(Shown(wallet, subject, drafted), ()), "on_chain": subject is not None}

    def _show(self, shown: Shown, paid: Sequence[SpendOutput], *, is_offered: bool = True) -> Facts:
        """Return what the page shows of a verified draft. If it `is_offered`, `pay` can confirm it."""
        node, subject, earlier = self.running, shown.subject, shown.drafted.payment
        facts: Facts = {
            "spend": shown.id,
            "wallet": shown.wallet.charter.name,
            "notices": list(shown.drafted.notices),
            "earlier": None if earlier is None else payment_facts(earlier),
        }
        if subject is not None:
            self._refuse_if_frozen(subject)
            facts |= spend_facts(subject.spend, paid, lambda payee: self._has_paid(shown.wallet, payee))
        if subject is not None and isinstance(node, PhoneNode):
            facts["needs"] = needs_of(
                node.judge, subject, node.roster, node.identity.public, self.world.now()
            )
        self._shown = shown if is_offered else None
        return facts

    def _has_paid(self, wallet: Wallet, payee: bytes) -> bool:
        node = self.running
        return isinstance(node, PhoneNode) and node.judge.book_of(wallet.wallet_id).paid_before(payee, b"")

    def _signed_spend(self, bump: Subject, txid: str | None) -> Spend:
        """Return the transaction `txid` from this phone's own records, if it is signed and `bump` may replace it.

        An approval alone is not enough: a draft that was withdrawn and paid from other coins would be paid twice.
        """
        parents = {coin.outpoint.txid for coin in bump.spend.inputs}
        for _, spend in self.running.answered.signed_spends(bump.wallet, parents):
            if spend.txid_hex == txid:
                return spend
        raise Refused(
            "this phone has not seen that transaction signed, so it cannot check a replacement; "
            "raise the fee on the first device",
            code="bump-unverified",
        )

    def _note_refusal(self, wallet: Wallet, error: ClusterError) -> None:
        self.is_barred = self.is_barred or error.code == "not-a-payer"
        if error.code in ("insufficient-funds", "dust-output"):
            error.facts["field"] = "amount"
        if error.code == "insufficient-funds" and "available_sats" in (held := self._first.cached(wallet)):
            error.facts["limit_sats"] = held["available_sats"]

    async def _fetch_draft(self, wallet: Wallet, wish: DraftTransfer) -> Shown:
        try:
            client, drafted = await self._first.ask_newer(wallet, wish, Drafted)
        except OlderRelease:
            if wish.everything:
                raise
            if wish.note:
                raise PeerError(
                    "The first device's release takes no note. Upgrade it, or leave the note empty.",
                    code="upgrade-needed",
                ) from None
            return await self._fetch_older_draft(wallet, wish.payees[0], wish.within)
        is_repeat = drafted.payment is not None and not drafted.psbt
        return Shown(wallet, None if is_repeat else read_draft(wallet, drafted.psbt, client), drafted)

    async def _fetch_older_draft(self, wallet: Wallet, payee: Payee, within: int) -> Shown:
        client, old = await self._first.ask(wallet, DraftPayment(payee.to, payee.sats, within), PaymentDraft)
        deadline_s = self.world.now().wall_ms // 1000 + _OLDER_DEADLINE_S
        drafted = Drafted(old.token, old.psbt, None, old.paid_s, deadline_s, ())
        return Shown(wallet, read_draft(wallet, old.psbt, client), drafted, is_older=True)

    def _refuse_if_frozen(self, subject: Subject) -> None:
        """Raise Refused if a freeze makes this node refuse the draft, which would otherwise only reserve coins."""
        node = self.running
        if not isinstance(node, PhoneNode) or not node.judge.frozen(subject.wallet.wallet_id):
            return
        if "policy-frozen" in node.judge.judge(subject, NO_REPLIES, self.world.now()).codes:
            raise Refused(
                "This wallet is frozen, so nothing was started. See Freeze and recover.", code="wallet-frozen"
            )


def about(drafted: Drafted, payment_id: str) -> PaymentShown:
    """Return the payment that a draft would change. Raise PeerError if it is not the one that was asked for."""
    if drafted.payment is None or drafted.payment.id != payment_id:
        raise PeerError("the first device answered about another payment", code="malformed-reply")
    return drafted.payment


def repeat_facts(error: AlreadyPaid, *, again: bool) -> Facts:
    """Return the payment that a draft would repeat, so that the owner can ask for a second one."""
    earlier = error.facts.get("payment")
    if again or not isinstance(earlier, PaymentShown):
        raise AlreadyPaid("This was paid again only lately. Wait until that payment has six confirmations.")
    return {"earlier": payment_facts(earlier)}
