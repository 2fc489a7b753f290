"""A phone's balance and addresses, and the confirmation of the drafts that `drafts` has verified."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from cluster.admin.facts import called
from cluster.errors import ClusterError, PeerError, Refused, StateError
from cluster.features.phone.device.approver.person import PhonePerson
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.node import PhoneNode
from cluster.features.phone.device.wallet.drafting import Drafting
from cluster.features.phone.device.wallet.drafts import Shown
from cluster.features.phone.device.wallet.first_device import Facts
from cluster.features.phone.device.wallet.invoices import InvoiceActs
from cluster.features.phone.device.wallet.known_channels import KnownChannels
from cluster.features.phone.device.wallet.own_approvals import OwnApprovals
from cluster.features.phone.device.wallet.payment_facts import named_payment, payment_details
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.kinds import Request
from cluster.protocol.records.journal import RequestRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import read
from cluster.protocol.requests.psbt_id import psbt_id
from cluster.protocol.requests.service.alarm_payloads import GetNodeAlarms, NodeAlarms
from cluster.protocol.requests.service.channel_payloads import ChannelsShown, GetChannels
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.phone_requests import Result, Wish
from cluster.protocol.requests.service.wallet_payloads import (
    Accepted,
    AddressTaken,
    ConfirmDraft,
    GetPayments,
    GetToken,
    LabelAddress,
    PaymentList,
    TakeAddress,
    Token,
)
from cluster.protocol.requests.subject import Subject, request_number
from cluster.signer.node.requests.ticket import State, Ticket
from taproot import OWN_INDEXES

if TYPE_CHECKING:
    from cluster.features.phone.device.wallet.alarms import Alarms

__all__ = ["Paying"]

PATIENCE_MS = 10_000
"""How long `pay` waits for the signing request. A later one gets the stored approval when it arrives."""

_STOPPED = frozenset({"cancelling", "cancelled", "withdrawn", "failed"})


class Paying(Drafting):
    """A phone's actions for its balance, addresses and payments."""

    def __init__(
        self,
        running: PhoneNode | PhonePerson,
        journal: Journal,
        world: PhoneHost,
        carry: Callable[[bytes], Awaitable[bytes]],
    ) -> None:
        """Create the actions. `carry` sends a request to the first device and returns its answer."""
        super().__init__(running, journal, world, carry)
        self._approvals = OwnApprovals(running, journal, world) if isinstance(running, PhoneNode) else None
        self._channels = KnownChannels()
        self._node_alarms = NodeAlarms(())
        self.invoices = InvoiceActs(
            lambda name: called(name, self.running.wallets).public.network, self._ask_first
        )

    async def holdings(self, name: str, *, fresh: bool) -> Facts:
        """Return a wallet's cached balance and history, or {} if none is cached. With `fresh`, fetch them first."""
        wallet = called(name, self.running.wallets)
        if fresh:
            overview = await self._first.refresh(wallet)
            await self._forget_stopped(overview.payments)
            await self._own(wallet).note_signed((*overview.payments, *overview.earlier), overview.history)
            await self.alarms.after_refresh(wallet, overview)
        return self._first.cached(wallet)

    @cached_property
    def alarms(self) -> Alarms:
        """The alarms about refused payments that were signed all the same."""
        from cluster.features.phone.device.wallet.alarms import Alarms

        return Alarms(self._first)

    async def payment(self, name: str, payment_id: str) -> Facts:
        """Fetch the current state of one payment from the first device."""
        wallet = called(name, self.running.wallets)
        _, found = await self._first.ask(wallet, GetPayments(payment_id), PaymentList)
        payment, node = named_payment(found, payment_id), self.running
        await self._forget_stopped([payment])
        await self._own(wallet).note_signed([payment])
        is_own = (payment.origin, payment.device) == ("device", node.roster.name_of(node.identity.public))
        return payment_details(found, wallet, self._first.history(wallet), is_own=is_own)

    async def new_address(self, name: str) -> Facts:
        """Have the first device hand out a receive address, and return its `index` for this phone to derive."""
        wallet = called(name, self.running.wallets)
        _, token = await self._first.ask(wallet, GetToken(), Token)
        # A phone reads no chain, so it knows of no deposit that would lead a recovery further.
        _, taken = await self._first.ask(wallet, TakeAddress(token.token, below=OWN_INDEXES), AddressTaken)
        return {
            "index": taken.index,
            "is_reserved": True,
            "is_old_copy": taken.is_old_copy,
            "is_reused": taken.is_reused,
        }

    async def payment_link(self, name: str, index: int, amount: str, label: str) -> Facts:
        """Return a link for the receive address at `index`, and have the first device store its label."""
        from cluster.admin.payment_links import payment_link

        wallet = called(name, self.running.wallets)
        shown = await self.running.ask({"do": "receive", "wallet": name, "index": index})
        link, is_stored = payment_link(str(shown["address"]), amount, label), False
        if link["label"]:
            with suppress(PeerError, Refused, StateError):  # the link works without the first device
                _, token = await self._first.ask(wallet, GetToken(), Token)
                wish = LabelAddress(token.token, index, str(link["label"]))
                await self._first.ask(wallet, wish, AddressTaken)
                is_stored = True
        return {**link, "is_label_stored": is_stored}

    async def price(self, *, fresh: bool) -> Facts:
        """Return the first device's cached price of a bitcoin, or {} if it has none. With `fresh`, fetch it first."""
        if fresh and self.running.wallets:
            await self._first.refresh_price(self.running.wallets[0])
        return self._first.cached_price()

    async def channels(self, *, fresh: bool) -> Facts:
        """Return the Lightning channels that were last fetched. With `fresh`, fetch them first."""
        if fresh and self.running.wallets:
            now_ms = self.world.now().wall_ms
            _, shown = await self._first.ask(self.running.wallets[0], GetChannels(), ChannelsShown)
            self._channels.note(shown, now_ms)
        return self._channels.facts()

    async def node_alarms(self, *, fresh: bool) -> Facts:
        """Return the alarms of the first device's node that were last fetched. With `fresh`, fetch them first."""
        if fresh and self.running.wallets:
            _, self._node_alarms = await self._first.ask(self.running.wallets[0], GetNodeAlarms(), NodeAlarms)
        return {"alarms": [{"code": alarm.code, "about": alarm.about} for alarm in self._node_alarms.alarms]}

    async def pay(self, draft_id: str, seed: Seed) -> Facts:
        """Approve the draft that the owner reviewed, and have the first device carry it out.

        Return the `payment`'s id, and the `id` of the signing request ("" if it has not
        arrived). `seed` unlocks the key share and is wiped afterwards.
        """
        if self.invoices.has_quote(draft_id):  # the passkey only proves that the owner asks
            seed.wipe()
            return await self.invoices.pay(draft_id, self._ask_first)
        node, approvals, shown, self._offered = self.running, self._approvals, self._offered.get(draft_id), {}
        if shown is None or not isinstance(node, PhoneNode) or approvals is None:
            seed.wipe()
            raise StateError(
                "This draft is out of date. Go back and enter the payment again.", code="stale-draft"
            )
        with node.lent(seed):
            if shown.subject is None:
                return {"id": "", "payment": await self._confirm(shown)}
            return await self._approve(node, approvals, shown, shown.subject)

    async def ask(self, request: Mapping[str, object], seed: Seed | None) -> Facts:
        """Run a command of the node or approver, knowing which signing requests were entered on this phone."""
        if self._approvals is None:
            return await self.running.ask(request, seed)
        own = OwnRequests(self._approvals)
        return own.marked(await self.running.ask(own.with_number(request), seed))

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

    async def _ask_first[Wanted: Result](self, name: str, wish: Wish, kind: type[Wanted]) -> Wanted:
        return (await self._first.ask(called(name, self.running.wallets), wish, kind))[1]

    async def _approve(
        self, node: PhoneNode, approvals: OwnApprovals, shown: Shown, subject: Subject
    ) -> Facts:
        since = len(self.journal.records)
        await self._prepare_confirmation(shown, self.world.now().wall_ms)
        await approvals.add(subject, shown.drafted.deadline_s)
        try:
            payment_id = await self._confirm(shown)
        except ClusterError as error:
            if error.code != "outcome-unknown":
                await approvals.forget(lambda kept: kept.psbt_id == subject.psbt_id)
            if any(_requests_in(self.journal.records[since:], subject)):  # it may be signed already
                raise _outcome_unknown(error) from None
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

    async def _confirm(self, shown: Shown) -> str:
        """Tell the first device to carry out a draft. Return the payment's id."""
        try:
            _, accepted = await self._first.ask(shown.wallet, ConfirmDraft(shown.drafted.token), Accepted)
        except PeerError as error:
            raise _outcome_unknown(error) from None
        await self._forget_stopped([accepted.payment])
        return accepted.payment.id

    async def _forget_stopped(self, payments: Iterable[PaymentInfo]) -> None:
        stopped = {payment.id for payment in payments if payment.status in _STOPPED}
        if self._approvals is not None:
            await self._approvals.forget(lambda kept: kept.payment_id in stopped)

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


def _outcome_unknown(error: ClusterError) -> ClusterError:
    if error.code == "outcome-unknown" and isinstance(error, PeerError):
        return error
    advice = "it may have started anyway, so check the history before you try again"
    return PeerError(f"{error}; {advice}", code="outcome-unknown")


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


# Spares the owner the number of a signing request that was entered on this phone, or whose number was typed.


@dataclass(frozen=True, slots=True)
class OwnRequests:
    """Edits the page's requests to the node, and the replies. It relies only on the phone's own storage."""

    approvals: OwnApprovals

    def with_number(self, request: Mapping[str, object]) -> Mapping[str, object]:
        """Add the number to an approval for which the owner is not asked to type it."""
        if request.get("do") != "answer" or request.get("yes") is not True or request.get("number"):
            return request
        ticket = self._ticket(request.get("id"))
        if ticket is None or not (self._is_own(ticket) or self._is_matched(ticket)):
            return request
        return {**request, "number": request_number(ticket.request_id)}

    def marked(self, reply: dict[str, object]) -> dict[str, object]:
        """Mark the requests in `reply` that were entered here and so need no number, and those that ask again."""
        lists = (reply.get(key) for key in ("pending", "found", "open"))
        matters = [matter for listed in lists if isinstance(listed, list | tuple) for matter in listed]
        for matter in (*matters, reply.get("about")):
            if not isinstance(matter, dict) or not (ticket := self._ticket(matter.get("id"))):
                continue
            if self._is_own(ticket):
                matter.update(is_own=True, number=False)
            if matter.get("asked_because") and self._has_locked(ticket):
                matter["asked_because"] = [{"why": "locked"}, *matter["asked_because"]]
        return reply

    def _ticket(self, request_id: object) -> Ticket | None:
        tickets = self.approvals.node.node.signing.tickets.whole.values()
        return next((ticket for ticket in tickets if ticket.request_id.hex() == request_id), None)

    def _is_own(self, ticket: Ticket) -> bool:
        return any(kept.psbt_id == ticket.psbt_id for kept in self.approvals.entered)

    def _has_locked(self, ticket: Ticket) -> bool:
        """Return True if the owner approved the request, and the share has locked since."""
        phone, now_ms = self.approvals.node, self.approvals.world.now().wall_ms
        earlier = phone.node.signing.tickets.words(ticket, now_ms).owner
        is_approved = earlier is not None and earlier.yes and not earlier.is_contested
        return is_approved and not phone.judge.vault.is_open

    def _is_matched(self, ticket: Ticket) -> bool:
        """Return True if an approval with the number stands, which one that only unlocks the share would replace."""
        tickets, now_ms = self.approvals.node.node.signing.tickets, self.approvals.world.now().wall_ms
        earlier, judgement = tickets.words(ticket, now_ms).owner, ticket.judgement
        is_matched = earlier is not None and earlier.yes and earlier.matched
        return is_matched and judgement.asks_owner and not judgement.number
