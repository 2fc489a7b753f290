"""How the payments of a wallet's other clients affect this one's: an equal payment is a repeat, and coins are taken.

They come from a coordinator's list, and a stolen client can sign any request. So the owner can override both rules.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from assent._client.activity import fetch_activity
from assent._client.payment_state.model import fingerprint
from assent._client.payments.wording import shown_txid
from assent._client.state import SyncedWallet
from assent.events import Event
from chain.source import ChainTx
from cluster.devices.activity import ListedRequest
from cluster.errors import ChainError, ClusterError, Waiting
from cluster.io.walletdb.states import OnChain
from cluster.protocol.records.payments import PaymentKind, PaymentOutput
from taproot import CHANGE, OutPoint, Spend

if TYPE_CHECKING:
    from assent._client.payments.order import Order
    from assent._client.session import ClientSession

__all__ = [
    "SIGNED_ELSEWHERE",
    "OtherClientFollowed",
    "OtherPayment",
    "check_not_repeated",
    "look_at_other_clients",
    "taken_coins",
]

SIGNED_ELSEWHERE = "signed-at-other-client"
"""The error code for an equal payment that another client has had signed, and that is in no block yet."""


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


def look_at_other_clients(client: ClientSession, wallet: SyncedWallet) -> bool:
    """Fetch the other clients' payments, for the plans that follow. Return True if earlier plans may be stale."""

    def is_mined(raw: bytes) -> bool:
        try:
            return wallet.book.state(ChainTx.read(raw).txid) is OnChain.CONFIRMED
        except ValueError:
            return False

    had_any = bool(wallet.others)
    wallet.others = fetch_activity(client, wallet.known.wallet, is_mined=is_mined).requests
    return had_any or bool(wallet.others)


def taken_coins(wallet: SyncedWallet) -> dict[OutPoint, str]:
    """Return the coins that other clients are spending, each with the name of that client."""
    return {point: _client_name(wallet, other) for other in _unsettled(wallet) for point in _inputs(other)}


def check_not_repeated(wallet: SyncedWallet, order: Order) -> None:
    """Raise if another client is making an equal payment: Waiting if it is unsigned, and otherwise ChainError.

    `again` and a key ask for a new payment. So do chosen coins that conflict with the other payment, since at most
    one of the two can then be mined.
    """
    if order.again or order.key is not None:
        return
    equal = [
        other
        for other in _unsettled(wallet)
        if order.fingerprint in _fingerprints(other.subject.spend) and not order.coins & _inputs(other)
    ]
    if equal:
        raise _pending(wallet, max(equal, key=lambda other: other.transaction is not None), order)


def _pending(wallet: SyncedWallet, other: ListedRequest, order: Order) -> ClusterError:
    name, txid = _client_name(wallet, other), shown_txid(other.subject.spend.txid)
    override = "a new --key" if order.kind is PaymentKind.INVOICE else "--again or a new --key"
    advice = f"nothing was paid now; see `assent payments` on {name}, or add {override} to pay as well"
    error: ClusterError
    if other.transaction is None:
        text = f"client {name} has already requested this payment, which waits for approval; {advice}"
        error = Waiting(text, code="requested-at-other-client")
    else:  # a signature is no evidence of a broadcast
        text = f"client {name} has already had this payment signed, as {txid}, which is in no block yet; {advice}"
        error = ChainError(text, code=SIGNED_ELSEWHERE)
    shown = OtherPayment(name, other.subject.request_id.hex(), txid, other.transaction is not None)
    error.facts = {"payment": None, "outcome": "pending", "other_client": shown}
    return error


def _unsettled(wallet: SyncedWallet) -> Sequence[ListedRequest]:
    """Return the other clients' requests that are in no block, and that no block has ruled out."""
    spenders = {other.subject.spend.txid: wallet.book.spenders(_inputs(other)) for other in wallet.others}
    settled = {txid for txid, found in spenders.items() if any(found.values())}
    ruled_out = {txid for txid in settled if not spenders[txid].get(txid)}
    others = [other for other in wallet.others if other.subject.spend.txid not in settled]
    while children := [other for other in others if any(point.txid in ruled_out for point in _inputs(other))]:
        ruled_out |= {child.subject.spend.txid for child in children}
        others = [other for other in others if other.subject.spend.txid not in ruled_out]
    return others


def _fingerprints(spend: Spend) -> set[bytes]:
    """Return the fingerprints of the orders that `spend` would carry out."""
    paid = (output for output in spend.outputs if output.path is None or output.path.branch != CHANGE)
    outputs = [PaymentOutput(output.script_pubkey, output.amount_sats) for output in paid]
    kinds = [PaymentKind.PAY, PaymentKind.SWEEP] if len(spend.outputs) == 1 else [PaymentKind.PAY]
    invoices = (fingerprint(PaymentKind.INVOICE, (), swap.invoice.payment_hash) for _, swap in spend.swaps)
    return {*(fingerprint(kind, outputs) for kind in kinds), *invoices}


def _inputs(other: ListedRequest) -> set[OutPoint]:
    return {coin.outpoint for coin in other.subject.spend.inputs}


def _client_name(wallet: SyncedWallet, other: ListedRequest) -> str:
    party = wallet.ledger.party
    assert party is not None  # only a client fetches the list
    return party.need_roster().name_of(other.subject.client)
