"""The hidden close under versions 2 and 3 of the rules, in which a hostile host can keep a log."""

import pytest
from worlds import hidden_close
from worlds.channel_changes import Changing
from worlds.channel_members import HOST, made
from worlds.channel_returns import longer, roll_back
from worlds.nested import fresh

from cluster.features.channels.host import failures
from cluster.features.channels.host.preimage_relay import PreimageRelay
from cluster.features.channels.protocol.orders import NOT_READY, Refused
from cluster.features.channels.protocol.payment_orders import ShowPreimage
from cluster.features.channels.protocol.payments import PayInvoices
from cluster.features.channels.signer import payment_failures
from lightning.bolt3 import shachain
from lightning.log.steps import Fact, FactKind
from lightning.log.tags import Tag
from lightning.views import Ending


class Hiding(hidden_close.Hiding):
    rules = 3


def test_an_htlc_that_the_peer_has_swept_never_fails_and_is_paid_once_the_close_comes_out():
    world = Hiding()
    world.take_and_sweep()
    world.revoke()
    assert not world.has_failed() and Tag.PAYMENT_ENDED in world.refusals
    assert all(world.member(name).membership.newest.paying(world.id).parts for name in world.node_names)
    world.tamper = None
    world.run(ms=6_000)
    assert world.ask_news(PayInvoices((world.request,))).payments[0].preimage == world.preimage


def test_it_fails_without_the_rule(monkeypatch):
    monkeypatch.setattr(payment_failures, "is_held_by_peer", lambda *_: False)
    world = Hiding()
    world.take_and_sweep()
    world.revoke()
    assert world.has_failed() and not world.is_punished()


def test_an_htlc_that_the_peer_has_taken_fails_only_when_justice_has_brought_it_back():
    world = Hiding()
    world.confirm_all(world.commitment, world.success)
    world.revoke()
    assert not world.has_failed() and world.is_punished()
    world.mine(5)
    assert not world.has_failed()
    world.mine()
    assert world.has_failed(ms=60_000)


def test_a_close_with_the_newest_commitment_does_not_hold_up_the_failure():
    world = Hiding()
    world.revoke()
    world.blocks.offer(world.peer.commitment_tx())
    world.mine(200)
    assert world.has_failed() and not world.refusals


def test_a_recent_payment_fails_without_a_view_of_the_chain():
    world = Hiding()
    world.lose_views()
    world.revoke()
    assert world.has_failed() and not world.refusals


def test_an_older_payment_fails_only_with_a_fresh_view(monkeypatch):
    world = Hiding()
    monkeypatch.setattr(payment_failures, "RECENT_MS", 1_000)
    world.run(ms=1_500)
    world.lose_views()
    world.revoke()
    assert not world.has_failed() and world.refusals == {NOT_READY}
    del world._look
    world.mine()
    assert world.has_failed()


def test_a_peer_gains_nothing_by_giving_its_newest_commitment_the_point_of_the_mined_one():
    def repeat_point(world):
        point = world.peer._point
        world.peer._point = lambda number: point(min(number, 1))

    world = Hiding(prepare=repeat_point)
    assert len({theirs.point for theirs in world.channel.theirs}) == 1
    world.take_and_sweep()
    world.revoke()
    assert not world.has_failed(ms=1_000) and Tag.PAYMENT_ENDED in world.refusals


def test_a_small_htlc_whose_justice_never_comes_does_not_stop_the_log():
    world = Hiding(msat=2_900_000)
    world.take_and_sweep()
    world.revoke()
    assert world.has_failed() and not world.refusals


def test_a_member_that_slept_through_the_payment_needs_no_view():
    def put_to_sleep(world):
        world.wait(lambda: not any(world.member(name)._judge.clock_in_doubt for name in world.node_names))
        world.stop("node3")

    world = Hiding(3, 4, prepare=put_to_sleep)
    world.restart("node3")
    world.lose_views()
    world.stop("node0")
    world.revoke()
    assert world.has_failed(ms=10_000)


@pytest.mark.parametrize("is_restarted", [False, True])
def test_an_honest_host_keeps_the_log_going_while_an_old_failure_waits_for_views(monkeypatch, is_restarted):
    world = Hiding()
    world.tamper = None
    monkeypatch.setattr(payment_failures, "RECENT_MS", 0)
    world.lose_views()
    world.wait(lambda: not any(report.tip for report in world.hosted().parts.members.reports().values()))
    if is_restarted:
        world.restart(HOST)  # the peer then asks for the signature again, and revokes
    else:
        monkeypatch.setattr(failures, "RECENT_MS", 0)
        world.revoke()
    # A restarted host first needs the greetings of its members, which come every 5 s.
    world.wait_for(lambda shown: shown.trouble and "chain backend of node0" in shown.trouble.reason, ms=7_000)
    assert world.hosted().parts.records.pending is None and world.hosted().parts.log.is_working
    del world._look
    world.mine()
    assert world.run(lambda: not world.hosted().parts.records.state.payments, ms=10_000)


def test_an_htlc_that_justice_took_with_a_secret_from_outside_the_log_is_gone():
    world = Hiding()
    world.confirm_all(world.commitment)
    claiming = world.member("node0").claiming
    for name in world.node_names:
        world.member(name).claiming.show_preimage(ShowPreimage(shachain.from_seed(world.peer._seed, 1)), None)
    taken = world.success.inputs[0].outpoint
    world.wait(lambda: any(tx.inputs[0].outpoint == taken for tx in world.blocks.mempool.values()))
    world.mine(6)
    assert Fact(world.channel_id, FactKind.HTLC_GONE, 0) in dict(claiming.report(world.now).facts)


@pytest.mark.parametrize("has_relay", [True, False])
def test_a_failure_whose_certificate_only_the_client_gets_is_still_defended(monkeypatch, has_relay):
    """Member 2 is hostile, and member 3 never hears of the revocation. Justice needs it."""
    if not has_relay:
        monkeypatch.setattr(PreimageRelay, "_relay_secrets", lambda relay: None)
    world = Hiding(3, 4, spare=True)
    world.tamper, (*_, hostile, dark) = None, world.node_names
    world.stop(dark)
    records, deliver = world.hosted().parts.records, world.deliver
    world.deliver = lambda sent: (records.state.payments or sent.addressee == "client") and deliver(sent)
    world.revoke()
    assert world.has_failed()
    world.stop(HOST)
    del world.deliver
    world.stop(hostile)
    world.restart(dark)
    assert all(world.member(name).membership.state.payments for name in world._running_nodes())
    world.confirm_all(world.commitment, world.success)
    claiming = world.member(dark).claiming
    claiming.show_preimage(ShowPreimage(fresh()), None)
    assert claiming.view(world.channel_id).ending is Ending.THEIRS
    assert world.run(world.is_punished, ms=25_000) == has_relay


@longer
def test_an_honest_host_keeps_the_log_going_while_a_restored_member_lacks_the_view_for_a_failure():
    world = Hiding(3, 4)
    world.tamper, records = None, world.hosted().parts.records
    roll_back(world, "node3", made(3, 4)[0]["node3"][0])
    world.wait(lambda: world.member("node3").membership.is_ready and records.pending is None)
    world.stop("node0")
    assert_only_the_channel_waits(world, "node3")


@longer
def test_an_honest_host_keeps_the_log_going_while_a_failure_waits_for_views_after_a_change_of_members():
    class Changed(Hiding, Changing):
        pass

    def prepare(world):
        world.replace("node3")
        world.member("node2").payments.ask_payment = lambda order, turn: Refused(NOT_READY, "no verdict")

    world = Changed(3, 4, prepare=prepare)
    world.tamper = None
    world.stop("node0")
    assert_only_the_channel_waits(world, "node2")


def assert_only_the_channel_waits(world, name):
    world.lose_views()
    world.run(ms=16_000)
    world.revoke()
    world.run(ms=3_000)
    assert world.hosted().parts.records.pending is None and name in world.shown().trouble.reason
    del world._look
    world.mine()
    assert world.run(lambda: not world.hosted().parts.records.state.payments, ms=40_000)
