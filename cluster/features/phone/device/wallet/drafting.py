"""A phone's side of `Drafts`: the way to the first device, and the phone's own policy and records."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

from msgspec.structs import replace

from cluster.admin.control.draft_needs import DraftWeighed
from cluster.admin.control.payee_requests import GetPayeeNames
from cluster.admin.facts import called
from cluster.admin.signing.draft_facts import known_payees, needs_of, payees_of_draft
from cluster.admin.signing.precedent_lines import refusals_of_draft
from cluster.errors import ClusterError
from cluster.features.phone.device.approver.person import PhonePerson
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.node import PhoneNode
from cluster.features.phone.device.wallet.drafts import Drafts, Shown, bump_unverified
from cluster.features.phone.device.wallet.first_device import Facts, FirstDevice
from cluster.features.phone.device.wallet.own_payments import OwnPayments
from cluster.features.phone.device.wallet.typed import Typed
from cluster.features.phone.device.wallet.wallet_acts import AboutDrafts, Form, GetFees
from cluster.protocol.inputs.forms import at_field, without_marks
from cluster.protocol.inputs.names import check_unlike, may_be_label
from cluster.protocol.inputs.text import name_key
from cluster.protocol.requests.service.draft_checks import check_bump, check_cancel, check_conflict
from cluster.protocol.requests.service.phone_requests import Result, Wish
from cluster.protocol.requests.service.wallet_payloads import Drafted, DraftTransfer
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import NO_REPLIES
from taproot import Spend, SpendOutput

__all__ = ["Drafting"]


class Drafting(Drafts):
    """A phone's actions up to the review of a draft. None of them needs the passkey or changes the wallet."""

    def __init__(
        self,
        running: PhoneNode | PhonePerson,
        journal: Journal,
        world: PhoneHost,
        carry: Callable[[bytes], Awaitable[bytes]],
    ) -> None:
        """Create the actions. `carry` sends a request to the first device and returns its answer."""
        super().__init__(journal, is_relayed=True)
        self.running, self.world = running, world
        self._first = FirstDevice(running, journal, world, carry)
        self._offered: dict[str, Shown] = {}
        self.is_barred = False
        """True if the first device refused the last draft because this phone may not pay."""

    async def answer(self, act: AboutDrafts) -> Facts:
        """Answer an act. Asking for a draft voids the one before it, even if that fails."""
        if not isinstance(act, GetFees):
            self._offered = {}
        if isinstance(act, Form):
            act = replace(act, to=self._resolved(act.wallet, act.to))
        return await super().answer(act)

    async def read_payee(self, name: str, to: str) -> Facts:
        """Return what an address, link or invoice says. Its name and note are the payee's own words."""
        wallet = self._wallet(name)
        typed = Typed.payee(self._resolved(name, to), wallet.public.network)
        return typed.payee_facts()

    async def payees(self, name: str) -> Facts:
        """Return the addresses that the owner paid from this phone, and those in its own policy."""
        node, wallet_id = self.running, called(name, self.running.wallets).wallet_id
        profile = node.judge.profiles.profile_for(wallet_id) if isinstance(node, PhoneNode) else None
        known = known_payees(OwnPayments(self.journal, wallet_id).stored.payees, profile)
        added = (await node.call(GetPayeeNames(name))).names if isinstance(node, PhoneNode) else {}
        return {
            "payees": [{**payee, "name": payee["name"] or added.get(str(payee["to"]), "")} for payee in known]
        }

    def _resolved(self, wallet: str, to: str) -> str:
        """Return the address that the owner saved as `name@host`, or else `to`. Raise UsageError if that is unclear."""
        if may_be_label(typed := without_marks(to).strip()):
            saved = self._own(self._wallet(wallet)).stored.payees
            if len(found := [at for at, name, _ in saved if name_key(name) == name_key(typed)]) == 1:
                return found[0]
            with at_field("to", problem="lightning"):
                check_unlike(typed, (name for _, name, _ in saved))
        return to

    def _wallet(self, name: str) -> Wallet:
        return called(name, self.running.wallets)

    async def _ask[Wanted: Result](
        self, wallet: Wallet, wish: Wish, kind: type[Wanted]
    ) -> tuple[bytes, Wanted]:
        return await self._first.ask(wallet, wish, kind)

    def _ask_node(
        self, shown: Shown, subject: Subject, payee: SpendOutput | None, bumps: str
    ) -> DraftWeighed | None:
        """Answer as `WeighDraft` does, but from all of the phone's records. They also show an invoice that was paid."""
        node, wallet, spend, now = self.running, shown.wallet, subject.spend, self.world.now()
        if not isinstance(node, PhoneNode):
            return None
        earlier_fee_sats = 0
        if bumps:
            earlier = self._signed_spend(subject, bumps)
            check_bump(spend, earlier, everything=shown.is_sweep)
            earlier_fee_sats = earlier.fee_sats
        return DraftWeighed(
            needs_of(node.node, node.judge, subject, now),
            payees_of_draft(node.node, subject, self._contacts(wallet)),
            "policy-frozen" in node.judge.judge(subject, NO_REPLIES, now).codes,
            0 if payee is None else self._own(wallet).duplicate_signed_s(payee, spend),
            earlier_fee_sats,
            refusals=refusals_of_draft(node.node, node.judge, subject, now),
        )

    def _check_cancel(self, subject: Subject, drafted: Drafted) -> None:
        txid = None if drafted.payment is None else drafted.payment.txid
        check_cancel(subject.spend, txid, partial(self.running.answered.sharing_coins, subject.wallet))

    def _check_resent(self, shown: Shown, subject: Subject, txid: str) -> None:
        check_conflict(subject.spend, txid, partial(self.running.answered.sharing_coins, subject.wallet))

    def _offer(self, shown: Shown) -> str:
        draft_id = (shown.drafted.token if shown.subject is None else shown.subject.psbt_id).hex()
        self._offered = {draft_id: shown}
        return draft_id

    def _signed_spend(self, bump: Subject, txid: str) -> Spend:
        """Return the transaction `txid` from this phone's own records, if it is signed and `bump` may replace it.

        An approval alone is not enough: a draft that was withdrawn and paid from other coins would be paid twice.
        """
        parents = {coin.outpoint.txid for coin in bump.spend.inputs}
        for _, spend in self.running.answered.signed_spends(bump.wallet, parents):
            if spend.txid_hex == txid:
                return spend
        raise bump_unverified()

    async def _fetch_payment(self, wallet: Wallet, wish: DraftTransfer) -> Shown:
        try:
            shown = await super()._fetch_payment(wallet, wish)
        except ClusterError as error:
            self.is_barred = self.is_barred or error.code == "not-a-payer"
            if error.code == "insufficient-funds" and "available_sats" in (
                held := self._first.cached(wallet)
            ):
                error.facts["limit_sats"] = held["available_sats"]
            raise
        self.is_barred = False
        return shown
