"""Channels with HTLCs on a chain that the test controls, and a peer that spends their outputs with its own keys."""

from hashlib import sha256

from msgspec.structs import replace
from worlds.channel_chain import _OUR_SEED, _THEIR_SEED, NUMBER, PEER_SCRIPT, SATS, Watchers, point_of

from cluster.protocol.records.channel.channels import ChannelHtlcsRecord
from cluster.protocol.records.past import marks_of
from cluster.protocol.records.table import note
from curve import Point, SecretScalar, Tweak, schnorr_sign, tweaked_secret
from lightning import keys
from lightning.bolt3 import commitment, scripts, shachain
from lightning.bolt3.tx import REPLACEABLE, SINGLE_ANYONECANPAY, Input, Output, Tx
from lightning.log.state import Accepted, InvoiceLock, Part, Paying, Payment, TheirCommitment
from lightning.log.steps import FactKind
from lightning.terms import Balances, Htlc

ANNEX = b"\x50" + b"a" * 31


def preimage(number):
    return bytes([number + 1]) * 32


def htlc(is_ours, number, expiry, sats=20_000, of=None):
    """Return the HTLC with the id `number`, whose preimage is that of `of`, or else its own."""
    payment_hash = sha256(preimage(number if of is None else of)).digest()
    return Htlc(is_ours, number, sats * 1000, payment_hash, expiry, bytes(32))


def balances_with(*htlcs, ours_sats=100_000):
    theirs_msat = (SATS - ours_sats) * 1000 - sum(each.msat for each in htlcs)
    return Balances(ours_sats * 1000, theirs_msat, 253, htlcs)


class HtlcWatchers(Watchers):
    """Members under version 2 of the rules. Each looks at the chain twice, as its thread would."""

    def open(self, *htlcs, known=True, **details):
        """Fund a channel whose live commitments have these HTLCs. The peer's are accepted, and `known` or locked."""
        self.fund(balances=details.pop("balances", None) or balances_with(*htlcs), **details)
        channel = self.channels[-1]
        self.channels[-1] = channel = replace(channel, ours=(self.our_version(channel, NUMBER),))
        for each in htlcs:
            part = Part(channel.id, each.id, each.msat, each.expiry)
            if each.is_ours:
                payment = Payment(preimage(100 + each.id), each.payment_hash, each.msat, 0, each.expiry, 9)
                name, item = "payments", Paying(payment, True, (part,))
            else:
                invoice = InvoiceLock(each.payment_hash, each.msat, bytes(129))
                name, item = "accepted", Accepted(invoice, (part,), preimage(each.id) if known else None)
            self.fields[name] = (*self.fields.get(name, ()), item)
        self.set()
        self.look()
        return channel

    def our_version(self, channel, number, balances=None):
        """Return our commitment `number`, with the peer's signatures for its second level."""
        point, balances = point_of(_OUR_SEED, number), balances or channel.ours[0].balances
        built = commitment.build(channel.terms, balances, number, point, is_ours=True)
        signatures = tuple(self.peer_signs(point, out.digest) for out in built.htlcs)
        changes = {"number": number, "balances": balances, "htlc_signatures": signatures}
        return replace(channel.ours[0], secret_lock=point + bytes(96), **changes)

    def revoke(self, *htlcs, asleep=()):
        """Mine a commitment of the peer with these HTLCs, after the log has revoked it and archived its record."""
        channel, balances = self.open(), balances_with(*htlcs)
        theirs = TheirCommitment(1, point_of(_THEIR_SEED, 1), balances)
        earlier = replace(
            channel,
            theirs=(theirs,),
            their_secrets=shachain.insert((), 0, shachain.from_seed(_THEIR_SEED, 0)),
        )
        for member in (member for index, member in enumerate(self.members) if index not in asleep):
            member.know(earlier)
            member.claiming.past.note(member.membership.state)
            member.claiming.remember(member.turn(self.now))
            [record] = [each for each in member.records if isinstance(each, ChannelHtlcsRecord)]
            assert not member.claiming.needs(record)
            stored = note(record, self.parties.group.wallet_id)
            member.archived.update(dict.fromkeys(marks_of(stored), (stored,)))
            member.claiming.past.forget_recent()
        self.set()
        return self.close_by(is_ours=False, number=1, balances=balances)

    def close_by(self, *, is_ours, number=NUMBER, balances=None, channel=None):
        """Mine a commitment, and return it with its HTLC outputs."""
        channel = channel or self.channel
        balances = balances or channel.ours[0].balances
        self.mine(self.parties.commitment(channel, is_ours=is_ours, number=number, balances=balances))
        point = point_of(_OUR_SEED if is_ours else _THEIR_SEED, number)
        return commitment.build(channel.terms, balances, number, point, is_ours=is_ours)

    def look(self):
        for _ in range(2):
            super().look()
        for member in self.members:
            member.claiming.remember(member.turn(self.now))

    def claim(self, member=0, **how):
        """Get all that is due signed, mine it, and return it."""
        self.lead(**how)
        txs = self.broadcast(member)
        self.mine(*txs)
        return txs

    def kinds(self, member=0):
        return [claim.kind for claim in self.report(member).claims]

    def fates(self, member=0):
        """Return, by the id of our HTLC, whether the member states that the peer has claimed it."""
        facts = (fact for fact, _ in self.report(member).facts if fact.htlc is not None)
        return {fact.htlc: fact.kind is FactKind.HTLC_CLAIMED for fact in facts}

    def returned_sats(self):
        return sum(output.sats for output in self.chain.unspent(self.parties.wallet_script).values())

    # The peer.

    def peer_signs(self, point, digest):
        base = self.parties.peer[4]
        tweak = Tweak(scripts.factor(Point.from_bytes(point), base.point()).to_bytes(), is_xonly=False)
        return schnorr_sign(tweaked_secret(base, [tweak]), digest, bytes(32))

    def we_signed(self, point, digest):
        """Return the signature for the peer's second level that the members gave with its commitment."""
        parties = self.parties
        signers = parties.key.signers(range(parties.key.t))
        whole = SecretScalar.weighted_sum(
            *((signers.interpolating_value(i), parties.shares[i].secshare) for i in signers.ids)
        )
        path = keys.state_path(parties.group, keys.Role.HTLC, self.channel.proposal.index, point)
        return schnorr_sign(tweaked_secret(whole, path.tweaks), digest, bytes(32)) + bytes(
            [SINGLE_ANYONECANPAY]
        )

    def peer_second_level(self, built, outs, of=None):
        """Return one second-level transaction of the peer for these outputs, behind a coin that pays its fee."""
        coin = self.chain.pay(b"\x51", 5_000)
        self.chain.mine(coin)
        tx = Tx(
            (Input(coin.txid(), 0, REPLACEABLE), *(out.second.inputs[0] for out in outs)),
            (Output(1_000, PEER_SCRIPT), *(out.second.outputs[0] for out in outs)),
            outs[0].second.locktime,
            (coin.outputs[0], *(out.second.spent[0] for out in outs)),
        )
        witnesses = [()]
        for index, out in enumerate(outs, 1):
            own = self.peer_signs(built.point, tx.digest(index, out.tree.leaves[0]))
            secret = (preimage(out.htlc.id if of is None else of),) if out.htlc.is_ours else ()
            witnesses.append(
                (self.we_signed(built.point, out.digest), own, *secret, *out.tree.proof(out.tree.leaves[0]))
            )
        return tx.witnessed(*witnesses)

    def peer_takes(self, built, outs, script=PEER_SCRIPT, annex=()):
        """Return one transaction by which the peer takes outputs of our commitment. It is not valid with an annex."""
        spent = tuple(out.second.spent[0] for out in outs)
        locktime = max(0 if out.htlc.is_ours else out.htlc.expiry for out in outs)
        output = Output(sum(each.sats for each in spent) - 1_000, script)
        tx, witnesses = Tx(tuple(out.second.inputs[0] for out in outs), (output,), locktime, spent), []
        for index, out in enumerate(outs):
            signature = self.peer_signs(built.point, tx.digest(index, out.tree.leaves[1]))
            secret = (preimage(out.htlc.id),) if out.htlc.is_ours else ()
            witnesses.append((signature, *secret, *out.tree.proof(out.tree.leaves[1]), *annex))
        return tx.witnessed(*witnesses)
