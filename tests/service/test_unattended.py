"""With the wallet service, a payment finishes although nobody types anything."""

from __future__ import annotations

import os
import signal

import pytest
from worlds.served import STRANGER, ServedWallet, eventually

pytestmark = pytest.mark.slow


def test_a_payment_approved_after_the_service_was_killed_is_mined(wallet: ServedWallet) -> None:
    cluster = wallet.cluster
    cluster.stop_service()
    cluster.stop("home")
    wallet.fund(1_000_000)
    try:
        assert cluster.run("home", "run", "--background", passphrase=True).need()["parties"] == [
            "node",
            "client",
        ]
        payment = wallet.ask_to_pay(40_000)
        killed = cluster.service_pid()
        os.kill(killed, signal.SIGKILL)
        eventually(lambda: cluster.service_pid() not in (0, killed))
        wallet.approve()

        assert eventually(lambda: wallet.paid_sats(STRANGER)) == [40_000]
        wallet.node.mine(1)
        log = cluster.datadir("home") / "run.log"
        eventually(lambda: f"payment {payment[:12]}: confirmed" in log.read_text())
    finally:
        stopped = cluster.run("home", "stop")
        cluster.start("home")
    assert stopped.need() == {"stopped": ["node", "client"]}
    assert not cluster.service_pid()
