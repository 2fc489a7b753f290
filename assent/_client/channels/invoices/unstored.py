"""Makes invoices that nobody stores until they are paid. The client knows one again by its MAC in the metadata."""

from __future__ import annotations

import hmac
import os
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from assent._client.channels.invoices.invoicing import verified_invoice
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.payments import (
    InvoiceNews,
    NewInvoice,
    News,
    SignInvoices,
    UnstoredInvoice,
)
from cluster.features.channels.protocol.clients.receivable import Shortfall
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.unstored import LIFE_S, MAC_BYTES, Metadata, route_field
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from lightning.preimages import make_invoice_lock
from taproot.spend import Invoice

__all__ = ["UnstoredWish", "mac_key", "mac_of", "sign_unstored"]

_TAG = "assent/unstored/client"


class UnstoredWish(NamedTuple):
    """An invoice to make. `route` and the payer's `comment` name its receipt in the books. The invoice has both."""

    amount_msat: int
    route: str
    description: str = ""
    description_hash: bytes | None = None
    comment: str = ""


def mac_key(keys: ConnectionKeys, wallet_id: bytes) -> bytes:
    """Derive the client's key for one wallet's metadata. Ed25519 is deterministic, and this signature stays secret."""
    return tagged_hash(_TAG, keys.identity().sign(_TAG.encode() + wallet_id))


def mac_of(key: bytes, terms: Metadata) -> bytes:
    """Return the MAC over the payment hash and all other fields."""
    return hmac.digest(key, terms.lock.payment_hash + terms.packed()[MAC_BYTES:], "sha256")[:MAC_BYTES]


def sign_unstored(
    ask: Callable[[SignInvoices], News], keys: ConnectionKeys, wallet: Wallet, wishes: Sequence[UnstoredWish]
) -> list[Invoice | ClusterError]:
    """Return the verified invoice or the error for each of up to 128 wishes, by one question to the host."""
    key, group, now_s = mac_key(keys, wallet.wallet_id), group_of(wallet), int(time.time())
    asked: dict[UnstoredInvoice, NewInvoice] = {}
    for msat, route, description, hashed, comment in wishes:
        lock, note = make_invoice_lock(group.key, msat, os.urandom(32)), "" if hashed else description
        terms = Metadata(lock, now_s + LIFE_S, route_field(route), comment=comment.encode())
        metadata = terms._replace(mac=mac_of(key, terms)).packed()
        asked[UnstoredInvoice(lock.payment_hash, metadata, note, hashed)] = NewInvoice(
            lock, now_s, LIFE_S, note, hashed
        )
    news, results = ask(SignInvoices(tuple(asked))), list[Invoice | ClusterError]()
    said = {item.payment_hash: item for item in news.invoices}
    for sent, new in asked.items():
        item = said.get(sent.payment_hash, InvoiceNews(sent.payment_hash, refused=news.refused))
        try:
            results.append(verified_invoice(new, item, group.network, sent.metadata))
        except ClusterError as error:
            results.append(_with_shortfall(error, item))
    return results


def _with_shortfall(error: ClusterError, item: InvoiceNews) -> ClusterError:
    """Note in an error's facts that the host would take another amount, if so."""
    if item.refused is not None and item.refused.tag in (Shortfall.TOO_LARGE, Shortfall.TOO_SMALL):
        error.facts = {"shortfall": Shortfall(item.refused.tag)}
    return error
