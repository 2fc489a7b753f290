"""The host moves a log to version 4 of the rules by itself, and gets no channel before that."""

from msgspec.structs import replace
from worlds.channel_changes import Changing
from worlds.channel_members import HOST
from worlds.channels import ADDRESS, SATS, Cluster
from worlds.other_release import greet_as
from worlds.paying_host import Payers

from assent._client.channels.health import health_of
from cluster.features.channels.admin.health import member_health
from cluster.features.channels.admin.hosted import hosted_health
from cluster.features.channels.host.newest_rules import Upgrader
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.orders import BEHIND
from cluster.features.channels.protocol.reports import Report
from cluster.features.channels.protocol.requests import TRIAL_RUNS, Phase, TryChannel
from cluster.protocol.members.nodes import Exit
from lightning.log.steps import Verdict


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


def test_a_refused_member_holds_the_upgrade_back_and_payments_go_on():
    world = Payers(3, 4, rules=3)
    assert world.settle_orders(world.ordered())[0].preimage
    greet_as(world, "node3")
    world.restart("node3")
    world.run(ms=20_000)
    world.allow_upgrade()
    assert awaited(world) == ("node3",)
    assert world.settle_orders(world.ordered())[0].preimage and world.state.rules == 2
    greet_as(world)
    world.restart("node3")
    world.wait(lambda: world.state.rules == 4)
    assert world.settle_orders(world.ordered())[0].preimage


def test_the_upgrade_waits_for_no_client_or_coordinator_that_is_off():
    world = Changing(3, 4, rules=3).accept()
    world.approve(world.edits(world.newcomer("till", "client")))
    world.upgrade()
    world.exchange()


def test_the_greetings_that_release_14_stored_stop_no_start():
    world = Payers(rules=3)
    shelf = world.hosted().parts.shelves.add("greeted", dict)
    upgrader = world.hosted().upgrader
    upgrader.run = lambda: shelf.open or shelf.put({"revision": 9}, bytes(32), is_open=True)
    world.wait(lambda: shelf.open)
    world.restart(HOST)
    world.upgrade()
    assert world.settle_orders(world.ordered())[0].preimage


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


def own_findings(world, name="node0"):
    health = member_health(world.node(name), world.node(name).judge, world.member(name), world.now)
    return [each for each in health.findings if each.code == "channel-upgrade-waits"]


def refusals_of_channels(world):
    """Return why a trial, our opening and a peer's offer fail."""
    trial = TryChannel(world.peer.node_id, ADDRESS, SATS)
    while (tried := world.ask(trial, b"t" * 32).refused) and tried.tag == TRIAL_RUNS:
        world.run(ms=2_000)
    assert world.begin() is None
    opened = world.wait_for(Phase.FAILED).trouble
    world.connect()
    world.peer.open(SATS)
    world.wait(lambda: world.hosted().inviter.declined.latest)
    assert not world.status().state.used_ids
    return tried, opened, world.hosted().inviter.declined.latest[-1].why


def test_a_host_that_withholds_the_upgrade_gets_no_channel_and_members_name_it(monkeypatch):
    monkeypatch.setattr(Upgrader, "_is_due", lambda _: False)
    monkeypatch.setattr(Cluster, "upgrade", Cluster.allow_upgrade)
    world = Cluster()
    assert {each.tag for each in refusals_of_channels(world)} == {BEHIND}
    [finding] = own_findings(world)
    assert HOST in finding.text
    monkeypatch.undo()
    world.open()
    assert not own_findings(world)


def test_a_refused_channel_names_the_member_that_holds_the_upgrade_back():
    world = Cluster(3, 4, rules=3)
    world.stop("node3")
    world.allow_upgrade()
    for refused in refusals_of_channels(world):
        assert refused.tag == Trouble.MEMBERS_ASLEEP and "node3" in refused.reason


def test_the_upgrade_needs_only_t_plus_f_members():
    world = Cluster(3, 5, rules=3, books=0)
    world.stop("node4")
    world.upgrade()
    world.restart("node4")
    world.wait(lambda: world.member("node4").membership.state.rules == 4)


def test_a_small_receipt_forces_its_early_exit_under_older_rules_too():
    world = Cluster(rules=3).accept()
    world.peer.pay(world.invoice(5_000_000).invoice, world.blocks.tip + 147)
    world.wait(lambda: world.member("node0").membership.state.accepted)
    world.is_peer_up = False
    world.cut()
    assert [each.severity for each in own_findings(world)] == ["warning"]
    world.mine(147 - 60)
    world.wait(lambda: world.blocks.mempool, ms=30_000)


def test_a_client_warns_of_older_rules_although_the_host_names_nobody():
    world = Cluster(rules=3).accept()
    health = health_of(world.wallet, world.roster, replace(world.status(), upgrade_awaits=()), None)
    assert "channel-upgrade-waits" in [each.code for each in health.findings]
