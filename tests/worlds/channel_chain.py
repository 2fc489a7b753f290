"""Members that watch and claim channels on a chain that the test controls, without a log, a host or sockets.

The test holds both funding keys and the peer's shachain, so it can publish any transaction of either side.
"""

import dataclasses
import os
from collections import deque
from types import SimpleNamespace
from unittest import mock

from msgspec.structs import replace
from nacl.signing import SigningKey
from worlds.nested import share_key

from chain.blocks import stripped_transaction
from chain.source import Tip
from cluster.features.channels.process.scan import ChannelScan
from cluster.features.channels.protocol.members.claims import ClaimLeader
from cluster.features.channels.protocol.members.orders import Orders, Publish
from cluster.features.channels.protocol.members.payment_orders import ShowPreimage
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, SignClaim
from cluster.features.channels.protocol.reports import Replies
from cluster.features.channels.signer import membership
from cluster.features.channels.signer.batches import answer_batch
from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.log import Head
from curve import (
    KeyAggregate,
    MusigSession,
    PubNonce,
    SecretNonce,
    SecretScalar,
    musig_nonce_agg,
    pubkey_sort,
    tweaked_secret,
)
from lightning import keys
from lightning.bolt3 import closing, commitment, funding_script, scripts, shachain
from lightning.bolt3.tx import REPLACEABLE, Input, Output, Tx
from lightning.book import BookHeader, Lock
from lightning.group import Group
from lightning.log.promises import Promises
from lightning.log.state import (
    RULES,
    Bounds,
    Channel,
    OurCommitment,
    Proposal,
    Signers,
    Stage,
    State,
    TheirCommitment,
)
from lightning.publishing import unconfirmed
from lightning.sightings import Sight, WalletCoin
from lightning.terms import Balances, Basepoints, Limits, Side, Terms
from lightning.values import decode, encode

SATS, OUR_DELAY, THEIR_DELAY, CLOSING_INDEX = 1_000_000, 10, 200, 2
"""Our money waits `OUR_DELAY` blocks, and the peer's `THEIR_DELAY`."""

BALANCES = Balances(600_000_000, 400_000_000, 253)
PEER_SCRIPT, LEADER = b"\x00\x14" + b"p" * 20, b"l" * 32
NUMBER = 3
"""The number of both sides' live commitments. The peer has revoked the earlier ones."""

_OUR_SEED, _THEIR_SEED = b"o" * 32, b"t" * 32


def point_of(seed, number):
    return keys.revealed_point(shachain.from_seed(seed, number)).to_bytes()


class Parties:
    """The keys of a channel wallet and of a peer."""

    def __init__(self, t=2, n=3):
        self.shares = share_key(t, n)
        self.key, self.identities = self.shares[0].key, [SigningKey(bytes([i]) * 32) for i in range(n)]
        members = tuple(bytes(identity.verify_key) for identity in self.identities)
        self.group = Group("regtest", b"w" * 32, self.key.thresh_pk.to_bytes(), b"c" * 32, t, 1, members)
        self.peer = [SecretScalar.from_bytes(bytes([n]) * 32) for n in range(1, 6)]
        self.wallet_script = keys.closing_script(self.group, CLOSING_INDEX)

    def terms(self, txid=b"f" * 32, index=0, we_fund=True):
        ours = Side(keys.basepoints(self.group, index), Limits(354, 0, 0, 0, THEIR_DELAY, 30))
        theirs = Basepoints(*(secret.point().to_bytes() for secret in self.peer))
        return Terms(txid, 0, SATS, we_fund, ours, Side(theirs, Limits(354, 0, 0, 0, OUR_DELAY, 30)))

    def funding_script(self, index=0):
        terms = self.terms(index=index)
        return funding_script(terms.ours.keys.funding, terms.theirs.keys.funding)

    def channel(self, txid, birth_height, index=0, we_fund=True, balances=BALANCES, stage=Stage.FUNDED):
        """Return a channel with all that the duties read. Its locks and signatures are zeros."""
        terms, book = (
            self.terms(txid, index, we_fund),
            BookHeader(bytes(32), 9, bytes(32), bytes(32), bytes(64)),
        )
        offer = bytes(33), we_fund, SATS, 0, 253, terms.ours.limits, Bounds(2_016, SATS, 2_500), book
        proposal = Proposal(bytes([index + 1]) * 32, *offer, index, CLOSING_INDEX, birth_height, 0)
        signers, lock = Signers((0, 1), Lock(0, bytes(129))), point_of(_OUR_SEED, NUMBER) + bytes(96)
        ours = OurCommitment(NUMBER, balances, lock, signers, bytes(66), bytes(32), bytes(32), bytes(66))
        secrets = ()
        for number in range(NUMBER):
            secrets = shachain.insert(secrets, number, shachain.from_seed(_THEIR_SEED, number))
        theirs = TheirCommitment(NUMBER, point_of(_THEIR_SEED, NUMBER), balances)
        return Channel(proposal, signers, stage, terms, ours=(ours,), theirs=(theirs,), their_secrets=secrets)

    def commitment(self, channel, *, is_ours, number=NUMBER, balances=None):
        """Return a signed commitment."""
        point, balances = (
            point_of(_OUR_SEED if is_ours else _THEIR_SEED, number),
            balances or channel.ours[0].balances,
        )
        return self.signed(
            channel, commitment.build(channel.terms, balances, number, point, is_ours=is_ours).tx
        )

    def close(self, channel, fee_sats=500):
        """Return a signed mutual close that we pay for."""
        arguments = channel.terms, channel.ours[0].balances, self.wallet_script, PEER_SCRIPT, fee_sats, 0
        return self.signed(channel, closing.build(*arguments, we_pay=True, has_their_output=True))

    def signed(self, channel, tx):
        signers = self.key.signers(range(self.key.t))
        whole = SecretScalar.weighted_sum(
            *((signers.interpolating_value(i), self.shares[i].secshare) for i in signers.ids)
        )
        path = keys.base_path(self.group, keys.Role.FUNDING, channel.proposal.index)
        secrets = tweaked_secret(whole, path.tweaks), self.peer[0]
        inner = KeyAggregate.of(pubkey_sort([secret.point() for secret in secrets]))
        nonces = [SecretNonce.generate(os.urandom(32), secret, secret.point()) for secret in secrets]
        aggnonce = musig_nonce_agg([PubNonce(nonce.pubnonce) for nonce in nonces])
        session = MusigSession(inner.tweaked([scripts.Tree(inner.point).tweak]), aggnonce, tx.digest())
        return tx.witnessed((session.aggregate(list(map(session.sign, nonces, secrets))),))


class Blocks:
    """A chain backend that, like an Electrum server, shows only what involves the scripts. It may strip witnesses.

    With `kernel`, a `RegtestChain`, Bitcoin Core's code validates every block.
    """

    where = scanner = "blocks"
    first = stored_from = 0
    has_witnesses = checks_witnesses = False

    def __init__(self, kernel=None):
        self.kernel, self.scanned, self.outputs = kernel, 0, {}
        self.source_coin = kernel.fund(b"\x51") if kernel else (b"s" * 32, 0, 50 * 10**8)
        self._blocks = [(bytes([1]) * 32, ())] * (1 + (kernel.height if kernel else 20))

    @property
    def height(self):
        return len(self._blocks) - 1

    def pay(self, script, sats):
        """Return a stranger's transaction whose output 0 pays `script`. Mine such payments in order."""
        txid, vout, left_sats = self.source_coin
        tx = Tx((Input(txid, vout, REPLACEABLE),), (Output(sats, script), Output(left_sats - sats, b"\x51")))
        self.source_coin = tx.txid(), 1, left_sats - sats
        return tx

    def mine(self, *txs, empty=0):
        for included in ([txs] if txs else []) + [()] * empty:
            if self.kernel:
                self.kernel.mine([tx.to_bytes() for tx in included])
            self.outputs.update({(tx.txid(), n): out for tx in included for n, out in enumerate(tx.outputs)})
            self._blocks.append((os.urandom(32), included))

    def undo(self, count):
        del self._blocks[-count:]

    def unspent(self, script):
        """Return the outputs with this script that no block spends, by outpoint."""
        mined = [tx for _, txs in self._blocks for tx in txs]
        spent = {spend.outpoint for tx in mined for spend in tx.inputs}
        paid = {
            (tx.txid(), n): out for tx in mined for n, out in enumerate(tx.outputs) if out.script == script
        }
        return {outpoint: output for outpoint, output in paid.items() if outpoint not in spent}

    def sender(self, *, is_urgent):
        return self

    def follow(self):
        return Tip(self.height, self._blocks[-1][0], 0)

    def hash_at(self, height):
        return self._blocks[height][0] if height <= self.height else b""

    def indexed(self):
        return ()

    def blocks(self, scripts, first, last):
        self.scanned += last - first + 1
        for height in range(first, last + 1):
            if txs := [tx for tx in self._blocks[height][1] if self._involves(tx, scripts)]:
                yield height, [self._served(tx) for tx in txs]

    def _served(self, tx):
        stripped = stripped_transaction(tx.to_bytes(witness=False))
        return dataclasses.replace(stripped, raw=tx.to_bytes()) if self.has_witnesses else stripped

    def _involves(self, tx, scripts):
        spent = [self.outputs[spend.outpoint] for spend in tx.inputs if spend.outpoint in self.outputs]
        return any(output.script in scripts for output in (*tx.outputs, *spent))


class Watcher:
    """One member's real `Claiming`, on a `Membership` whose state the test sets."""

    def __init__(self, parties, index, records=()):
        identity = SimpleNamespace(
            public=parties.group.members[index],
            sign=lambda message: parties.identities[index].sign(message).signature,
        )
        self.continuity = SimpleNamespace(fault=lambda: None, apply=lambda entry: None, is_lost=False)
        wallet_id = parties.group.wallet_id
        with mock.patch.object(membership, "group_of", return_value=parties.group):
            self.membership = membership.Membership(
                None, identity, {wallet_id: None}, wallet_id, self.continuity
            )
        self.reserved, self.doubts_chain, self.records, self.archived = set(), False, [], {}
        secrets = ChannelSecrets(lambda _: parties.shares[index])
        self.claiming = Claiming(
            self.membership, secrets, lambda: frozenset(self.reserved), lambda: self.doubts_chain, self._find
        )
        for record in records:
            self._apply(record, wallet_id)

    def know(self, *channels, **fields):
        self.membership.promises = Promises(state=State(1, RULES, channels=channels, **fields))
        self.membership._channels = None

    def _find(self, mark):
        return self.archived.get(mark, ())

    def turn(self, now):
        return Turn(now, os.urandom(32), Head(), None, apply=self._apply)

    def _apply(self, entry, wallet_id):
        self.records.append(entry)
        self.claiming.apply(entry)

    def obey(self, order, now, leader=LEADER):
        """Return the reply to an order. Both pass through their encoding."""
        turn = self.turn(now)
        methods = {
            AskClaimNonces: lambda order: self.claiming.ask_nonces(order, leader, turn),
            SignClaim: lambda order: self.claiming.sign(order, leader),
            Publish: lambda order: self.claiming.publish(order, turn),
            ShowPreimage: lambda order: self.claiming.show_preimage(order, turn),
        }
        replies = answer_batch(encode(Orders((order,))), lambda order: methods[type(order)](order))
        return decode(replies, Replies).replies[0]


class Watchers:
    """All members of a wallet, with one view of `chain`, and a coordinator that leads their claims."""

    def __init__(self, parties, folder, chain=None):
        self.parties, self.chain, self.scan = parties, chain or Blocks(), ChannelScan(folder / "scan")
        self.members = [Watcher(parties, index) for index in range(parties.group.n)]
        self.leader, self.now = ClaimLeader(parties.key), Now(0, 0)
        self.channels, self.feerate, self.conflicts, self.sight = [], 0, {}, None
        self.refused = {}
        self.fields = {}
        """The rest of the members' state."""

    @property
    def channel(self):
        return self.channels[0]

    def add(self, channel):
        self.channels.append(channel)
        self.set()

    def set(self, **changes):
        """Change the first channel in every member's state."""
        self.channels[0] = replace(self.channel, **changes)
        for member in self.members:
            member.know(*self.channels, **self.fields)

    def fund(self, **details):
        """Open another channel, with its funding transaction in a new block."""
        index = len(self.channels)
        funding = self.chain.pay(self.parties.funding_script(index), SATS)
        self.add(self.parties.channel(funding.txid(), self.chain.height, index, **details))
        self.mine(funding)
        return self.channels[-1]

    def give(self, *amounts):
        """Confirm coins of the wallet, and return their outpoints."""
        payments = [self.chain.pay(keys.wallet_script(self.parties.group, 0, 0), sats) for sats in amounts]
        self.mine(*payments)
        return [(tx.txid(), 0) for tx in payments]

    def mine(self, *txs, empty=0):
        self.chain.mine(*txs, empty=empty)
        self.look()

    def look(self):
        tip = self.chain.height
        works = [member.claiming.chain_work() for member in self.members]
        scripts = {txid: script for work in works for txid, script in work.second_scripts.items()}
        while self.scan.step(self.chain, tip, works[0].watches, scripts):
            pass
        coins = [
            WalletCoin(*outpoint, output.sats, *path)
            for path in ((0, 0), (1, CLOSING_INDEX))
            for outpoint, output in self.chain.unspent(keys.wallet_script(self.parties.group, *path)).items()
        ]
        more = dict(self.conflicts), dict(self.refused), self.chain.checks_witnesses
        self.sight = Sight(tip, self.feerate, self.scan.traces(tip), coins, *more)
        for member in self.members:
            member.claiming.see(self.sight, self.now)

    def report(self, member=0):
        return self.members[member].claiming.report(self.now)

    def facts(self, member=0):
        return [fact.kind for fact, _ in self.report(member).facts]

    def publish(self, tx, channel=None):
        order = Publish((channel or self.channel).id, tx.to_bytes())
        return [member.obey(order, self.now) for member in self.members]

    def broadcast(self, member=0):
        """Return what a member would broadcast now."""
        held = self.members[member].claiming.chain_work().held
        return [tx for key in held for tx in unconfirmed(held[key], self.sight.traces.get(key))]

    def lead(
        self, seconds=6, *, says=lambda member, claims: claims, answers=lambda member, order, reply: reply
    ):
        """Let time pass while the coordinator leads. `says` and `answers` alter a member's claims and replies."""
        for _ in range(seconds):
            self.now = Now(0, self.now.monotonic_ms + 1_000)
            for index in range(len(self.members)):
                self.leader.report(index, says(index, self.report(index).claims), self.now.monotonic_ms)
            batches = deque(self._tick())
            while batches:
                index, session_id, [order] = batches.popleft()
                if (reply := answers(index, order, self.members[index].obey(order, self.now))) is not None:
                    self.leader.receive(index, session_id, [reply])
                batches.extend(self._tick())

    def _tick(self):
        return self.leader.tick(self.now.monotonic_ms, lambda: os.urandom(32))
