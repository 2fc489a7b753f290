"""Checks the request that a node shows a client as the reason for a refusal. Only the client's own signature counts."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import Kind, Request, SignedMessage
from cluster.protocol.records.tags import SpendShown
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject, read_once
from cluster.protocol.wallets.wallet import Wallet
from taproot import CHANGE


def read_shown(
    shown: SignedMessage, refused: Subject, wallets: Mapping[bytes, Wallet], wall_ms: int
) -> SpendShown:
    """Return the record of a shown request. Raise BadMessage unless it is a reason to refuse `refused`."""
    message = open_inner(shown, Kind.REQUEST)
    header, body = message.header, message.body
    assert isinstance(body, Request)
    wallet = wallets.get(header.wallet_id)
    if header.sender != refused.client or wallet is None or body.tags is None or refused.tags is None:
        raise _unrelated()
    try:
        earlier = read_once(wallet, body, header.sender)
    except BadRequest:
        raise _unrelated() from None
    spend, shared = earlier.spend, set(body.tags.payments).intersection(refused.tags.payments)
    if not shared or earlier.is_channel_payment or spend.txid in (refused.spend.txid, *refused.tags.earlier):
        raise _unrelated()
    paid = (output for output in spend.outputs if output.path is None or output.path.branch != CHANGE)
    return SpendShown(
        at_ms=wall_ms,
        refused=refused.request_id,
        tags=tuple(sorted(shared)),
        txid=spend.txid,
        inputs=tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs),
        outputs=tuple((output.script_pubkey, output.amount_sats) for output in paid),
    )


def _unrelated() -> BadMessage:
    return BadMessage(
        "earlier-request", "the request shown is no other one of this client for the same payment"
    )
