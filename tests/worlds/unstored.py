"""Unstored invoices of a `channels.Cluster`, made as the wallet service makes them."""

from types import SimpleNamespace
from unittest.mock import patch

from worlds.forwarding import send_terms

from assent._client.channels.invoices.unstored import UnstoredWish, sign_unstored
from lightning.onion.codes import Code

ROUTE, MSAT = "l402:/articles/", 21_000
FAILED = Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS


def sign(cluster, count=1, msat=MSAT, route=ROUTE, ask=None, *, has_terms=True, **terms):
    """Return each invoice, or its error. With `has_terms`, a peer that has sent no forwarding terms first does."""
    if (context := cluster.hosted().parts.context).own_key is None:
        context.own_key = cluster.node_key  # only `Hosts` gives it, as a process does
    hosted = cluster.hosted()
    is_unhinted = hosted.parts.channels and not any(map(hosted.money.hints.forwarding, hosted.parts.channels))
    if has_terms and is_unhinted and cluster.connection:
        send_terms(cluster, height=[*hosted.parts.channels.values()][-1].note.view.funding_height)
    keys = SimpleNamespace(identity=lambda: cluster.seats["client"].identity)
    with patch("time.time", lambda: cluster.now_s):
        return sign_unstored(
            ask or cluster.ask_news, keys, cluster.wallet, [UnstoredWish(msat, route, **terms)] * count
        )


def pay(cluster, invoice, *parts_msat, **changes):
    """Return the preimage or the failure code of the first HTLC."""
    return cluster.be_paid(SimpleNamespace(invoice=invoice.text), *parts_msat, **changes)[0]


def sell(cluster, count=1, **terms):
    """Have new invoices paid together, and return their hashes in hex."""
    invoices = sign(cluster, count, **terms)
    for invoice in invoices[:-1]:
        cluster.peer.pay(invoice.text, cluster.blocks.tip + 147, sign=False)
    assert isinstance(pay(cluster, invoices[-1]), bytes)
    return [invoice.payment_hash.hex() for invoice in invoices]
