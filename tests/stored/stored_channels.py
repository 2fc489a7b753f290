"""Starts today's machines on a channel wallet that a release stored (channels/README.md)."""

import lzma
from functools import cache
from pathlib import Path
from unittest.mock import patch

from msgspec import msgpack
from stored.channels.record import Sample, fix_keys
from worlds.bolt_peer import BoltPeer, Step
from worlds.channels import Chain, Cluster

from cluster.devices.client_wallets import ClientWallets
from cluster.protocol.messages.kinds import SignedMessage
from lightning.bolt3.tx import Tx
from lightning.dealing import Book
from lightning.invoices import InvoiceTerms, read_payable
from lightning.wire.messages import UpdateAddHtlc, decode_message

SAMPLES = Path(__file__).with_name("channels")


@cache
def sample_of(release):
    return msgpack.decode(
        lzma.decompress((SAMPLES / f"release-{release}.msgpack.xz").read_bytes()), type=Sample
    )


class Reopened(Cluster):
    """The machines of a sample, running again. The peer stays away until `meet_peer`."""

    def __init__(self, release, *, has_host=True):
        self.has_host = has_host
        sample = self.sample = sample_of(release)
        [wallet] = ClientWallets.of(sample.seats["client"][0]).by_id.values()
        with patch("worlds.channels.made", lambda t, n: (sample.seats, sample.now, wallet, None)):
            super().__init__(chain=stored_chain(sample))
        [self.channel_id] = (it.id for it in self.member("node0").membership.state.channels)
        self.orders = [(sent.id, SignedMessage(*sent.request)) for sent in sample.sent]

    def book_file(self, serial):
        return self.sample.book, Book.read(self.sample.book, "regtest", self.group.key)

    def meet_peer(self):
        self.peer = stored_peer(self.sample.peer)
        for sent in self.sample.sent[1:]:
            hold_again(self.peer, sent.invoice, sent.preimage)
        self.connect()
        self.wait(lambda: self.peer.is_live)
        return self


def stored_chain(sample):
    chain = Chain()
    for height, raw in sample.mined:
        chain.tip = height - 1
        chain.offer(Tx.parse(raw))
        chain.mine()
    chain.tip = sample.tip
    return chain


def stored_peer(stored, name=""):
    peer = BoltPeer()
    fix_keys(peer, name)
    peer._offer, peer._hello = decode_message(stored.offer), decode_message(stored.hello)
    peer._begin(*stored.funding)
    peer.sent, peer.received = (list(map(decode_message, raw)) for raw in (stored.sent, stored.received))
    peer.local, peer.remote = (Step(*step) for step in stored.steps)
    peer._their_secrets = stored.their_secrets
    peer._their_point, peer._their_next_point = stored.their_points
    peer._adds = {add.id: (i, add) for i, add in enumerate(peer.sent) if isinstance(add, UpdateAddHtlc)}
    peer._routed, peer.is_confirmed = len(peer.received), True
    signed = decode_message(stored.last_signed)
    peer._verify(peer.local, signed.psig_with_nonce, signed.htlc_signatures)
    return peer


def hold_again(peer, invoice, preimage):
    """Let the peer hold the HTLC of an open payment again."""
    payable, network = read_payable(invoice, "regtest"), peer.network
    terms = InvoiceTerms(payable.msat, payable.payment_hash, payable.secret, 0, 0)
    network.invoices[terms.payment_hash], network.is_holding = (peer.node_id, terms, preimage), True
    [add] = (
        u for u in peer.received if isinstance(u, UpdateAddHtlc) and u.payment_hash == terms.payment_hash
    )
    assert not network.route(add)
