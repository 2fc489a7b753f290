"""A log below the current rules takes only its upgrade, and loses no coin if it cannot take that."""

import pytest
from worlds.channel_changes import Changing
from worlds.channel_members import HOST, OTHER
from worlds.channels import Cluster, under_rules_3

from assent._client.channels.status.health import health_of
from cluster.features.channels.admin.health import member_health
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.members.orders import Propose
from cluster.protocol.members.nodes import Exit
from lightning.log.state import RULES
from lightning.log.steps import Take
from lightning.views import Ending

PUSHED_SATS, FEES_SATS = 300_000, 15_000


def restart_all(cluster, but=()):
    for name in (*cluster.node_names, HOST):
        cluster.stop(name)
    for name in (*cluster.node_names, HOST):
        if name not in but:
            cluster.restart(name)


def stopped_in_mid_entry(t, n, holders):
    """Return a cluster in which only `holders` have acknowledged the entry with our next commitment."""
    with under_rules_3():
        cluster = Cluster(t, n).accept().listen()
        cluster.exchange()
        cluster.run(ms=35_000)
        records, others = cluster.hosted().parts.records, set(cluster.node_names) - set(holders)

        def is_taking():
            return records.pending and any(isinstance(step, Take) for step in records.pending.steps)

        cluster.on_message = lambda sender, addressee: is_taking() and cluster.dark.update(others)
        cluster.tamper = lambda _, order, reply: None if isinstance(order, Propose) and is_taking() else reply
        cluster.peer.add(5_000_000)
        cluster.wait(is_taking)
        cluster.dark = set(others)
        cluster.run(ms=1_000)
    held = [name for name in cluster.node_names if cluster.member(name).membership.pending]
    assert held == list(holders) and records.state.rules == 3
    cluster.on_message = lambda sender, addressee: None
    cluster.tamper, cluster.dark = None, set()
    cluster._entries.clear()  # the host may replace this one entry
    return cluster


def check_swept(cluster, before_sats, host=HOST):
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    view = cluster.wait_for(lambda shown: shown.view.sweep_height, host).view
    assert view.ending is Ending.OURS
    cluster.mine(view.sweep_height - cluster.blocks.tip)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    assert cluster.balance_sats() > before_sats + PUSHED_SATS - FEES_SATS


def test_a_new_wallet_takes_the_rules_in_its_first_entry():
    state = Cluster(books=0).status().state
    assert (state.height, state.rules) == (1, RULES)


def test_a_3_of_4_that_has_lost_a_member_upgrades_and_then_replaces_it():
    with under_rules_3():
        cluster = Changing(3, 4, spare=True).accept()
        cluster.exchange()
        cluster.run(ms=35_000)
    restart_all(cluster, but=["node3"])
    cluster.wait(lambda: cluster.hosted().parts.records.state.rules == RULES)
    cluster.replace("node3", way=Exit.LOST)
    cluster.exchange()


@pytest.mark.parametrize("holders", [(), ("node0",)])
def test_the_upgrade_replaces_an_entry_that_few_members_hold(holders):
    cluster = stopped_in_mid_entry(3, 4, holders)
    restart_all(cluster)
    cluster.wait(lambda: cluster.peer.is_live and cluster.peer.is_quiet)
    assert cluster.member("node0").membership.state.rules == RULES
    assert isinstance(cluster.be_paid(cluster.invoice(5_000_000))[0], bytes)


@pytest.mark.parametrize("host", [HOST, OTHER])
@pytest.mark.parametrize(("t", "n", "holding"), [(2, 3, 1), (2, 3, 3), (3, 4, 2)])
def test_a_log_that_stopped_in_mid_entry_closes_by_force_and_loses_nothing(t, n, holding, host):
    cluster = stopped_in_mid_entry(t, n, [f"node{i}" for i in range(holding)])
    before_sats = cluster.balance_sats()
    restart_all(cluster, but=cluster.node_names[t:] if n == 3 else ())
    cluster.run(ms=20_000)
    assert cluster.status().state.rules == 3
    if host == OTHER:
        cluster.stop(HOST)
        cluster.restart(OTHER)
    assert cluster.close(force=True, to=host).refused is None
    check_swept(cluster, before_sats, host)


def test_members_on_both_sides_of_that_entry_exit_without_a_coordinator_when_a_payment_expires():
    with under_rules_3():
        cluster = Cluster(3, 4).accept().listen()
        cluster.peer.network.is_holding = True
        cluster.ask_news(PayInvoices((cluster.order(cluster.peer_invoice(20_000_000)[0])[1],)))
        cluster.run(ms=35_000)
        [held] = cluster.member("node0").membership.state.payments
        records = cluster.hosted().parts.records
        cluster.on_message = lambda *_: records.pending and cluster.dark.update({"node2", "node3"})
        cluster.peer.add(5_000_000)
        cluster.wait(lambda: records.pending)
        cluster.dark = {"node2", "node3"}
        cluster.run(ms=1_000)
    restart_all(cluster, but=[HOST])
    numbers = [
        cluster.member(name).membership.newest.channels[0].ours[-1].number for name in cluster.node_names
    ]
    assert numbers[0] == numbers[1] == numbers[2] + 1 == numbers[3] + 1
    cluster.mine(held.parts[0].expiry - cluster.blocks.tip + 145)
    assert cluster.run(lambda: cluster.blocks.mempool, ms=120_000)


def test_a_log_that_cannot_upgrade_is_reported_and_gives_no_invoice():
    cluster = stopped_in_mid_entry(2, 3, ["node0"])
    restart_all(cluster)
    cluster.run(ms=20_000)
    node = cluster.node("node1")
    own = member_health(node, node.judge, cluster.member("node1"), cluster.now)
    for health in (own, health_of(cluster.wallet, cluster.roster, cluster.status(), None)):
        assert "channel-upgrade-waits" in [each.code for each in health.findings]
    with pytest.raises((AssertionError, ValueError)):
        cluster.invoice(5_000_000)
    assert cluster.news[-1].refused is not None


@pytest.mark.parametrize("stopped", [(), ("node2",)], ids=["upgraded", "not upgraded"])
def test_a_commitment_that_was_revoked_under_lower_rules_is_punished_with_its_htlc(stopped):
    with under_rules_3():
        cluster = Cluster().accept()
        cluster.peer.pay(cluster.invoice(50_000_000).invoice, cluster.blocks.tip + 147)
        cluster.wait(lambda: len(cluster.peer.commitment_tx().outputs) == 5)
        revoked, before_sats = cluster.peer.commitment_tx(), cluster.balance_sats()
        cluster.run(ms=35_000)
    restart_all(cluster, but=stopped)
    cluster.run(ms=20_000)
    assert cluster.member("node0").membership.state.rules == (3 if stopped else RULES)
    cluster.blocks.offer(revoked)
    cluster.mine()
    cluster.wait(lambda: len(cluster.blocks.mempool) == 3)
    cluster.mine()
    assert cluster.balance_sats() - before_sats > sum(output.sats for output in revoked.outputs) - FEES_SATS
