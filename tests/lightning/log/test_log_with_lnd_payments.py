# tier: ci
"""The validator accepts the payments that a stock lnd made and took, and builds the commitments that both signed.

As in `test_log_with_lnd_transcript`, the peer's partial signature is verified against our recorded nonce.
"""

import json
from itertools import takewhile
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.nested import fresh
from worlds.paying_log import World

from curve import (
    KeyAggregate,
    MusigSession,
    Point,
    PubNonce,
    SecretScalar,
    Tweak,
    musig_nonce_agg,
    pubkey_sort,
    tagged_hash,
)
from frost.locks import make_lock
from lightning.book import Lock, ProvenLock
from lightning.log import commitments, queries, sessions
from lightning.log.failing import failed_parts
from lightning.log.state import Add, Fail, InvoiceLock, Settle, TheirCommitment
from lightning.log.steps import Offered, Revoked, Sign, Take
from lightning.preimages import hash_of, invoice_label
from lightning.terms import Balances, Htlc, Side, Terms
from lightning.wire import messages as wire

TRANSCRIPTS = Path(__file__).parents[1] / "transcripts"


class Replay:
    """Enters a recorded conversation into a wallet's log, up to our first `update_fee`, which we never send now."""

    def __init__(self, path, monkeypatch):
        _, *lines = map(json.loads, path.read_text().splitlines())
        said = ((line["from"] == "us", wire.decode_message(bytes.fromhex(line["hex"]))) for line in lines)
        self.said = list(takewhile(lambda one: not isinstance(one[1], wire.UpdateFee), said))
        self.updates, self.nonces, self.steps, self.points = {True: [], False: []}, {}, [], {}
        self.world = World(2, 3, hostile={0, 1, 2}).open(we_fund=True)
        self._adopt_channel()
        monkeypatch.setattr(commitments, "our_session", self._recorded_session)
        monkeypatch.setattr(commitments, "check_proven", lambda *_: None)
        for by_us, message in self.said:
            self._hear(by_us, message)
        self.world.commit()

    def first(self, by_us, kind):
        return next(message for sender, message in self.said if sender == by_us and isinstance(message, kind))

    def _adopt_channel(self):
        world, coin = self.world, self.first(True, wire.FundingCreated)
        ours, theirs = self.first(True, wire.OpenChannel), self.first(False, wire.AcceptChannel)
        sides = [Side(wire.keys_of(message), wire.limits_of(message)) for message in (ours, theirs)]
        self.terms = Terms(coin.txid, coin.vout, ours.sats, True, *sides)
        balances = Balances(ours.sats * 1000 - ours.push_msat, ours.push_msat, ours.feerate)
        channel = replace(
            world.channel,
            terms=self.terms,
            ours=(replace(world.channel.ours[0], balances=balances),),
            theirs=(TheirCommitment(0, theirs.first_point, balances),),
            their_next_point=self.first(False, wire.ChannelReady).next_point,
        )
        world.certify(world.state.with_channel(channel))

    def _hear(self, by_us, message):
        match message:
            case wire.ChannelReady():
                self.nonces[by_us], self.points[by_us] = message.nonce, message.next_point
            case wire.ChannelReestablish():
                self.nonces[by_us], self.updates[by_us] = wire.nonce_for(message, self.terms.txid), []
            case wire.RevokeAndAck():
                self.nonces[by_us], self.points[by_us] = (
                    wire.nonce_for(message, self.terms.txid),
                    message.next_point,
                )
                if not by_us:
                    self.world.commit(Revoked(self.world.channel.id, message.secret, message.next_point))
            case wire.CommitmentSigned():
                (self._sign if by_us else self._take)(message)
                self.updates[by_us] = []
            case wire.UpdateAddHtlc() | wire.UpdateFulfillHtlc() | wire.UpdateFailHtlc():
                self.updates[by_us].append(message)

    def _sign(self, message):
        world = self.world
        if len(world.channel.theirs) == 1:  # otherwise it is sent again
            steps = []
            updates = tuple(self._our_update(update, steps) for update in self.updates[True])
            world.commit(*steps, Sign(world.channel.id, updates))
        built = sessions.their_commitment(world.channel, world.channel.theirs[-1].number)
        assert self._is_signed(built.digest, *message.psig_with_nonce, by_us=True)

    def _our_update(self, message, steps):
        world = self.world
        if isinstance(message, wire.UpdateAddHtlc):
            payment = world.payment(
                message.msat, payment_hash=message.payment_hash, last_block=message.expiry
            )
            steps.append(world.approval(payment))
            return Add(htlc_of(message, is_ours=True), payment.id)
        if isinstance(message, wire.UpdateFailHtlc):
            return Fail(message.id, 0)
        (msat,) = (
            htlc.msat
            for htlc in queries.unused_incoming(world.apply(), world.channel)
            if htlc.id == message.id
        )
        key, payment_hash = world.group.key, hash_of(message.preimage)
        label = invoice_label(key, payment_hash, msat)
        lock = make_lock(SecretScalar.from_bytes(message.preimage), Point.from_bytes(key), label, fresh())
        steps.append(world.accepting(InvoiceLock(payment_hash, msat, lock), message.id))
        return Settle(message.id)

    def _take(self, message):
        world, updates = self.world, tuple(map(their_update, self.updates[False]))
        lock = ProvenLock(Lock(queries.next_number(world.channel), self.points[True] + bytes(96)), ())
        signed = *message.psig_with_nonce, bytes(66), message.htlc_signatures
        world.commit(Take(Offered(world.channel.id, updates, lock, *signed), bytes(32), world.named()))

    def _recorded_session(self, channel, ours):
        digest = sessions.our_commitment(channel, ours).digest
        return SimpleNamespace(
            verify_peer=lambda psig: self._is_signed(digest, psig, ours.peer_nonce, by_us=False),
            verify_ours=lambda _: True,
        )

    def _is_signed(self, digest, psig, nonce, *, by_us):
        keys = [Point.from_bytes(side.keys.funding) for side in (self.terms.theirs, self.terms.ours)]
        inner = KeyAggregate.of(pubkey_sort(keys))
        key = inner.tweaked([Tweak(tagged_hash("TapTweak", inner.point.xonly()), True)])
        own, other = PubNonce(nonce), PubNonce(self.nonces[not by_us])
        return MusigSession(key, musig_nonce_agg([own, other]), digest).verify(psig, own, keys[by_us])


def htlc_of(add, *, is_ours):
    return Htlc(is_ours, add.id, add.msat, add.payment_hash, add.expiry, bytes(32))


def their_update(message):
    if isinstance(message, wire.UpdateAddHtlc):
        return Add(htlc_of(message, is_ours=False))
    return (
        Fail(message.id, 0)
        if isinstance(message, wire.UpdateFailHtlc)
        else Settle(message.id, message.preimage)
    )


@pytest.mark.parametrize(("name", "paid", "open_htlcs"), [("life", [1, 0, 0, 0], 0), ("force", [1, 0], 2)])
def test_lnds_payments_pass_the_validator(monkeypatch, name, paid, open_htlcs):
    world = Replay(TRANSCRIPTS / f"{name}.jsonl", monkeypatch).world
    assert [bool(held.preimage) for held in world.state.payments] == paid and not world.state.accepted
    assert len(world.channel.ours[0].balances.htlcs) == open_htlcs
    failed = failed_parts(world.state, world.channel)
    assert sum(len(held.parts) for held in world.state.payments) - len(failed) == open_htlcs // 2
