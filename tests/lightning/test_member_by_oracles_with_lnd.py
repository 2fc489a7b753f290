"""Real processes and lnd: a member without a chain backend opens, is paid and exits, by what its fellows serve."""

import os
import shutil
from contextlib import suppress

import pytest
from e2e.tour import REPOSITORY
from worlds import channel_cluster as worlds
from worlds.channel_cluster import AnchoredCluster, channel_cluster
from worlds.lnd import Lnd
from worlds.waiting import polls

from cluster.errors import Refused
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from cluster.signer.node.node import HELLO_EVERY_MS

pytestmark = [
    pytest.mark.lnd,
    pytest.mark.skipif(os.environ.get("ASSENT_LND_RECOVERY") != "all", reason="set ASSENT_LND_RECOVERY=all"),
]

ORACLES, SMALL, SATS = ("home", "office"), "cloud", 1_000_000


class WithOracles(AnchoredCluster):
    def create(self):
        super().create()
        keys = ", ".join(f"{name}: '{self._oracle_key(name)}'" for name in ORACLES)
        policy = self.root / "filters.yaml"
        home = (REPOSITORY / "configs" / "home.yaml").read_text()
        policy.write_text(f"{home}\nchain: {{oracles: {{{keys}}}, need: 2, use: filters}}\n")
        shutil.rmtree(self.datadir(SMALL))
        (self.root / f"{SMALL}.anchor").unlink(missing_ok=True)
        options = ("--name", SMALL, "--network", "regtest", "--role", "node", "--kdf-memory", "19")
        self.run(SMALL, "init", *options, "--policy", str(policy), passphrase=True).need()

    def approve(self, name, subject, *options):
        """Repeat the approval, which a node refuses until heartbeats have shown it the others' backends."""
        for _ in polls("the nodes do not know each other's backends", pause_s=HELLO_EVERY_MS / 1000):
            with suppress(Refused):
                super().approve(name, subject, *options)
                break

    def _oracle_key(self, name):
        seed = unseal_seed(DataDir(self.datadir(name), "regtest"), f"the passphrase of {name}".encode())
        return seed.keys("regtest").oracle_key().point().xonly().hex()


def test_a_member_without_a_backend_opens_is_paid_and_exits(btcd, tmp_path, monkeypatch):
    configure = worlds._configure

    def without_a_backend(cluster, name, **keys):
        if name != SMALL:
            configure(cluster, name, **keys, oracle=name in ORACLES and "true")

    monkeypatch.setattr(worlds, "_configure", without_a_backend)
    (tmp_path / "lnd").mkdir()
    with (
        Lnd(tmp_path / "lnd", btcd) as lnd,
        channel_cluster(tmp_path / "c", btcd, kind=WithOracles, listeners=ORACLES) as world,
    ):
        lnd.fund(10 * SATS)
        world.deal(1)

        def heights():
            return {view.height for view in world.cluster.node(SMALL).status().oracle_views if not view.fault}

        world.until("the member has read the chain", lambda: heights() == {btcd("getblockcount")})
        channel = world.accept_from(lnd, SATS, 300_000)
        invoice = world.invoice(50_000)
        lnd.pay(invoice)
        assert world.receipt(invoice)

        world.cluster.stop("office", kill=True)  # from here on, too few oracles attest
        world.close(channel, "--force")
        commitment = world.spender(channel["funding_txid"], channel["funding_vout"])
        btcd.mine(1)
        btcd.mine(channel["exit_delay_blocks"] - 1)
        assert world.spender(commitment, world.amounts_sats(commitment).index(350_000))
