# tier: all
"""A member is replaced under an open channel, with real nodes, resharing and host. `new` replaces the last node."""

import pytest
from msgspec.structs import replace
from worlds.channel_changes import MORE, Changing, dealt
from worlds.channel_members import HOST, OTHER
from worlds.spends import STRANGER

from assent._client.channels.listing import channel_list, verified
from cluster.features.channels.coordinator import host_of
from cluster.features.channels.protocol.members.handover import (
    AskHandover,
    AskPastHtlcs,
    AskRetirements,
    ShowPastHtlcs,
)
from cluster.features.channels.protocol.members.orders import NOT_READY, Done, Judged, Propose
from cluster.features.channels.protocol.members.payment_orders import AskLapsed, AskPayment
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.kinds import Request
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.protocol.requests.subject import describe
from cluster.protocol.wallets.origin import as_in
from cluster.signer.node.members.dealing import Hold
from lightning.log.steps import Entry, Handover, Resume
from lightning.log.tags import Tag
from policy.judging.lightning.channel_tags import EXIT_COIN, PAYMENT_LAPSED
from taproot import Payment, build_psbt


def pays_both_ways(cluster):
    invoice, preimage = cluster.peer_invoice(5_000_000)
    [received] = cluster.be_paid(cluster.invoice(7_000_000))
    return cluster.pay_invoice(invoice).preimage == preimage and isinstance(received, bytes)


def without(cluster, *names):
    for name in names:
        cluster.stop(name)
    cluster.settle(16_000)
    return cluster


def past_htlcs(cluster, name):
    past, count = cluster.member(name).claiming.past, cluster.channel.theirs[0].number
    return [past.of(cluster.channel_id, number) for number in range(count)]


def listed(cluster):
    """Return the members as a client shows them, which knows the newest shares."""
    cluster.look_up("client")
    roster = cluster.roster_store("client").roster
    wallet = as_in(roster, cluster.wallet)
    assert wallet.holders is not None
    return channel_list(wallet, roster, verified(wallet, cluster.status())).members


def test_the_channel_pays_and_closes_with_the_newcomer_in_the_quorum():
    cluster = dealt().resume()
    assert cluster.coordinator.roster.standing(cluster.key("node3")).is_gone
    assert any(past_htlcs(cluster, "new")) and past_htlcs(cluster, "new") == past_htlcs(cluster, "node0")
    assert all(member.is_awake for member in listed(cluster))
    assert pays_both_ways(without(cluster, "node3", "node0"))
    cluster.close()
    assert cluster.finish().phase is ChannelPhase.CLOSED


def test_new_members_acknowledge_only_with_the_retirements_and_the_old_htlc_outputs():
    cluster = dealt()
    certified = cluster.withhold()
    assert cluster.command("node3", AskRetirements()).tag == "log-behind"
    cluster.show(certified, *cluster.node_names)
    retirements = [cluster.command(f"node{i}", AskRetirements()).retirements[0] for i in (1, 2, 3)]
    pages = [cluster.command(f"node{i}", AskPastHtlcs(cluster.channel_id, 0)) for i in (1, 2, 3)]

    def proposed(*steps):
        return cluster.command(
            "new", Propose(Entry(certified.state.height + 1, certified.certificate, steps))
        )

    assert proposed().tag == Tag.LOG_ORDER
    assert proposed(Resume(tuple(retirements[:2]))).tag == Tag.LOG_VERDICTS
    assert cluster.command("new", ShowPastHtlcs(replace(pages[0], outputs=()))).tag == Tag.LOG_VERDICTS
    later = cluster.command("node1", AskPastHtlcs(cluster.channel_id, 1))
    assert cluster.command("new", ShowPastHtlcs(later)).tag == Tag.LOG_ORDER
    for page in pages:
        assert proposed(Resume(tuple(retirements))).tag == NOT_READY
        assert cluster.command("new", ShowPastHtlcs(page)) == Done()
    assert proposed(Resume(tuple(retirements))).ack.member == 3


def test_an_old_member_hands_over_only_to_the_epoch_that_it_knows_as_final():
    cluster = dealt()
    cluster.stop(HOST)
    cluster.settle(3_000)
    assert cluster.command("node1", AskHandover(bytes(32))).tag == NOT_READY
    assert cluster.command("node1", Propose(cluster.handover_entry(b"x" * 32))).tag == NOT_READY
    assert cluster.command("node1", Propose(cluster.handover_entry())).ack


def test_a_newcomer_that_knows_no_channel_signs_no_spend_of_the_exit_coins():
    cluster = dealt()
    coins, payments = cluster.coins(), [Payment(STRANGER, cluster.balance_sats() - 1_000)]
    psbt = build_psbt(cluster.wallet.public, coins=coins, payments=payments, fee_sats=1_000, change=None)
    subject = describe(cluster.wallet, Request(psbt, "", bytes(32)), cluster.key("client"))
    assert not cluster.state_at("new").channels
    assert [reason.tag for reason in cluster.member("new").judging.gate.check(subject).reasons] == [EXIT_COIN]


def has_pending(cluster, kind):
    pending = cluster.hosted().parts.records.pending
    return pending is not None and any(isinstance(step, kind) for step in pending.steps)


STAGES = {
    "members is proposed": lambda cluster: has_pending(cluster, Handover),
    "one has acknowledged it": lambda cluster: cluster.member("node0").membership.newest.epoch,
    "the host has its certificate": lambda cluster: cluster.state.epoch,
    "one member has it": lambda cluster: cluster.state_at("node0").epoch,
    "the newcomer has a page": lambda cluster: cluster.member("new").claiming.past._recent,
    "resume is proposed": lambda cluster: has_pending(cluster, Resume),
    "the host has resumed": lambda cluster: cluster.state.epoch and cluster.state.retiring is None,
}


@MORE
@pytest.mark.parametrize("who", ["host", "members", "all"])
@pytest.mark.parametrize("stage", STAGES)
def test_a_restart_at_any_stage_closes_no_channel(stage, who):
    cluster = dealt()
    assert cluster.run(lambda: STAGES[stage](cluster))
    for name in {"host": (HOST,), "members": cluster.node_names, "all": (HOST, *cluster.node_names)}[who]:
        cluster.snapshot(name)
        cluster.restart(name)
    assert pays_both_ways(cluster.resume())


@MORE
def test_restarts_at_every_stage_close_no_channel():
    cluster = dealt()
    for is_reached in STAGES.values():
        assert cluster.run(lambda: is_reached(cluster))  # noqa: B023
        for name in (HOST, *cluster.node_names):
            cluster.restart(name)
    assert not cluster.resume().channel.must_close
    cluster.exchange()


@MORE
def test_a_retirement_reaches_the_host_through_the_other_members():
    cluster = dealt()
    certified = cluster.withhold()
    cluster.stop("node2")
    cluster.dark.add("node3")
    cluster.show(certified, "node0")
    cluster.listen("node0", "node1").restart(HOST)
    assert cluster.run(lambda: len(cluster.hosted().handover._retirements) == 3)
    assert sorted(cluster.hosted().handover._retirements) == [0, 1, 3]


@MORE
def test_a_newcomer_takes_no_part_in_what_may_have_been_paid_before_it():
    cluster = dealt().resume()
    invoice = cluster.peer.network.invoice(5_000_000, cluster.now_s - 1_800, None)[0]
    _, request = cluster.order(invoice)
    assert cluster.command("new", AskPayment(request)).tag == "policy-invoice-twice"
    assert cluster.command("node0", AskPayment(request)).verdict
    _, request = cluster.order(cluster.peer_invoice(1_000_000)[0], entries=-1)
    assert cluster.command("new", AskLapsed(request)).tag == PAYMENT_LAPSED
    assert isinstance(cluster.command("node0", AskLapsed(request)), Judged)


@MORE
def test_a_sleeper_a_new_coordinator_and_a_client_follow_two_changes():
    cluster = dealt().resume()
    first = past_htlcs(cluster, "node0")
    cluster.stop("node3")
    cluster.deal("node2", "newer")
    cluster.stop("node1")
    cluster.resume("newer").exchange()
    assert past_htlcs(cluster, "newer")[: len(first)] == first
    for name in ("node1", OTHER):
        cluster.restart(name)
    cluster.wait(lambda: host_of(cluster.seats[OTHER].machine))
    cluster.wait(lambda: cluster.hosted(OTHER).parts.records.state == cluster.state)
    assert cluster.hosted(OTHER).parts.group == cluster.group
    assert len(cluster.group.sharings) == 3 and len(listed(cluster)) == 4
    assert pays_both_ways(without(cluster, "node2", "node0"))


@MORE
def test_a_lost_member_is_replaced_and_the_new_shares_close_by_force():
    cluster = without(Changing(3, 4).open().replace("node3", way=Exit.LOST), "node0")
    cluster.close(force=True)
    assert cluster.finish().phase is ChannelPhase.CLOSED


@MORE
def test_a_2_of_3_pays_while_its_retiring_member_waits_for_a_fit_successor():
    cluster = Changing(2, 3).accept()
    cluster.approve(cluster.replacement("node2"))
    cluster.admit_node("new", has_backend=False)
    cluster.settle(20_000)
    assert [duty.hold for duty in cluster.node("new").dealing.duties()] == [Hold.UNFIT]
    assert pays_both_ways(cluster)
    cluster.see_chain("new")
    assert pays_both_ways(without(cluster.resume(), "node2"))


@MORE
def test_a_refresh_and_a_removal_keep_the_channel():
    cluster = Changing(3, 5).accept()
    for leaving in ({}, {"node1": Exit.RETIRED}):
        before = cluster.state.epoch
        cluster.approve(cluster.node_edits("node0", **leaving))
        cluster.wait(lambda: cluster.state.epoch != before and cluster.hosted().parts.log.is_working)  # noqa: B023
        cluster.settle(10_000)
        assert pays_both_ways(cluster)
    assert cluster.group.n == 4
