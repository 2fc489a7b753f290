# tier: all
"""A member or the host is recovered from its keys and the backups, while a channel is open."""

from types import SimpleNamespace

import pytest
from worlds.channel_members import HOST, OTHER
from worlds.channels import Cluster
from worlds.controlled import call
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

from assent._device.recover.coordinator import coordinator_records
from assent.cli.status.member_status import channel_lines
from cluster.admin.control.requests import GetStatus
from cluster.admin.status.node_facts import backup_file_of
from cluster.protocol.members.copies import history_of, open_backup
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.log import Anchored
from cluster.signer.node.recovery.recovering import recovery_records
from curve import tagged_hash
from lightning.views import Ending


def backups(cluster, name="node0"):
    node, judge = cluster.node(name), cluster.watch.judges[name].inner
    files = (backup_file_of(node, judge, encode(cluster.roster), plan) for plan in node.keygen.plans.values())
    return [open_backup(reply.file.encode()) for reply in files]


def start_from(cluster, name, records):
    cluster.stop(name)
    seat = cluster.seats[name]
    seat.disk, seat.anchor, seat.previous = records, Anchored(), None
    cluster.restart(name)
    cluster.run(ms=60_000)


def recover_member(cluster, name):
    keys = SimpleNamespace(
        secrets=lambda index: cluster._secrets(name, index),
        sealing_key=lambda: tagged_hash("test/seal", name.encode()),
    )
    entry = cluster.roster.node(cluster.seats[name].identity.public)
    records = recovery_records(backups(cluster), keys, entry, at_ms=cluster.now.wall_ms, random=bytes)
    start_from(cluster, name, records)


def pays(cluster, wallet):
    view = cluster.request(wallet, payment(wallet, script=STRANGER))
    assert cluster.run(lambda: view.final, ms=60_000), view.codes
    return True


@pytest.fixture
def cluster():
    cluster = Cluster().accept()
    cluster.exchange()
    cluster.savings = cluster.make_wallet(1, "vault")
    cluster.run(ms=6_000)
    return cluster


def test_a_recovered_member_says_that_it_cannot_help_and_the_others_close(cluster):
    before_sats = cluster.balance_sats()
    recover_member(cluster, "node2")
    [member] = call(cluster, "node2", GetStatus()).channels
    assert "TAKES NO PART in channels: this node may have lost records" in " ".join(channel_lines(member))
    assert "may have lost records" in dict(cluster.status().troubles)[2]
    assert cluster.status().lost_records == (2,)
    assert cluster.close(force=True).refused is None
    assert cluster.finish().view.ending is Ending.OURS
    assert cluster.balance_sats() > before_sats + 250_000


def test_a_recovered_member_signs_for_the_savings_wallet(cluster):
    recover_member(cluster, "node2")
    cluster.adopt("node2", FRIENDS)
    cluster.stop("node1")
    cluster.run(ms=60_000)
    assert pays(cluster, cluster.savings)


@pytest.mark.parametrize("with_member", [False, True], ids=["alone", "with the node on its device"])
def test_a_recovered_host_pays_and_closes_by_force(cluster, with_member):
    before_sats, history = cluster.balance_sats(), history_of(backups(cluster)[0][0])
    if with_member:
        recover_member(cluster, "node2")
    cluster.books.clear()
    start_from(cluster, HOST, coordinator_records(history))
    assert pays(cluster, cluster.savings)
    assert cluster.close(force=True).refused is None
    assert cluster.finish().view.ending is Ending.OURS
    assert cluster.balance_sats() > before_sats + 250_000


def test_two_coordinators_may_both_be_asked_to_close_by_force():
    cluster = Cluster(spare=True).accept()
    before_sats = cluster.balance_sats()
    assert [cluster.close(force=True, to=name).refused for name in (HOST, OTHER)] == [None, None]
    assert cluster.finish().view.ending is Ending.OURS
    assert cluster.balance_sats() > before_sats + 250_000
