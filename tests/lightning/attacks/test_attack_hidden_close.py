# tier: all
"""Have a payment end as failed although the peer takes its HTLC on chain.

The peer fails the HTLC, gets every signature for that, and keeps back only its revocation. It publishes the commitment
that still has the HTLC, and the host keeps that close out of the log.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST, made
from worlds.channel_returns import roll_back
from worlds.hidden_close import Hiding
from worlds.many_peers import Many

from cluster.features.channels.host.receiving.preimage_relay import PreimageRelay
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.signer.chain import claiming, outlook
from lightning import htlc_deadlines
from lightning.log.steps import Fact, FactKind

with_and_without_the_rule = pytest.mark.parametrize("has_rule", [True, False])


class TwoPeers(Hiding, Many):
    """Our balance is only with the second peer, so the payment goes through that."""

    def accept(self, **terms):
        if terms:
            return super().accept(**terms)
        self.honest = self.add_peer(push_msat=0)
        return self.add_peer(push_msat=300_000_000)


def is_paid(world, invoice, ms=30_000):
    [htlc_id] = world.peer.pay(invoice.invoice, world.blocks.tip + 147)
    world.run(lambda: htlc_id in world.peer.results, ms=ms)
    return isinstance(world.peer.results.get(htlc_id), bytes)


def states_gone(world, name):
    facts = dict(world.member(name).claiming.report(world.now).facts)
    return Fact(world.channel_id, FactKind.HTLC_GONE, 0) in facts


def test_an_htlc_that_the_peer_has_swept_never_fails_and_is_paid_once_the_close_comes_out():
    world = Hiding()
    world.take_and_sweep()
    world.revoke()
    assert not world.has_failed() and not world.refusals
    assert all(world.member(name).membership.newest.paying(world.id).parts for name in world.node_names)
    world.tamper = None
    world.run(ms=6_000)
    assert world.ask_news(PayInvoices((world.request,))).payments[0].preimage == world.preimage
    world.mine(101)
    world.wait(lambda: world.id in world.ends)
    assert world.ends[world.id].sent_msat == 4_000_000


@pytest.mark.parametrize(
    "rule", ["lightning.htlc_deadlines.is_held_by_peer", "lightning.log.failing.needs_fact"]
)
def test_it_fails_without_the_rule(monkeypatch, rule):
    monkeypatch.setattr(rule, lambda *_: False)
    world = Hiding()
    world.take_and_sweep()
    world.revoke()
    assert world.has_failed() and not world.is_punished()


@pytest.mark.parametrize("is_swept", [False, True])
def test_a_peer_that_fails_an_htlc_which_it_has_taken_stops_no_other_channel(is_swept):
    """The host's code is honest. It only hears of the close after the peer's revocation."""
    world = TwoPeers(3, 4)
    world.take_and_sweep() if is_swept else world.confirm_all(world.commitment, world.success)
    invoice = world.invoice(5_000_000)
    world.revoke()
    assert not world.has_failed() and world.is_punished() != is_swept
    world.tamper = None
    world.use(world.honest)
    world.run(ms=6_000)
    assert is_paid(world, invoice), world.hosted().parts.log.worker.trouble


@with_and_without_the_rule
def test_a_stale_view_states_no_failure(monkeypatch, has_rule):
    world = Hiding()
    world.lose_views()
    world.take_and_sweep()
    if not has_rule:
        monkeypatch.setattr(claiming.Claiming, "fresh_sight", lambda self, now: self._sight)
    world.revoke()
    assert world.has_failed() != has_rule and not world.refusals


@with_and_without_the_rule
@pytest.mark.parametrize("flaw", ["unplaced", "gap"])
def test_a_view_that_may_hide_the_htlc_states_no_failure_and_stops_no_other_channel(
    monkeypatch, flaw, has_rule
):
    world = TwoPeers(2, 3)
    trace, attacked = world.blocks.trace, world.channel_id

    def flawed(watch, scripts):
        seen = trace(watch, scripts)
        if watch.channel != attacked or seen.closing is None:
            return seen
        if flaw == "gap":
            return replace(seen, closing=None, taken=(), seconds=(), has_gap=True)
        renumbered = replace(seen.closing.tx, locktime=seen.closing.tx.locktime ^ 64)
        return replace(seen, closing=replace(seen.closing, tx=renumbered))

    world.blocks.trace = flawed
    world.take_and_sweep()
    if not has_rule:
        monkeypatch.setattr(htlc_deadlines, "is_conclusive", lambda *_: True)
    world.revoke()
    assert world.has_failed() != has_rule
    world.use(world.honest)
    assert is_paid(world, world.invoice(5_000_000))


@with_and_without_the_rule
def test_a_revocation_that_is_only_pending_or_shown_states_no_failure(monkeypatch, has_rule):
    """A host could keep such a verdict, and have the entry certified only when the peer has swept the HTLC."""
    world = Hiding(3, 4).listen()
    pending, shown = (world.member(name).membership for name in ("node0", "node3"))
    world.run(ms=35_000)
    if not has_rule:

        def from_any_state(certified, channel, *seen):
            state = (pending if certified is pending.state else shown).possible[-1]
            return htlc_deadlines.failure_facts(state, state.channel(channel.id), *seen)

        monkeypatch.setattr(outlook, "failure_facts", from_any_state)
    world.dark = {"node2", "node3"}
    world.revoke()
    world.wait(lambda: len(shown.possible) == 2)
    assert pending.pending and not shown.pending
    assert states_gone(world, "node0") == states_gone(world, "node3") != has_rule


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


def test_a_peer_gains_nothing_by_giving_its_newest_commitment_the_point_of_the_mined_one():
    def repeat_point(world):
        point = world.peer._point
        world.peer._point = lambda number: point(min(number, 1))

    world = Hiding(prepare=repeat_point)
    assert len({theirs.point for theirs in world.channel.theirs}) == 1
    world.take_and_sweep()
    world.revoke()
    assert not world.has_failed(ms=1_000) and not world.refusals


def test_a_small_htlc_whose_justice_never_comes_does_not_stop_the_log():
    world = Hiding(msat=2_900_000)
    world.take_and_sweep()
    world.revoke()
    assert world.has_failed() and not world.refusals


def test_a_failure_waits_for_views_and_says_whose_while_the_log_goes_on():
    world = TwoPeers(2, 3)
    world.tamper = None
    world.lose_views()
    world.revoke()
    assert not world.has_failed() and "chain backend of node0" in world.shown().trouble.reason
    world.use(world.honest)
    world.exchange()
    del world._look
    world.mine()
    assert world.has_failed()


def test_a_failure_whose_certificate_only_the_client_gets_is_still_defended(monkeypatch):
    """Member 2 is hostile, and member 3 never hears of the revocation. The certified state brings it, with no relay."""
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
    assert world.run(world.is_punished, ms=25_000)


@pytest.mark.parametrize("is_swept", [False, True])
def test_a_restored_member_states_a_failure_like_any_other(is_swept):
    world = Hiding(3, 4)
    roll_back(world, "node3", made(3, 4)[0]["node3"][0])
    world.wait(lambda: world.member("node3").membership.is_ready)
    world.stop("node1")
    if is_swept:
        world.take_and_sweep()
    world.revoke()
    assert world.has_failed(ms=10_000) != is_swept and not states_gone(world, "node3") * is_swept
