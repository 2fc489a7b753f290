"""What real processes say about a channel with stock lnd: with the host, without it, and in an audit afterwards."""

import json
import os
import subprocess

import pytest
from worlds.channel_cluster import WALLET, channel_cluster
from worlds.lnd import Lnd
from worlds.prometheus import values_in
from worlds.waiting import PATIENCE_S

from assent.cli.commands import run
from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK

pytestmark = [
    pytest.mark.lnd,
    pytest.mark.patient,
    pytest.mark.skipif(os.environ.get("ASSENT_LND_RECOVERY") != "all", reason="set ASSENT_LND_RECOVERY=all"),
]


def codes(world, name):
    facts = world.cluster.run(name, "doctor").facts
    return {
        each["code"] for each in (*facts["found"], *facts["reminders"]) if each["code"].startswith("channel")
    }


def metrics(world, name):
    return values_in(world.cluster.run(name, "metrics", "--once").need()["metrics"])


def text_of(world, name, *words, passphrase=False):
    command = [word for word in world.cluster.words(name, *words, passphrase=passphrase) if word != "--json"]
    return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False).stdout


def test_the_client_and_a_member_show_a_channel_and_its_log_passes_the_audit(btcd, tmp_path, capsys):
    with (
        Lnd(tmp_path / "lnd", btcd) as lnd,
        channel_cluster(tmp_path / "cluster", btcd, listeners=("home", "office")) as world,
    ):
        cluster = world.cluster
        lnd.fund(10_000_000)
        world.deal(1)
        world.accept_from(lnd, 1_000_000, 300_000)
        world.pay(lnd("POST", "/v1/invoices", value=4_000)["payment_request"]).need()
        assert codes(world, CLIENT) == {"channels-unchecked"}
        cluster.running[CLIENT] = cluster.begin(CLIENT, "service", "run")
        world.until("all is well", lambda: not codes(world, CLIENT) and not codes(world, "cloud"), 2)
        # The client's database is from before the deposit, so it must not say that the coins are missing.
        assert f"channel_exit_coins_missing_sats {WALLET}" not in metrics(world, CLIENT)
        world.balance_sats()
        for name in (CLIENT, "cloud"):
            shown = text_of(world, name, "status", passphrase=name == CLIENT)
            assert "payments need 3 (0 to spare), and exits 2 (1 to spare)" in shown
            assert "exit coins: enough" in shown and "enough members listen" in shown
            assert 500 < metrics(world, name)[f"channel_book_locks {WALLET}"] < 511

        cluster.stop(COORDINATOR, "cloud", kill=True)
        world.until("the client misses the host", lambda: codes(world, CLIENT) == {"channel-host-away"}, 5)
        lacks = {"channel-host-away", "channel-updates-stopped"}
        world.until("a member misses both", lambda: codes(world, "home") == lacks, 10)
        assert "if one more fails, exits stop" in text_of(world, "home", "doctor")
        assert metrics(world, "home")[f"channel_spare_members {WALLET} exits"] == 0
        cluster.stop(CLIENT, "home", "office")
        capsys.readouterr()
        run(
            [
                "audit",
                "--json",
                *(str(cluster.datadir(name) / NETWORK) for name in (COORDINATOR, *cluster.nodes)),
            ]
        )
    rules = {rule["rule"]: rule for rule in json.loads(capsys.readouterr().out)["rules"]}
    assert [rule["findings"] for rule in rules.values()] == [[]] * 7
    assert (rules["N7"]["outcome"], rules["N4"]["outcome"], rules["N4"]["checked"]) == ("holds", "holds", 3)
