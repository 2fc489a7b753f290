# tier: all
"""Nothing that a payer, a peer or a member does during a forward harms the other channel or stops the log."""

from itertools import count

import pytest
from msgspec.structs import replace
from worlds.forwarding_host import FEE_MSAT, MSAT, Router
from worlds.nested import fresh

from cluster.features.channels.host.forwarding import probes
from cluster.features.channels.protocol.members.orders import Propose, Refused
from cluster.features.channels.protocol.reports import Report
from lightning.log.steps import Sign
from lightning.log.tags import Tag
from lightning.onion.codes import Code
from lightning.wire import messages as wire


class Redialling(Router):
    """Both peers connect again when the host hangs up, as it does to name new signers."""

    def step(self):
        if len(getattr(self, "ids", ())) == 2 and self.connection and not self.others:
            self.use(self.up if self.peer is self.down else self.down)
        super().step()


@pytest.fixture
def world(monkeypatch):
    monkeypatch.setattr(probes, "BURST_SHARE", 1)
    return Redialling()


def advance(world, steps):
    """Run until entries were stored or certified so many times. Return False if the forward is over."""

    def stage():
        return 2 * world.state.height + bool(world.hosted().parts.records.pending)

    last = stage() + steps
    world.wait(lambda: stage() >= last or world.up.is_quiet)
    return not world.up.is_quiet


def is_usable(world, peer):
    world.use(peer)
    return isinstance(world.be_paid(world.invoice(MSAT))[0], bytes)


def set_fees(world):
    """Go above what we would sign, and back to `commitment_rate`."""
    for feerate in (100_000, 2_500):
        for peer in world.ids:
            peer.set_fee(feerate)
        world.run(ms=2_000)


def pause_a_member(world):
    world.stop("node0")
    world.run(ms=40_000)
    world.restart("node0")


def pause(world, peer):
    world.use(peer)
    world.is_peer_up = False
    world.cut()
    world.run(ms=12_000)
    world.is_peer_up = True
    world.connect()


def pause_the_payer(world):
    pause(world, world.up)


def pause_the_payee(world):
    pause(world, world.down)


@pytest.mark.parametrize("disturb", [set_fees, pause_a_member, pause_the_payer, pause_the_payee])
def test_both_htlcs_end_alike_after_a_disturbance_at_each_stage(world, disturb):
    paid = 0
    for steps in count(1):
        sent = world.offer()
        if not advance(world, steps):
            break
        disturb(world)
        world.wait_quiet()
        assert sent.result in (sent.preimage, Code.TEMPORARY_CHANNEL_FAILURE), steps
        paid += sent.result == sent.preimage
        assert world.gains_msat() == (paid * (MSAT + FEE_MSAT), -paid * MSAT), steps
    assert sent.result == sent.preimage, world.forwarder.last_refusal
    assert steps >= 10 and paid >= 4 and not world.blocks.mempool


@pytest.mark.parametrize(("how", "steps"), [("shutdown", 4), ("shutdown", 8), ("ask", 6), ("force", 6)])
@pytest.mark.parametrize(("side", "is_paid"), [("up", True), ("down", True), ("down", False)])
def test_a_close_of_one_channel_leaves_the_other_usable(world, side, how, steps, is_paid):
    closing, other = (world.up, world.down) if side == "up" else (world.down, world.up)
    world.use(closing)
    sent = world.offer(120_000_000, blocks=12, **{} if is_paid else {"secret": fresh()})
    advance(world, steps)
    if how == "shutdown":
        closing.shut_down()
    else:
        assert world.close(force=how == "force").refused is None
    world.wait(lambda: world.blocks.mempool and (closing.closes or how == "force"))
    for _ in range(8):
        world.mine(6)
        if world.run(lambda: other.is_quiet, ms=6_000):
            break
    assert other.is_quiet
    if how != "force":
        assert sum(world.gains_msat()) == 121_000 * (sent.result == sent.preimage)
    assert is_usable(world, other)


def test_our_shutdown_waits_for_an_htlc_that_is_proposed(world):
    world.use(world.down)
    sent, records = world.offer(), world.hosted().parts.records
    world.wait(
        lambda: records.pending and any(isinstance(it, Sign) and it.verdicts for it in records.pending.steps)
    )
    world.tamper = lambda member, order, reply: None if isinstance(order, Propose) else reply
    world.down.shut_down()
    world.run(ms=500)
    assert not any(isinstance(it, wire.Shutdown) for it in world.down.heard)
    world.tamper = None
    world.wait(lambda: world.down.closes and sent.result == sent.preimage)


def test_a_mutual_close_before_the_failure_is_final_still_fails_the_payer(world):
    sent = world.held()
    world.tamper = lambda member, order, it: replace(it, facts=()) if isinstance(it, Report) else it
    world.down.release(fail=True)
    world.down.shut_down()
    world.wait(lambda: world.down.closes and world.blocks.mempool)
    world.mine(6)
    world.run(ms=6_000)
    assert sent.result is None
    world.tamper = None
    world.wait(lambda: sent.result == Code.MPP_TIMEOUT)
    assert is_usable(world, world.up)


def replay(world, sent):
    add = world.up._adds[sent.id][1]
    again = world.up._add(add.msat, add.payment_hash, add.expiry, add.onion)
    world.up._onion_secrets[again] = world.up._onion_secrets[sent.id]
    world.up._sign()
    return sent._replace(id=again)


@pytest.mark.parametrize("steps", [1, 7, 13])
def test_a_replayed_onion_that_the_payee_fails_costs_us_nothing(world, steps):
    route = world.down.network.route
    world.down.network.route = lambda add: (
        [wire.UpdateFailHtlc(add.channel_id, add.id, bytes(292))] if add.id else route(add)
    )
    sent = world.offer()
    advance(world, steps)
    again = replay(world, sent)
    world.wait_quiet()
    world.wait(lambda: not world.state.forwards)
    assert world.gains_msat() == ((1 + (again.result == sent.preimage)) * (MSAT + FEE_MSAT), -MSAT)
    assert world.hosted().money.earnings.account().end.msat == sum(world.gains_msat())


def test_a_reason_of_any_length_fails_the_forward_and_keeps_both_connections(world):
    connections = {world.connection, *world.others}
    for size, passed in ((0, 292), (4_096, 4_096), (65_000, 292)):
        world.down.network.route = lambda add, n=size: [wire.UpdateFailHtlc(add.channel_id, add.id, bytes(n))]
        world.forward()
        assert len(world.up.received[-1].reason) == passed
    assert {world.connection, *world.others} == connections and world.gains_msat() == (0, 0)


def test_a_flood_keeps_no_receipt_of_another_channel_waiting(world):
    world.down.network.is_holding = True
    sent = [world.offer(sign=i == 29) for i in range(30)]
    world.wait(lambda: len(world.down.network.held) == 8)
    [paying] = world.down.pay(world.invoice(MSAT).invoice, world.blocks.tip + 147)
    assert world.run(lambda: isinstance(world.down.results.get(paying), bytes), ms=3_000)
    world.wait(lambda: sum(it.result == Code.TEMPORARY_CHANNEL_FAILURE for it in sent) == 22)
    world.down.release()
    world.wait_quiet()
    assert sum(world.gains_msat()) == 8 * FEE_MSAT + MSAT


@pytest.mark.parametrize("is_paid", [True, False])
@pytest.mark.parametrize("seeing", [1, 3])
def test_members_that_see_a_close_before_the_host_stop_only_that_channel(world, seeing, is_paid):
    sent, tags = world.held(120_000_000, blocks=12), set()
    reports = dict(world.hosted().parts.members.reports())

    def with_old_views(member, order, reply):
        tags.add(isinstance(reply, Refused) and reply.tag)
        return replace(reply, views=reports[member].views, facts=()) if isinstance(reply, Report) else reply

    world.tamper = with_old_views
    world.blocks.offer(world.down.commitment_tx())
    world.blocks.mine()
    world._look_at_ms = world.now.monotonic_ms + 30_000
    for name in world.node_names[:seeing]:
        world._look(name)
    world.down.release(fail=not is_paid)
    height = world.state.height
    world.run(ms=25_000)
    assert world.state.height - height < 12
    assert Tag.NOT_CLOSED in tags and sent.result == (sent.preimage if is_paid else None)
    world.tamper = None
    for _ in range(8):
        if not world.run(lambda: world.up.is_quiet, ms=6_000):
            world.mine(6)
    assert sent.result and is_usable(world, world.up)
