"""Which earlier spends a spend takes the place of, as far as a device's own records tell: they share a coin."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from cluster.devices.asked import Asked
from cluster.messages.codec import open_inner
from cluster.messages.kinds import Kind, Request
from cluster.records.journal import RequestRecord, read
from cluster.records.log import Record
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Earlier
from taproot import PsbtFacts, Spend, inspect_psbt

__all__ = ["approved_before", "signed_before"]


def signed_before(asked: Iterable[Asked], about: Spend | PsbtFacts) -> tuple[Earlier, ...]:
    """Of what a client asked for: the spends that were signed, but for this transaction itself."""
    found = {}
    for one in asked:
        spend = one.subject.spend
        if (one.signed is not None or one.parts) and _rivals(spend, about):
            found[spend.txid] = Earlier.of(spend)
    return tuple(found.values())


def _rivals(one: Spend | PsbtFacts, other: Spend | PsbtFacts) -> bool:
    """Whether these are two transactions that spend the same coin."""
    coins = {str(coin.outpoint) for coin in other.inputs}
    return one.txid_hex != other.txid_hex and any(str(coin.outpoint) in coins for coin in one.inputs)


def approved_before(
    records: Iterable[Record], wallets: Mapping[bytes, Wallet], spend: Spend
) -> tuple[Earlier, ...]:
    """Of what a person said yes to: the other spends of these coins. Nobody has told them whether those were signed."""
    txids = {coin.outpoint.txid for coin in spend.inputs}
    found: dict[str, Earlier] = {}
    for record in records:
        if record.kind != "request" or not any(txid in record.body for txid in txids):
            continue
        entry = read(record)
        assert isinstance(entry, RequestRecord)  # its kind says so
        body, wallet = open_inner(entry.request, Kind.REQUEST).body, wallets[record.wallet_id]
        assert isinstance(body, Request)
        facts = inspect_psbt(
            body.psbt,
            wallet.public.network,
            wallet.public,
            next_receive=wallet.next_receive,
            next_change=wallet.next_change,
        )
        fee_sats = facts.fee_sats or 0
        if _rivals(facts, spend):
            found[facts.txid_hex] = Earlier(facts.sent_sats + fee_sats, fee_sats, facts.txid_hex)
    return tuple(found.values())
