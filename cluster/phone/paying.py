"""Payments from a phone. The computer that ran `assent start` builds the PSBT, and the phone verifies it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from msgspec import Struct
from msgspec.structs import asdict

from cluster.admin.app_views import invoices_of
from cluster.admin.facts import called
from cluster.errors import PeerError, StateError
from cluster.keys.seed import Seed
from cluster.messages.codec import decode, encode, stored_message
from cluster.messages.kinds import NO_ID, Request
from cluster.node.ticket import State
from cluster.phone.host import Journal, PhoneHost
from cluster.phone.node import PhoneNode
from cluster.phone.person import PhonePerson
from cluster.phone.typed import Typed
from cluster.records.journal import RequestRecord, SignedRecord, read
from cluster.records.log import Record
from cluster.records.swaps import SwapLocked
from cluster.requests.bad_request import BadRequest
from cluster.requests.phone_requests import (
    DraftPayment,
    GetBalance,
    Holdings,
    Pay,
    PaymentAccepted,
    PaymentDraft,
    PhoneRequest,
    Wanted,
    read_result,
    write_phone_request,
)
from cluster.requests.psbt_id import psbt_id
from cluster.requests.subject import Subject, describe
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Unusual
from taproot import Spend, SpendOutput, payee_text

__all__ = ["Paying"]

HOLDINGS = "holdings/"
"""The storage key prefix for a wallet's cached balance and history. The wallet id follows it."""

PATIENCE_MS = 30_000
"""How long a phone waits for the signing request of a draft that its owner approved. A later one prompts again."""

Facts = dict[str, object]


class HoldingsRecord(Struct, array_like=True, frozen=True):
    """A wallet's cached balance and history (`said`), with the phone's time (`at_ms`) when they were fetched."""

    at_ms: int
    said: Holdings


@dataclass(slots=True)
class Paying:
    """A phone's balance and payment actions. `carry` sends a request to the computer that tracks the wallet's coins."""

    running: PhoneNode | PhonePerson
    journal: Journal
    world: PhoneHost
    carry: Callable[[bytes], Awaitable[bytes]]
    _shown: tuple[Subject, bytes] | None = None

    async def holdings(self, name: str, *, fresh: bool) -> Facts:
        """Return a wallet's cached balance and history, or {} if none is cached. With `fresh`, fetch them first."""
        wallet = called(name, self.running.wallets)
        key = HOLDINGS + wallet.wallet_id.hex()
        if fresh:
            _, holdings = await self._ask(wallet, GetBalance(), Holdings)
            await self.journal.commit(
                things={key: encode(HoldingsRecord(self.world.now().wall_ms, holdings))}
            )
        if key not in self.journal.things:
            return {}
        cached = decode(self.journal.things[key], HoldingsRecord)
        return {
            **asdict(cached.said),
            "history": [asdict(entry) for entry in cached.said.history],
            "at_ms": cached.at_ms,
        }

    async def draft(self, name: str, to: str, amount: str, within: int) -> Facts:
        """Request a PSBT that pays `amount` to `to`, verify it, and return a summary for the owner to review."""
        self._shown = None
        wallet = called(name, self.running.wallets)
        typed = Typed.read(to, amount, wallet.public.network)
        client, drawn = await self._ask(wallet, DraftPayment(typed.to, typed.sats, within), PaymentDraft)
        try:
            subject = describe(wallet, Request(drawn.psbt, "", NO_ID, None, ""), client)
        except BadRequest as error:
            raise PeerError(
                f"the first device sent an invalid draft: {error}", code="invalid-draft"
            ) from None
        spend = subject.spend
        paid = typed.check(spend)
        self._shown = subject, drawn.token
        return {
            "spend": subject.psbt_id.hex(),
            "wallet": name,
            "payments": [{"to": payee_text(paid.payee, spend.network), "amount_sats": paid.amount_sats}],
            "invoices": [asdict(invoice) for invoice in invoices_of(spend)],
            "sent_sats": paid.amount_sats,
            "fee_sats": spend.fee_sats,
            "change_sats": spend.change_sats + spend.sent_sats - paid.amount_sats,
            "warnings": list(Unusual.of(spend, ()).lines()),
            "paid_s": max(drawn.paid_s, self._signed_s(paid, spend)),
        }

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

    async def pay(self, draft_id: str, seed: Seed) -> Facts:
        """Approve the draft that the owner reviewed. Return its signing request's `id`, or "" on a timeout.

        `seed` unlocks the key share and is wiped afterwards.
        """
        node, shown, self._shown = self.running, self._shown, None
        if shown is None or shown[0].psbt_id.hex() != draft_id or not isinstance(node, PhoneNode):
            seed.wipe()
            raise StateError(
                "This draft is out of date. Go back and enter the payment again.", code="stale-draft"
            )
        subject, token = shown
        since = len(self.journal.records)
        with node.lent(seed):
            try:
                await self._ask(subject.wallet, Pay(token), PaymentAccepted)
            except PeerError as error:
                raise PeerError(
                    f"{error}; the payment may have started anyway, so check the history before you pay again"
                ) from None
            request_id = await self._request(node, subject, since)
            ticket = node.node.ticket(request_id)
            if ticket is not None and ticket.state in {State.OPEN, State.REFUSED}:
                # the other nodes have signed it meanwhile, or the policy refused it
                with suppress(StateError):
                    await node.approve_typed(request_id)
        return {"id": request_id.hex()}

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

    async def _ask(
        self, wallet: Wallet, wish: GetBalance | DraftPayment | Pay, kind: type[Wanted]
    ) -> tuple[bytes, Wanted]:
        roster = self.running.roster
        question = write_phone_request(
            PhoneRequest(wallet.wallet_id, self.world.random(16), wish), self.running.identity, roster
        )
        return read_result(await self.carry(question), question, roster, kind)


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
