"""Recorded messages of lnd 0.21 pass the rules for terms, commitments and closing.

Our side of the recording had no book and another nesting of its nonces. So the checks of locks and of the
pre-signature are left out, and libsecp256k1 verifies lnd's signatures against the recorded nonces. Payments are not
built, so they are only added up, and the rules start at the HTLC that we failed.
"""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_log import World, fails_due, is_sign_due

from curve import (
    KeyAggregate,
    MusigSession,
    Point,
    PubNonce,
    Tweak,
    musig_nonce_agg,
    pubkey_sort,
    tagged_hash,
)
from lightning.bolt3 import shachain
from lightning.bolt3.tx import Tx
from lightning.book import Lock, ProvenLock
from lightning.log import commitments, mutual, opening, sessions
from lightning.log.state import Add, Stage, TheirCommitment
from lightning.log.steps import Offered, Revoked, Sign, Take
from lightning.terms import Balances, Htlc, Side, Terms
from lightning.wire import messages as wire

HEAD, *LINES = map(
    json.loads, (Path(__file__).parents[1] / "transcripts/life.jsonl").read_text().splitlines()
)
SAID = [(line["from"] == "us", wire.decode_message(bytes.fromhex(line["hex"]))) for line in LINES]


def sent(by_us, kind, end=None):
    return [message for sender, message in SAID[:end] if sender == by_us and isinstance(message, kind)]


def terms():
    (ours,), (theirs,) = sent(True, wire.OpenChannel), sent(False, wire.AcceptChannel)
    (coin,) = sent(True, wire.FundingCreated)
    sides = (Side(wire.keys_of(message), wire.limits_of(message)) for message in (ours, theirs))
    return Terms(coin.txid, coin.vout, ours.sats, True, *sides)


def paid_msat(by_us, end):
    fulfilled = {message.id for message in sent(not by_us, wire.UpdateFulfillHtlc, end)}
    return sum(add.msat for add in sent(by_us, wire.UpdateAddHtlc, end) if add.id in fulfilled)


def secret_lock(end):
    """Return a lock with the point of our next commitment."""
    revocations = sent(True, wire.RevokeAndAck, end)
    return ProvenLock(Lock(len(revocations) + 1, revocations[-1].next_point + bytes(96)), ())


def quiet_channel(world, end):
    """Return the channel as it was before message `end`, when no update was pending."""
    theirs_msat = paid_msat(True, end) - paid_msat(False, end)
    balances = Balances(
        terms().sats * 1000 - theirs_msat, theirs_msat, sent(True, wire.OpenChannel)[0].feerate
    )
    revocations, secrets = sent(False, wire.RevokeAndAck, end), ()
    for number, revocation in enumerate(revocations):
        secrets = shachain.insert(secrets, number, revocation.secret)
    return replace(
        world.channel,
        stage=Stage.FUNDED,
        terms=terms(),
        ours=(
            replace(world.channel.ours[0], number=len(sent(True, wire.RevokeAndAck, end)), balances=balances),
        ),
        theirs=(TheirCommitment(len(revocations), revocations[-2].next_point, balances),),
        their_next_point=revocations[-1].next_point,
        their_secrets=secrets,
        their_next_htlc_id=len(sent(False, wire.UpdateAddHtlc, end)),
    )


def is_signed(digest, psig_with_nonce, end, *, by_us):
    """Return True if the partial signature fits the digest and the other side's last verification nonce."""
    keys = [Point.from_bytes(side.keys.funding) for side in (terms().theirs, terms().ours)]
    inner = KeyAggregate.of(pubkey_sort(keys))
    key = inner.tweaked([Tweak(tagged_hash("TapTweak", inner.point.xonly()), True)])
    other = PubNonce(wire.nonce_for(sent(not by_us, wire.RevokeAndAck, end)[-1], terms().txid))
    psig, own = psig_with_nonce[0], PubNonce(psig_with_nonce[1])
    return MusigSession(key, musig_nonce_agg([own, other]), digest).verify(psig, own, keys[by_us])


@pytest.fixture(scope="module")
def world():
    return World().open(we_fund=True)


def test_lnds_terms_are_accepted(world):
    opening.check_peer(
        world.group, world.proposal, terms().theirs, sent(False, wire.AcceptChannel)[0].first_point
    )


def test_an_htlc_of_lnd_is_taken_and_failed(world, monkeypatch):
    def recorded_session(channel, ours):
        digest = sessions.our_commitment(channel, ours).digest
        return SimpleNamespace(
            verify_peer=lambda psig: is_signed(digest, (psig, ours.peer_nonce), position, by_us=False),
            verify_ours=lambda _: True,
        )

    monkeypatch.setattr(commitments, "our_session", recorded_session)
    monkeypatch.setattr(commitments, "check_proven", lambda *_: None)
    start = SAID.index((False, sent(False, wire.UpdateAddHtlc)[-1]))
    end = SAID.index((True, sent(True, wire.UpdateFee)[0]))
    channel, updates = quiet_channel(world, start), ()
    for position, (by_us, message) in enumerate(SAID[start:end], start):
        match message:
            case wire.UpdateAddHtlc():
                updates = (
                    Add(
                        Htlc(False, message.id, message.msat, message.payment_hash, message.expiry, bytes(32))
                    ),
                )
            case wire.CommitmentSigned(psig_with_nonce=signed) if by_us:
                assert is_sign_due(channel)
                channel = commitments.sign(channel, Sign(channel.id, fails_due(channel)))
                built = sessions.their_commitment(channel, channel.theirs[-1].number)
                assert is_signed(built.digest, signed, position, by_us=True)
            case wire.CommitmentSigned(psig_with_nonce=signed, htlc_signatures=signatures):
                offered = Offered(channel.id, updates, secret_lock(position), *signed, bytes(66), signatures)
                named = world.named(channel.next_signers.exit_lock.number + 1)
                channel, updates = (
                    commitments.take(world.group, channel, Take(offered, bytes(32), named)),
                    (),
                )
            case wire.RevokeAndAck() if by_us:
                channel = commitments.count_revocation(world.group, world.certificate, channel)
            case wire.RevokeAndAck():
                channel = commitments.revoked(
                    channel, Revoked(channel.id, message.secret, message.next_point)
                )
    expected = quiet_channel(world, end)
    assert mutual.is_quiet(channel) and channel.ours[0].number == expected.ours[0].number
    assert (channel.theirs, channel.their_secrets) == (expected.theirs, expected.their_secrets)


def test_both_offers_to_close_are_the_transactions_that_lnd_signed(world, monkeypatch):
    (ours,), (theirs,) = sent(True, wire.Shutdown), sent(False, wire.Shutdown)
    monkeypatch.setattr(mutual, "closing_script", lambda *_: ours.script)
    built = set()
    for by_us in (True, False):
        (said,) = sent(by_us, wire.ClosingComplete)
        offer = mutual.Offer(said.fee_sats, said.locktime, theirs.script, True, b"", None if by_us else b"")
        built.add(mutual.closing_tx(world.group, quiet_channel(world, None), offer).txid())
    assert built == {Tx.parse(bytes.fromhex(signed)).txid() for signed in HEAD["closing"]}
