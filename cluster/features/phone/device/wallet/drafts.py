"""Drafts of payments, fee bumps and cancellations, on a phone or in the dashboard.

The wallet service builds each PSBT. This device parses it, and checks it against what the owner entered.

What a draft says of its payee comes only from this device's policy and records, or a compromised first device could
offer its own address under a friend's name. A bump must replace a transaction that this device saw signed, or that
device could revive a withdrawn draft after it was paid from other coins.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass, replace

from msgspec import structs, to_builtins

from cluster.admin.control.draft_needs import DraftWeighed
from cluster.admin.signing.draft_facts import payees_of_draft, spend_facts
from cluster.errors import AlreadyPaid, ClusterError, PeerError, Refused, StateError, UsageError
from cluster.features.phone.device.host import Journal
from cluster.features.phone.device.wallet import wallet_acts
from cluster.features.phone.device.wallet.first_device import Facts
from cluster.features.phone.device.wallet.own_payments import OwnPayments
from cluster.features.phone.device.wallet.payment_facts import payment_facts
from cluster.features.phone.device.wallet.typed import Typed
from cluster.protocol.inputs.forms import form_rate, form_text
from cluster.protocol.messages.spending.payee_facts import ClaimedName, PayeeStatus
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.payees.shown import Payment
from cluster.protocol.records.client.payments import MAX_NAME_CHARS
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.draft_checks import check_fee, check_payees, read_draft
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.phone_requests import Result, Wish
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.named_wallets import WALLET
from taproot import CHANGE, SpendOutput

__all__ = ["Drafts", "Shown", "bump_unverified", "outline", "repeat_facts"]

SPEEDS = (2, 6, 144)
"""The confirmation targets, in blocks, that the owner can choose from."""


@dataclass(frozen=True, slots=True)
class Shown:
    """The draft on the owner's screen. `subject` is None for a cancellation that needs no transaction.

    `to` and `name` are the address and name to remember. `is_sweep` is True if the owner chose to send all funds.
    `refusals` are the screen's warnings about earlier refusals. With `name_taken`, the wallet service has refused a
    listed payee's name on another address, and the draft is only for showing both.
    """

    wallet: Wallet
    subject: Subject | None
    drafted: payloads.Drafted
    to: str = ""
    name: str = ""
    is_sweep: bool = False
    refusals: tuple[str, ...] = ()
    name_taken: ClusterError | None = None

    def named(self, paid: Sequence[SpendOutput], payees: Sequence[payloads.Payee]) -> Shown:
        """Return the draft with the names that its request will give to these outputs."""
        named = ((output, payee) for output, payee in zip(paid, payees, strict=True) if payee.name)
        names = tuple(
            ClaimedName(output.index, payee.name, payee.new_address)
            for output, payee in named
            if not payee.name.startswith(WALLET)
        )
        return replace(self, subject=self.subject and replace(self.subject, names=names))


class Drafts(ABC):
    """The page's acts up to the review of a draft. None of them needs the owner's proof or changes the wallet.

    A subclass reaches the wallet service and this device's node, and confirms a draft.
    """

    def __init__(self, journal: Journal, *, is_relayed: bool) -> None:
        """Create the acts. `is_relayed` is True if another device makes the drafts, so that it may lie."""
        self.journal, self._is_relayed = journal, is_relayed

    async def answer(self, act: wallet_acts.AboutDrafts) -> Facts:
        """Return a checked draft for the owner's review, or the fees of a payment."""
        match act:
            case wallet_acts.GetFees():
                return await self._fees(act)
            case wallet_acts.Draft():
                return await self._draft(act)
            case wallet_acts.DraftBump():
                return await self._draft_bump(act)
            case wallet_acts.DraftCancel():
                return await self._draft_cancel(act)

    async def forget_payee(self, act: wallet_acts.ForgetPayee) -> Facts:
        """Forget an address that was paid from this device, and the name that the owner typed for it."""
        await self._own(self._wallet(act.wallet)).forget(act.to)
        return {}

    @abstractmethod
    def _wallet(self, name: str) -> Wallet:
        """Return a wallet as this device itself knows it."""

    @abstractmethod
    async def _ask[Wanted: Result](
        self, wallet: Wallet, wish: Wish, kind: type[Wanted]
    ) -> tuple[bytes, Wanted]:
        """Ask the wallet service, and return the answering client's identity key and its answer."""

    @abstractmethod
    def _ask_node(
        self, shown: Shown, subject: Subject, payee: SpendOutput | None, bumps: str
    ) -> DraftWeighed | None:
        """Return what this device's node says about a draft, or None if there is no node to ask.

        `payee` is the output of a new payment. Unless `bumps` is empty, the draft must pass `check_bump` against
        the signed transaction with that txid in the node's records.
        """

    @abstractmethod
    def _check_cancel(self, subject: Subject, drafted: payloads.Drafted) -> None:
        """Act as `check_cancel`, with this device's own records."""

    @abstractmethod
    def _check_resent(self, shown: Shown, subject: Subject, txid: str) -> None:
        """Act as `check_conflict`, with this device's own records."""

    @abstractmethod
    def _offer(self, shown: Shown) -> str:
        """Keep a checked draft, and return the name by which the page confirms it."""

    async def _fees(self, form: wallet_acts.GetFees) -> Facts:
        """Return the fee of each speed. They are unverified; a draft shows the fee that is signed."""
        wallet, typed = self._typed(form)
        if typed.is_invoice:
            return {"speeds": []}
        return await self._quote(wallet, (payloads.Payee(typed.to, typed.sats),), everything=form.everything)

    async def _quote(self, wallet: Wallet, payees: payloads.Payees, *, everything: bool = False) -> Facts:
        _, answer = await self._ask(
            wallet, payloads.QuoteFees(payees, everything, SPEEDS), payloads.FeeQuotes
        )
        quotes = {quote.within: quote for quote in answer.quotes}
        return {"speeds": [structs.asdict(quotes[within]) for within in SPEEDS if within in quotes]}

    async def _draft(self, form: wallet_acts.Draft) -> Facts:
        """Draft a payment by the repeat rules of `assent pay`, and check that it pays exactly what was typed."""
        wallet, typed = self._typed(form)
        note = form_text(form.note, "note", MAX_NOTE_CHARS)
        name = form_text(form.name, "name", MAX_NAME_CHARS)
        claim = name or typed.name
        payee = payloads.Payee(typed.bill, typed.sats, claim, claim in form.new_address)
        wish = payloads.DraftTransfer(
            (payee,),
            note,
            rate_kvb=form_rate(form.rate),
            within=form.within,
            everything=form.everything,
            again=form.again,
            replaces=form.replaces or None,
        )
        try:
            shown = await self._fetch_payment(wallet, structs.replace(wish, days=form.days))
        except AlreadyPaid as error:
            return repeat_facts(error, again=form.again)
        except ClusterError as error:
            if error.code in ("insufficient-funds", "dust-output"):
                error.facts["field"] = "amount"
            raise
        if shown.subject is None:  # an equal payment is on the network
            return {**outline(shown), "spend": ""}
        paid = typed.check(shown.subject.spend)
        # Others may have signed the cancelled transaction unseen, so the two must not both be valid.
        if self._is_relayed and form.replaces not in ("", shown.subject.spend.txid_hex):
            self._check_resent(shown, shown.subject, form.replaces)
        shown = replace(shown, to="" if typed.is_invoice else typed.to, name=name, is_sweep=form.everything)
        shown = shown.named([paid], [payee])
        weighed = self._weigh(shown, paid)
        paid_s = max(shown.drafted.paid_s, weighed.signed_s if weighed and self._is_relayed else 0)
        facts = self._show(shown, [paid], weighed) | {"named_by": "owner" if name else "link"}
        return {**facts, "note": note, "name": payee.name, "paid_s": paid_s}

    async def _draft_bump(self, act: wallet_acts.DraftBump) -> Facts:
        """Draft a higher fee. The node checks another device's draft against the transaction that it saw signed."""
        wish = payloads.DraftBump(act.payment, form_rate(act.rate))
        shown = await self._fetch(self._wallet(act.wallet), wish)
        payment, subject = _about(shown.drafted, act.payment), shown.subject
        if subject is None:
            raise _empty_draft()
        if not payment.txid:
            raise bump_unverified()
        if payment.txid == subject.spend.txid_hex and payment.status in ("signed", "broadcast"):
            raise UsageError(
                "this payment already has that fee; choose a higher one", code="replacement-fee-too-low"
            )
        sweeps = self._own(shown.wallet).stored.sweeps
        shown = replace(shown, is_sweep=any(txid[::-1].hex() == payment.txid for txid in sweeps))
        weighed = self._weigh(shown, bumps=payment.txid if self._is_relayed else "")
        if not self._is_relayed:
            old_sats = payment_facts(payment)["fee_sats"]
        elif weighed is not None:
            old_sats = weighed.earlier_fee_sats
        else:
            raise bump_unverified()
        paid = [out for out in subject.spend.outputs if out.path is None or out.path.branch != CHANGE]
        facts = self._show(shown, paid, weighed)
        # Another device's draft may lower the amount only if the owner chose here to send all funds.
        facts["from_amount"] = shown.is_sweep if self._is_relayed else payment.kind == "sweep"
        return {**facts, "note": payment.note, "paid_s": 0, "earlier_fee_sats": old_sats}

    async def _draft_cancel(self, act: wallet_acts.DraftCancel) -> Facts:
        """Draft a withdrawal, or a transaction that pays only the wallet's change."""
        shown = await self._fetch(self._wallet(act.wallet), payloads.DraftCancel(act.payment))
        _about(shown.drafted, act.payment)
        if shown.subject is not None:
            check_payees(shown.subject.spend, ())
            if self._is_relayed:
                self._check_cancel(shown.subject, shown.drafted)
        return {**self._show(shown, (), self._weigh(shown)), "on_chain": shown.subject is not None}

    async def _prepare_confirmation(self, shown: Shown, at_ms: int) -> None:
        """Remember a draft's payee until it is signed, and whether it sends all funds.

        Raise Refused if the wallet was frozen since the review, and StateError if that lacked a refusal.
        """
        weighed = self._weigh(shown)
        if weighed is not None and not set(weighed.refusals) <= set(shown.refusals):
            error = StateError(
                "somebody has refused this payee, so nothing was started; review the payment again",
                code="stale-draft",
            )
            error.facts = {"problem": "refused"}
            raise error
        if shown.subject is not None:
            payee = shown.to, shown.name, at_ms
            await self._own(shown.wallet).add(shown.subject.spend.txid, payee, is_sweep=shown.is_sweep)

    def _payees_in(self, shown: Shown, subject: Subject, weighed: DraftWeighed | None) -> Sequence[Payment]:
        return weighed.payees if weighed else payees_of_draft(None, subject, self._contacts(shown.wallet))

    def _own(self, wallet: Wallet) -> OwnPayments:
        return OwnPayments(self.journal, wallet.wallet_id)

    def _contacts(self, wallet: Wallet) -> dict[str, str]:
        return {to: name for to, name, _ in self._own(wallet).stored.payees if name}

    def _typed(self, form: wallet_acts.Form) -> tuple[Wallet, Typed]:
        wallet = self._wallet(form.wallet)
        typed = Typed.read(form.to, form.amount, wallet.public.network, everything=form.everything)
        typed.check_dust()
        return wallet, typed

    async def _fetch_payment(self, wallet: Wallet, wish: payloads.DraftTransfer) -> Shown:
        try:
            return await self._fetch(wallet, wish)
        except ClusterError as error:
            if error.code != "payee-name-taken":
                raise
            as_if_moved = tuple(structs.replace(payee, new_address=True) for payee in wish.payees)
            return replace(
                await self._fetch(wallet, structs.replace(wish, payees=as_if_moved)), name_taken=error
            )

    async def _fetch(
        self, wallet: Wallet, wish: payloads.DraftTransfer | payloads.DraftBump | payloads.DraftCancel
    ) -> Shown:
        client, drafted = await self._ask(wallet, wish, payloads.Drafted)
        if not drafted.psbt and drafted.payment is None:
            raise _empty_draft()
        subject = read_draft(wallet, drafted.psbt, client) if drafted.psbt else None
        # A payment that is continued keeps its fee, which the review shows.
        is_new = isinstance(wish, payloads.DraftTransfer) and drafted.payment is None
        if subject is not None and (is_new or isinstance(wish, payloads.DraftBump)) and wish.rate_kvb:
            check_fee(subject.spend, wish.rate_kvb)
        return Shown(wallet, subject, drafted)

    def _weigh(self, shown: Shown, payee: SpendOutput | None = None, bumps: str = "") -> DraftWeighed | None:
        """Ask the node about a draft. Raise Refused in a freeze, when confirming it would only reserve coins."""
        weighed = None if shown.subject is None else self._ask_node(shown, shown.subject, payee, bumps)
        if weighed is not None and weighed.is_frozen:
            raise Refused("this wallet is frozen, so nothing was started", code="wallet-frozen")
        return weighed

    def _show(self, shown: Shown, paid: Sequence[SpendOutput], weighed: DraftWeighed | None) -> Facts:
        """Return what the page shows of a checked draft, which can be confirmed from now on.

        One with `moved_names` cannot. The owner must first say that those payees' addresses have changed.
        """
        facts, refusals = outline(shown), () if weighed is None else weighed.refusals
        if shown.subject is not None:
            known = self._payees_in(shown, shown.subject, weighed)
            facts |= spend_facts(shown.subject, paid, known, refusals)
            facts |= {
                "coins": len(shown.subject.spend.inputs),
                "labels": list(shown.drafted.labels),
                "more_labels": shown.drafted.more_labels,
            }
            if moved := _moved_names(known, shown.subject, shown.name_taken):
                return {**facts, "spend": "", "moved_names": moved, "name_taken": str(shown.name_taken or "")}
        if weighed is not None:
            facts["needs"] = to_builtins(weighed.needs)
        return {**facts, "spend": self._offer(replace(shown, refusals=refusals))}


def _moved_names(known: Sequence[Payment], draft: Subject, refusal: ClusterError | None) -> list[str]:
    """Return the listed payees' names that a draft puts on other addresses, unless the owner has confirmed that.

    Raise the wallet service's `refusal` if this device cannot tell which of several names it is about.
    """
    names = [
        paid.unverified_name or ""
        for paid in known
        if paid.namesake and paid.namesake.status is PayeeStatus.LISTED
        if paid.to.isalnum() and not paid.said_to_have_moved
    ]
    if names or refusal is None:
        return names
    if len(draft.names) != 1:
        raise refusal
    return [draft.names[0].name]


def bump_unverified() -> Refused:
    """Return the error for a fee bump that this device's own records cannot vouch for."""
    return Refused(
        "this device has not seen that transaction signed, so it cannot check a replacement; "
        "raise the fee on the first device",
        code="bump-unverified",
    )


def _empty_draft() -> PeerError:
    return PeerError("the first device sent an empty draft", code="invalid-draft")


def outline(shown: Shown) -> Facts:
    """Return what the page shows of any draft, even of one without a transaction."""
    earlier = shown.drafted.payment
    return {
        "wallet": shown.wallet.charter.name,
        "deadline_ms": 1000 * shown.drafted.deadline_s,
        "notices": list(shown.drafted.notices),
        "earlier": None if earlier is None else payment_facts(earlier),
    }


def _about(drafted: payloads.Drafted, payment_id: str) -> PaymentInfo:
    """Return the payment that a draft would change. Raise PeerError if it is not the one that was asked for."""
    if drafted.payment is None or drafted.payment.id != payment_id:
        raise PeerError("the first device answered about another payment", code="malformed-reply")
    return drafted.payment


def repeat_facts(error: AlreadyPaid, *, again: bool) -> Facts:
    """Return the payment that a draft would repeat, so that the owner can ask for a second one."""
    earlier = error.facts.get("payment")
    if again or not isinstance(earlier, PaymentInfo):
        raise AlreadyPaid("This was paid again only lately. Wait until that payment has six confirmations.")
    return {"earlier": payment_facts(earlier)}
