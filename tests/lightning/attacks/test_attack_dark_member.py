"""Keep one honest member of a 3-of-4 in the dark, or on a rival entry, until an HTLC is due.

The fourth member is hostile and falls silent, so an exit needs that one. Only it listens.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_fellows import MSAT, Unhosted

from cluster.features.channels.protocol.members.orders import Acked, Propose
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.fellowship.exchange import Exchange
from lightning.htlc_deadlines import GRACE_BLOCKS
from lightning.log.receiving import EXIT_BLOCKS
from lightning.log.steps import Accept, Take

HOSTILE, VICTIM = "node2", "node3"
OTHERS = "node0", "node1", HOSTILE


def in_the_dark():
    cluster = Unhosted(3, 4).accept()
    cluster.dark, expiry = {VICTIM}, cluster.blocks.tip + 147
    cluster.peer.pay(cluster.invoice(MSAT).invoice, expiry)
    order = cluster.take_over(lambda order: isinstance(order, AskPreimage))
    for name in OTHERS:
        cluster.command(name, cluster.newest, order)
    return cluster, expiry - EXIT_BLOCKS


def split(cluster, entry):
    """Get `entry` certified in secret, while the victim acknowledges an empty one."""
    rival = replace(entry, steps=())
    for name in cluster.node_names:
        assert isinstance(cluster.command(name, Propose(rival if name == VICTIM else entry)), Acked)


def on_a_rival_with_an_older_lock():
    cluster = Unhosted(3, 4).accept()
    _, htlc = cluster.hold_payment()
    cluster.peer.add(5_000_000)
    split(cluster, cluster.take_entry(Take))
    return cluster, htlc.expiry + GRACE_BLOCKS


def on_a_rival_that_has_not_accepted_the_htlc():
    cluster = Unhosted(3, 4).accept()
    expiry = cluster.blocks.tip + 147
    cluster.peer.pay(cluster.invoice(MSAT).invoice, expiry)
    split(cluster, cluster.take_entry(Accept))
    return cluster, expiry - EXIT_BLOCKS


def exits(prepare):
    cluster, due_height = prepare()
    cluster.stop(HOSTILE)
    cluster.mine_to(due_height)
    return cluster.listen(VICTIM).broadcasts()


ATTACKS = [
    (in_the_dark, "_take_log"),
    (on_a_rival_with_an_older_lock, "_take_entry"),
    (on_a_rival_that_has_not_accepted_the_htlc, "_take_entry"),
]


@pytest.mark.parametrize("prepare", [row[0] for row in ATTACKS])
def test_the_three_honest_members_exit(prepare):
    assert exits(prepare)


@pytest.mark.parametrize(("prepare", "rule"), ATTACKS)
def test_if_members_took_nothing_from_each_other_the_htlc_would_expire(monkeypatch, prepare, rule):
    monkeypatch.setattr(Exchange, rule, lambda *args: None)
    assert not exits(prepare)
