"""A single-key BOLT 2 peer for one simple Taproot channel. It signs and verifies with libsecp256k1's MuSig2.

It shares no logic with the host, and asserts that every message it gets is right. Like lnd, it keeps one list of
updates for each side, repeats its verification nonce, and offers a close as soon as both sides have shut down.
"""

from hashlib import sha256
from typing import NamedTuple

from msgspec.structs import astuple, replace
from worlds.bolt_network import Network
from worlds.nested import fresh, number, scalar
from worlds.onion_relays import Relays

from curve import (
    KeyAggregate,
    MusigSession,
    Point,
    PubNonce,
    SecretNonce,
    musig_nonce_agg,
    pubkey_sort,
    schnorr_sign,
    schnorr_verify,
)
from lightning.bolt3 import closing, commitment, scripts, shachain, wire_channel_id
from lightning.bolt3.tx import Input, Output, Tx
from lightning.invoices import read_payable
from lightning.keys import revealed_point
from lightning.node_key import NodeKey
from lightning.onion.failures import open_failure
from lightning.onion.packet import wrap
from lightning.onion.payloads import final_payload
from lightning.terms import Balances, Basepoints, Htlc, Limits, Side, Terms
from lightning.wire import messages as wire
from lightning.wire.features import CHANNEL_TYPE, OUR_FEATURES, chain_hash

SCRIPT = b"\x51\x20" + b"p" * 32
LND_LIMITS = Limits(354, 990_000_000, 10_000, 1, 144, 483)
REMOVALS = wire.UpdateFulfillHtlc | wire.UpdateFailHtlc | wire.UpdateFailMalformedHtlc


class Step(NamedTuple):
    """A commitment, by its number and how many updates of each side it has."""

    number: int = 0
    sent: int = 0
    received: int = 0


class BoltPeer:
    """`outbox` holds what it wants to send, and `broadcast` its transactions. `network` takes the host's HTLCs.

    `results` has, by the id of each HTLC of its own, the preimage, or the code with which the host failed it.
    """

    def __init__(self, chain="regtest"):
        self.network = Network(NodeKey(scalar(number())), chain)
        self.relays = Relays(self.network)
        self.node_id, self.features, self.limits = self.network.first.node_id, OUR_FEATURES, LND_LIMITS
        self._secrets, self._seed = [scalar(number()) for _ in range(5)], fresh()
        self.keys = Basepoints(*(secret.point().to_bytes() for secret in self._secrets))
        self.outbox, self.heard, self.broadcast = [], [], []
        self.offers_close, self._owes_offer = True, False
        self.forget()

    def forget(self):
        """Give up the channel."""
        self.terms = self.id = self.funding_tx = self._presigned = self._their_next_point = None
        self.sent, self.received, self.closes = [], [], []
        self.local, self.remote, self.remote_next = Step(), Step(), None
        self.is_confirmed = self.is_live = self.is_shut_down = self._revoked_last = False
        self._their_secrets, self._their_script = (), None
        self.results, self._onion_secrets, self._routed, self._adds = {}, {}, 0, {}

    @property
    def is_ready(self):
        """True once both sides have sent `channel_ready`."""
        return self.is_confirmed and self._their_next_point is not None

    @property
    def is_quiet(self):
        """True if every update is in both commitments, and no HTLC is open."""
        counts = len(self.sent), len(self.received)
        is_signed = self.local[1:] == self.remote[1:] == counts and self.remote_next is None
        return is_signed and not self._balances(self.local).htlcs

    @property
    def balances(self):
        """What its own newest commitment gives to each side."""
        return self._balances(self.local)

    # What a test makes it do.

    def open(self, sats, push_msat=0, feerate=2_500, **changes):
        limits = self.limits
        head = chain_hash(self.network.chain), fresh(), sats, push_msat, *astuple(limits)[:4], feerate
        offer = wire.OpenChannel(*head, limits.delay, limits.max_htlcs, *self._points(), **self._records())
        self._offer = replace(offer, **changes)
        self.outbox.append(self._offer)

    def confirm(self):
        if self._presigned and not self.is_confirmed:
            self.is_confirmed = True
            self._ready()

    def add(self, *amounts_msat):
        for msat in amounts_msat:
            self._add(msat, fresh(), 500, b"\x00\x04" + fresh()[:2] * 682)
        self._sign()

    def pay(self, invoice, expiry, *parts_msat, total_msat=None, secret=None, metadata=None, sign=True):
        """Add HTLCs for an invoice of the host, by default one for its amount. Return their ids."""
        payable, ids = read_payable(invoice, self.network.chain), []
        for msat in parts_msat or (payable.msat,):
            data = payable.metadata if metadata is None else metadata
            payload = final_payload(msat, expiry, secret or payable.secret, total_msat or payable.msat, data)
            onion = wrap([(payable.payee, payload)], payable.payment_hash, scalar(number()))
            ids.append(self._add(msat, payable.payment_hash, expiry, onion.packet))
            self._onion_secrets[ids[-1]] = onion.secrets
        if sign:
            self._sign()
        return ids

    def release(self, *, fail=False):
        """Settle or fail the host's HTLCs that its network has held."""
        self.network.is_holding = False
        for update in self.network.release(fail=fail):
            self._update(update)
        self._sign()

    def set_fee(self, feerate):
        self._update(wire.UpdateFee(self.id, feerate))
        self._sign()

    def shut_down(self):
        self.is_shut_down, self._closee = True, self._nonce(fresh())
        self.outbox.append(wire.Shutdown(self.id, SCRIPT, self._closee.pubnonce))

    def offer_close(self, fee_sats=300, locktime=0):
        tx = self._closing(fee_sats, locktime, we_pay=True)
        if tx is not None:
            nonce = self._nonce(fresh())
            session, psig = self._partial(tx.digest(), nonce, self._their_closee_nonce)
            self._close_offer = tx, session, psig
            label = "closer_and_closee" if len(tx.outputs) == 2 else "closer_only"
            offer = self.id, SCRIPT, self._their_script, fee_sats, locktime
            self.outbox.append(wire.ClosingComplete(*offer, **{label: (psig, nonce.pubnonce)}))

    def commitment_tx(self):
        """Return its own newest commitment, signed."""
        built, (theirs, their_nonce) = self._presigned
        session, ours = self._partial(built.digest, self._verification(built.number), their_nonce)
        return built.tx.witnessed((session.aggregate([ours, theirs]),))

    def success_tx(self, preimage):
        """Return the HTLC-success transaction on that commitment, with a witness that has only the preimage right."""
        [tx] = (
            out.second
            for out in self._presigned[0].htlcs
            if out.htlc.payment_hash == sha256(preimage).digest()
        )
        return replace(tx, inputs=(replace(tx.inputs[0], witness=(bytes(64), preimage, b"script")),))

    # The connection.

    def connected(self):
        self.outbox.clear()
        if self._presigned is None:
            return self.forget()
        self.is_live, self._their_script, self._was_shut_down = False, None, self.is_shut_down
        self.is_shut_down = False
        del self.received[self.local.received :]
        count = self.remote.number
        secret = shachain.secret(self._their_secrets, count - 1) if count else bytes(32)
        numbers = self.local.number + 1, count, secret, self._point(self.local.number)
        return self.outbox.append(wire.ChannelReestablish(self.id, *numbers, self._next_nonce()))

    def receive(self, message):
        self.heard.append(message)
        if isinstance(message, wire.Error) and not self.is_confirmed:
            self.forget()
        elif isinstance(message, wire.ChannelReestablish) and message.channel_id != self.id:
            self.outbox.append(wire.Error(message.channel_id, b"unknown channel"))
        elif not isinstance(message, wire.Error | wire.Warn):
            getattr(self, "_on_" + type(message).__name__)(message)
            if self._their_script is not None and self._owes_offer and self.is_quiet:
                self._owes_offer = False
                self.offer_close()

    def _on_OnionMessage(self, message):
        self.outbox += self.relays.carry(message)

    # Opening.

    def _on_OpenChannel(self, offer):
        self.forget()
        self._offer = self._hello = offer
        limits = self.limits
        head = offer.channel_id, *astuple(limits)[:4], 3, limits.delay, limits.max_htlcs
        self.outbox.append(wire.AcceptChannel(*head, *self._points(), **self._records()))

    def _on_AcceptChannel(self, accepted):
        self._hello = accepted
        output = Output(self._offer.sats, scripts.funding_script(self.keys.funding, accepted.funding))
        self.funding_tx = Tx((Input(fresh(), 0, 0xFFFFFFFD),), (Output(50_000, SCRIPT), output))
        self._begin(self.funding_tx.txid(), 1)
        signed = self._signatures(Step(), accepted.first_point)[0]
        self.outbox.append(
            wire.FundingCreated(accepted.channel_id, self.terms.txid, 1, psig_with_nonce=signed)
        )

    def _on_FundingCreated(self, created):
        self._begin(created.txid, created.vout)
        self._verify(Step(), created.psig_with_nonce, ())
        signed = self._signatures(Step(), self._hello.first_point)[0]
        self.outbox.append(wire.FundingSigned(self.id, psig_with_nonce=signed))

    def _on_FundingSigned(self, signed):
        self._verify(Step(), signed.psig_with_nonce, ())
        self.broadcast.append(self.funding_tx)

    def _on_ChannelReady(self, ready):
        if self._their_next_point is None:
            self._their_next_point, self._their_nonce = ready.next_point, ready.nonce
            self._sign()

    def _begin(self, txid, vout):
        hello, we_fund = self._hello, self._hello is not self._offer
        theirs = Side(wire.keys_of(hello), wire.limits_of(hello))
        self.terms = Terms(txid, vout, self._offer.sats, we_fund, Side(self.keys, self.limits), theirs)
        self.id, self._their_nonce, self._their_point = (
            wire_channel_id(txid, vout),
            hello.nonce,
            hello.first_point,
        )
        self.is_live = True

    def _ready(self):
        self.outbox.append(wire.ChannelReady(self.id, self._point(1), self._verification(1).pubnonce))

    # Updates.

    def _on_UpdateFailMalformedHtlc(self, failure):
        added = self._remove(failure, failure.code)
        assert failure.onion_hash == sha256(added.onion).digest() and failure.code & 0x8000

    def _on_UpdateFailHtlc(self, failure):
        opened = open_failure(self._onion_secrets.get(failure.id, ()), failure.reason)
        self._remove(failure, opened and opened.code)

    def _on_UpdateFulfillHtlc(self, fulfil):
        assert self._remove(fulfil, fulfil.preimage).payment_hash == sha256(fulfil.preimage).digest()

    def _on_UpdateAddHtlc(self, add):
        assert add.id == sum(isinstance(update, wire.UpdateAddHtlc) for update in self.received)
        assert not self._their_script
        self.received.append(add)

    def _on_UpdateFee(self, update):
        assert not self.terms.we_fund
        self.received.append(update)

    def _remove(self, update, result):
        index, added = self._adds[update.id]
        assert index < self.local.sent
        assert not any(isinstance(u, REMOVALS) and u.id == update.id for u in self.received)
        self.received.append(update)
        self.results[update.id] = result
        return added

    def _add(self, msat, payment_hash, expiry, onion):
        add = wire.UpdateAddHtlc(self.id, len(self._adds), msat, payment_hash, expiry, onion)
        self._adds[add.id] = len(self.sent), add
        self._update(add)
        return add.id

    def _route(self):
        """Pass on the host's HTLCs that have become irrevocable."""
        news, self._routed = self.received[self._routed : self.remote.received], self.remote.received
        for add in news:
            for update in self.network.route(add) if isinstance(add, wire.UpdateAddHtlc) else ():
                self._update(update)

    def _on_CommitmentSigned(self, signed):
        step = Step(self.local.number + 1, self.remote.sent, len(self.received))
        assert step[1:] != self.local[1:]
        self._verify(step, signed.psig_with_nonce, signed.htlc_signatures)
        self.local, self._revoked_last = step, True
        self.outbox.append(self._revocation())
        self._sign()

    def _on_RevokeAndAck(self, revocation):
        assert revealed_point(revocation.secret).to_bytes() == self._their_point
        self._their_secrets = shachain.insert(self._their_secrets, self.remote.number, revocation.secret)
        self.remote, self.remote_next = self.remote_next, None
        self._their_point, self._their_next_point = self._their_next_point, revocation.next_point
        self._their_nonce = wire.nonce_for(revocation, self.terms.txid)
        self._route()
        self._sign()

    def _on_ChannelReestablish(self, message):
        newest = self.remote_next or self.remote
        lost_revocations = self.local.number - message.next_revocation
        lost_commitments = newest.number + 1 - message.next_commitment
        assert lost_revocations in (0, 1) and 0 <= lost_commitments <= (self.remote_next is not None)
        last = message.next_revocation - 1
        assert message.your_last_secret == (shachain.from_seed(self._seed, last) if last >= 0 else bytes(32))
        self._their_nonce, self.is_live = wire.nonce_for(message, self.terms.txid), True
        if self.is_confirmed and self.local.number == 0 and message.next_commitment == 1:
            self._ready()
        revocation = [self._revocation()] * lost_revocations
        signed = [*self.sent[self.remote.sent : newest.sent], self._commitment()] if lost_commitments else []
        self.outbox += signed + revocation if self._revoked_last else revocation + signed
        self.outbox += self.sent[newest.sent :]
        self._sign()
        if self._was_shut_down:
            self.shut_down()

    def _update(self, update):
        self.sent.append(update)
        if self.is_live:
            self.outbox.append(update)

    def _sign(self):
        step = Step(self.remote.number + 1, len(self.sent), self.local.received)
        if self.is_live and self._their_next_point and not self.remote_next and step[1:] != self.remote[1:]:
            self.remote_next, self._revoked_last = step, False
            self.outbox.append(self._commitment())

    def _commitment(self):
        signed, htlcs = self._signatures(self.remote_next, self._their_next_point)
        return wire.CommitmentSigned(self.id, htlc_signatures=htlcs, psig_with_nonce=signed)

    def _revocation(self):
        secret = shachain.from_seed(self._seed, self.local.number - 1)
        return wire.RevokeAndAck(self.id, secret, self._point(self.local.number + 1), self._next_nonce())

    def _balances(self, step):
        offer, htlcs = self._offer, {}
        updates = [(True, u) for u in self.sent[: step.sent]] + [
            (False, u) for u in self.received[: step.received]
        ]
        feerate = [offer, *(u for _, u in updates if isinstance(u, wire.UpdateFee))][-1].feerate
        msat = {
            self.terms.we_fund: offer.sats * 1000 - offer.push_msat,
            not self.terms.we_fund: offer.push_msat,
        }
        for ours, u in updates:
            if isinstance(u, wire.UpdateAddHtlc):
                htlcs[ours, u.id] = Htlc(ours, u.id, u.msat, u.payment_hash, u.expiry, bytes(32))
                msat[ours] -= u.msat
        for ours, u in updates:
            if isinstance(u, REMOVALS):
                msat[ours == isinstance(u, wire.UpdateFulfillHtlc)] += htlcs.pop((not ours, u.id)).msat
        assert min(msat.values()) >= 0
        return Balances(msat[True], msat[False], feerate, tuple(htlcs.values()))

    # Closing.

    def _on_Shutdown(self, shutdown):
        assert shutdown.script == self._hello.upfront_script and self._their_script is None
        self._their_script, self._their_closee_nonce = shutdown.script, shutdown.closee_nonce
        if not self.is_shut_down:
            self.shut_down()
        self._owes_offer = self.offers_close

    def _on_ClosingComplete(self, offer):
        tx = self._closing(offer.fee_sats, offer.locktime, we_pay=False)
        label = "closer_and_closee" if len(tx.outputs) == 2 else "closer_only"
        theirs, their_nonce = getattr(offer, label)
        session, ours = self._partial(tx.digest(), self._closee, their_nonce)
        self._finish(tx, session, ours, theirs, their_nonce)
        self._closee = self._nonce(fresh())
        echo = astuple(offer)[:5]
        self.outbox.append(wire.ClosingSig(*echo, next_closee_nonce=self._closee.pubnonce, **{label: ours}))

    def _on_ClosingSig(self, answer):
        theirs = answer.closer_and_closee or answer.closer_only
        self._finish(*self._close_offer, theirs, self._their_closee_nonce)
        self._their_closee_nonce = answer.next_closee_nonce

    def _closing(self, fee_sats, locktime, *, we_pay):
        balances = self._balances(self.local)
        if we_pay and balances.ours_msat // 1000 < fee_sats + 354:
            return None
        shape = {"we_pay": we_pay, "has_their_output": balances.theirs_msat >= 354_000}
        return closing.build(self.terms, balances, SCRIPT, self._their_script, fee_sats, locktime, **shape)

    def _finish(self, tx, session, ours, theirs, their_nonce):
        assert session.verify(theirs, PubNonce(their_nonce), self._their_key)
        self.closes.append(tx.witnessed((session.aggregate([ours, theirs]),)))

    # Keys and signatures.

    @property
    def _their_key(self):
        return Point.from_bytes(self.terms.theirs.keys.funding)

    def _point(self, n):
        return revealed_point(shachain.from_seed(self._seed, n)).to_bytes()

    def _points(self):
        return *astuple(self.keys), self._point(0)

    def _records(self):
        return {"channel_type": CHANNEL_TYPE, "nonce": self._verification(0).pubnonce}

    def _nonce(self, rand):
        return SecretNonce.generate(rand, self._secrets[0], self._secrets[0].point())

    def _verification(self, n):
        return self._nonce(sha256(self._seed + n.to_bytes(8)).digest())

    def _next_nonce(self):
        return ((self.terms.txid, self._verification(self.local.number + 1).pubnonce),)

    def _session(self, digest, *pubnonces):
        inner = KeyAggregate.of(pubkey_sort([self._secrets[0].point(), self._their_key]))
        aggnonce = musig_nonce_agg([PubNonce(pubnonce) for pubnonce in pubnonces])
        return MusigSession(inner.tweaked([scripts.Tree(inner.point).tweak]), aggnonce, digest)

    def _partial(self, digest, nonce, their_nonce):
        session = self._session(digest, nonce.pubnonce, their_nonce)
        return session, session.sign(nonce, self._secrets[0])

    def _signatures(self, step, point):
        built = commitment.build(self.terms, self._balances(step), step.number, point, is_ours=False)
        nonce, base = self._nonce(fresh()), self._secrets[4]
        key = base.add(scripts.factor(Point.from_bytes(point), base.point()))
        htlcs = tuple(schnorr_sign(key, output.digest, fresh()) for output in built.htlcs)
        return (self._partial(built.digest, nonce, self._their_nonce)[1], nonce.pubnonce), htlcs

    def _verify(self, step, signed, htlc_signatures):
        point = self._point(step.number)
        built = commitment.build(self.terms, self._balances(step), step.number, point, is_ours=True)
        session = self._session(built.digest, self._verification(step.number).pubnonce, signed[1])
        assert session.verify(signed[0], PubNonce(signed[1]), self._their_key)
        key = scripts.state_key(Point.from_bytes(self.terms.theirs.keys.htlc), Point.from_bytes(point))
        for output, signature in zip(built.htlcs, htlc_signatures, strict=True):
            assert schnorr_verify(key.xonly(), output.digest, signature)
        self._presigned = built, signed
