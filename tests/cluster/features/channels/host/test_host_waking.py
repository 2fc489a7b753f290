# tier: all
"""The host works on a member's reply only if a round can end, and then at once."""

import pytest
from worlds.channels import Cluster

from cluster.features.channels.host.host import BUSY_POLL_MS
from cluster.features.channels.host.wallet import HostedWallet
from cluster.features.channels.protocol.members.orders import Propose, Refused


@pytest.mark.parametrize("fault", [None, "silence", "refusal"])
def test_no_round_waits_for_a_timer_and_most_replies_cause_no_work(fault, monkeypatch):
    cluster = Cluster(3, 4).accept()
    cluster.pay_invoice(cluster.peer_invoice(5_000_000)[0])
    bystander = ({0, 1, 2, 3} - set(cluster.channel.next_signers.ids)).pop()
    told = {"silence": None, "refusal": Refused("policy-made-up", "no")}
    if fault:
        cluster.tamper = lambda member, order, reply: (
            told[fault] if member == bystander and isinstance(order, Propose) else reply
        )
    needed, take_replies = [], HostedWallet.take_replies
    monkeypatch.setattr(
        HostedWallet, "take_replies", lambda *given: needed.append(take_replies(*given)) or needed[-1]
    )
    began_ms = cluster.now.monotonic_ms
    assert cluster.pay_invoice(cluster.peer_invoice(5_000_000)[0]).sent_msat == 5_000_000
    assert cluster.now.monotonic_ms - began_ms < BUSY_POLL_MS
    assert needed.count(True) <= len(needed) / 2
