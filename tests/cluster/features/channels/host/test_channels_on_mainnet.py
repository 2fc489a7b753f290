# tier: all
"""With the constants of mainnet and the ready policy: what is refused, and a channel's life under a cap."""

from types import SimpleNamespace

from worlds.channel_log import tag_of
from worlds.channel_members import HOST
from worlds.channels import COINS_SATS, SATS
from worlds.controlled import code_of
from worlds.mainnet_channels import MainnetCluster
from worlds.oracles import chain_section

from assent._client.channels.opening.books import needs_book
from assent._client.channels.opening.mainnet import check_book, check_dealer, check_opening
from assent._device.checks.checklist import _open_drill
from cluster.features.channels.signer.addresses import Listening
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.log.state import Stage
from lightning.values import Refusal
from lightning.wire import messages as wire
from policy.judging.lightning import channel_tags as tags

CHAIN_HASH = bytes.fromhex("6fe28c0ab6f1b372c1a6a246ae63f74f931e8365e15a089c68d6190000000000")
"""From BOLT 0."""

CAP = f"  total: {SATS}sat\n"


def link_of(world):
    host = world.roster.coordinator(world.key(world.host))
    return SimpleNamespace(newest=world.wallet, roster=world.roster, host=lambda: host, ask=world.status)


def refusal(world, sats=SATS):
    """Return why an opening fails. It must use up no book."""
    books = world.status().books
    trouble = world.request_open(sats).refused or world.wait_for(ChannelPhase.FAILED).trouble
    assert world.status().books == books and not world.status().state.used_ids
    return trouble


def test_a_channel_opens_only_under_a_cap_pays_both_ways_and_exits_after_the_cap_is_removed():
    world = MainnetCluster()
    assert (said := refusal(world)).tag == tags.TOTAL and "`total: AMOUNT`" in said.reason
    world.cap(SATS)
    assert (said := refusal(world)).tag == tags.LINKS and "assent channel listen" in said.reason
    assert code_of(lambda: check_opening(link_of(world), world.status())) == "channels-on-mainnet"
    world.linked()
    assert refusal(world, SATS + 1).tag == tags.TOTAL
    check_opening(link_of(world), world.status())

    world.open()
    assert {each.chain for each in world.peer.heard if isinstance(each, wire.OpenChannel)} == {CHAIN_HASH}
    assert tag_of(lambda: world.verdict("node0", world.offer(100_000))) == tags.TOTAL
    world.edit_policy(CAP, "")
    theirs, ours = world.peer_invoice(40_000_000)[0], world.invoice(10_000_000)
    assert theirs.startswith("lnbc400u1") and ours.invoice.startswith("lnbc100u1")
    assert world.pay_invoice(theirs).sent_msat == 40_000_000
    assert isinstance(world.be_paid(ours)[0], bytes)

    world.close(force=True)
    world.wait(lambda: world.blocks.mempool)
    world.stop(HOST)
    world.mine(2_017)
    world.wait(lambda: world.blocks.mempool)
    world.mine()
    assert 0 < sum(COINS_SATS) - 30_000 - world.balance_sats() < 10_000


def test_a_peer_s_channel_closes_together_after_the_cap_is_lowered():
    world = MainnetCluster().cap(SATS).linked().accept()
    world.edit_policy(CAP, "  total: 1sat\n")
    world.close()
    assert world.finish().phase is ChannelPhase.CLOSED and world.balance_sats() > sum(COINS_SATS) + 290_000


def test_a_channel_that_was_closed_by_force_counts_against_the_cap_until_its_coins_are_back():
    world = MainnetCluster().cap(SATS).linked().accept()
    world.close(force=True)
    world.wait(lambda: world.blocks.mempool)
    world.mine(6)
    members = [world.member(name).membership for name in world.node_names]
    world.wait(lambda: all(each.state.channels[0].stage is Stage.CLOSED for each in members))
    assert tag_of(lambda: world.verdict("node0", world.offer(700_001))) == tags.TOTAL
    world.verdict("node1", world.offer(700_000))
    world.mine(2_016)
    world.wait(lambda: world.blocks.mempool)
    world.mine()
    world.verdict("node0", world.offer(SATS))


def test_a_peer_that_funds_may_raise_its_fee_rate_to_what_full_mempools_demand():
    world = MainnetCluster().cap(SATS).linked().accept()
    world.peer.set_fee(10_000)
    world.wait(lambda: world.peer.is_quiet, ms=5_000)
    assert world.channel.ours[-1].balances.feerate == 10_000


def test_a_hostile_member_and_changing_quorums_do_not_pass_the_cap():
    world, honest, approved = (
        MainnetCluster(3, 4, books=0).cap(6 * 100_000).linked(),
        ["node0", "node1", "node2"],
        0,
    )
    for left_out in honest * 3:
        offer = world.offer(100_000)
        try:
            approved += len([world.verdict(name, offer) for name in honest if name != left_out]) // 2
        except Refusal as refused:
            assert refused.tag == tags.TOTAL
    assert approved == 6


def test_host_and_client_pass_over_a_book_from_the_host_s_device():
    world = MainnetCluster(books=0).cap().trust_all_dealers().linked()
    header, link = world.give_book("coord-client"), link_of(world)
    assert (said := refusal(world)).tag == "channel-mainnet" and "coord-client" in said.reason
    assert code_of(lambda: check_dealer(link, header.dealer)) == "channels-on-mainnet"
    assert code_of(lambda: check_book(link, header)) == "channels-on-mainnet"
    assert code_of(lambda: needs_book(link, world.status(), header.dealer)) == "channels-on-mainnet"
    before = world.status()
    good = world.give_book("spare-client")
    assert needs_book(link, before, good.dealer) and not needs_book(link, world.status(), header.dealer)
    check_opening(link, world.status())
    assert world.accept().channel.proposal.book == good

    world.hand_to("spare")
    # A spare reads the log only now and then. `assent channel host` also waits until it has caught up.
    world.wait(lambda: world.hosted().parts.log.is_current)
    check_book(link_of(world), good)


def test_only_a_spare_member_may_watch_by_oracles_and_not_by_those_that_can_be_silenced():
    world = MainnetCluster(books=0).cap().linked(node2=Listening("", False))
    assert code_of(lambda: check_opening(link_of(world), world.status())) == "channels-on-mainnet"
    world = MainnetCluster(2, 4, books=0).cap().linked(node3=Listening("", False))
    few, enough = (chain_section(("node0", HOST, "a", *more), 3, "filters") for more in ("b", "bc"))
    world.edit_policy("limits:", f"{few}\nlimits:", "node3")
    assert tag_of(lambda: world.verdict("node3", world.offer())) == tags.ORACLES
    world.edit_policy(few, enough, "node3").get_approved(world.offer())


def test_the_checklist_names_the_channel_wallet_in_its_commands():
    world = MainnetCluster(books=0)
    [(_, _, advice)] = _open_drill(world.wallet, world.roster, set())
    assert "`assent drill --wallet channels`" in advice
