"""The host moves a log to version 4 of the rules by itself, and leaves no machine behind."""

import pytest
from msgspec.structs import replace
from worlds.channel_changes import Changing
from worlds.channel_members import HOST, OTHER
from worlds.channels import DAY_MS, Cluster
from worlds.older_release import run_older
from worlds.paying_host import Payers

from cluster.features.channels.admin.hosted import hosted_health
from cluster.features.channels.protocol.reports import Report
from cluster.protocol.members.nodes import Exit
from lightning.log.steps import Verdict

pytestmark = pytest.mark.slow


def awaited(world):
    """Return for whom the upgrade waits, which the host's finding must name."""
    world.run(ms=20_000)
    names, [health] = world.hosted().upgrader.awaited(), hosted_health(world.coordinator)
    [finding] = (each for each in health.findings if each.code == "channel-upgrade-waits")
    assert ", ".join(names) in finding.text
    return names


def test_a_new_wallet_takes_the_rules_in_its_first_entry_although_a_coordinator_is_off():
    status = Cluster(books=0).status()
    assert (status.state.height, status.state.rules, status.upgrade_awaits) == (1, 4, ())


@pytest.mark.parametrize("name", ["node2", "client", OTHER])
def test_an_older_machine_holds_the_upgrade_back_and_payments_go_on(name):
    world = Payers(rules=3, spare=True)
    run_older(world, name, revision=8)
    for each in (name, HOST):
        world.restart(each)
    world.run(ms=20_000)
    world.allow_upgrade()
    if name in world.node_names:
        world.member(name).knows_rules = None
    assert awaited(world) == (name,)
    assert world.settle_orders(world.ordered())[0].preimage and world.state.rules == 2
    run_older(world)
    world.restart(name)
    world.wait(lambda: world.state.rules == 4)
    assert world.settle_orders(world.ordered())[0].preimage


def test_machines_that_were_not_heard_may_be_older_but_a_client_is_remembered():
    world = Payers(3, 5, rules=3)
    for name in ("node4", "client"):
        world.stop(name)
    world.restart(HOST)
    world.allow_upgrade()
    assert awaited(world) == ("node4", OTHER) and world.state.rules == 2


def test_removing_devices_that_are_gone_lets_the_upgrade_go_on():
    world = Changing(3, 4, rules=3).accept()
    world.approve(world.edits(world.newcomer("till", "client")))
    world.allow_upgrade()
    assert awaited(world) == (OTHER, "till")
    removal = world.propose_members("node0", world.edits(removed=(OTHER, "till")))
    world.vote(removal, "node1", "node2")
    world.advance(15 * DAY_MS)
    world.wait(lambda: world.state.rules == 4)


def test_replacing_a_lost_member_lets_the_upgrade_go_on():
    world = Changing(3, 4, rules=3, spare=True).accept()
    world.exchange()
    world.stop("node3")
    world.allow_upgrade()
    assert awaited(world) == ("node3",)
    world.replace("node3", way=Exit.LOST)
    world.wait(lambda: world.state.rules == 4)
    world.exchange()


def test_a_false_word_does_not_stop_the_log():
    world = Payers(rules=3, spare=True)
    false = Verdict(2, bytes(64))
    world.tamper = lambda i, order, it: (
        replace(it, knows_rules=false) if i == 2 and isinstance(it, Report) else it
    )
    world.allow_upgrade()
    assert awaited(world) == ("node2",) and world.settle_orders(world.ordered())[0].preimage


def test_a_channel_under_version_1_is_paid_after_the_upgrade():
    world = Cluster(rules=3, spare=True).accept()
    world.exchange()
    world.upgrade()
    assert isinstance(world.be_paid(world.invoice(5_000_000))[0], bytes)


def test_the_old_members_keep_the_log_until_an_older_newcomer_is_upgraded():
    world = Changing(3, 4).accept()
    world.deal("node3")
    run_older(world, "new", revision=8)
    world.restart("new")
    assert awaited(world) == (world.board(HOST).roster.name_of(world.key("new")),) and not world.state.epoch
    world.exchange()
    run_older(world)
    world.restart("new")
    world.resume()
