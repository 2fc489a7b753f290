"""The nodes behind a `BoltPeer`. Each peels its layer of a real onion, and forwards, is paid or fails as lnd would."""

from hashlib import sha256
from typing import NamedTuple

from msgspec.structs import replace
from worlds import offers
from worlds.nested import fresh, number, scalar

import taproot
from lightning.gossip.graph import Edge
from lightning.invoices import InvoiceTerms, PayPath, read_payable, write_invoice
from lightning.node_key import NodeKey
from lightning.onion.blinding import PATH_ID, Unblinded, blind
from lightning.onion.codes import Code
from lightning.onion.failures import seal_failure
from lightning.onion.packet import BadOnion, masked, peel
from lightning.onion.payloads import AMOUNT, EXPIRY, NEXT_CHANNEL, PATH_DATA, PATH_KEY, PAYMENT_DATA, TOTAL
from lightning.routing.blinded import NEXT_SCID, RELAY
from lightning.wire import messages as wire
from lightning.wire.codec import Reader
from taproot.lightning import bolt11

FINAL_DELTA = 80


class Arrival(NamedTuple):
    """An HTLC at its payee: the first hop's message, the amount, and the secrets of the nodes on its way.

    `is_hidden` means that it has passed the first node of a blinded path, which alone answers.
    """

    add: wire.UpdateAddHtlc
    msat: int
    secrets: tuple[bytes, ...]
    is_hidden: bool = False


class Network:
    """`broken` has the failure code of each channel that forwards nothing, and `liquidity` its largest HTLC.

    `received` has the msat of each paid invoice by hash. While `is_holding`, payees settle nothing.
    Blinded paths also take the payments of any invoice of `issuers`.
    """

    def __init__(self, first, chain="regtest"):
        self.chain = chain
        self.first, self.keys = first, {first.node_id: first}
        self.edges, self.broken, self.liquidity = {}, {}, {}
        self.invoices, self.received, self.held = {}, {}, {}
        self.is_holding, self.height, self.issuers = False, 0, []

    def node(self):
        """Add a node, and return its id."""
        key = NodeKey(scalar(number()))
        self.keys[key.node_id] = key
        return key.node_id

    def link(self, source, target, graph=None, *, base_msat=1_000, ppm=100, delta=40):
        """Add a channel that forwards in one direction, announce it in `graph` if given, and return its edge."""
        edge = Edge(source, target, 50 << 40 | len(self.edges) << 16, base_msat, ppm, delta)
        self.edges[edge.scid] = edge
        if graph is not None:
            graph.add_channel(edge.scid, source, target)
            graph.set_edge(edge)
        return edge

    def invoice(self, msat, now_s, payee=None, *, life_s=3_600, note="", hints=()):
        """Return an invoice of a node, by default of the first, and its preimage."""
        preimage, key = fresh(), self.keys[payee or self.first.node_id]
        terms = InvoiceTerms(
            msat, sha256(preimage).digest(), fresh(), now_s, life_s, note, hints, FINAL_DELTA
        )
        self.invoices[terms.payment_hash] = key.node_id, terms, preimage
        return write_invoice(key, self.chain, terms), preimage

    def invoice_without_amount(self, now_s, features=1 << 8 | 1 << 14 | 1 << 17):
        """Return an invoice of the first node that takes any amount, and its payment hash."""
        preimage, key = fresh(), self.keys[self.first.node_id]
        terms = InvoiceTerms(0, sha256(preimage).digest(), fresh(), now_s, 3_600)
        self.invoices[terms.payment_hash] = key.node_id, terms, preimage
        fields = [("p", terms.payment_hash), ("s", terms.secret), ("d", b"tip")]
        words = [(letter, bolt11.bytes_words(value)) for letter, value in fields]
        words += [("c", bolt11.number_words(FINAL_DELTA)), ("9", bolt11.number_words(features))]
        prefix, words = bolt11.unsigned(taproot.Network(self.chain), 0, now_s, words)
        return bolt11.encode(prefix, words, key.sign(bolt11.digest_of(prefix, words))), terms.payment_hash

    def pay_path(self, *edges, first=None, **terms):
        """Return a blinded path along edges. Without any it has only `first`, by default the first node."""
        hops, base_msat, ppm = (
            [(edges[-1].target if edges else first or self.first.node_id, {PATH_ID: b"id"})],
            0,
            0,
        )
        for edge in reversed(edges):
            relay = edge.delta.to_bytes(2) + edge.ppm.to_bytes(4) + edge.base_msat.to_bytes(4).lstrip(b"\0")
            hops.insert(0, (edge.source, {NEXT_SCID: edge.scid.to_bytes(8), RELAY: relay}))
            base_msat += edge.base_msat - (-base_msat * edge.ppm // 10**6)
            ppm += edge.ppm - (-ppm * edge.ppm // 10**6)
        path, delta = blind(hops, scalar(number()))[0], FINAL_DELTA + 3 + sum(edge.delta for edge in edges)
        return replace(
            PayPath(path._replace(first=first or path.first), base_msat, ppm, delta, 1, 2**60), **terms
        )

    def expect(self, invoice, preimage):
        """Have the end of any blinded path take the payment of an invoice."""
        payable = read_payable(invoice, self.chain)
        self.invoices[payable.payment_hash] = None, payable, preimage

    def blinded_invoice(self, msat, now_s, paths=None):
        """Return a BOLT 11 invoice with blinded paths, and its preimage."""
        preimage, paths = fresh(), paths or [self.pay_path()]
        invoice = offers.blinded_invoice(
            msat, now_s=now_s, preimage=preimage, paths=paths, network=self.chain
        )
        self.expect(invoice, preimage)
        return invoice, preimage

    def offer_invoice(self, issuer, request, now_s, payee=None, paths=None, **more):
        """Return an issuer's answer to a request. By default it has a path for each channel into `payee`."""
        paths = paths or [self.pay_path(edge) for edge in self.edges.values() if edge.target == payee]
        preimage, paths = fresh(), paths or [self.pay_path(first=payee)]
        reply = issuer.answer(request, now_s=now_s, preimage=preimage, paths=paths, **more)
        self.expect("lni1" + bolt11.bytes_words(reply), preimage)
        return reply

    def route(self, add):
        """Carry an HTLC to its payee, and return the first node's updates that follow now."""
        key, onion, msat, expiry, secrets = self.first, add.onion, add.msat, add.expiry, ()
        while True:
            try:
                peeled = peel(key, onion, add.payment_hash)
            except BadOnion as fault:
                assert not secrets
                return [
                    wire.UpdateFailMalformedHtlc(add.channel_id, add.id, sha256(onion).digest(), fault.code)
                ]
            records, secrets = dict(Reader(peeled.payload).records()), (*secrets, peeled.shared_secret)
            if PATH_DATA in records:
                arrival = Arrival(add, msat, secrets, is_hidden=peeled.inner is not None)
                return self._route_blinded(key, records, peeled.inner, arrival, expiry)
            next_msat, next_expiry = (int.from_bytes(records[field]) for field in (AMOUNT, EXPIRY))
            if peeled.inner is None:
                assert (next_msat, next_expiry) == (msat, expiry)
                return self._arrive(key.node_id, Arrival(add, msat, secrets), records[PAYMENT_DATA], expiry)
            edge = self.edges.get(int.from_bytes(records[NEXT_CHANNEL]))
            if code := self._obstacle(key.node_id, edge, next_msat, msat - next_msat, expiry - next_expiry):
                return [_failure(Arrival(add, msat, secrets), code, bytes(10))]
            key, onion, msat, expiry = self.keys[edge.target], peeled.inner, next_msat, next_expiry

    def release(self, *, fail=False):
        """Return the updates that settle every payment which has arrived whole, or that fail all held parts."""
        updates = []
        for payment_hash, parts in list(self.held.items()):
            _, terms, preimage = self.invoices[payment_hash]
            if fail:
                updates += [_failure(part, Code.MPP_TIMEOUT) for part in self.held.pop(payment_hash)]
            elif (msat := sum(part.msat for part in parts)) >= terms.msat:
                self.received[payment_hash] = msat
                adds = [part.add for part in self.held.pop(payment_hash)]
                updates += [wire.UpdateFulfillHtlc(add.channel_id, add.id, preimage) for add in adds]
        return updates

    def _route_blinded(self, key, records, onion, arrival, expiry):
        place, msat, payment_hash = (
            Unblinded(key, records.pop(PATH_KEY)),
            arrival.msat,
            arrival.add.payment_hash,
        )
        while onion is not None:
            assert records.keys() == {PATH_DATA}
            data = place.read(records[PATH_DATA])
            edge = self.edges[int.from_bytes(data[NEXT_SCID])]
            msat, expiry = -((edge.base_msat - msat) * 10**6 // (10**6 + edge.ppm)), expiry - edge.delta
            if edge.scid in self.broken or msat > self.liquidity.get(edge.scid, msat):
                return [_failure(arrival, Code.INVALID_ONION_BLINDING)]
            place = Unblinded(self.keys[edge.target], place.next_path_key(data))
            _, payload, onion = peel(place.key, onion, payment_hash)
            records = dict(Reader(payload).records())
        assert records.keys() == {AMOUNT, EXPIRY, PATH_DATA, TOTAL} and PATH_ID in place.read(
            records[PATH_DATA]
        )
        part_msat, least_expiry, total_msat = (
            int.from_bytes(records[kind]) for kind in (AMOUNT, EXPIRY, TOTAL)
        )
        if msat < part_msat or expiry < least_expiry:
            return [_failure(arrival, Code.INVALID_ONION_BLINDING)]
        for preimage in filter(None, (issuer.preimages.get(payment_hash) for issuer in self.issuers)):
            terms = InvoiceTerms(total_msat, payment_hash, b"", 0, 0)
            self.invoices.setdefault(payment_hash, (None, terms, preimage))
        return self._arrive(None, arrival._replace(msat=part_msat), b"", expiry)

    def _obstacle(self, node, edge, msat, fee_msat, delta):
        if edge is None or edge.source != node:
            return Code.UNKNOWN_NEXT_PEER
        if fee_msat < edge.fee_msat(msat):
            return Code.FEE_INSUFFICIENT
        if delta < edge.delta:
            return Code.INCORRECT_CLTV_EXPIRY
        if msat > self.liquidity.get(edge.scid, msat):
            return Code.TEMPORARY_CHANNEL_FAILURE
        return self.broken.get(edge.scid)

    def _arrive(self, node, arrival, payment_data, expiry):
        payment_hash = arrival.add.payment_hash
        payee, terms, _ = self.invoices.get(payment_hash, (None, None, None))
        is_known = terms and payee == node and payment_data[:32] == terms.secret
        if not is_known or payment_hash in self.received or expiry < self.height + FINAL_DELTA:
            return [_failure(arrival, Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS, self.height.to_bytes(12))]
        self.held.setdefault(payment_hash, []).append(arrival)
        return [] if self.is_holding else self.release()


def _failure(arrival, code, data=b""):
    if arrival.is_hidden:
        code, data = Code.INVALID_ONION_BLINDING, bytes(32)
    reason = seal_failure(arrival.secrets[-1], code, data)
    for secret in reversed(arrival.secrets[:-1]):
        reason = masked(b"ammag", secret, reason)
    return wire.UpdateFailHtlc(arrival.add.channel_id, arrival.add.id, reason)
