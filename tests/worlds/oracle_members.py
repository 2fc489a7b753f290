"""A cluster with a channel wallet on a chain of real blocks, whose member `node2` has no chain backend or a frozen one.

`node0` and `node1` have backends and are its oracles, and both must agree.
"""

import dataclasses
from contextlib import ExitStack, closing
from functools import partial

from worlds.channel_members import HOST, TIP
from worlds.channels import Chain, Cluster
from worlds.followed import ScriptedOracle
from worlds.mined_chain import MinedChain
from worlds.oracles import chain_section, oracle_key

from bench.blocks import Transaction
from chain.headers import Headers
from cluster.features.channels.process.fellow_chain import FellowChain
from cluster.features.channels.process.fellow_prover import FellowProver
from cluster.features.channels.protocol.members.chain import ChainOffer
from cluster.features.channels.signer.part import channels_of
from cluster.features.channels.signer.setup.policy import first_channel_texts
from cluster.features.oracles.coordinator import router_of
from cluster.features.oracles.process.prover import Prover
from cluster.features.oracles.signer.part import oracles_of
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import create_private
from cluster.main.node_watches import FollowWhenAsked
from cluster.signer.judge.profiles import Texts
from policy.judging.facts import CoinFacts
from taproot import Network

SMALL, ORACLES = "node2", ("node0", "node1")


def in_block(tx):
    return Transaction(tx.txid(), tx.to_bytes(), (), ())


class Served(MinedChain):
    def merkle_proof(self, height, txid):
        return None

    def fork(self, height):
        other = Served(0)
        other.blocks = super().fork(height).blocks
        return other


class RealChain(Chain):
    """The same chain as real blocks, in `real`. There is time for 2,800 of them."""

    def __init__(self):
        super().__init__()
        self.real = Served(Cluster.start_ms // 1000 - 170_000)
        self.real.mine(empty=TIP - 1)

    def mine(self, blocks=1):
        self.real.mine(*map(in_block, self.mempool.values()), empty=blocks - 1)
        super().mine(blocks)

    def undo(self, count):
        """Replace the newest blocks by nothing, and drop their transactions."""
        self.tip -= count
        self.real.blocks = self.real.fork(self.tip).blocks
        self.mined = [pair for pair in self.mined if pair[0] <= self.tip]
        spent = {point for _, tx in self.mined for point in tx.spends}
        paid = {(tx.txid, n): out for _, tx in self.mined for n, out in enumerate(tx.outputs)}
        self.unspent = {point: out for point, out in paid.items() if point not in spent}


class OracleCluster(Cluster):
    """`serve(source, query, answer)` returns what a coordinator or fellow answers instead, or None for silence.

    `silent` has the oracles that attest nothing, `frozen` the members whose backend repeats its last view, and
    `served` each source with its query. With `by_oracles` False, `node2` has a backend too.
    """

    def __init__(self, folder, t=2, n=3, *, by_oracles=True):
        self._folder, self._stacks, self._is_wired, self.by_oracles = folder, {}, False, by_oracles
        self.silent, self.frozen, self.served = set(), set(), []
        self.serve = lambda source, query, answer: answer
        super().__init__(t, n, chain=RealChain())
        self.oracles = {name: ScriptedOracle(self, name, self.blocks.real) for name in ORACLES}
        self.chains = dict.fromkeys((HOST, *self.node_names), self.blocks.real)
        """What each source serves."""
        if by_oracles:
            self._name_oracles()
        self._is_wired = True
        for name in (HOST, *self.node_names):
            self.restart(name) if name == SMALL and by_oracles else self._wire_up(name)
        self.listen(*(name for name in self.node_names if name != SMALL))
        self.sync()
        self.wait(lambda: self.small.membership.is_ready and self.hosted().parts.log.is_working)

    def _name_oracles(self):
        node, wallet_id, now_ms = self.node(SMALL), self.wallet.wallet_id, self.now.wall_ms
        text = first_channel_texts(node.policies.profiles, "regtest", ("client",)).text
        texts = Texts(text + chain_section(ORACLES, 2, "filters"))
        entry = node.policies.profiles.entry_of(texts, wallet_id, at_ms=now_ms, policy_ms=now_ms)
        self.perform(SMALL, node.visited(lambda turn: turn.store(entry, wallet_id), self.now, self.entropy()))

    @property
    def small(self):
        return self.member(SMALL)

    def sight(self):
        """Return the fresh view of `node2`, or None."""
        return self.small.claiming.fresh_sight(self.now)

    def sync(self, ms=90_000):
        """Run until `node2` has a fresh view of the tip, with every channel."""

        def is_there():
            sight, watches = self.sight(), self.small.claiming.chain_work().watches
            return sight and sight.tip == self.blocks.tip and len(sight.traces) == len(watches)

        assert self.run(is_there, ms=ms), self.trouble

    @property
    def trouble(self):
        return next(oracles_of(self.node(SMALL)).status(self.now)).fault, self.followers_trouble

    @property
    def followers_trouble(self):
        proven = oracles_of(self.node(SMALL))._watched[self.wallet.wallet_id].proven
        return proven and proven.trouble

    def datadir(self, name):
        datadir = DataDir(self._folder / name, "regtest")
        datadir.create()
        return datadir

    def end(self):
        for stack in self._stacks.values():
            stack.close()

    # The processes.

    def restart(self, name):
        super().restart(name)
        if self._is_wired:
            self._wire_up(name)

    def _wire_up(self, name):
        if name == HOST:
            router = router_of(self.seats[name].machine)
            router.prove, router.ask = self._prove_as_host, partial(self._relay, router)
        if name not in self.node_names:
            return
        self._stacks.pop(name, ExitStack()).close()
        node, has_backend = self.node(name), self._has_backend(name)
        stack = self._stacks[name] = ExitStack()
        if name in ORACLES:
            node.attester = oracle_key(name), partial(self._attest, name)
        node.parts.add(FollowWhenAsked(node, self.datadir(name), stack, has_backend=has_backend))
        offer = ChainOffer(0, has_backend, has_backend)
        shared = stack.enter_context(
            closing(FellowChain(node, channels_of(node), self.datadir(name), offer, None))
        )
        shared._prover.ask = partial(self._prove_as_fellow, name, shared._prover.answered)

    def _has_backend(self, name):
        return name != SMALL or not (self.by_oracles and self._is_wired)

    def _attest(self, name, query, now):
        return None if name in self.silent else self.oracles[name].answer(query, now)

    def _relay(self, router, about, query, turn):
        for name in ORACLES:
            if (answer := self._attest(name, query, self.now)) is not None:
                router.deliver(about, answer, turn)

    def _prove_as_host(self, message):
        self.served.append((HOST, message.body))
        return self.serve(
            HOST, message.body, Prover(lambda: self.chains[HOST]).answer(message.body, self.wallet)
        )

    def _prove_as_fellow(self, name, answered, asked):
        self.served.append((name, asked.query))
        answer = self.serve(name, asked.query, FellowProver(lambda: self.chains[name]).answer_fellow(asked))
        if answer is not None:
            answered.put((asked, answer))

    # The chain.

    def freeze(self, name=SMALL):
        """Let a member's backend stop at the present tip, and still answer."""
        file = self.datadir(name).headers_file
        create_private(file)
        with closing(Headers(file, Network.REGTEST)) as headers:
            headers.adopt([raw[:80] for raw in self.blocks.real.blocks.raw], self.now_s)
        self.frozen.add(name)

    def _look(self, name):
        claiming = self.member(name).claiming
        if name in self.frozen:
            claiming.see(claiming.look().sight, self.now)
        if name in self.frozen or not self._has_backend(name):
            self._work[name] = claiming.chain_work()
            return
        super()._look(name)
        node, heights = self.node(name), {tx.txid: height for height, tx in self.blocks.mined}
        [(key, wallet)] = node.chain.news.wallets.items()
        wallet = dataclasses.replace(wallet, coins={c: CoinFacts(heights[c.txid], 0) for c in wallet.coins})
        report = dataclasses.replace(node.chain.news, wallets={key: wallet})
        self.perform(name, node.receive_chain(report, self.now, self.entropy()))

    def confirm(self):
        super().confirm()
        if self.seats[SMALL].machine is not None:
            self.sync()
        return self
