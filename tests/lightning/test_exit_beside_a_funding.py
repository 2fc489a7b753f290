"""With lnd and btcd, an exit gets its fee while the funding of another channel waits in the mempool."""

import pytest
from worlds import channel_cluster as worlds
from worlds.lnd import Lnd, confirm

from assent.demo.local_cluster import CLIENT
from policy.judging.lightning.channel_tags import EXIT_COIN

pytestmark = pytest.mark.lnd


def test_an_exit_gets_its_fee_while_a_funding_waits(btcd, tmp_path, monkeypatch):
    monkeypatch.setattr(worlds, "COINS", 1)
    with Lnd(tmp_path / "hub", btcd) as hub, worlds.channel_cluster(tmp_path / "us", btcd) as world:
        world.deal(2)
        first = world.open_to(hub, 900_000)
        opening = "open", f"{hub.key}@127.0.0.1:{hub.port}", "800000sat", "--fee", "2sat/vB", "--wait", "0s"
        refused = world.run(*opening)
        assert refused.code == 4 and EXIT_COIN in str(refused.facts), refused

        address = world.cluster.run(CLIENT, "receive", "--wallet", worlds.WALLET).need()["address"]
        confirm(btcd, deposit := btcd.give(address, 50_000))
        world.raise_fees()
        hub.catch_up()
        # A refusal costs neither the last book nor the peer's one place for a pending channel.
        second = world.until(
            "the members see the coin", lambda: (done := world.run(*opening)).code == 0 and done.need(), 1
        )
        world.close(first, "--force")
        commitment = world.spender(first["funding_txid"], first["funding_vout"])
        child = world.spender(deposit, world.amounts_sats(deposit).index(50_000))
        assert world.transaction(child)["vin"][0]["txid"] == commitment
        assert second["funding_txid"] in btcd("getrawmempool")
