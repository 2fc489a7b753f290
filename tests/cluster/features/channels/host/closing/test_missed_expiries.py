# tier: all
"""A payment of ours that expired while the machines were off forces no exit, since they may be an old copy."""

import pytest
from worlds.channel_members import HOST, OTHER

from assent._client.channels.status.health import health_of
from cluster.features.channels.admin.facts import channel_alarms
from cluster.features.channels.admin.health import member_health
from cluster.features.channels.admin.hosted import hosted_health
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.clients.requests import EXIT_HELD
from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.protocol.machine.step import Now
from lightning.htlc_deadlines import GRACE_BLOCKS, live_htlcs
from lightning.log.closing_duty import MUTUAL_BLOCKS
from lightning.log.steps import Take
from lightning.revocation import STATE_OLD
from tests.cluster.features.channels.host.recovery.test_outdated_state import Restored

WEEK_BLOCKS = 1_008


class Paying(Restored):
    """The payee holds a payment that expires at `expiry`."""

    def __init__(self, **options):
        super().__init__(**options)
        self.listen().pay_peer()
        self.peer.network.is_holding = True
        self.held = self.order(self.peer_invoice(10_000_000)[0])
        self.ask_news(PayInvoices((self.held[1],)))
        self.wait(lambda: self.peer.network.held)
        self.run(ms=2_000)
        [self.expiry] = (htlc.expiry for htlc in live_htlcs(self.channel))

    def start_at(self, height, copies=None):
        """Start all machines at a later block while the peer is away, from `copies` or as after a power cut."""
        self.is_peer_up = False
        self.blocks.mine(height - self.blocks.tip)
        self.restore(copies or self.copy())
        return self

    def restore_after_a_week(self):
        copies = self.copy()
        self.peer.release()
        assert self.settle_orders(self.held)[0].preimage
        self.wait(lambda: self.peer.is_quiet)
        return self.start_at(self.blocks.tip + WEEK_BLOCKS, copies)

    def correct_clocks(self):
        self.now = Now(self.now.wall_ms + WEEK_BLOCKS * 600_000, self.now.monotonic_ms)
        self.run(ms=6_000)

    def assert_exit(self):
        assert self.run(lambda: self.blocks.mempool, ms=30_000)


def test_a_week_old_copy_publishes_nothing_and_every_machine_raises_the_alarm():
    world = Paying(spare=True).restore_after_a_week()
    world.assert_no_exit()
    node = world.node("node0")
    assert [alarm.code for alarm in channel_alarms(node)] == ["channel-at-risk"]
    assert world.shown().trouble.tag == world.shown(OTHER).trouble.tag == EXIT_HELD
    for health in (
        member_health(node, node.judge, world.member("node0"), world.now),
        health_of(world.wallet, world.roster, world.status(), None),
        *(next(hosted_health(world.seats[name].machine)) for name in (HOST, OTHER)),
    ):
        assert [each.code for each in health.findings].count("channel-at-risk") == 1
        assert not health.deadlines and not health.late

    world.mine()
    world.start_at(world.blocks.tip).assert_no_exit()
    world.peer._on_ChannelReestablish = lambda message: None
    world.is_peer_up = True
    world.wait_for(lambda shown: shown.trouble.tag == STATE_OLD)


def test_a_commitment_in_the_hosts_copy_does_not_count_as_newer():
    world = Paying()
    records, number = world.hosted().parts.records, world.channel.ours[-1].number
    world.peer.add(5_000_000)
    world.wait(lambda: records.pending and any(isinstance(step, Take) for step in records.pending.steps))
    world.start_at(world.expiry + WEEK_BLOCKS).assert_no_exit()
    assert world.channel.ours[-1].number > number


@pytest.mark.parametrize(("off", "on"), [(-1, 0), (1, GRACE_BLOCKS)], ids=["expiry", "grace"])
def test_missing_either_block_holds_the_exit_until_the_owners_force_it(off, on):
    world = Paying()
    world.mine(world.expiry + off - world.blocks.tip)
    world.start_at(world.expiry + on).mine(GRACE_BLOCKS)
    world.assert_no_exit()
    assert world.close(force=True).refused is None
    world.assert_exit()
    assert not world.member("node0").warnings


@pytest.mark.parametrize(("off", "on"), [(-9, -1), (0, GRACE_BLOCKS - 1)], ids=["before", "after"])
def test_an_outage_before_or_after_the_expiry_holds_nothing(off, on):
    world = Paying()
    world.mine(world.expiry + off - world.blocks.tip)
    for name in world.node_names:
        world.snapshot(name)
    world.start_at(world.expiry + on).mine(GRACE_BLOCKS - on)
    world.assert_exit()


def test_a_newer_commitment_ends_the_wait():
    world = Paying()
    world.start_at(world.expiry + GRACE_BLOCKS).is_peer_up = True
    world.assert_no_exit()
    world.peer.add(5_000_000)
    world.assert_exit()


def test_a_receipt_in_the_same_channel_forces_the_exit_all_the_same():
    world = Paying()
    world.peer.pay(world.invoice(5_000_000).invoice, world.blocks.tip + 147)
    world.wait(lambda: world.hosted().parts.records.state.accepted)
    world.start_at(world.expiry + WEEK_BLOCKS).assert_exit()
    assert world.member("node0").expiries.is_missed(world.channel_id)


@pytest.mark.parametrize("first_blocks", [0, 1], ids=["at once", "by a backend that catches up"])
def test_a_copy_that_starts_with_its_old_clock_and_chain_holds_the_exit_too(first_blocks):
    world = Paying()
    world.start_at(world.blocks.tip).run(ms=20_000)
    world.correct_clocks()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(FundingGate, "on_chain", None)  # as when the newest block is too old
        world.mine(first_blocks)
    world.mine(world.expiry + WEEK_BLOCKS - world.blocks.tip)
    world.assert_no_exit()
    assert world.member("node0").expiries.held() == (world.channel_id,)


def test_a_jump_of_the_clocks_that_passes_no_expiry_holds_nothing():
    world = Paying()
    world.correct_clocks()
    world.mine()
    world.run(ms=6_000)
    world.mine(world.expiry + GRACE_BLOCKS - world.blocks.tip)
    world.assert_exit()


def test_host_and_spare_get_no_commitment_with_one_member_that_does_not_hold():
    world = Paying(spare=True).restore_after_a_week()
    world.member("node0").expiries.is_missed = lambda channel_id: False
    for blocks in (1, MUTUAL_BLOCKS):
        world.mine(blocks)
        world.run(ms=45_000)
    assert [name for name in world.node_names if world.member(name).membership.promises.opened] == ["node0"]
    assert not world.blocks.mempool
    assert world.shown().trouble.tag == world.shown(OTHER).trouble.tag == EXIT_HELD
