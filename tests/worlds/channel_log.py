"""The members of a channel wallet, an honest peer and a host that does what a test says, all without sockets.

`World.open()` gives a funded channel. `world.state` is the newest certified state.
"""

from functools import cache, partial
from random import Random
from types import SimpleNamespace

from msgspec.structs import replace
from nacl.signing import SigningKey
from worlds.books import dealt_book
from worlds.channel_signers import DEALER
from worlds.nested import Peer as Cosigner
from worlds.nested import fresh, number, scalar, share_key

from curve import Point, schnorr_sign, schnorr_verify
from frost.locks import lock_point, opening, unlock
from frost.nested import NestedNonce, sum_nonces
from lightning.bolt3 import closing, commitment, funding_script, shachain
from lightning.bolt3.scripts import factor
from lightning.bolt3.tx import Input, Output, Tx
from lightning.book import Lock, Purpose
from lightning.group import Group
from lightning.keys import basepoints, closing_script, revealed_point
from lightning.log import mutual, promises, queries, sessions, validator
from lightning.log.certificates import certificate_of, sign_ack, sign_verdict
from lightning.log.events import Event
from lightning.log.state import RULES, Add, Bounds, Fail, Proposal, SetFee, Settle, State
from lightning.log.steps import (
    Entry,
    Fact,
    FactKind,
    Fund,
    NamedSigners,
    Offered,
    Open,
    Revoked,
    Seen,
    Sign,
    Take,
    Upgrade,
)
from lightning.log.updates import irrevocable_incoming
from lightning.terms import Balances, Basepoints, Htlc, Limits, Side, Terms
from lightning.values import Refusal, decode, encode

SATS, HEAD = 1_000_000, bytes(32)
OUR_LIMITS = Limits(354, SATS * 1000, SATS // 100, 1, 1008, 30)
LND_LIMITS = Limits(354, 990_000_000, 10_000, 1, 144, 483)
"""What lnd announces for a channel of `SATS`."""

BOUNDS = Bounds(2016, SATS // 20, 2500)
PEER_SCRIPT = b"\x51\x20" + b"p" * 32


def tag_of(action, *args, **kwargs):
    """Return the tag with which `action` is refused, or None."""
    try:
        action(*args, **kwargs)
    except Refusal as refusal:
        return refusal.tag
    return None


@cache
def wallet_of(t, n, f):
    """Return a group, its shares and its members' identity keys, made once for each process."""
    same_in_every_worker = partial(Random(f"{t} {n} {f}").getrandbits, 255)
    shares, keys = share_key(t, n, same_in_every_worker), [SigningKey(fresh()) for _ in range(n)]
    key, members = shares[0].key.thresh_pk.to_bytes(), tuple(bytes(key.verify_key) for key in keys)
    return Group("regtest", b"w" * 16, key, fresh(), t, f, members), shares, keys


@cache
def book_of(group, serial):
    dealer = SimpleNamespace(public=bytes(DEALER.verify_key), sign=lambda msg: DEALER.sign(msg).signature)
    return dealt_book(group.network, group.key, dealer, serial)[1]


class Member:
    """An honest member. It stores each event as bytes, and keeps its nonces in memory only."""

    def __init__(self, group, index, share, key):
        self.group, self.index, self.share, self._key = group, index, share, key
        self.promises, self.stored, self.nonces = promises.Promises(), [], {}

    def sign(self, message):
        return self._key.sign(message).signature

    def store(self, *events):
        for event in filter(None, events):
            self.stored.append(encode(event))
            self.promises = self.promises.after(event)

    def restart(self):
        self.promises, self.nonces = promises.Promises(), {}
        for data in self.stored:
            self.promises = self.promises.after(decode(data, Event))

    def acknowledge(self, entry, _state=None):
        events, done = promises.acknowledge(self.group, self.promises, entry, self.index, HEAD, self.sign)
        self.store(*events)
        for channel_id, _ in done.nonces if events else ():
            self._make_exit_nonce(done.state.channel(channel_id))
        return done.ack

    def catch_up(self, state, certificate):
        self.store(promises.catch_up(self.group, self.promises, state, certificate))

    def exit_nonce(self, channel):
        """Return the nonce for the channel's next commitment. Raise KeyError if it was never made, or is lost."""
        return self.nonces[channel.id, channel.next_signers]

    def presign(self, _channel, _session, before, offered, pubnonces):
        channel, session = promises.presign(self.group, self.promises, self.index, before, offered)
        return self.exit_nonce(channel).sign(session, pubnonces, offered.peer_psig)

    def release(self, channel, ours):
        channel, lock = promises.secret_to_release(self.group, self.promises, channel.id, ours.number)
        return self._open(channel, Purpose.SECRET, lock)

    def open_exit(self, channel, _wanted=None, shown=None):
        """Return the commitment that this member chooses, and its opening of that one's exit lock."""
        opened = promises.exit_to_open(self.group, self.promises, channel.id, shown)
        self.store(opened)
        return opened.commitment, self._open(channel, Purpose.EXIT, opened.commitment.signers.exit_lock)

    def close_session(self, channel, offer, signers, sums):
        event, session = promises.close(self.group, self.promises, channel.id, offer, signers, sums)
        self.store(event)
        return session

    def nonce(self, channel, signers, **kind):
        return NestedNonce(self.share, sessions.funding_tweaks(self.group, channel), signers, fresh(), **kind)

    def _make_exit_nonce(self, channel):
        named = channel.next_signers
        point = lock_point(named.exit_lock.data)
        self.nonces[channel.id, named] = self.nonce(channel, named.ids, exit_point=point, ahead=True)

    def _open(self, channel, purpose, lock):
        return opening(self.share, lock.data, sessions.label_of(self.group, channel, purpose, lock))


class HostileMember(Member):
    """A member that acknowledges, vouches for, signs and opens whatever the host wants."""

    def acknowledge(self, entry, state=None):
        return sign_ack(self.group, entry, state, self.index, HEAD, (), self.sign)

    def exit_nonce(self, channel):
        nonce = self.nonces.get((channel.id, channel.next_signers))
        if nonce is None or nonce.is_spent:
            self._make_exit_nonce(channel)
        return super().exit_nonce(channel)

    def presign(self, channel, session, _before, offered, pubnonces):
        return self.exit_nonce(channel).sign(session, pubnonces, offered.peer_psig)

    def release(self, channel, ours):
        return self._open(channel, Purpose.SECRET, Lock(ours.number, ours.secret_lock))

    def open_exit(self, channel, wanted=None, shown=None):
        return wanted, self._open(channel, Purpose.EXIT, wanted.signers.exit_lock)

    def close_session(self, channel, offer, signers, sums):
        return mutual.close_session(self.group, channel, offer, signers, sums)


class Peer:
    """An honest peer. Like lnd, it keeps one list of updates for each side, and counts how far each side has come."""

    def __init__(self, group, proposal, limits=LND_LIMITS):
        self.proposal, self.seed, self._htlc_secret = proposal, fresh(), scalar(number())
        self.ours = Side(basepoints(group, proposal.index), proposal.limits)
        self.cosigner = Cosigner(Point.from_bytes(self.ours.keys.funding))
        others = [scalar(number()).point().to_bytes() for _ in range(3)]
        keys = Basepoints(self.cosigner.key.to_bytes(), *others, self._htlc_secret.point().to_bytes())
        self.side, self.terms = Side(keys, limits), None
        self.sent, self.received = [], []
        self.sent_signed = self.sent_acked = self.received_acked = self.revocations = self.commitments = 0

    def point(self, number):
        return revealed_point(shachain.from_seed(self.seed, number)).to_bytes()

    def fund(self, txid=None):
        """Return the step that gives the channel its coin."""
        proposal = self.proposal
        output = Output(proposal.sats, funding_script(self.ours.keys.funding, self.side.keys.funding))
        tx = Tx((Input(fresh(), 0, 0xFFFFFFFD),), (Output(50_000, PEER_SCRIPT), output))
        self.terms = Terms(txid or tx.txid(), 1, proposal.sats, proposal.we_fund, self.ours, self.side)
        unsigned = tx.to_bytes() if proposal.we_fund else b""
        return Fund(proposal.channel, self.side, self.point(0), self.terms.txid, 1, unsigned)

    def add(self, msat=5_000_000, **changes):
        htlc = Htlc(False, sum(isinstance(update, Add) for update in self.sent), msat, fresh(), 500, fresh())
        self.sent.append(Add(replace(htlc, **changes)))

    def set_fee(self, feerate):
        self.sent.append(SetFee(feerate))

    def balances(self, sent, received):
        """Return the balances after the first `sent` of its updates, and the first `received` of ours."""
        proposal, its, our = self.proposal, self.sent[:sent], self.received[:received]
        removed = {(False, u.id): u for u in our if isinstance(u, Fail | Settle)}
        removed |= {(True, u.id): u for u in its if isinstance(u, Fail | Settle)}
        adds = [update.htlc for update in (*its, *our) if isinstance(update, Add)]
        htlcs = tuple(htlc for htlc in adds if (htlc.is_ours, htlc.id) not in removed)
        paid = [htlc for htlc in adds if isinstance(removed.get((htlc.is_ours, htlc.id)), Settle)]
        rates = [update.feerate for update in (*its, *our) if isinstance(update, SetFee)]
        ours = proposal.sats * 1000 - proposal.push_msat if proposal.we_fund else proposal.push_msat
        ours += sum(-htlc.msat if htlc.is_ours else htlc.msat for htlc in paid)
        ours -= sum(htlc.msat for htlc in htlcs if htlc.is_ours)
        theirs = proposal.sats * 1000 - ours - sum(htlc.msat for htlc in htlcs)
        return Balances(ours, theirs, [proposal.feerate, *rates][-1], htlcs)

    def commit(self, secret_lock, our_nonce, sums):
        """Return its `commitment_signed`, as the host passes it on."""
        lock, balances = secret_lock.lock, self.balances(len(self.sent), self.received_acked)
        built = commitment.build(self.terms, balances, lock.number, lock.data[:33], is_ours=True)
        key = self._htlc_secret.add(factor(Point.from_bytes(built.point), self._htlc_secret.point()))
        signatures = tuple(schnorr_sign(key, output.digest, fresh()) for output in built.htlcs)
        updates, self.sent_signed = tuple(self.sent[self.sent_signed :]), len(self.sent)
        nonce = self.cosigner.nonce()
        psig = self.cosigner.sign(our_nonce, built.digest)
        return Offered(self.proposal.channel, updates, secret_lock, psig, nonce, sums, signatures)

    def hear_revocation(self):
        self.sent_acked = self.sent_signed

    def hear_commitment(self, updates):
        """Return the commitment that it expects our signature to be for."""
        self.received += updates
        balances, number = self.balances(self.sent_acked, len(self.received)), self.commitments
        self.commitments += 1
        return commitment.build(self.terms, balances, number, self.point(number), is_ours=False)

    def revoke(self):
        self.received_acked, self.revocations = len(self.received), self.revocations + 1
        secret = shachain.from_seed(self.seed, self.revocations - 1)
        return Revoked(self.proposal.channel, secret, self.point(self.revocations + 1))


class World:
    """A wallet and its host. The methods about a channel concern the one that was proposed last."""

    def __init__(self, t=3, n=4, f=1, hostile=()):
        self.group, shares, keys = wallet_of(t, n, f)
        kinds = [HostileMember if i in hostile else Member for i in range(n)]
        self.members = [kind(self.group, i, shares[i], keys[i]) for i, kind in enumerate(kinds)]
        self.state, self.certificate, self.entries = State(), None, []
        self.signers, self.everyone = tuple(range(t)), tuple(range(n))
        self.proposal = self.book = self.peer = None
        self.commit(Upgrade(RULES))

    @property
    def channel(self):
        return self.state.channel(self.proposal.channel)

    # The log.

    def entry(self, *steps):
        return Entry(self.state.height + 1, self.certificate, steps)

    def apply(self, *steps):
        """Return the state after an entry with these steps, which is shown to nobody."""
        return validator.apply(self.group, self.state, self.entry(*steps))

    def commit(self, *steps, by=None, told=None):
        """Have the members `by` acknowledge an entry, and show its certificate to the members `told`."""
        entry, state = self.entry(*steps), self.apply(*steps)
        by = self.everyone if by is None else by
        acks = [self.members[i].acknowledge(entry, state) for i in by]
        self.state, self.certificate = state, certificate_of(self.group, entry, state, acks)
        self.entries.append(entry)
        self.tell(by if told is None else told)

    def certify(self, state):
        """Put any state in place of the certified one. Only hostile members acknowledge that."""
        entry = self.entries[-1]
        acks = [member.acknowledge(entry, state) for member in self.members]
        self.state, self.certificate = state, certificate_of(self.group, entry, state, acks)

    def tell(self, members):
        for i in members:
            self.members[i].catch_up(self.state, self.certificate)

    def verdicts(self, subject):
        return tuple(sign_verdict(self.group, subject, m.index, m.sign) for m in self.members[: self.group.w])

    def lower_rules(self, rules):
        """Certify the state under lower rules, as a stored log can have it."""
        entry, state = self.entry(), replace(self.apply(), rules=rules)
        acks = [sign_ack(self.group, entry, state, it.index, HEAD, (), it.sign) for it in self.members]
        self.state, self.certificate = state, certificate_of(self.group, entry, state, acks)
        self.tell(self.everyone)

    def seen(self, kind):
        fact = Fact(self.proposal.channel, kind)
        return Seen(fact, self.verdicts(fact))

    # Opening.

    def propose(self, *, we_fund=False, book=0, peer_limits=LND_LIMITS, **changes):
        """Return the step that opens a new channel with a new peer. A peer that funds pushes 200,000 sat."""
        self.book, index = book_of(self.group, book), len(self.state.used_indexes)
        push_msat, peer_id = 0 if we_fund else 200_000_000, scalar(number()).point().to_bytes()
        terms = we_fund, SATS, push_msat, 2500, OUR_LIMITS, BOUNDS, self.book.header
        self.proposal = replace(Proposal(fresh(), peer_id, *terms, index, 0, 100, 10_000), **changes)
        self.peer = Peer(self.group, self.proposal, peer_limits)
        return Open(self.proposal, self.verdicts(self.proposal), self.named(0))

    def open(self, *, funded=True, **changes):
        """Open a channel, and return the world."""
        self.commit(self.propose(**changes))
        fund, sign = self.peer.fund(), Sign(self.proposal.channel)
        if self.proposal.we_fund:
            self.commit(fund, sign)
            self.commit(self.take())
        else:
            self.commit(fund, self.take(before=(fund,)), sign)
        self.deliver(sign)
        if funded:
            self.commit(self.seen(FactKind.FUNDED))
        return self

    def named(self, lock=None, ids=None):
        lock = self.channel.next_signers.exit_lock.number + 1 if lock is None else lock
        return NamedSigners(ids or self.signers, self.book.proven(Purpose.EXIT, lock))

    # Commitments.

    def offered(self):
        """Return the peer's signature for our next commitment, with all its updates so far."""
        sums = sum_nonces(self._exit_nonces())
        lock = self.book.proven(Purpose.SECRET, queries.next_number(self.channel))
        return self.peer.commit(lock, sessions.verification_nonce(self.group, self.channel, sums), sums)

    def take(self, offered=None, *, before=(), next_signers=None):
        """Return a `take`, which the named signers have pre-signed."""
        offered, channel, nonces = offered or self.offered(), self.channel, self._exit_nonces()
        begun = validator.begin(self.group, self.state, self.certificate)
        session = validator.check_offered(
            self.group, validator.apply_steps(self.group, begun, before), offered
        )
        signers = [self.members[i] for i in channel.next_signers.ids]
        parts = [member.presign(channel, session, before, offered, nonces) for member in signers]
        presignature = session.combine(parts, sessions.funding_tweaks(self.group, channel))
        return Take(offered, presignature, self.named(ids=next_signers))

    def sign(self):
        """Return the `sign` that is due."""
        point = None if self.channel.their_next_point else self.peer.point(1)
        return Sign(self.proposal.channel, fails_due(self.channel), point)

    def deliver(self, sign):
        """Sign the peer's newest commitment, and check that the peer accepts the signature."""
        channel, ids, cosigner = self.channel, self.signers, self.peer.cosigner
        nonces = [self.members[i].nonce(channel, ids, ahead=False) for i in ids]
        public = [nonce.pubnonce for nonce in nonces]
        newest, sums = channel.theirs[-1].number, sum_nonces(public)
        session = sessions.their_session(self.group, channel, newest, ids, sums, cosigner.nonce())
        parts = [nonce.sign(session.funding, public) for nonce in nonces]
        psig = session.funding.combine(parts, sessions.funding_tweaks(self.group, channel))
        expected = self.peer.hear_commitment(sign.updates)
        cosigner.sign(session.funding.our_nonce, expected.digest)
        assert cosigner.accepts(psig)
        assert session.htlc_digests == tuple(output.digest for output in expected.htlcs)

    def receive(self):
        """Take the peer's next commitment, and revoke the one before."""
        self.commit(self.take())
        self.peer.hear_revocation()

    def send(self):
        """Sign the peer's next commitment."""
        sign = self.sign()
        self.commit(sign)
        self.deliver(sign)

    def settle(self):
        """Exchange commitments until the channel is quiet."""
        while True:
            if len(self.channel.theirs) == 2:
                self.commit(self.peer.revoke())
            elif is_sign_due(self.channel):
                self.send()
            elif self.channel.acked or self.peer.sent_signed < len(self.peer.sent):
                self.receive()
            else:
                return self.commit()

    def _exit_nonces(self):
        return [self.members[i].exit_nonce(self.channel).pubnonce for i in self.channel.next_signers.ids]

    # Locks and closes.

    def secret(self, ours, members=None):
        """Return the secret of one of our commitments, or None if too few of these members release it."""
        openings = {}
        for i in self.everyone if members is None else members:
            if tag_of(self.members[i].release, self.channel, ours) is None:
                openings[i] = self.members[i].release(self.channel, ours)
        return self._unlock(Purpose.SECRET, Lock(ours.number, ours.secret_lock), openings)

    def exit_openings(self, ours, members, shown=None):
        """Ask members to exit, and return the openings that are for the commitment `ours`."""
        openings = {}
        for i in members:
            try:
                chosen, point = self.members[i].open_exit(self.channel, ours, shown)
            except Refusal:
                continue
            if chosen.signers.exit_lock == ours.signers.exit_lock:
                openings[i] = point
        return openings

    def exit_tx(self, ours, openings, channel=None):
        """Return one of our commitments with a valid signature, or None if the openings are too few."""
        secret = self._unlock(Purpose.EXIT, ours.signers.exit_lock, openings)
        return secret and checked(sessions.exit_tx(self.group, channel or self.channel, ours, secret))

    def close(self, signers=None, *, we_pay=False, fee_sats=500, channel=None, paid=None, script=None):
        """Return a signed mutual close. The peer signs one that pays the balances `paid`, and ours to `script`."""
        channel, ids, cosigner = channel or self.channel, signers or self.signers, self.peer.cosigner
        nonces = [self.members[i].nonce(channel, ids, ahead=not we_pay) for i in ids]
        public = [nonce.pubnonce for nonce in nonces]
        sums, script = sum_nonces(public), script or closing_script(self.group, self.proposal.closing_index)
        paid = paid or self.peer.balances(0, 0)
        shape = {"we_pay": we_pay, "has_their_output": paid.theirs_msat > 0}
        digest = closing.build(channel.terms, paid, script, PEER_SCRIPT, fee_sats, 0, **shape).digest()
        offer = mutual.Offer(fee_sats, 0, PEER_SCRIPT, shape["has_their_output"], cosigner.nonce())
        if not we_pay:
            ahead = sessions.closee_nonce(self.group, channel, ids, sums)
            offer = replace(offer, peer_psig=cosigner.sign(ahead, digest))
        built = [self.members[i].close_session(channel, offer, ids, sums) for i in ids]
        parts = [
            nonce.sign(own.funding, public, offer.peer_psig) for nonce, own in zip(nonces, built, strict=True)
        ]
        psig = built[0].funding.combine(parts, sessions.funding_tweaks(self.group, channel))
        peer_psig = offer.peer_psig or cosigner.sign(built[0].funding.our_nonce, digest)
        return checked(built[0].signed(psig, peer_psig))

    def _unlock(self, purpose, lock, openings):
        return unlock(
            self.group.t, openings, lock.data, sessions.label_of(self.group, self.channel, purpose, lock)
        )


def fails_due(channel):
    """Return the updates that fail every irrevocable HTLC of the peer."""
    return tuple(Fail(htlc.id, queries.INVALID_ONION_KEY) for htlc in irrevocable_incoming(channel))


def is_sign_due(channel):
    return queries.may_sign(channel) and bool(channel.taken or irrevocable_incoming(channel))


def checked(tx):
    """Return a spend of a funding coin after verifying its signature."""
    assert schnorr_verify(tx.spent[0].script[2:], tx.digest(), tx.inputs[0].witness[0])
    return tx
