"""A client's loop outs against real members and a provider, on a chain whose blocks the test makes."""

import re
import time
from hashlib import sha256
from pathlib import Path

import pytest
from worlds.bitcoin_rules import core_accepts
from worlds.channel_client import Purse, lay_down
from worlds.homely import PASS
from worlds.nested import fresh
from worlds.paper_money import PaperNode
from worlds.reverse_provider import ReverseProvider

from assent._client.channels.loop_out.driver import LoopDriver
from assent._client.channels.loop_out.results import list_loop_outs
from chain.source import ChainTx
from cluster.errors import Waiting
from cluster.features.channels.host.context import SETTLE_MS
from cluster.signer.judge.profiles import Texts
from lightning.bolt3.tx import Input, Output, Tx
from lightning.invoices import InvoiceTerms, write_invoice
from taproot import Network, address_to_script

SATS = 30_000


class Backend(PaperNode):
    """`offered` has all that the client has broadcast. The tip is `age_s` old."""

    def __init__(self):
        super().__init__(1)
        self.offered, self.age_s = [], 0

    def time_at(self, height):
        return int(time.time()) - self.age_s

    def sender(self, *, is_urgent):
        assert is_urgent, "a claim may go to any peer"
        return self

    def send(self, raw):
        self.offered.append(Tx.parse(raw))
        [point] = ChainTx.read(raw).spends
        [spent] = {tx.pays[point.vout] for _, txs in self.made for tx in txs if tx.txid == point.txid}
        assert core_accepts(raw, [spent])
        super().send(raw)


class Looper(Purse):
    """The test plays the provider's part after its offer."""

    def __init__(self, cluster, root, patch, capsys):
        super().__init__(cluster, root, patch, capsys)
        self.node, self.network, self.provider = Backend(), cluster.peer.network, ReverseProvider(self, self)
        self.mine(cluster.blocks.tip)
        self.is_served = True
        """Whether a new loop out finds a wallet service. The test then takes the service's steps."""
        patch.setattr("assent._client.channels.loop_out.starting.has_service", lambda wallet: self.is_served)

    def height(self):
        return len(self.node.made) - 1

    def hold(self, payment_hash, sats, blocks):
        terms = InvoiceTerms(1000 * sats, payment_hash, fresh(), self.cluster.now_s, 43_200, "", (), blocks)
        self.network.invoices[payment_hash] = self.network.first.node_id, terms, None
        self.network.is_holding = True
        return write_invoice(self.network.first, "regtest", terms)

    @property
    def swap(self):
        return self.provider.swaps[-1]

    def start(self, *more, sats=SATS, fails=Waiting.exit_code):
        words = f"{sats}sat", "--provider", self.provider.url, "--wait", "0s", *more
        result = self("channel", "loop-out", *words, *PASS, fails=fails)
        if result.get("loop_out", {}).get("status") == "paying":
            self.await_htlc()
        return result

    def await_htlc(self):
        assert self.cluster.run(lambda: self.swap.payment_hash in self.network.held, ms=30_000), self.out

    def lock(self, depth=6, *, short_sats=0, script=None, source=None, padding=()):
        output = Output(
            self.swap.sats - short_sats, script or address_to_script(self.swap.address, Network.REGTEST)
        )
        lockup = ChainTx.read(Tx((source or Input(fresh(), 0, 0),), (output, *padding)).to_bytes())
        self.node.confirm(lockup)
        self.mine(depth - 1)
        return lockup

    def mine(self, blocks):
        """Add empty blocks, which only the client sees."""
        for _ in range(blocks):
            self.node.mine([])

    def leave(self, blocks):
        self.mine(self.swap.timeout - blocks - self.height())

    def step(self):
        """Drive the chain's side once in a new process, and return the newest loop out."""
        with self.opened() as (_, wallet):
            wallet.sync()
            self.errors = [error.code for error in LoopDriver(wallet, self.keys).step()]
            return list_loop_outs(wallet.ledger)[0]

    def settle(self):
        """Take the payment with the preimage of the claim."""
        preimage = self.node.offered[-1].inputs[0].witness[1]
        payment_hash = sha256(preimage).digest()
        self.network.invoices[payment_hash] = *self.network.invoices[payment_hash][:2], preimage
        self.await_htlc()
        self.release()

    def release(self, *, fail=False):
        self.cluster.peer.release(fail=fail)
        self.network.invoices.clear()
        self.cluster.wait(lambda: not self.cluster.hosted().parts.records.state.payments)

    def confirm_claim(self):
        """Mine the newest claim six deep, also for the members."""
        self.node.confirm()
        self.mine(5)
        self.cluster.blocks.offer(self.node.offered[-1])
        self.cluster.mine(6)

    def ours_msat(self):
        self.cluster.wait(lambda: self.cluster.peer.is_quiet)
        return self.cluster.channel.ours[-1].balances.ours_msat


def _adopt(cluster, name, policy):
    node, wallet_id, now = cluster.node(name), cluster.wallet.wallet_id, cluster.now
    entry = node.policies.profiles.entry_of(
        Texts(policy), wallet_id, at_ms=now.wall_ms, policy_ms=now.wall_ms
    )
    cluster.perform(name, node.visited(lambda turn: turn.store(entry, wallet_id), now, cluster.entropy()))


@pytest.fixture(scope="module")
def lending(tmp_path_factory):
    root = tmp_path_factory.mktemp("loops")
    with pytest.MonkeyPatch.context() as patch:
        cluster = lay_down(root, patch)
    text = (Path(__file__).parents[2] / "configs" / "routing.yaml").read_text().replace("laptop", "client")
    policy = re.sub("node:[0-9a-f]{66}", f"node:{cluster.peer.node_id.hex()}", text)
    for name in cluster.node_names:
        _adopt(cluster, name, policy)
    cluster.run(ms=SETTLE_MS)  # so that the first test meets the same host as the later ones
    return cluster, root


@pytest.fixture
def looper(lending, monkeypatch, capsys):
    made = Looper(*lending, monkeypatch, capsys)
    with made.provider:
        yield made
    made.cluster.lie = None
    made.release(fail=True)
    for name in made.cluster.node_names:  # or the next test's new client would recover this one's loop outs
        made.cluster.member(name).judging.decisions.loop_orders.clear()
