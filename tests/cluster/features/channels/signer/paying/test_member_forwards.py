"""A member judges a forward by its policy and its own view, and tells the host its terms."""

import pytest
from msgspec.structs import replace
from worlds import forwarding_log
from worlds.channel_changes import dealt
from worlds.channel_log import tag_of
from worlds.channel_members import OTHER, TIP
from worlds.channel_returns import bring_back, lose
from worlds.forwarding_members import CHANNEL_SATS, FORWARD_SATS, OFF, Forwarders
from worlds.mainnet_channels import MainnetCluster
from worlds.paying_log import FEE_MSAT, MSAT

from cluster.features.channels.protocol.members.forwards import AskForward, exposure_of
from cluster.features.channels.protocol.members.orders import NOT_READY, Judged
from cluster.features.channels.signer.chain.claiming import FRESH_MS
from cluster.features.channels.signer.member import NOT_THE_HOST
from cluster.features.channels.signer.storing.disk import Disk
from cluster.signer.node.owner_commands import Suspend
from lightning.log.state import MAX_FORWARDS
from lightning.log.steps import StartForward, Unforward
from lightning.revocation import STATE_OLD
from lightning.sightings import Sight, watch_of
from policy.judging.lightning import channel_tags as tags
from tests.cluster.features.channels.signer.test_member_revocations import outdate

ENOUGH_SATS = 2 * CHANNEL_SATS + FORWARD_SATS


def test_each_limit_of_the_policy_and_of_the_view_holds_exactly():
    world = Forwarders()
    forward = world.start(world.incoming(expiry=TIP + 2_016))
    for name, last, beyond, tag in (
        ("fee", 5, 6, tags.NO_ROUTING),
        ("least", 195_000, 195_001, tags.ROUTING_RANGE),
        ("most", 205_010, 205_009, tags.ROUTING_RANGE),
        ("open_sats", 5_000, 4_999, tags.ROUTING_RANGE),
    ):
        world.allow(**{name: beyond})
        assert world.tag(forward) == tag
        world.allow(**{name: last})
        assert world.tag(forward) is None
    for last, beyond in (
        ({"tip": forward.expiry - 12}, {"tip": forward.expiry - 11}),
        ({}, {"tip": TIP - 1}),
        ({"coins": [ENOUGH_SATS]}, {"coins": [ENOUGH_SATS - 1]}),
        ({}, {"has_gap": True}),
        ({}, {"funding": None}),
    ):
        world.see(**beyond)
        assert world.tag(forward) == tags.ROUTING_IN_TIME
        world.see(**last)
        assert world.tag(forward) is None


def test_one_message_judges_all_forwards_and_one_too_many_spoils_no_other():
    world = Forwarders(open_sats=35_000)
    htlcs = [world.incoming(is_irrevocable=False) for _ in range(MAX_FORWARDS)]
    world.exchange()
    forwards, member = [world.forward_of(htlc) for htlc in htlcs], world.members[0]
    world.commit(*map(StartForward, forwards))
    stored = len(member.seat.disk)
    last, *others = member.batch(*(AskForward(forward.id) for forward in reversed(forwards)))
    assert (last.tag, {type(reply) for reply in others}) == (tags.ROUTING_RANGE, {Judged})
    assert [record.kind for record in member.seat.disk[stored:]] == ["channel-verdict"]


@pytest.mark.parametrize("succeeds", [True, False])
def test_an_earlier_forward_counts_once_at_every_stage_until_it_is_seen_gone(succeeds):
    world = forwarding_log.World().open_both()
    first, second = world.start(), world.forward_of(world.incoming())

    def counted():
        worst = exposure_of(world.state, second)
        rise_msat, fall_msat = worst.highest_msat - 200_000_000, 200_000_000 - worst.lowest_msat
        return rise_msat / (MSAT + FEE_MSAT), fall_msat / MSAT, worst.open_msat / MSAT

    assert counted() == (2, 2, 2)
    for step in (
        lambda: world.update(world.adding(first)),
        world.exchange,
        lambda: world.peer_settles(first) if succeeds else world.peer_fails(),
        world.receive,
        world.exchange,
    ):
        step()
        assert counted() == (2, 2, 2)
    (world.answer_upstream if succeeds else world.see_failures)()
    assert counted() == ((2, 2, 1) if succeeds else (1, 1, 1))


def test_a_member_in_trouble_approves_nothing_and_reports_its_terms():
    world = Forwarders(fee=2)
    forward, (first, second, third) = world.start(), world.members
    report = first.report()
    assert (report.forward_terms.rule.least_fee_msat(MSAT), report.forward_terms.stopped) == (7_000, None)
    assert first.refusal(AskForward(forward.id), OTHER) == NOT_THE_HOST
    first.member.membership.disk = Disk(free_mib=1_000)
    assert world.tag(forward) == NOT_READY
    first.member.membership.disk = Disk()
    world.nodes.advance(FRESH_MS + 1)
    assert world.tag(forward) == first.report().forward_terms.stopped[0] == NOT_READY
    world.see()
    world.judged(forward)
    first.open_exit(world.up().channel)
    assert world.tag(forward) == tags.ROUTING_IN_TIME
    for member, suspect in ((second, "client"), (third, first.name)):
        world.nodes.answer(member.name, Suspend(world.nodes.seats[suspect].identity.public))
        assert world.tag(forward, member.index) == tags.NO_ROUTING
    world.set_policy(OFF)
    assert first.report().forward_terms is None


def test_a_forward_waits_until_the_member_sees_the_wallets_coins_and_each_channels_own():
    world = Forwarders()
    forward, member = world.start(), world.members[0]
    world.nodes.see_chain(member.name)
    assert world.tag(forward) == NOT_READY
    world.see(watch=watch_of(world.group, world.up().channel))  # the wrong coin for the other channel
    assert world.tag(forward) == NOT_READY
    member.member.claiming.see(Sight(TIP, 253, {}, checks_witnesses=True), world.nodes.now)
    assert world.tag(forward) == NOT_READY
    world.see()
    assert world.tag(forward) is None


def test_nothing_is_forwarded_through_a_channel_that_must_close_since_a_member_was_restored():
    world = Forwarders()
    disk, restored = list(world.members[1].seat.disk), world.members[1]
    forward = world.start()
    assert world.tag(forward) is None
    lose(restored, disk)
    bring_back(world, restored)
    world.see()
    assert world.tag(forward) == tags.ROUTING_IN_TIME


def test_a_member_whose_state_of_either_channel_is_proved_old_approves_nothing():
    world = Forwarders()
    forward = world.start()
    outdate(world.up(), world.members[0])
    outdate(world.down(), world.members[1])
    assert [world.tag(forward, index) for index in world.everyone] == [STATE_OLD, STATE_OLD, None]


def test_a_restored_member_keeps_the_coins_for_a_verdict_that_it_may_have_forgotten():
    world = Forwarders(3, 4)
    forward, member = world.start(), world.members[0]
    disk = list(member.seat.disk)
    world.judged(forward)
    lose(member, disk)
    world.see(coins=(ENOUGH_SATS - 1, 50_000))
    assert world.tag(forward) is not None
    assert not world.may_spend_last_coin()
    bring_back(world, member)
    assert not world.may_spend_last_coin()
    assert world.tag(forward) is None


def test_on_mainnet_a_forward_needs_links_between_members_and_more_than_oracles():
    world = MainnetCluster()
    ranges = ", ".join(f'"{digit * 64}": {{min: 0sat, max: 1btc}}' for digit in "ab")
    world.edit_policy("  max:", f"  forward: {{channels: {{{ranges}}}, open: 100000sat}}\n  max:")
    assert world.member("node0").forwards.terms(world.now).stopped[0] == tags.LINKS
    member, sight = world.linked().member("node0"), Sight(world.blocks.tip, 253, {}, checks_witnesses=True)
    member.claiming.see_proven(sight, world.now)
    member.claiming.see(replace(sight, checks_witnesses=False), world.now)
    assert member.forwards.terms(world.now).stopped[0] == tags.ROUTING_WITNESSES
    member.claiming.see(sight, world.now)
    assert member.forwards.terms(world.now).stopped is None


def test_a_change_of_members_stops_forwards_until_it_has_ended():
    cluster = dealt()
    assert tag_of(cluster.member("node0").forwards._check_wallet) == tags.NO_ROUTING
    cluster.resume()
    assert [tag_of(cluster.member(name).forwards._check_wallet) for name in ("node0", "new")] == [None, None]


def test_a_verdict_needs_and_keeps_a_coin_for_each_batch_of_exits(monkeypatch):
    monkeypatch.setattr(
        "policy.judging.lightning.exit_coins.EXITS_PER_COIN", 1
    )  # so that two channels stand for nine
    world = Forwarders()
    assert world.tag(forward := world.start()) == tags.ROUTING_IN_TIME
    world.see(coins=(ENOUGH_SATS, CHANNEL_SATS))
    assert world.may_spend_last_coin()
    assert world.tag(forward) is None
    assert not world.may_spend_last_coin()


def test_a_peer_opens_no_channel_whose_claims_would_need_the_coins_of_a_forward():
    world = Forwarders()
    forward, check = world.start(), world.members[0].member.judging._check_chain
    proposal = world.propose().proposal
    world.see(coins=[ENOUGH_SATS + CHANNEL_SATS - 1])
    assert tag_of(check, proposal) is None
    world.judged(forward)
    assert tag_of(check, proposal) == tags.EXIT_COIN


def test_a_forward_beyond_every_approved_expiry_binds_no_coins():
    world = Forwarders()
    world.judged(first := world.start())
    world.commit(Unforward(first.id))
    later = world.start(world.incoming(expiry=first.incoming.expiry + 145))
    world.see(coins=(ENOUGH_SATS - 1, 50_000))
    assert world.may_spend_last_coin()
    world.judged(later)
    assert not world.may_spend_last_coin()
