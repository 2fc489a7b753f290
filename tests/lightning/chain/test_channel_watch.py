# tier: all
"""A node's thread follows a forced close through each kind of chain backend, and a real mempool takes its claims."""

from contextlib import closing
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.btcd import FAUCET, Btcd, program
from worlds.channel_chain import OUR_DELAY, SATS, Parties, Watchers
from worlds.core_double import CoreDouble, Fault
from worlds.electrumx import ElectrumX, server
from worlds.ports import free_port
from worlds.waiting import polls

from chain.branches import proven_transaction
from chain.nodes import Nodes
from cluster.features.channels.process import watch as channel_watch
from cluster.features.channels.process.fellow_prover import Asked, FellowProver
from cluster.features.channels.process.watch import ChannelWatch
from cluster.features.channels.signer.chain.shared_chain import Branches
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import CoreBackend, ElectrumBackend, NodeBackend
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from lightning.log.state import Stage
from taproot import Network, PublicWallet, WalletPath
from taproot.scripts import script_to_address

pytestmark = pytest.mark.ordered


@pytest.fixture(scope="module")
def core(tmp_path_factory):
    if not program().exists():
        pytest.skip(f"needs btcd at {program()}: make peers")
    with Btcd(tmp_path_factory.mktemp("btcd"), FAUCET) as node, CoreDouble(node) as double:
        node.mine(450)  # SegWit is active from block 432 on
        yield double


@pytest.fixture(params=["p2p", "rpc", "electrum"])
def backend(request, core, tmp_path):
    if request.param == "p2p":
        yield NodeBackend(core.node.where)
    elif request.param == "rpc":
        (tmp_path / "password").write_text("u:p\n")
        (tmp_path / "password").chmod(0o600)
        yield CoreBackend(f"http://127.0.0.1:{core.port}", password_file=tmp_path / "password")
    else:
        if not server().exists():
            pytest.skip(f"needs ElectrumX at {server()}: make peers")
        with ElectrumX(tmp_path / "electrumx", core) as electrumx:
            yield ElectrumBackend("127.0.0.1", electrumx.port, secure=False)


class Watched:
    """Members who share the view of one real `ChannelWatch`. The wallet's database is synced as a node does it."""

    def __init__(self, folder, backend, btcd):
        self.world, self.btcd, self.datadir = Watchers(Parties(), folder), btcd, DataDir(folder, "regtest")
        self.datadir.path.mkdir(mode=0o700)
        group = self.world.parties.group
        public = PublicWallet.of_key(Network.REGTEST, group.key, group.chain_code, gap_limit=5)
        self.wallet = SimpleNamespace(wallet_id=group.wallet_id, public=public)
        self.config = SimpleNamespace(network="regtest", chain=(backend,), socks="")
        self.watch = ChannelWatch(self.datadir, self.config)

    def close(self):
        self.watch.close()

    def until(self, condition):
        for _ in polls(lambda: self.watch.trouble, pause_s=0.05):
            self.watch.exchange([(self.wallet, member.claiming) for member in self.world.members])
            if condition():
                return

    def mine(self, blocks):
        self.btcd.mine(blocks)
        tip = self.btcd("getblockcount")
        self.until(lambda: self.world.report().tip == tip)
        source = connect_backends(self.datadir.headers_file, "regtest", self.config.chain)
        with closing(source), WalletDb.opened(self.datadir, self.wallet) as wallet_db:
            follow(wallet_db, source, (0, 0), 0, lambda done, total: None)

    def sight(self):
        return self.world.members[0].claiming.fresh_sight(self.world.now)

    def proven_to_a_fellow(self, height, txid):
        source = connect_backends(self.datadir.headers_file, "regtest", self.config.chain)
        with closing(FellowProver(lambda: source)) as prover:
            asked = Asked(b"", b"", self.wallet, Branches({txid: height}, frozenset(), ()))
            [(_, item)] = prover.answer_fellow(asked).transactions
            return proven_transaction(item.raw, item.index, item.branch, source.header_at(height)[36:68]).txid

    def is_in_mempool(self, position):
        held = self.world.members[0].claiming.chain_work().held[self.world.channel.id]
        return held[position].tx.txid()[::-1].hex() in self.btcd("getrawmempool")


def refuse(*params):
    raise Fault(-32601, "Method not found")


def test_a_forced_close_is_broadcast_paid_for_and_swept(core, backend, tmp_path, monkeypatch):
    monkeypatch.setattr(channel_watch, "REGTEST_POLL_S", 0.2)
    monkeypatch.setattr(core, "_getblockstats", refuse)
    btcd = core.node
    with closing(Watched(tmp_path, backend, btcd)) as node:
        world = node.world
        address = script_to_address(world.parties.funding_script(), Network.REGTEST)
        world.add(world.parties.channel(bytes.fromhex(btcd.give(address, SATS))[::-1], btcd("getblockcount")))
        btcd.give(node.wallet.public.address(WalletPath(0, 0)), 50_000)
        node.mine(1)
        node.until(lambda: node.sight().coins and world.report().views[0].funding_height)
        assert node.sight().checks_witnesses != isinstance(backend, ElectrumBackend)
        world.publish(world.parties.commitment(world.channel, is_ours=True))
        # As if blocks had passed the commitment over, which btcd's miner never does.
        monkeypatch.setattr("lightning.claim_fees.PATIENCE_BLOCKS", 0)
        world.lead(1)
        monkeypatch.setattr("lightning.claim_fees.PATIENCE_BLOCKS", 2)
        node.until(lambda: node.is_in_mempool(0) and node.is_in_mempool(1))
        child = world.members[0].claiming.chain_work().held[world.channel.id][1].tx
        node.mine(OUR_DELAY)
        node.until(lambda: world.report().claims)
        world.lead()
        node.until(lambda: node.is_in_mempool(2))
        node.mine(1)
        node.until(lambda: world.report().views[0].returned_sats > 590_000 and len(node.sight().coins) == 2)

        closing_tx = node.sight().traces[world.channel.id].closing
        assert node.proven_to_a_fellow(closing_tx.height, closing_tx.tx.txid()) == closing_tx.tx.txid()
        whole = node.watch._closes[node.wallet.wallet_id][world.channel.id]
        assert whole.txid() == closing_tx.tx.txid() and whole.inputs[0].witness

        rival = world.parties.channel(b"f" * 32, btcd("getblockcount"), index=1, stage=Stage.FUNDING)
        world.add(replace(rival, funding_inputs=(child.inputs[1].outpoint,)))
        node.until(lambda: node.sight().conflicts == {rival.id: world.report().views[0].closing_height})
        assert node.watch.trouble.startswith("no fee rate") == isinstance(backend, CoreBackend)
        assert "transaction" not in node.watch.trouble


def test_a_backend_that_is_down_is_named_and_gives_no_view(tmp_path):
    with closing(Watched(tmp_path, NodeBackend(f"127.0.0.1:{free_port()}"), None)) as node:
        node.until(lambda: "127.0.0.1" in node.watch.trouble)
        assert node.sight() is None


@pytest.mark.parametrize("sign", ["announcement", "other thread", "none"])
def test_a_quiet_thread_finds_a_block_by_any_sign_or_after_its_longest_pause(
    core, tmp_path, monkeypatch, sign
):
    monkeypatch.setattr(channel_watch, "REGTEST_POLL_S", 0.02)
    monkeypatch.setattr(channel_watch, "QUIET_S", 0.5 if sign == "none" else 10**6)
    real, answers = Nodes.is_quiet, []

    def is_quiet(nodes):
        answers.append(sign != "announcement" or real(nodes))
        return answers[-1]

    monkeypatch.setattr(Nodes, "is_quiet", is_quiet)
    with closing(Watched(tmp_path, NodeBackend(core.node.where), core.node)) as node:
        node.until(lambda: answers[-3:] == [True] * 3)
        core.node.mine(1)
        if sign == "other thread":
            node.watch.hurry()
        node.until(lambda: node.world.report().tip == core.node("getblockcount"))
