"""Paying from a phone: the first device drafts, and the phone's yes covers exactly the PSBT that it read and showed."""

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
from cluster.phone.node import PhoneNode
from cluster.phone.person import PhonePerson
from cluster.phone.typed import Typed
from cluster.phone.world import Journal, World
from cluster.records.journal import RequestRecord, SignedRecord, read
from cluster.records.log import Record
from cluster.records.swaps import SwapLocked
from cluster.requests.bad_request import BadRequest
from cluster.requests.phone_requests import (
    Draw,
    Drawn,
    Holdings,
    Look,
    Pay,
    PhoneRequest,
    Taken,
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
"""Before a wallet's id: where the journal has what was last heard of it."""

PATIENCE_MS = 30_000
"""So long a yes waits for its request. One that comes later is asked about like any other."""

Facts = dict[str, object]


class HoldingsRecord(Struct, array_like=True, frozen=True):
    """What the first device said, and when by this phone's clock."""

    at_ms: int
    said: Holdings


@dataclass(slots=True)
class Paying:
    """The errands of a running phone; `carry` takes one to the first device."""

    running: PhoneNode | PhonePerson
    journal: Journal
    world: World
    carry: Callable[[bytes], Awaitable[bytes]]
    _shown: tuple[Subject, bytes] | None = None

    async def holdings(self, name: str, *, fresh: bool) -> Facts:
        """Balance and history as they were last heard, or as they are now; empty where nothing was ever heard."""
        wallet = called(name, self.running.wallets)
        key = HOLDINGS + wallet.wallet_id.hex()
        if fresh:
            _, said = await self._ask(wallet, Look(), Holdings)
            await self.journal.commit(things={key: encode(HoldingsRecord(self.world.now().wall_ms, said))})
        if key not in self.journal.things:
            return {}
        kept = decode(self.journal.things[key], HoldingsRecord)
        return {
            **asdict(kept.said),
            "history": [asdict(one) for one in kept.said.history],
            "at_ms": kept.at_ms,
        }

    async def draft(self, name: str, to: str, amount: str, within: int) -> Facts:
        """Have it drafted, and read the draft here; what the owner is to look at."""
        self._shown = None
        wallet = called(name, self.running.wallets)
        typed = Typed.read(to, amount, wallet.public.network)
        client, drawn = await self._ask(wallet, Draw(typed.to, typed.sats, within), Drawn)
        try:
            subject = describe(wallet, Request(drawn.psbt, "", NO_ID, None, ""), client)
        except BadRequest as bad:
            raise PeerError(f"the first device's draft cannot be used: {bad}") from None
        spend = subject.spend
        paid = typed.check(spend)
        self._shown = subject, drawn.token
        return {
            "spend": subject.psbt_id.hex(),
            "wallet": name,
            "payments": [{"to": payee_text(paid.payee, spend.network), "amount_sats": paid.amount_sats}],
            "invoices": [asdict(one) for one in invoices_of(spend)],
            "sent_sats": paid.amount_sats,
            "fee_sats": spend.fee_sats,
            "change_sats": spend.change_sats + spend.sent_sats - paid.amount_sats,
            "warnings": list(Unusual.of(spend, ()).lines()),
            "paid_s": max(drawn.paid_s, self._signed_s(paid, spend)),
        }

    def _signed_s(self, paid: SpendOutput, spend: Spend) -> int:
        """Return when this phone last saw the same payment signed from other coins, or 0.

        The first device could call that payment failed. An invoice is known by its payment hash, as the amount that is
        locked for it depends on the provider.
        """
        coins = {(coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs}
        payment_hash = None if paid.swap is None else paid.swap.invoice.payment_hash
        for record in reversed(self.journal.records):
            kept = read(record) if record.kind in {"signed", "swap-locked"} else None
            if isinstance(kept, SwapLocked):
                is_same = kept.payment_hash == payment_hash
            elif isinstance(kept, SignedRecord):
                is_same = (paid.script_pubkey, paid.amount_sats) in kept.payments
            else:
                continue
            if is_same and coins.isdisjoint(kept.outpoints):
                return kept.at_ms // 1000
        return 0

    async def pay(self, draft_id: str, seed: Seed) -> Facts:
        """Approve the draft that was shown, and return the id of its request if that came in time. Takes the seed."""
        node, shown, self._shown = self.running, self._shown, None
        if shown is None or shown[0].psbt_id.hex() != draft_id or not isinstance(node, PhoneNode):
            seed.wipe()
            raise StateError("This draft is not the newest: go back, and try again.")
        subject, token = shown
        since = len(self.journal.records)
        with node.lent(seed):
            try:
                await self._ask(subject.wallet, Pay(token), Taken)
            except PeerError as error:
                raise PeerError(
                    f"{error}. It may have begun all the same: look at the history before you pay anew"
                ) from None
            request_id = await self._request(node, subject, since)
            ticket = node.node.ticket(request_id)
            if ticket is not None and ticket.state in {State.OPEN, State.REFUSED}:
                with suppress(StateError):  # the others have signed it meanwhile, or the policy refused it
                    await node.approve_typed(request_id)
        return {"id": request_id.hex()}

    async def _request(self, node: PhoneNode, shown: Subject, since: int) -> bytes:
        """Wait for a request with exactly the PSBT and leaf that were shown; return its id, or b"" if none comes.

        It is one that is open, that came after the first `since` records, or that the owner refused. A request for the
        same transaction in another PSBT is left alone, and the owner is asked about it like about any other.
        """
        end_ms, wanted = self.world.now().monotonic_ms + PATIENCE_MS, shown.psbt_id
        while self.world.now().monotonic_ms < end_ms:
            tickets, now_ms = node.node.signing.tickets, self.world.now().wall_ms
            refused = [one for one in tickets.whole.values() if one.said_no and one.expires_at_ms >= now_ms]
            arrived, since = self.journal.records[since:], len(self.journal.records)
            found = (
                *(ticket.request_id for ticket in tickets.live() if ticket.psbt_id == wanted),
                *_requests_in(arrived, shown),
                *(ticket.request_id for ticket in refused if ticket.psbt_id == wanted),
            )
            if found:
                return found[0]
            await self.world.pause(50)
        return b""

    async def _ask(self, wallet: Wallet, wish: Look | Draw | Pay, kind: type[Wanted]) -> tuple[bytes, Wanted]:
        roster = self.running.roster
        question = write_phone_request(
            PhoneRequest(wallet.wallet_id, self.world.random(16), wish), self.running.identity, roster
        )
        return read_result(await self.carry(question), question, roster, kind)


def _requests_in(records: Iterable[Record], shown: Subject) -> Iterator[bytes]:
    """Yield the ids of the recorded requests that have the PSBT that was shown, also if they have ended."""
    for record in records:
        if record.kind == "request" and record.wallet_id == shown.wallet.wallet_id:
            kept = read(record)
            assert isinstance(kept, RequestRecord)
            message = stored_message(kept.request)
            assert isinstance(message.body, Request)
            if psbt_id(shown.wallet, message.body.leaf, message.body.psbt) == shown.psbt_id:
                yield message.header.request_id
