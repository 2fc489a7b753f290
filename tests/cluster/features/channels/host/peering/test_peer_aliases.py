# tier: all
"""Eclair's `channel_update` names the real id, but it forwards into an unannounced channel only by its alias."""

import pytest
from msgspec.structs import replace
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER

from cluster.features.channels.host import ports
from cluster.features.channels.protocol.members.hosts import Aliases, KeepAliases
from lightning.invoices import read_payable
from lightning.wire import messages as wire

ALIAS = 0xF123_4567_89AB_CDEF


@pytest.fixture
def cluster():
    cluster = Hosts()
    peer, ready = cluster.peer, cluster.peer._ready

    def ready_with_alias():
        ready()
        peer.outbox[-1] = replace(peer.outbox[-1], alias=ALIAS)

    peer._ready = ready_with_alias
    cluster.open().pay_invoice(cluster.peer_invoice(40_000_000)[0])
    cluster.run(ms=5_000)
    return cluster


def hinted(cluster):
    cluster.wait(lambda: cluster.peer.is_live and cluster.connection)
    cluster.run(ms=2_000)
    real = cluster.shown().view.funding_height << 40 | 7 << 16 | cluster.channel.terms.vout
    update = wire.ChannelUpdate(bytes(64), bytes(32), real, 5, 3, 0, 144, 1, 1_000, 100, 450_000_000)
    cluster.tell_host(ports.Received(cluster.connection, update))
    [[hint]] = read_payable(cluster.invoice(5_000_000).invoice, "regtest").hints
    return hint.scid


def test_invoices_name_the_alias_also_after_a_restart_and_at_a_new_host(cluster):
    assert hinted(cluster) == ALIAS
    for name in (HOST, *cluster.node_names):
        cluster.restart(name)
    assert hinted(cluster) == ALIAS

    lie = Aliases(((cluster.channel_id, b"falsely!"),) * 3)
    cluster.tamper = lambda member, order, reply: lie if (member, type(reply)) == (0, Aliases) else reply
    cluster.stop(HOST)
    cluster.shelves[OTHER] |= cluster.books
    cluster.hand_to(OTHER)
    assert hinted(cluster) == ALIAS


def test_neither_the_peer_nor_the_host_gets_further_aliases_stored(cluster):
    cluster.wait(lambda: len(cluster.channel.ours) == len(cluster.channel.theirs) == 1)
    cluster.run(ms=500)
    sizes = [len(cluster.seats[name].disk) for name in (HOST, "node0")]
    cluster.peer.outbox.append(wire.ChannelReady(cluster.peer.id, cluster.peer.node_id, alias=5))
    cluster.run(ms=500)
    order = KeepAliases(((cluster.channel_id, b"another!"), (bytes(32), b"unknown!")))
    assert cluster.order_of(HOST, "node0", order).aliases == ((cluster.channel_id, ALIAS.to_bytes(8)),)
    assert [len(cluster.seats[name].disk) for name in (HOST, "node0")] == sizes
