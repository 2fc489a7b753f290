# tier: all
"""One lying or silent member of a 3-of-4 stops nothing, and no figure comes from it."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.nested import fresh

from cluster.features.channels.protocol.members import orders, signing_orders
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.reports import Report
from cluster.protocol.requests.service.channel_results import ChannelPhase
from curve import Point
from lightning.log.certificates import sign_ack, vouches
from lightning.log.state import State
from lightning.log.steps import Entry
from lightning.log.validator import apply
from lightning.views import ChannelView, Ending

POINT = Point.GENERATOR.to_bytes()


def forged(reply):
    """Return a well-formed reply with wrong content."""
    match reply:
        case orders.Acked(ack=ack):
            return orders.Acked(replace(ack, head=fresh()))
        case orders.Judged(verdict=verdict):
            return orders.Judged(replace(verdict, signature=bytes(64)))
        case signing_orders.Parts() | signing_orders.ClaimParts():
            return replace(reply, psigs=tuple(fresh() for _ in reply.psigs))
        case orders.Opening() | orders.ExitOpening():
            return replace(reply, point=POINT)
        case orders.Log():
            return replace(reply, state=State(height=99))
    return reply


LIES = {
    "silence": lambda reply: None,
    "refusal": lambda reply: Refused("policy-made-up", "no\x1b[2J"),
    "not ready": lambda reply: Refused(orders.NOT_READY, "soon"),
    "wrong kind": lambda reply: orders.Opening(POINT),
    "forgery": forged,
    "bad nonces": lambda reply: (
        signing_orders.Nonces((bytes(66),)) if isinstance(reply, signing_orders.Nonces) else reply
    ),
    "others' nonces": lambda reply: (
        signing_orders.Nonces((POINT * 2,) * len(reply.nonces))
        if isinstance(reply, signing_orders.Nonces)
        else reply
    ),
}


def lying(cluster, lie):
    cluster.tamper = lambda member, order, reply: reply if member or isinstance(reply, Report) else lie(reply)


@pytest.mark.parametrize("force", [False, True])
@pytest.mark.parametrize("lie", LIES)
def test_a_signer_that_begins_to_lie_stops_no_update_and_no_close(lie, force):
    cluster = Cluster(3, 4).accept()
    assert 0 in cluster.channel.next_signers.ids
    lying(cluster, LIES[lie])
    if force:
        cluster.restart(HOST)
    cluster.exchange()
    assert cluster.channel.next_signers.exit_lock.number <= 1 + 2 + 2
    cluster.close(force=force)
    assert cluster.finish().view.ending is (Ending.OURS if force else Ending.MUTUAL)


@pytest.mark.parametrize("lie", LIES)
def test_a_liar_stops_no_opening(lie):
    cluster = Cluster(3, 4, books=2)
    lying(cluster, LIES[lie])
    psbt = cluster.begin() or cluster.begin()
    cluster.pay(psbt)
    cluster.confirm()


def test_a_certificate_waits_for_a_slow_member_who_vouches():
    cluster = Cluster(3, 4).accept()
    sign, slow_until_ms = cluster.seats["node0"].identity.sign, cluster.now.monotonic_ms + 5_000

    def tamper(member, order, reply):
        if not isinstance(reply, orders.Acked):
            return reply
        if member == 0 and order.entry == (records := cluster.hosted().parts.records).pending:
            state = apply(cluster.group, records.state, order.entry)
            return orders.Acked(
                sign_ack(cluster.group, order.entry, state, 0, bytes(32), [cluster.channel_id], sign)
            )
        return None if member == 3 and cluster.now.monotonic_ms < slow_until_ms else reply

    cluster.tamper = tamper
    cluster.peer.add(5_000_000)
    cluster.wait(lambda: len(cluster.channel.ours) == 2)
    certificate = cluster.hosted().parts.records.certificate
    assert (len(certificate.acks), vouches(certificate, cluster.channel_id)) == (4, 3)
    cluster.wait(lambda: cluster.peer.is_quiet)


def test_a_made_up_entry_that_hides_a_vouch_is_not_completed_after_a_start():
    cluster = Cluster(3, 4).accept()
    cluster.peer.add(5_000_000)
    records, sign = cluster.hosted().parts.records, cluster.seats["node0"].identity.sign
    cluster.wait(lambda: records.pending)
    entry = records.pending
    cluster.wait(lambda: len(cluster.channel.ours) == 2)
    state = records.state
    listing = sign_ack(cluster.group, entry, state, 0, bytes(32), [cluster.channel_id], sign)
    acks = (listing, *[ack for ack in records.certificate.acks if ack.member][:2])
    made_up = Entry(state.height + 1, replace(records.certificate, acks=acks))
    assert apply(cluster.group, state, made_up).channels[0].must_close
    lying(cluster, lambda reply: replace(reply, pending=made_up) if isinstance(reply, orders.Log) else reply)
    cluster.restart(HOST)
    cluster.wait(lambda: cluster.peer.is_quiet)


@pytest.mark.parametrize("figure", [1, 2**31])
def test_one_members_report_changes_no_figure(figure):
    cluster = Cluster(3, 4).accept()
    before = cluster.status()
    view = ChannelView(cluster.channel_id, 1, Ending.THEIRS, fresh(), 5)
    lies = {
        "tip": figure,
        "feerate": figure,
        "height": figure,
        "views": (view,),
        "exiting": (cluster.channel_id,),
    }
    cluster.tamper = lambda member, order, reply: (
        replace(reply, **lies) if member == 0 and isinstance(reply, Report) else reply
    )
    cluster.run(ms=12_000)
    assert cluster.hosted().parts.members.reports()[0].tip == figure
    assert cluster.status() == before and cluster.shown().phase is ChannelPhase.OPEN
    cluster.exchange()
    assert not cluster.blocks.mempool
