"""A world whose node `node1` has no chain backend, and follows its wallet by attestations and block proofs."""

from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial

from worlds.mined_chain import MinedChain, deposit
from worlds.oracles import DEEP, chain_section, oracle_key, oracle_secret
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER

from cluster.features.oracles.coordinator import router_of
from cluster.features.oracles.process.prover import Prover
from cluster.features.oracles.signer.part import oracles_of
from cluster.io.storage.datadir import DataDir
from cluster.main.node_watches import FollowWhenAsked
from cluster.protocol.messages.oracles import AttestationsAnswer
from cluster.protocol.oracles.attestations import Attestation, attest, hash256
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

ASKER = "node1"


@dataclass
class ScriptedOracle:
    """Attests `chain`, or else the world's, from block `first`. `filters` has false filters by height."""

    world: object
    name: str
    chain: MinedChain | None = None
    first: int = 1
    filters: dict = field(default_factory=dict)
    skipped: range = range(0)
    ahead_s: int = 0

    def answer(self, query, now):
        chain = self.chain or self.world.mined

        def signed(height, time_s=0):
            filter_hash = hash256(self.filters.get(height) or chain.filter_at(height))
            claim = Attestation(chain.hash_of(height), height, filter_hash, bytes(32), time_s)
            return attest(oracle_secret(self.name), claim, bytes(32))

        if not chain.height:
            return None
        heights = range(max(self.first, query.first), min(chain.height + 1, query.first + query.count))
        blocks = tuple(signed(height) for height in heights if height not in self.skipped)
        tip = signed(chain.height, now.wall_ms // 1000 + self.ahead_s)
        return AttestationsAnswer(query.asker, oracle_key(self.name), self.first, tip, blocks, ())


@dataclass
class Relay:
    """What one coordinator does. It proves `chain`, or else the world's, and passes answers through the two hooks."""

    chain: object = None
    prove: object = lambda query, answer: answer
    carry: object = lambda answer: [answer]
    queries: list = field(default_factory=list)


class FollowedWorld(PolicedWorld):
    """Both nodes must sign. The oracles `a`, `b` and `c` are outside the cluster, and two of them must agree."""

    has_backend = False

    def __init__(self, folder, coordinators=("coord",), start_ms=PolicedWorld.start_ms):
        self.start_ms, self.datadir, self._stack = start_ms, DataDir(folder, "regtest"), ExitStack()
        self.datadir.create()
        self.mined = MinedChain(start_ms // 1000 - 40_000)
        self.oracles = {name: ScriptedOracle(self, name) for name in "abc"}
        self.relays = {name: Relay() for name in coordinators}
        self._provers = {}
        super().__init__(FRIENDS, 2, 2, coordinators=coordinators)
        self.wallet = self.make_wallet()
        self.believe("abc")
        self.restart(ASKER)

    def believe(self, names, need=2):
        self.adopt(ASKER, DEEP.format(chain=chain_section(names, need, "filters")))

    def close(self):
        self._stack.close()

    def restart(self, name):
        super().restart(name)
        if name == ASKER:
            self.close()
            self.node(name).parts.add(
                FollowWhenAsked(self.node(name), self.datadir, self._stack, has_backend=self.has_backend)
            )
        elif name in self.relays:
            router = router_of(self.seats[name].machine)
            router.prove, router.ask = partial(self._prove, name), partial(self._attest, name, router)

    def _prove(self, name, message):
        relay = self.relays[name]
        chain = relay.chain or self.mined
        prover = self._provers.setdefault(chain, Prover(lambda: chain))
        relay.queries.append(message.body)
        return relay.prove(message.body, prover.answer(message.body, self.wallet))

    def _attest(self, name, router, about, query, turn):
        for oracle in self.oracles.values():
            answer = oracle.answer(query, self.now)
            for carried in () if answer is None else self.relays[name].carry(answer):
                router.deliver(about, carried, turn)

    def script(self, index=0, branch=0):
        return self.wallet.public.script(WalletPath(branch, index))

    def fund(self, label="funds", sats=100_000, empty=0):
        """Mine a deposit to the first address, and return its outpoint as a pair."""
        tx = deposit(label, (self.script(), sats))
        self.mined.mine(tx, empty=empty)
        return tx.txid, 0

    @property
    def view(self):
        """The last `ProvenView` that the node was shown, or None."""
        oracles = oracles_of(self.node(ASKER))
        watched = None if oracles is None else oracles._watched.get(self.wallet.wallet_id)
        return None if watched is None else watched.proven

    @property
    def report(self):
        return self.view and self.view.report

    @property
    def held(self):
        return self.report.wallets[self.wallet.wallet_id]

    @property
    def tag(self):
        """The tag of the demand that the node's view fails, or ""."""
        fault = next(oracles_of(self.node(ASKER)).status(self.now)).fault
        return "" if fault is None else fault.tag

    def is_at(self, chain):
        return bool(self.report) and self.report.tip_hash == chain.follow().hash

    def sync(self, ms=15_000):
        """Run until the node has a fresh view of the world's tip."""
        assert self.run(lambda: self.is_at(self.mined) and not self.tag, ms=ms), (
            self.view and self.view.trouble
        )

    def stall(self, ms=20_000):
        """Run for a while, check that the node's coins and tip stay as they are, and return its trouble."""
        before, troubles = self.report, set()
        assert not self.run(
            lambda: troubles.add(self.view and self.view.trouble) or self.report != before, ms=ms
        )
        return " | ".join(sorted(filter(None, troubles)))

    def pay(self, coin, sats=100_000):
        """Ask for a payment from a coin at the first address. Return the client's view and the node's codes."""
        psbt = build_psbt(
            self.wallet.public,
            coins=[Coin(OutPoint(*coin), sats, WalletPath(0, 0))],
            payments=[Payment(STRANGER, 20_000)],
            fee_sats=500,
            change=WalletPath(1, 0),
        )
        view = self.request(self.wallet, psbt)
        self.run(lambda: view.final is not None or view.state == "refused", ms=3_000)
        return view, self.node(ASKER).ticket(view.subject.request_id).judgement.codes

    def records(self, kind):
        return [record for record in self.seats[ASKER].disk if record.kind == kind]
