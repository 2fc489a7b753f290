"""Members carry out each duty without any coordinator, and cost nothing while the host works."""

import pytest
from worlds.channel_fellows import DUTY_MS, MSAT, PUSH_SATS, Unhosted
from worlds.channel_members import HOST

from cluster.features.channels.protocol.clients.requests import CloseChannel, Request
from cluster.features.channels.protocol.members import transfer
from cluster.features.channels.protocol.members.orders import AskExit, Propose, Publish
from cluster.features.channels.protocol.members.payment_orders import ShowPreimage
from cluster.features.channels.signer.fellowship.exchange import IDLE_MS
from cluster.features.channels.signer.fellowship.summaries import HEAD_START_MS, STEP_MS
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.messages.kinds import Kind
from lightning.htlc_deadlines import GRACE_BLOCKS, live_htlcs
from lightning.log.promises import listed
from lightning.log.steps import Revoked

FEES_SATS = 4_000


def test_one_listener_leads_the_exit_the_timeout_and_the_sweeps_of_an_overdue_payment():
    cluster = Unhosted(3, 4).accept().listen("node3")
    (_, htlc), before_sats = cluster.hold_payment(), cluster.balance_sats()
    cluster.stop(HOST)
    cluster.stop("node0")
    cluster.mine_to(htlc.expiry + GRACE_BLOCKS)
    cluster.run(ms=HEAD_START_MS - 1_000)
    assert cluster.opened() == []
    cluster.confirms()
    cluster.confirms()
    cluster.sweep(2)
    assert cluster.balance_sats() - before_sats > PUSH_SATS - FEES_SATS


def test_a_forced_close_that_reached_one_member_is_carried_out_and_paid_for():
    cluster = Unhosted().accept().listen("node1")
    cluster.hook = lambda envelope: (
        [] if envelope.sender == HOST and envelope.addressee != "client" else [envelope]
    )
    cluster.close(force=True)
    request = cluster.hosted().parts.records.notes[cluster.channel_id].forcing.request
    cluster.stop(HOST)
    cluster.command("node2", AskExit(cluster.channel_id, request))
    assert cluster.broadcasts()
    for _ in range(3):
        cluster.blocks.mempool = {}
        cluster.mine()
    assert cluster.broadcasts(2)


def test_the_approvals_of_t_owners_close_a_channel_and_one_does_not():
    cluster = Unhosted().accept().listen()
    cluster.stop(HOST)
    for name, is_enough in (("node1", False), ("node2", True)):
        exits = cluster.member(name).exits
        step = cluster.node(name).visited(
            lambda turn, exits=exits: exits.approve(cluster.channel_id, turn), cluster.now, cluster.entropy()
        )
        cluster.perform(name, step)
        assert (cluster.broadcasts(), bool(cluster.opened())) == (is_enough, is_enough)


def test_a_signed_commitment_that_one_member_holds_reaches_all():
    cluster = Unhosted().accept()
    # The host would publish while `close` fetches the pieces of its answer.
    cluster._ask(Kind.CHANNEL_REQUEST, Request(CloseChannel(cluster.channel_id, True)), None, HOST)
    order = cluster.take_over(lambda order: isinstance(order, Publish))
    cluster.command("node2", order)
    cluster.listen("node0").run(ms=12_000)
    assert all(
        cluster.member(name).claiming.has_commitment(cluster.channel_id) for name in cluster.node_names
    )
    assert "ask" not in cluster.tags()


def test_a_member_that_slept_through_an_htlc_helps_to_punish_its_commitment():
    cluster = Unhosted(3, 4).accept()
    cluster.dark = {"node3"}
    cluster.peer.pay(cluster.invoice(MSAT).invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: len(cluster.peer.commitment_tx().outputs) == 5)
    revoked, before_sats = cluster.peer.commitment_tx(), cluster.balance_sats()
    cluster.wait(lambda: not live_htlcs(cluster.channel))
    cluster.run(ms=500)
    for name in (HOST, "node0"):
        cluster.stop(name)
    cluster.blocks.offer(revoked)
    cluster.listen("node3").mine()
    cluster.confirms(3)
    assert cluster.balance_sats() - before_sats > sum(output.sats for output in revoked.outputs) - FEES_SATS


def test_a_revocation_that_one_member_has_acknowledged_is_enough_for_justice():
    cluster = Unhosted().accept()
    revoked, before_sats = cluster.peer.commitment_tx(), cluster.balance_sats()
    cluster.peer.add(MSAT)
    cluster.command("node2", Propose(cluster.take_entry(Revoked)))
    cluster.blocks.offer(revoked)
    cluster.listen("node0").mine()
    cluster.confirms(2)
    assert cluster.balance_sats() - before_sats > sum(output.sats for output in revoked.outputs) - FEES_SATS


def test_a_preimage_that_one_member_saw_on_chain_reaches_the_others():
    cluster = Unhosted().accept()
    invoice, preimage = cluster.peer_invoice(MSAT)
    cluster.peer_invoice = lambda msat: (invoice, preimage)
    _, htlc = cluster.hold_payment()
    cluster.stop(HOST)
    cluster.command("node2", ShowPreimage(preimage))
    cluster.listen("node0").run(ms=12_000)
    assert cluster.member("node1").claiming.has_preimage(htlc.payment_hash)


@pytest.mark.parametrize("whole_bytes", [transfer.WHOLE_BYTES, 0])
def test_a_sleeper_with_a_settled_htlc_catches_up_in_one_exchange_closes_nothing_and_vouches_again(
    whole_bytes, monkeypatch
):
    monkeypatch.setattr(transfer, "WHOLE_BYTES", whole_bytes)
    cluster = Unhosted(3, 4).accept().listen("node0")
    (order, htlc), sleeper = cluster.hold_payment(), "node3"
    cluster.stop(sleeper)
    cluster.peer.release()
    cluster.settle_orders(order)
    cluster.run(ms=3 * STEP_MS)
    cluster.mine_to(htlc.expiry + GRACE_BLOCKS)
    cluster.dark, cluster.talk = {sleeper}, []
    cluster.restart(sleeper)
    member = cluster.member(sleeper)
    assert member.claiming.is_overdue(cluster.channel_id)
    assert cluster.run(lambda: member.membership.state == cluster.hosted().parts.records.state, ms=3_000)
    if whole_bytes:  # pieces take a second exchange
        assert [(sender, to) for sender, to, _ in cluster.talk] == [(sleeper, "node0"), ("node0", sleeper)]
    heard = channels_of(cluster.node("node0")).exchanges[cluster.wallet.wallet_id].heard
    assert heard[cluster.seats[sleeper].identity.public].missed > 0
    cluster.dark = set()
    cluster.run(ms=DUTY_MS // 2)
    assert (cluster.opened(), listed(member.membership.promises)) == ([], ())
    cluster.stop("node2")
    assert cluster.pay_invoice(cluster.peer_invoice(MSAT)[0]).preimage and not cluster.channel.must_close


def test_payments_cause_no_message_between_members_and_an_idle_minute_two_for_each_pair():
    cluster = Unhosted().accept().listen()
    cluster.run(ms=8_000)
    cluster.talk = []
    assert cluster.pay_invoice(cluster.peer_invoice(MSAT)[0]).preimage
    cluster.be_paid(cluster.invoice(MSAT))
    assert cluster.talk == []
    cluster.run(ms=IDLE_MS)
    assert set(cluster.tags()) == {"summary"} and len(cluster.talk) <= 2 * 3


def test_a_working_host_closes_by_force_without_any_member_leading():
    cluster = Unhosted().accept().listen()
    cluster.close(force=True)
    cluster.finish()
    assert "ask" not in cluster.tags()
