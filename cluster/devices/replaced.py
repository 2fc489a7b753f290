"""Finds the earlier spends in a device's records that a new spend would replace, because they share an input."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import pairwise

from cluster.devices.asked import ClientRequest
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import ApproverReply, Kind, Request
from cluster.protocol.records.journal import ApproverReplyRecord, RequestRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.rejections import RejectionRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.proof_requests import is_proof
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.spend_words import Earlier
from taproot import PsbtFacts, Spend, inspect_psbt

__all__ = ["approved_before", "signed_before"]


def signed_before(asked: Iterable[ClientRequest], new_spend: Spend | PsbtFacts) -> tuple[Earlier, ...]:
    """Return the client's signed or partly signed spends that conflict with this transaction."""
    conflicts = {}
    for request in asked:
        spend = request.subject.spend
        if (request.signed is not None or request.parts) and _conflicts_with(spend, new_spend):
            conflicts[spend.txid] = Earlier.of(spend)
    return tuple(conflicts.values())


def _conflicts_with(spend: Spend | PsbtFacts, other: Spend | PsbtFacts) -> bool:
    """Return True if two different transactions share an input."""
    coins = {str(coin.outpoint) for coin in other.inputs}
    return spend.txid_hex != other.txid_hex and any(str(coin.outpoint) in coins for coin in spend.inputs)


def approved_before(
    records: Iterable[Record], wallets: Mapping[bytes, Wallet], spend: Spend
) -> tuple[Earlier, ...]:
    """Return the transactions that `spend` would replace: any that this approver approved and that share an input."""
    txids = {coin.outpoint.txid for coin in spend.inputs}
    conflicts: dict[str, Earlier] = {}
    for record, following in pairwise(records):
        if record.kind != "request" or not any(txid in record.body for txid in txids):
            continue
        if _is_rejection(following):  # a request is stored together with the reply to it
            continue
        entry = read(record)
        assert isinstance(entry, RequestRecord)  # the record kind was checked above
        body, wallet = open_inner(entry.request, Kind.REQUEST).body, wallets[record.wallet_id]
        assert isinstance(body, Request)
        if is_proof(body.psbt):  # its text can contain a txid
            continue
        facts = inspect_psbt(
            body.psbt,
            wallet.public.network,
            wallet.public,
            next_receive=wallet.next_receive,
            next_change=wallet.next_change,
        )
        fee_sats = facts.fee_sats or 0
        if _conflicts_with(facts, spend):
            conflicts[facts.txid_hex] = Earlier(facts.sent_sats + fee_sats, fee_sats, facts.txid_hex)
    return tuple(conflicts.values())


def _is_rejection(record: Record) -> bool:
    entry = read(record)
    reply = open_inner(entry.word, Kind.PERSON_SAYS).body if isinstance(entry, ApproverReplyRecord) else None
    return isinstance(entry, RejectionRecord) or (isinstance(reply, ApproverReply) and not reply.yes)
