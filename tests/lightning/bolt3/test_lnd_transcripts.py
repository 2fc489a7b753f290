"""Two real channels with lnd: the recorded messages are enough to rebuild every transaction that was signed."""

import json
from pathlib import Path

from msgspec.structs import replace

from curve import KeyAggregate, MusigSession, Point, PubNonce, musig_nonce_agg, pubkey_sort, schnorr_verify
from lightning.bolt3 import closing, commitment, scripts, shachain, wire_channel_id
from lightning.bolt3.tx import Tx
from lightning.keys import revealed_point
from lightning.terms import Balances, Htlc, Side, Terms
from lightning.wire import messages as wire

TRANSCRIPTS = Path(__file__).parents[1] / "transcripts"
US, THEM = True, False
UPDATES = wire.UpdateAddHtlc | wire.UpdateFulfillHtlc | wire.UpdateFailHtlc | wire.UpdateFee


def updated(balances, by_us, update):
    msat, htlcs = {US: balances.ours_msat, THEM: balances.theirs_msat}, list(balances.htlcs)
    if isinstance(update, wire.UpdateFee):
        return replace(balances, feerate=update.feerate)
    if isinstance(update, wire.UpdateAddHtlc):
        msat[by_us] -= update.msat
        htlcs.append(Htlc(by_us, update.id, update.msat, update.payment_hash, update.expiry, b""))
    else:
        [ended] = [htlc for htlc in htlcs if (htlc.is_ours, htlc.id) == (not by_us, update.id)]
        htlcs.remove(ended)
        msat[by_us if isinstance(update, wire.UpdateFulfillHtlc) else not by_us] += ended.msat
    return Balances(msat[US], msat[THEM], balances.feerate, tuple(htlcs))


class Replay:
    """Follows a transcript in which we fund and no message is lost. Dictionaries are by side."""

    def __init__(self, name):
        self.head, *lines = map(json.loads, (TRANSCRIPTS / name).read_text().splitlines())
        said = [(line["from"] == "us", wire.decode_message(bytes.fromhex(line["hex"]))) for line in lines]
        opened, accepted, created = (
            next(message for _, message in said if isinstance(message, kind))
            for kind in (wire.OpenChannel, wire.AcceptChannel, wire.FundingCreated)
        )
        first = {US: opened, THEM: accepted}
        self.sides = {side: Side(wire.keys_of(sent), wire.limits_of(sent)) for side, sent in first.items()}
        self.terms = Terms(created.txid, created.vout, opened.sats, True, *self.sides.values())
        balances = Balances(1000 * opened.sats - opened.push_msat, opened.push_msat, opened.feerate)
        self.balances = dict.fromkeys(first, balances)
        self.nonces = {side: sent.nonce for side, sent in first.items()}
        self.points = {side: [sent.first_point] for side, sent in first.items()}
        self.sent, self.signed, self.acked, self.built = ({US: [], THEM: []} for _ in range(4))
        self.secrets, self.offers, self.closes = {US: (), THEM: ()}, {}, []
        for by_us, message in said:
            self.take(by_us, message)

    def take(self, by_us, message):
        if isinstance(message, UPDATES):
            self.sent[by_us].append(message)
        elif isinstance(message, wire.ChannelReady):
            assert message.channel_id == wire_channel_id(self.terms.txid, self.terms.vout)
            self.points[by_us][1:], self.nonces[by_us] = [message.next_point], message.nonce
        elif isinstance(message, wire.ChannelReestablish | wire.RevokeAndAck):
            self.nonces[by_us] = wire.nonce_for(message, self.terms.txid)
            if isinstance(message, wire.RevokeAndAck):
                self.revoke(by_us, message)
        elif isinstance(message, wire.FundingCreated | wire.FundingSigned | wire.CommitmentSigned):
            self.commit(by_us, message)
        elif isinstance(message, wire.Shutdown):
            self.nonces[by_us] = message.closee_nonce
        elif isinstance(message, wire.ClosingComplete):
            self.offers[by_us] = message
        elif isinstance(message, wire.ClosingSig):
            self.close(not by_us, message.closer_and_closee)

    def revoke(self, by_us, message):
        number = shachain.count(self.secrets[by_us])
        assert revealed_point(message.secret).to_bytes() == self.points[by_us][number]
        self.secrets[by_us] = shachain.insert(self.secrets[by_us], number, message.secret)
        self.points[by_us].append(message.next_point)
        self.acked[not by_us] += self.signed[not by_us]
        self.signed[not by_us] = []

    def commit(self, by_us, message):
        owner = not by_us
        for sender, updates in ((owner, self.acked[owner]), (by_us, self.sent[by_us])):
            for update in updates:
                self.balances[owner] = updated(self.balances[owner], sender, update)
        self.signed[by_us], self.sent[by_us], self.acked[owner] = self.sent[by_us], [], []
        number = len(self.built[owner])
        point = self.points[owner][number]
        built = commitment.build(self.terms, self.balances[owner], number, point, is_ours=owner)
        self.built[owner].append(built)
        self.verified(by_us, message.psig_with_nonce, built.digest)
        key = scripts.state_key(Point.from_bytes(self.sides[by_us].keys.htlc), Point.from_bytes(point))
        for output, signature in zip(built.htlcs, getattr(message, "htlc_signatures", ()), strict=True):
            assert schnorr_verify(key.xonly(), output.digest, signature)

    def verified(self, by_us, psig_with_nonce, digest):
        """Return the session in which the sender's partial signature is valid."""
        keys = {side: Point.from_bytes(party.keys.funding) for side, party in self.sides.items()}
        inner = KeyAggregate.of(pubkey_sort(list(keys.values())))
        nonce = PubNonce(psig_with_nonce[1])
        aggnonce = musig_nonce_agg([nonce, PubNonce(self.nonces[not by_us])])
        session = MusigSession(inner.tweaked([scripts.Tree(inner.point).tweak]), aggnonce, digest)
        assert session.verify(psig_with_nonce[0], nonce, keys[by_us])
        return session

    def close(self, we_pay, closee_psig):
        offer = self.offers[we_pay]
        ours, theirs = (offer.closer_script, offer.closee_script)[:: 1 if we_pay else -1]
        arguments = self.terms, self.balances[US], ours, theirs, offer.fee_sats, offer.locktime
        tx = closing.build(*arguments, we_pay=we_pay, has_their_output=True)
        session = self.verified(we_pay, offer.closer_and_closee, tx.digest())
        signature = session.aggregate([offer.closer_and_closee[0], closee_psig])
        assert schnorr_verify(tx.spent[0].script[2:], tx.digest(), signature)
        self.closes.append(tx.witnessed((signature,)).to_bytes().hex())


def test_a_channel_from_opening_to_both_closing_offers_is_rebuilt():
    replay = Replay("life.jsonl")
    assert min(map(len, replay.built.values())) > 15
    assert sorted(replay.closes) == sorted(replay.head["closing"])
    assert len(replay.closes) == 2
    seed = bytes.fromhex(replay.head["test_secrets"]["shachain"])
    for number in range(shachain.count(replay.secrets[US])):
        assert shachain.secret(replay.secrets[US], number) == shachain.from_seed(seed, number)
    for number in range(shachain.count(replay.secrets[THEM])):
        secret = shachain.secret(replay.secrets[THEM], number)
        assert revealed_point(secret).to_bytes() == replay.points[THEM][number]


def test_a_mined_commitment_and_its_second_level_transactions_are_rebuilt():
    replay = Replay("force.jsonl")
    mined = {name: Tx.parse(bytes.fromhex(raw)) for name, raw in replay.head["mined"].items()}
    built = replay.built[US][-1]
    witness = mined["commitment"].inputs[0].witness
    assert built.tx.witnessed(witness).to_bytes().hex() == replay.head["mined"]["commitment"]
    assert schnorr_verify(built.tx.spent[0].script[2:], built.digest, witness[0])
    assert len(built.htlcs) == 2
    for output in built.htlcs:
        second = mined["timeout" if output.htlc.is_ours else "success"]
        assert replace(second.inputs[0], witness=()) == output.second.inputs[0]
        assert (second.outputs[0], second.locktime) == (output.second.outputs[0], output.second.locktime)
        assert second.inputs[0].witness[-2:] == output.tree.proof(output.tree.leaves[0])
