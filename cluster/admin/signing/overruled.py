"""Finds the payments that this device refused and that others signed all the same.

`own_view` reads a node's or approver's records. `reported` adds what a client says was signed, which a device that
refused or was switched off learns in no other way. `alarms_of` compares the two.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.control.refusals import Overruled, OwnView, Transfer
from cluster.admin.signing.answered import Answered, Asked
from cluster.protocol.payees.shown import Payment
from cluster.protocol.wallets.wallet import Wallet
from taproot import Spend

if TYPE_CHECKING:  # a node compares only its own records
    from cluster.protocol.requests.service.payment_results import PaymentInfo
    from cluster.protocol.requests.service.wallet_payloads import Overview

__all__ = ["alarms_of", "own_view", "reported", "shown_alarm"]

SOON_MS = 86_400_000
"""For how long after a refused request the same amount to the same payee counts as the same payment."""

WATCHED_MS = 90 * 86_400_000
"""How long a refusal is compared with what was signed."""

MAX_REFUSALS = 100
"""How many of the owner's refusals are watched, and how many of the policy's, which a client can provoke at will."""

MAX_RELATED = 500
"""How many of the newest requests are searched for a refused payee."""


def own_view(answered: Answered, wallets: Mapping[bytes, Wallet], now_ms: int) -> OwnView:
    """Return the device's recent refusals, and its other requests that may concern the same payments.

    Payments through channels are left out, because they have no transaction that a device could see signed.
    """
    recent = [asked for asked in answered.newest() if asked.at_ms > now_ms - WATCHED_MS]
    chosen = {
        asked.id: asked
        for by in ("owner", "policy")
        for asked in islice((one for one in recent if answered.refused_by(one) == by), MAX_REFUSALS)
    }
    spends = filter(None, (asked.spend(wallets) for asked in chosen.values()))
    scripts = {output.script_pubkey for spend in spends for output in spend.outputs_to_others}
    chosen |= {asked.id: asked for asked in recent[:MAX_RELATED] if asked.mentions(scripts)}
    transfers: dict[str, Transfer] = {}
    for asked in sorted(chosen.values(), key=lambda asked: asked.at_ms):
        if (spend := asked.spend(wallets)) is not None and spend.channel_payment is None:
            new = _transfer(answered, asked, spend, wallets[asked.wallet_id])
            first = transfers.get(new.txid, new)  # one transaction may be requested several times
            transfers[new.txid] = replace(first, is_signed=first.is_signed or new.is_signed)
    return OwnView(list(transfers.values()))


def _transfer(answered: Answered, asked: Asked, spend: Spend, wallet: Wallet) -> Transfer:
    return Transfer(
        wallet=wallet.charter.name,
        txid=spend.txid_hex,
        coins=tuple(str(coin.outpoint) for coin in spend.inputs),
        payments=tuple(
            Payment(output.address or f"script:{output.script_pubkey.hex()}", output.amount_sats)
            for output in spend.outputs_to_others
        ),
        sent_sats=spend.sent_sats,
        fee_sats=spend.fee_sats,
        at_ms=asked.at_ms,
        answer=answered.refused_by(asked) or ("approved" if answered.is_approved(asked) else ""),
        is_signed=asked.is_final,
        is_allowed=asked.spend_id in answered.allowed and not answered.refused_by(asked),
    )


def reported(own: OwnView, wallet: str, overview: Overview) -> list[Transfer]:
    """Return the signed transactions in a client's payments and history. Only their txids are needed if known here."""
    known = {transfer.txid: transfer for transfer in own.transfers}
    payments = (*overview.payments, *overview.earlier)
    signed = {one.txid: one for payment in payments for one in _versions(wallet, payment, known)}
    for entry in overview.history:
        if entry.sats < 0 and entry.txid not in signed:
            fee_sats = max(0, entry.fee_sats or 0)
            sent_sats = max(0, -entry.sats - fee_sats)
            signed[entry.txid] = Transfer(wallet, entry.txid, (), (), sent_sats, fee_sats, entry.time * 1000)
    return list(signed.values())


def _versions(wallet: str, payment: PaymentInfo, known: Mapping[str, Transfer]) -> Iterator[Transfer]:
    """Yield a payment's signed transactions. Each takes the coins and the time of those before it, as a bump does."""
    outputs = tuple(Payment(output.address or "", output.sats) for output in payment.outputs)
    coins, at_ms = {f"payment:{payment.id}"}, payment.created_ms
    for attempt in payment.attempts:
        if (seen := known.get(attempt.txid)) is not None:
            coins, at_ms = coins.union(seen.coins), max(at_ms, seen.at_ms)
        if attempt.signed:
            paid = () if attempt.role == "cancel" else outputs
            sent_sats = sum(output.amount_sats for output in paid)
            yield Transfer(
                wallet, attempt.txid, tuple(sorted(coins)), paid, sent_sats, attempt.fee_sats, at_ms
            )


def alarms_of(own: OwnView, others: Sequence[Transfer] = ()) -> list[Overruled]:
    """Return an alarm for each signed transaction that makes a refused payment, oldest first.

    `others` are the signed transactions from `reported`. For a txid that the device knows, its own facts count.
    """
    known = {transfer.txid: transfer for transfer in own.transfers}
    signed = {transfer.txid: transfer for transfer in own.transfers if transfer.is_signed}
    for other in others:
        mine = known.get(other.txid)
        signed[other.txid] = other if mine is None else replace(mine, coins=(*mine.coins, *other.coins))
    causes = ((transfer, _overruled(transfer, own.transfers)) for transfer in signed.values())
    alarms = [Overruled(by, transfer) for transfer, by in causes if by]
    return sorted(alarms, key=lambda alarm: (alarm.signed.at_ms, alarm.signed.fee_sats))


def _overruled(signed: Transfer, own: Sequence[Transfer]) -> str:
    """Return who refused the payment that `signed` makes, or "" if this device did not or has approved it since."""
    if signed.answer:
        return "" if signed.answer == "approved" else signed.answer
    earlier = [one for one in own if one.answer and one.wallet == signed.wallet and one.at_ms <= signed.at_ms]
    # Only this very transaction counts, since a thief could request a harmless version afterwards.
    if signed.is_allowed:
        earlier = [one for one in earlier if one.answer != "policy"]
    if versions := [one for one in earlier if _is_version(signed, one)]:
        return "" if versions[-1].answer == "approved" else versions[-1].answer
    repeated = (one for one in reversed(earlier) if one.answer != "approved" and _is_repeat(signed, one))
    return next((one.answer for one in repeated), "")


def _is_version(signed: Transfer, earlier: Transfer) -> bool:
    """Return True if both share a coin and a payee. A coin alone says nothing: the next payment takes the freed ones.

    Only the same payments are covered by an approval.
    """
    if set(signed.coins).isdisjoint(earlier.coins):
        return False
    if earlier.answer == "approved":
        return set(signed.payments) == set(earlier.payments)
    return not {paid.to for paid in signed.payments}.isdisjoint(paid.to for paid in earlier.payments)


def _is_repeat(signed: Transfer, refused: Transfer) -> bool:
    if signed.at_ms > refused.at_ms + SOON_MS:
        return False
    if not signed.payments:  # the history does not name the payees of another client's payment
        return signed.sent_sats == refused.sent_sats > 0
    return not set(signed.payments).isdisjoint(refused.payments)


def shown_alarm(alarm: Overruled) -> dict[str, object]:
    """Return an alarm for the page. Its `id` is the txid, and `at_ms` is when the payment was requested."""
    signed = alarm.signed
    return {
        "id": signed.txid,
        "wallet": signed.wallet,
        "by": alarm.by,
        "sent_sats": signed.sent_sats,
        "fee_sats": signed.fee_sats,
        "payments": [{"to": paid.to, "amount_sats": paid.amount_sats} for paid in signed.payments],
        "txid": signed.txid,
        "at_ms": signed.at_ms,
    }
