"""How the payments of a wallet's other clients affect this one's: an equal payment is a repeat, and coins are taken.

They come from the coordinators and the own node, and a stolen client can sign any request. So the owner can override
both rules. Requests of this client's key that its log lacks count like another client's.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable
from functools import partial
from typing import TYPE_CHECKING, ClassVar

from msgspec import Struct

from assent._client.payment_state.database.listed_spends import ListedSpend, unsettled
from assent._client.payment_state.duplicates import equal_elsewhere, pays_all
from assent._client.payment_state.rules.model import fingerprint
from assent._client.payments.wording import shown_txid
from assent._client.requests.activity import WalletActivity, fetch_activity, scanned_wallet, verified
from assent._client.syncing.state import SyncedWallet
from assent.events import Event, Level
from chain.source import ChainTx
from cluster.devices.queries.activity import ListedRequest
from cluster.errors import ChainError, ClusterError, Waiting
from cluster.protocol.records.client.payment_terms import OnChain
from cluster.protocol.records.client.payments import PaymentKind, PaymentRecord
from taproot import OutPoint

if TYPE_CHECKING:
    from assent._client.payments.order import Order
    from assent._client.session import ClientSession

__all__ = [
    "SIGNED_ELSEWHERE",
    "OtherClientFollowed",
    "OtherPayment",
    "check_not_repeated",
    "equal_notices",
    "glance_at_own_node",
    "look_at_other_clients",
    "look_during_rescue",
    "pending_elsewhere",
    "spends_elsewhere",
    "taken_coins",
]

SIGNED_ELSEWHERE = "signed-at-other-client"
"""The error code for an equal payment that another client has had signed, and that is in no block yet."""

_AVOIDED_MS = 14 * 86_400_000
"""How long after its request has expired a signed transaction's coins are avoided. Mempools keep it that long."""

_GLANCE_EVERY_S = 1.0

_HUNG_PAUSE_S = 30.0
"""How long a node that did not reply in time is not asked again."""


class OtherPayment(Struct, frozen=True):
    """Another client's payment that equals an order. `client` is that client's name."""

    client: str
    request_id: str
    txid: str
    signed: bool


class OtherClientFollowed(Event, frozen=True):
    """The command pays nothing, and waits for another client's equal payment."""

    def describe(self) -> str:
        """Return a line that says what the command waits for."""
        return "another client has already had this payment signed; waiting for its confirmation"


class CoordinatorsSilent(Event, frozen=True):
    """Some coordinators did not list the other clients' payments, and no node of this device did."""

    level: ClassVar[Level] = Level.WARNING
    names: tuple[str, ...]

    def describe(self) -> str:
        """Return a warning that names them."""
        return (
            f"cannot see the payments that other clients made through {', '.join(self.names)}; "
            "one of them may be the same payment, or spend the same coins"
        )


class EqualElsewhere(Event, frozen=True):
    """A transaction that this client has not started pays the same as a new payment. `client` is empty if unknown."""

    level: ClassVar[Level] = Level.WARNING
    client: str
    txid: str

    def describe(self) -> str:
        """Return a warning that the bill may be paid twice."""
        who = f"client {self.client}" if self.client else "another client"
        return (
            f"{who} has a payment with the same payees and amounts, {self.txid}; "
            "both can be mined; if they are for one bill, stop this one with `assent cancel`"
        )


def look_at_other_clients(client: ClientSession | None, wallet: SyncedWallet) -> bool:
    """Fetch the other clients' payments, for the plans that follow. Return True if earlier plans may be stale.

    Without `client`, only the own node is asked. The signed ones are stored.
    """
    party, store = wallet.ledger.party, wallet.ledger.index.listed
    if party is None or not party.need_roster().has_had_several_clients:
        return False
    had_any = bool(wallet.others or store.load())
    wallet.others = _fetch(client, wallet, _known_txids(wallet))
    _store_signed(wallet, wallet.others)
    return had_any or bool(wallet.others)


def look_during_rescue(client: ClientSession, wallet: SyncedWallet) -> bool:
    """Fetch the other clients' payments from the first coordinator that answers. Return True if there are any.

    The signed ones are stored, so that a repeat of the rescue plans the same transactions and keeps their approvals.
    """
    if client.party.need_roster().has_had_several_clients:
        is_known = partial(_has_txid, _known_txids(wallet))
        wallet.others = fetch_activity(
            client, scanned_wallet(wallet), is_mined=is_known, is_urgent=True
        ).requests
        _store_signed(wallet, wallet.others)
    return bool(spends_elsewhere(wallet))


def glance_at_own_node(wallet: SyncedWallet) -> None:
    """Store what the own node has seen signed for other clients. This is brief and rare enough for any reply."""
    party = wallet.ledger.party
    if party is None or party.roster is None or not party.roster.has_had_several_clients:
        return
    if party.config.role != "client" or time.monotonic() < wallet.glance_due_s:
        return
    from assent._client.requests.node_activity import (
        ask_own_node,  # imported late: most wallets have one client
    )

    is_known, listed = _known_txids(wallet), set[bytes]()

    def is_wanted(_: bytes, txid: bytes) -> bool:
        listed.add(txid)
        return bool(txid) and txid not in wallet.glanced and not is_known(txid)

    node = ask_own_node(party, wallet.ledger.wallet_id, is_wanted, own=False, is_brief=True)
    if requests := verified(node.entries, scanned_wallet(wallet), party.roster, node.seen_ms):
        _store_signed(wallet, requests)
    if node.is_complete:
        wallet.glanced = listed
    wallet.glance_due_s = time.monotonic() + (_HUNG_PAUSE_S if node.has_timed_out else _GLANCE_EVERY_S)


def _known_txids(wallet: SyncedWallet) -> Callable[[bytes], bool]:
    stored = {spend.txid for spend in wallet.ledger.index.listed.load() if spend.raw}
    return lambda txid: txid in stored or wallet.book.state(txid) is OnChain.CONFIRMED


def _has_txid(is_known: Callable[[bytes], bool], raw: bytes) -> bool:
    try:
        return is_known(ChainTx.read(raw).txid)
    except ValueError:
        return False


def _store_signed(wallet: SyncedWallet, requests: Iterable[ListedRequest]) -> None:
    signed = [spend for spend in _spends(wallet, requests) if spend.raw]
    wallet.ledger.index.listed.store(signed, wallet.ledger.now_ms())


def _fetch(
    client: ClientSession | None, wallet: SyncedWallet, is_known: Callable[[bytes], bool]
) -> tuple[ListedRequest, ...]:
    """Return the listed requests, except the signed ones whose txid `is_known`. None is verified twice."""
    from assent._client.requests.node_activity import NodeActivity, ask_own_node  # most wallets never need it

    party, scanned = wallet.ledger.party, scanned_wallet(wallet)
    assert party is not None
    listed = WalletActivity((), is_complete=False)
    if client is not None:
        listed = fetch_activity(
            client, scanned, is_mined=partial(_has_txid, is_known), meanwhile=wallet.meanwhile
        )
    requests = {request.subject.request_id: request for request in listed.requests}

    def is_wanted(request_id: bytes, txid: bytes) -> bool:
        if request_id in requests and (not txid or requests[request_id].transaction):
            return False
        return not (txid and is_known(txid))

    node = NodeActivity()
    if time.monotonic() >= wallet.node_due_s:
        node = ask_own_node(party, wallet.ledger.wallet_id, is_wanted, own=False, meanwhile=wallet.meanwhile)
    if node.has_timed_out:
        wallet.node_due_s = time.monotonic() + _HUNG_PAUSE_S
    for request in verified(node.entries, scanned, party.need_roster(), node.seen_ms, wallet.meanwhile):
        requests[request.subject.request_id] = request
    if listed.is_complete and listed.silent and not node.is_complete:
        wallet.progress(CoordinatorsSilent(listed.silent))
    return tuple(requests.values())


def _spends(wallet: SyncedWallet, requests: Iterable[ListedRequest]) -> list[ListedSpend]:
    party, now_ms = wallet.ledger.party, wallet.ledger.now_ms()
    if party is None:
        return []
    return [ListedSpend.of(it, party.need_roster().name_of(it.subject.client), now_ms) for it in requests]


def spends_elsewhere(wallet: SyncedWallet) -> list[ListedSpend]:
    """Return the listed transactions that can still be mined, except those whose signature this client has recorded."""
    spends = {
        spend.txid: spend for spend in (*_spends(wallet, wallet.others), *wallet.ledger.index.listed.load())
    }
    recorded = "SELECT 1 FROM payment_attempt WHERE txid = ? AND raw <> x''"
    live = unsettled(wallet.book, spends.values(), wallet.ledger.now_ms())
    return [spend for spend in live if not wallet.book.rows(recorded, spend.txid)]


def taken_coins(wallet: SyncedWallet) -> dict[OutPoint, str]:
    """Return the coins that other clients are spending, each with the name of that client."""
    since_ms = wallet.ledger.now_ms() - _AVOIDED_MS
    recent = (spend for spend in spends_elsewhere(wallet) if spend.expires_ms > since_ms)
    return {point: spend.client for spend in recent for point in spend.inputs}


def check_not_repeated(wallet: SyncedWallet, order: Order) -> None:
    """Raise if another client is making an equal payment: Waiting if it is unsigned, and otherwise ChainError.

    `again` and a key ask for a new payment. So do chosen coins that conflict with the other payment, since at most
    one of the two can then be mined.
    """
    if (
        not order.again
        and order.key is None
        and (equal := _equal(spends_elsewhere(wallet), order.fingerprint, order.coins))
    ):
        override = "a new --key" if order.kind is PaymentKind.INVOICE else "--again or a new --key"
        raise pending_elsewhere(equal, override)


def equal_notices(
    wallet: SyncedWallet,
    spends: Iterable[ListedSpend],
    bill: Order | PaymentRecord,
    coins: Collection[OutPoint] = (),
) -> tuple[Event, ...]:
    """Return a warning if one of `spends`, or a spend from elsewhere mined lately, pays `bill` from other coins."""
    same = fingerprint(bill.kind, bill.outputs, bill.reference)
    outputs = bill.outputs if bill.kind is PaymentKind.PAY else ()
    for spend in spends:
        if (same in spend.fingerprints or pays_all(spend.payees, outputs)) and spend.inputs.isdisjoint(coins):
            return (EqualElsewhere(spend.client, shown_txid(spend.txid)),)
    other = equal_elsewhere(wallet.ledger, same, outputs, coins)
    return () if other is None else (EqualElsewhere(other.client, shown_txid(other.txid)),)


def _equal(
    spends: Iterable[ListedSpend], fingerprint: bytes, coins: Collection[OutPoint]
) -> ListedSpend | None:
    equal = (it for it in spends if fingerprint in it.fingerprints and it.inputs.isdisjoint(coins))
    return max(equal, key=lambda spend: bool(spend.raw), default=None)


def pending_elsewhere(other: ListedSpend, override: str) -> ClusterError:
    """Return the error for an order that repeats `other`. `override` names the options that pay all the same."""
    name, txid = other.client, shown_txid(other.txid)
    see = f"`assent payments {txid[:12]}`" if other.raw else f"`assent payments` on {name}"
    advice = f"nothing was paid now; see {see}, or add {override} to pay as well"
    error: ClusterError
    if not other.raw:
        text = f"client {name} has already requested this payment, which waits for approval; {advice}"
        text += (
            f"; if {name} is lost, approve its request and run `assent finish {txid[:12]}`, "
            f"or run `assent refuse {other.request_id.hex()[:16]}` on the nodes"
        )
        error = Waiting(text, code="requested-at-other-client")
    else:  # a signature is no evidence of a broadcast
        text = f"client {name} has already had this payment signed, as {txid}, which is in no block yet; {advice}"
        error = ChainError(text, code=SIGNED_ELSEWHERE)
    shown = OtherPayment(name, other.request_id.hex(), txid, bool(other.raw))
    error.facts = {"payment": None, "outcome": "pending", "other_client": shown}
    return error
