"""Saves the open loop outs from the part of a log that a thief may have forged, so that their coins can be claimed.

A claim pays only the wallet itself, and the records are stripped of all that could pay or stand for a bill.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain

from msgspec.structs import replace

from assent._client.channels.loop_secrets import LoopSecrets, sealing_key
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import StateError, UsageError
from cluster.io.storage.store import Store
from cluster.protocol.inputs.destinations import parse_invoice
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.client.loop_outs import LoopOutRecord
from cluster.protocol.records.client.payments import (
    ChannelOrderRecord,
    ChannelRequestRecord,
    Origin,
    PaymentKind,
    PaymentOutput,
    PaymentRecord,
)
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import parse_request
from cluster.protocol.wallets.wallet import Wallet
from curve import Point

__all__ = ["late_loop_outs"]

_KINDS = frozenset({"payment", "payment-channel", "payment-channel-request", "loop-out"})
_MAX_SATS = 21 * 10**14
_MAX_HEIGHT = 500_000_000


@dataclass(slots=True)
class _Paying:
    """The newest records of one payment."""

    wallet_id: bytes
    payment: PaymentRecord
    order: ChannelOrderRecord | None = None
    request: ChannelRequestRecord | None = None
    loop: LoopOutRecord | None = None


def late_loop_outs(trusted: Store, doubtful: Iterable[Record], keys: ConnectionKeys) -> list[Record]:
    """Return the records that `trusted` needs to claim the loop outs that are open after `doubtful`."""
    known = _payments(trusted.read())
    hashes = {paying.payment.reference for paying in known.values()}
    wallets = ClientWallets.of(record for record, _ in trusted.standing()).by_id
    records: list[Record] = []
    for payment_id, late in _payments(chain(trusted.read(), doubtful)).items():
        own, wallet = known.get(payment_id), wallets.get(late.wallet_id)
        if late.loop is None or wallet is None or late == own:
            continue
        request = late.request if late.request and _is_order(late.request, wallet, keys) else None
        if own is not None:
            if own.loop and not own.loop.ended_ms:
                news = None if own.request else request, _with_claims(own.loop, late.loop, keys)
                records += (note(body, own.wallet_id) for body in news if body is not None)
        elif request and late.payment.reference not in hashes and (bodies := _stripped(late, wallet, keys)):
            hashes.add(late.payment.reference)
            records += (note(body, late.wallet_id) for body in (*bodies, request))
    return records


def _with_claims(own: LoopOutRecord, late: LoopOutRecord, keys: ConnectionKeys) -> LoopOutRecord | None:
    """Return a known loop out with later claims or newly sealed secrets, but with its own terms and address.

    Without its claims it would be given up near the timeout, although the provider has the preimage. A forged claim
    reveals nothing that the thief does not have.
    """
    merged = replace(own, sealed=late.sealed, claims=late.claims, lockup=late.lockup, failure="")
    is_needed = len(late.claims) > len(own.claims) or not _is_sound(own, keys)
    return merged if is_needed and _is_sound(merged, keys) else None


def _payments(records: Iterable[Record]) -> dict[bytes, _Paying]:
    payments: dict[bytes, _Paying] = {}
    for record in records:
        if record.kind not in _KINDS:
            continue
        with suppress(ValueError, KeyError):
            match entry := read(record):
                case PaymentRecord():
                    payments.setdefault(entry.id, _Paying(record.wallet_id, entry))
                case ChannelOrderRecord():
                    payments[entry.payment].order = entry
                case ChannelRequestRecord():
                    payments[entry.payment].request = entry
                case LoopOutRecord():
                    payments[entry.payment].loop = entry
    return payments


def _is_order(request: ChannelRequestRecord, wallet: Wallet, keys: ConnectionKeys) -> bool:
    try:
        subject = parse_request(wallet, open_inner(request.request, Kind.REQUEST))
    except (BadMessage, BadRequest):
        return False
    is_own = subject.client == keys.identity().public and subject.request_id == request.request_id
    return is_own and subject.is_channel_payment


def _stripped(late: _Paying, wallet: Wallet, keys: ConnectionKeys) -> list[Body]:
    loop, order = late.loop, late.order
    if loop is None or loop.ended_ms or order is None or not _is_sound(loop, keys):
        return []
    try:
        invoice = parse_invoice(order.invoice, wallet.public.network)
    except UsageError:
        return []
    if not invoice.payment_hash == late.payment.reference == loop.offer.payment_hash:
        return []
    payment = replace(
        late.payment,
        kind=PaymentKind.INVOICE,
        outputs=(PaymentOutput(invoice.policy_payee, loop.offer.amount_sats),),
        key="",
        note="",
        replaces=b"",
        origin=Origin.TERMINAL,
        device="",
    )
    return [payment, replace(order, token=b"", instruction=None), loop]


def _is_sound(loop: LoopOutRecord, keys: ConnectionKeys) -> bool:
    """Without its preimage, a forged loop out cannot pass for the payment of somebody's invoice."""
    offer = loop.offer
    try:
        secrets = LoopSecrets.of(loop, sealing_key(keys))
        Point.from_bytes(offer.provider_key)
    except (StateError, ValueError):
        return False
    amounts = [offer.amount_sats, offer.lockup_sats, offer.claim_fee_sats]
    amounts += (sats for claim in loop.claims for sats in (claim.sats, claim.fee_sats))
    return (
        (secrets.payment_hash, secrets.claim_key) == (offer.payment_hash, offer.claim_key)
        and all(0 <= sats <= _MAX_SATS for sats in amounts)
        and offer.height < offer.timeout < _MAX_HEIGHT
    )
