"""A member refuses an order about a channel that comes too early, too late, or from a party that does not count."""

import pytest
from worlds.channel_changes import Changing
from worlds.channel_members import HOST, OTHER, TIP, World
from worlds.members import DAY_MS
from worlds.nested import fresh

from cluster.features.channels.protocol.clients.host_requests import NameHost
from cluster.features.channels.protocol.clients.requests import CloseChannel, Request
from cluster.features.channels.protocol.members import hosts
from cluster.features.channels.protocol.members.orders import BEHIND, NOT_READY, AskAbandon, AskExit, Publish
from cluster.features.channels.protocol.members.payment_orders import AskPayment
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces
from cluster.features.channels.signer.part import channels_of
from cluster.features.channels.signer.recovery.hosts import NOT_APPOINTED
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.members import Suspended
from cluster.protocol.requests.subject import describe
from lightning.bolt3.tx import Input, Output, Tx
from lightning.claims import ClaimTag
from lightning.sightings import Sight
from lightning.values import encode
from lightning.views import Claim, ClaimKind
from policy.judging.lightning import channel_tags as tags


def proposed():
    world = World()
    world.commit(world.propose(we_fund=True))
    return world


@pytest.mark.parametrize(
    ("make", "tag"),
    [
        (proposed, BEHIND),
        (lambda: World().open(we_fund=False, funded=False), tags.ABANDONED),
        (lambda: World().open(we_fund=True), tags.ABANDONED),
        (lambda: World().open(we_fund=True, funded=False), None),
    ],
    ids=["no funding transaction", "the peer's funding", "funded", "ours to fund"],
)
def test_only_a_channel_that_waits_for_our_funding_is_given_up(make, tag):
    world = make()
    member = world.members[0]
    assert member.refusal(AskAbandon(world.channel.id)) == tag
    assert bool(member.member.judging.decisions.abandoned) == (tag is None)


def test_nothing_is_published_for_a_channel_without_a_funding_coin():
    world = proposed()
    tx = Tx((Input(fresh(), 0, 0),), (Output(1_000, b"\x51\x20" + fresh()),))
    assert world.members[0].refusal(Publish(world.channel.id, tx.to_bytes())) == ClaimTag.PUBLISHED


def test_a_claim_waits_until_the_chain_is_scanned_for_its_channel():
    world = World().open()
    member, claim = world.members[0], Claim(world.channel.id, ClaimKind.DELAYED, bytes(32), 500)
    member.member.claiming.see(Sight(TIP, 253, {}), world.nodes.now)
    assert member.refusal(AskClaimNonces(claim, world.signers)) == NOT_READY


# Who asks.


def change_to_other(world):
    return hosts.HostChange(world.nodes.now.wall_ms, world.nodes.seats[OTHER].identity.public)


def test_a_new_host_gets_no_opening_from_a_member_that_has_no_lock_of_the_node_key():
    world = World()
    member, change = world.members[0], change_to_other(world)
    approvals = (hosts.approve(world.group, change, it.seat.identity.public, it.sign) for it in world.members)
    assert member.ask(hosts.ShowHost(hosts.Appointment(tuple(approvals))), OTHER).kept.appointment
    assert member.refusal(hosts.AskIdentity(), OTHER) == NOT_APPOINTED


def test_an_owner_is_not_asked_to_make_a_suspended_coordinator_the_host():
    world = World()
    member, nodes = world.members[0], world.nodes

    def suspend_both(turn):  # with no coordinator left, a node listens to all of them again
        for name in (HOST, OTHER):
            turn.store(Suspended(nodes.now.wall_ms, nodes.seats[name].identity.public))

    nodes.perform(member.name, member.node.visited(suspend_both, nodes.now, fresh()))
    order = hosts.ShowHost(request=world.request(NameHost(change_to_other(world))))
    assert member.refusal(order, OTHER) == NOT_APPOINTED
    assert member.member.hosts.waiting(nodes.now.wall_ms) == []
    assert world.members[1].ask(order, OTHER).asked


def test_a_message_about_a_wallet_that_two_nodes_do_not_share_does_not_count_as_contact():
    world = World()
    fellows, key = channels_of(world.members[0].node).fellows, world.group.members[1]
    for wallet_id, is_heard in ((fresh(), False), (world.wallet.wallet_id, True)):
        world.nodes.tell(
            "node0", Kind.CHANNEL_FELLOW, ChannelPayload(encode(())), "node1", wallet_id=wallet_id
        )
        assert (fellows.heard_ms(key) is not None, fellows.dropped[key]) == (is_heard, 1)


def test_a_client_that_only_a_smaller_wallets_quorum_has_admitted_neither_closes_nor_pays():
    cluster = Changing(3, 4).accept()
    cluster.t = 2
    cluster.make_wallet(1, "vault")
    cluster.vote(cluster.propose_members("node0", cluster.edits(cluster.newcomer("till", "client"))), "node1")
    cluster.advance(15 * DAY_MS)
    cluster.wait(lambda: cluster.node("node0").roster.client(cluster.key("till")))

    def signed(kind, body, request_id):
        ids = {"wallet_id": cluster.wallet.wallet_id, "request_id": request_id}
        return cluster.signed("till", kind, HOST, body, DAY_MS, **ids)

    close = ChannelPayload(encode(Request(CloseChannel(cluster.channel_id, True))))
    order = AskExit(cluster.channel_id, signed(Kind.CHANNEL_REQUEST, close, fresh()))
    assert cluster.command("node0", order).tag == tags.CLIENT
    assert not cluster.member("node0").membership.exits_approved
    body = stored_message(cluster.order(cluster.peer_invoice(1_000_000)[0])[1]).body
    request_id = describe(cluster.wallet, body, cluster.key("till")).request_id
    order = AskPayment(signed(Kind.REQUEST, body, request_id))
    assert cluster.command("node0", order).tag == tags.PAYMENT_REQUEST
    assert cluster.node("node0").ticket(request_id) is None
