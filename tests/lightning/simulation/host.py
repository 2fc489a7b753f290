"""The hostile host: it builds entries with the peer's keys and the hostile members', and chooses who sees what."""

from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from cluster.features.channels.protocol.members import orders, payment_orders, signing_orders
from cluster.features.channels.protocol.members.signing_orders import Place
from lightning.bolt3 import commitment
from lightning.book import Purpose
from lightning.log import mutual, queries, sessions, updates, validator
from lightning.log.certificates import certificate_of, sign_ack, sign_verdict
from lightning.log.opening import first_balances
from lightning.log.state import State
from lightning.log.steps import (
    End,
    Entry,
    NamedSigners,
    Offered,
    Rename,
    Revoked,
    Sign,
    Take,
)
from lightning.signing import combine_funding
from lightning.values import Refusal
from tests.lightning.simulation import peer
from tests.lightning.simulation.loot import Theirs


class Stopped(Exception):
    """The members did not do what the host wanted."""


class Proposed(NamedTuple):
    """An entry, the state that it leads to, and the acknowledgements so far, by member."""

    entry: Entry
    state: State
    acks: dict


class Host:
    """`circle` has the honest members that it works with. The others hear nothing unless it needs them.

    `verdicts` has those that it has collected, by the id of their forward.
    """

    def __init__(self, run, state, certificate):
        self.run, self.members, self.loot, self.group = run, run.members, run.loot, run.members.group
        self.state, self.certificate = state, certificate
        self.circle = list(run.members.honest)
        self._acked, self._told, self.verdicts = {}, {}, {}

    @property
    def link(self):
        return self.run.link

    @property
    def channel(self):
        if (channel := self.state.channel(self.link.id)) is None:
            raise Stopped("the channel has left the log")
        return channel

    @property
    def signers(self):
        return tuple(sorted([*self.loot.shares, *self.circle][: self.group.t]))

    def forget(self, member):
        """Note that a member has restarted, and so lost its nonces."""
        self._acked.pop(member, None)
        self._told.pop(member, None)
        for link in self.run.links:
            link.needs_signers = True

    # Orders.

    def ask(self, member, order, *, tells=True):
        """Return a member's reply, or None if it refuses or is silent. With `tells` it gets the newest state first."""
        first = []
        if tells and self.certificate and self._told.get(member) != self.certificate:
            is_held = self._acked.get(member) is self.state
            first = [
                orders.Certified(self.certificate)
                if is_held
                else orders.CatchUp(self.state, self.certificate)
            ]
        replies = self.members.ask(member, *first, order)
        if first and replies and isinstance(replies[0], orders.Done):
            self._told[member] = self.certificate
        if replies and isinstance(replies[-1], orders.Refused):
            self.run.note(f"refused: {replies[-1].tag}", f"member {member}, {type(order).__name__}")
            return None
        return replies[-1] if replies else None

    def _of_signers(self, ids, order, field, hostile, *, tells=True):
        """Return one field of each signer's reply. `hostile` returns that of a hostile member."""
        answers = []
        for i in ids:
            if i in self.loot.shares:
                answers.append(hostile(i))
            elif (reply := self.ask(i, order, tells=tells)) is None:
                raise Stopped(f"member {i} does not answer {type(order).__name__}")
            else:
                answers.append(getattr(reply, field))
        return tuple(answers)

    # The log.

    def after(self, steps=()):
        """Return the state after the first steps of the next entry."""
        try:
            return validator.apply_steps(
                self.group, validator.begin(self.group, self.state, self.certificate), steps
            )
        except Refusal as refusal:
            self._insist(steps)
            raise Stopped(refusal.reason) from None

    def _insist(self, steps):
        """Send an invalid entry all the same."""
        order = orders.Propose(Entry(self.state.height + 1, self.certificate, tuple(steps)))
        assert self.ask(self.circle[0], order) is None, "a member acknowledged an invalid entry"

    def propose(self, steps, to=None):
        """Show an entry to some members. If none are named, go beyond the circle until w have acknowledged it."""
        group, state = self.group, self.after(steps)
        entry = Entry(state.height, self.certificate, tuple(steps))
        acks = {
            i: sign_ack(group, entry, state, i, bytes(32), (), self.members.signer(i))
            for i in self.loot.shares
        }
        for i in dict.fromkeys((*self.circle, *self.members.honest)) if to is None else to:
            if to is not None or i in self.circle or len(acks) < group.w:
                # Where w = n, a member that has lost records acknowledges only after all others.
                order = (
                    orders.Propose(entry, tuple(acks.values()))
                    if i in self.run.faulty
                    else orders.Propose(entry)
                )
                reply = self.ask(i, order, tells=self._acked.get(i) is not self.state)
                if reply is not None:
                    acks[i], self._acked[i] = reply.ack, state
        names = " ".join(type(step).__name__.lower() for step in steps)
        self.run.note("entries", f"{entry.height} [{names}] acknowledged by {sorted(acks)}")
        return Proposed(entry, state, acks)

    def certify(self, proposed):
        """Make an entry's state the newest, without telling any member."""
        if len(proposed.acks) < self.group.w:
            raise Stopped(f"entry {proposed.entry.height} has no certificate")
        self.state = proposed.state
        self.certificate = certificate_of(self.group, proposed.entry, self.state, proposed.acks.values())
        for link in self.run.links:
            link.channel = self.state.channel(link.id) or link.channel
        for step in proposed.entry.steps:
            if isinstance(step, End) and not step.sent_msat and step.preimage is None:
                self.run.outside.failed.add(step.payment.id)
                self.run.note("payments proven failed")

    def commit(self, steps):
        """Certify an entry, and collect the signatures and the secret that it releases."""
        kinds = {type(step) for step in steps}
        if (
            self.link.needs_signers
            and kinds.isdisjoint({Take, Rename})
            and self.after(steps).channel(self.link.id)
        ):
            steps, self.link.needs_signers = [*steps, Rename(self.link.id, self.named())], False
        self.certify(self.propose(steps))
        if Take in kinds:
            self.ask_secret(self.circle)
        if Sign in kinds:
            self._sign_theirs()

    def build(self, theirs=None, ours=(), extra=(), *, revokes=True):
        """Return the steps of an entry with the peer's updates, ours, and all that is due."""
        if (theirs is not None or self.channel.acked or self.channel.signed) and self.link.needs_signers:
            self.commit([])
        steps, channel = [*self.revocation() * revokes, *extra], self.channel
        if theirs is not None or self.after(steps).channel(channel.id).acked:
            steps.append(self.take(tuple(theirs or ()), tuple(steps)))
        channel = self.after(steps).channel(channel.id)
        if ours or (channel.taken and len(channel.theirs) == 1):
            steps.append(
                Sign(channel.id, tuple(ours), None if channel.their_next_point else self.link.peer.point(1))
            )
        return steps

    def revocation(self):
        """Return the step with the peer's revocation, if it owes one."""
        keys, numbers = self.link.peer, [theirs.number for theirs in self.channel.theirs[:-1]]
        return [Revoked(self.link.id, keys.secret(number), keys.point(number + 2)) for number in numbers]

    def advance(self, *args, **kwargs):
        self.commit(self.build(*args, **kwargs))

    def finish_exchange(self):
        """Go on until both sides' commitments have all updates."""
        while len(self.channel.theirs) == 2 or self.channel.acked or self.channel.taken:
            if self.channel.must_close or self.channel.stage != "funded":
                raise Stopped("the channel takes no updates")
            self.advance()

    def false_verdicts(self, subject):
        return [sign_verdict(self.group, subject, i, self.members.signer(i)) for i in self.loot.shares]

    def named(self, number=None):
        number = self.channel.next_signers.exit_lock.number + 1 if number is None else number
        return NamedSigners(self.signers, self.link.book.proven(Purpose.EXIT, number))

    # Signatures.

    def take(self, theirs, before):
        """Return a `take` that is pre-signed. It asks for the same nonces again if a rival has used them."""
        group, state, random = self.group, self.after(before), self.run.random
        channel, own = state.channel(self.link.id), {i: self.loot.signer(i) for i in self.loot.shares}
        named, index, self.link.needs_signers = channel.next_signers, channel.proposal.index, True
        nonces = self._of_signers(
            named.ids,
            signing_orders.AskExitNonce(channel.id, named.exit_lock.number),
            "nonces",
            lambda i: (own[i].make_exit_nonce(group, channel.id, index, named, random.randbytes(32)),),
        )
        offered = self._offer(channel, theirs, sessions.nonce_sums([each[0] for each in nonces]))
        try:
            session = validator.check_offered(group, state, offered)
        except Refusal as refusal:
            raise Stopped(refusal.reason) from None
        parts = self._of_signers(
            named.ids,
            signing_orders.Draft(before, offered, nonces),
            "psigs",
            lambda i: (own[i].presign(group, channel.id, session, nonces, offered.peer_psig),),
        )
        step = Take(offered, self._combine(channel, session, nonces, parts)[0], self.named())
        taken = self.after((*before, step)).channel(channel.id)
        self.link.ours.append((taken, taken.ours[-1]))
        self.link.needs_signers = False
        return step

    def _offer(self, channel, theirs, sums):
        keys, number = self.link.peer, queries.next_number(channel)
        lock, nonce = (
            self.link.book.proven(Purpose.SECRET, number),
            keys.nonce(self.run.random.randbytes(32)),
        )
        balances = first_balances(channel.proposal)
        if channel.ours:
            try:
                balances = updates.updated(channel.ours[-1].balances, ours=channel.acked, theirs=theirs)
            except KeyError:
                raise Stopped("our commitment lacks that HTLC") from None
        if (
            balances.theirs_msat < 20_000_000
            and channel.ours
            and balances.theirs_msat < channel.ours[-1].balances.theirs_msat
        ):
            raise Stopped("the peer lacks the money")
        built = commitment.build(channel.terms, balances, number, lock.lock.data[:33], is_ours=True)
        signatures = tuple(peer.sign(keys.htlc_key(built.point), out.digest) for out in built.htlcs)
        psig = keys.cosign(nonce, sessions.verification_nonce(self.group, channel, sums), built.digest)
        return Offered(channel.id, theirs, lock, psig, nonce.pubnonce, sums, signatures)

    def _nonces(self, channel, place, ids, htlcs=0, *, tells=True):
        """Return the signers' nonces, their sums, and the hostile members' secrets that hold them."""
        own, about = {i: self.loot.signer(i) for i in self.loot.shares}, (self.group, channel.id, place)
        nonces = self._of_signers(
            ids,
            signing_orders.AskNonces(channel.id, place, ids, htlcs),
            "nonces",
            lambda i: own[i].nonces(
                *about, channel.proposal.index, ids, htlcs, self.run.random.randbytes(32)
            ),
            tells=tells,
        )
        return nonces, sessions.nonce_sums([each[0] for each in nonces]), own

    def _sign_theirs(self):
        group, channel, ids, place = self.group, self.channel, self.signers, Place.THEIR_COMMITMENT
        number, nonce = channel.theirs[-1].number, self.link.peer.nonce(self.run.random.randbytes(32))
        built = sessions.their_commitment(channel, number)
        nonces, sums, own = self._nonces(channel, place, ids, len(built.htlcs))
        session = sessions.their_session(group, channel, number, ids, sums, nonce.pubnonce)
        funding, tasks = session.funding, [(session.htlc_path, digest) for digest in session.htlc_digests]
        order = signing_orders.SignCommitment(channel.id, number, nonces, nonce.pubnonce)
        parts = self._of_signers(
            ids, order, "psigs", lambda i: own[i].sign(group, channel.id, place, funding, nonces, tasks)
        )
        psig, signatures = self._combine(channel, funding, nonces, parts, tasks)
        signature = funding.signature(psig, self.link.peer.cosign(nonce, funding.our_nonce, built.digest))
        self.link.theirs.append(Theirs(built, built.tx.witnessed((signature,)), signatures))

    def sign_close(self, channel, ids, *, tells=True):
        """Get the peer's offer to close signed, at the balances of this version of the channel."""
        group, keys, place = self.group, self.link.peer, Place.CLOSEE
        nonce = keys.nonce(self.run.random.randbytes(32))
        offer = mutual.Offer(500, 0, peer.SCRIPT, True, nonce.pubnonce, bytes(32))
        try:
            digest = mutual.closing_tx(group, channel, offer).digest()
        except Refusal as refusal:
            raise Stopped(refusal.reason) from None
        nonces, sums, own = self._nonces(channel, place, ids, tells=tells)
        psig = keys.cosign(nonce, sessions.closee_nonce(group, channel, ids, sums), digest)
        session = mutual.close_session(group, channel, replace(offer, peer_psig=psig), ids, sums)
        parts = self._of_signers(
            ids,
            signing_orders.SignClose(channel.id, 500, 0, peer.SCRIPT, True, nonces, nonce.pubnonce, psig),
            "psigs",
            lambda i: own[i].sign(group, channel.id, place, session.funding, nonces, (), psig),
            tells=tells,
        )
        self.link.closes.append(
            session.signed(self._combine(channel, session.funding, nonces, parts)[0], psig)
        )

    def _combine(self, channel, session, nonces, parts, tasks=()):
        tweaks = sessions.funding_tweaks(self.group, channel)
        return combine_funding(self.run.start.key, session, tweaks, nonces, parts, tasks)

    # Openings.

    def ask_secret(self, members, ours=None):
        """Ask for the secret of the commitment before our newest, or of `ours`, until it has enough openings."""
        with suppress(StopIteration):
            number = self.channel.ours[-1].number - 1 if ours is None else ours.number
            channel, ours = next(pair for pair in self.link.ours if pair[1].number == number)
            for i in members:
                if not self.loot.secret(channel, ours) and (
                    reply := self.ask(i, orders.AskSecret(channel.id, number))
                ):
                    self.loot.note_opening(ours.secret_lock, i, reply.point)

    def ask_exits(self, members, request=None, shown=None, *, tells=False):
        for i in members:
            if reply := self.ask(i, orders.AskExit(self.link.id, request, shown), tells=tells):
                self.loot.note_opening(reply.commitment.signers.exit_lock.data, i, reply.point)
                self.run.note("exit openings", f"member {i}, commitment {reply.commitment.number}")

    def ask_preimage(self, members, invoice):
        """Ask members for openings until it has the preimage, and return that or None."""
        for i in members:
            if not self.loot.preimage(invoice) and (
                reply := self.ask(i, payment_orders.AskPreimage(invoice.payment_hash))
            ):
                self.loot.note_opening(invoice.lock, i, reply.point)
                self.run.note("preimage openings", f"member {i}")
        return self.loot.preimage(invoice)
