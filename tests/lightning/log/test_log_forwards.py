# tier: ci
"""The life of a forward in the log, its limits, and the host's questions about it."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import LND_LIMITS, tag_of
from worlds.forwarding_log import World
from worlds.nested import fresh

from lightning.log import deltas, pieces, queries, validator
from lightning.log.certificates import state_hash
from lightning.log.forward_queries import check_may_add, check_may_forward, has_place
from lightning.log.state import MAX_FORWARDS, Fail, Forwarding, ForwardStage, Settle
from lightning.log.steps import FactKind, Handover, Preimage, StartForward, Unforward
from lightning.log.tags import Tag
from lightning.values import decode, encode


@pytest.fixture
def world():
    return World(2, 3).open_both()


def begun(world):
    return validator.begin(world.group, world.state, world.certificate)


def test_a_forward_takes_six_entries_and_earns_its_fee(world):
    def enter(*before, link, updates=()):
        link().update(*updates, before=before)

    def taking(*before):
        take = world.take(before=before)
        world.peer.hear_revocation()
        return *before, take

    first, htlc = world.state.height, world.incoming(is_irrevocable=False)
    enter(*taking(), link=world.up)
    world.commit(world.peer.revoke(), StartForward(forward := world.forward_of(htlc)))
    enter(link=world.down, updates=[world.adding(forward)])
    world.commit(*taking(world.peer.revoke()))
    world.peer_settles(forward)
    enter(*taking(), answer := world.signing(), link=world.up, updates=[Settle(0)])
    assert queries.known_preimages(world.state) == world.preimages
    world.down().deliver(answer)
    world.commit(*taking(world.peer.revoke(), world.up().peer.revoke()))
    assert world.state.height - first == 6 and world.state.forwards and not begun(world).forwards
    assert world.gain_msat == forward.fee_msat == 10_000


def test_a_failed_forward_frees_its_place_at_once_and_its_htlc_can_only_be_failed(world):
    invoice = world.invoice()
    world.forward(htlc := world.incoming(payment_hash=invoice.payment_hash))
    world.peer_fails()
    world.exchange()
    world.see_failures()
    assert not world.state.forwards and world.up().channel.to_fail == (0,)
    assert not queries.unused_incoming(world.state, world.channel)
    for step in (StartForward(world.forward_of(htlc)), world.accepting(invoice, 0)):
        assert tag_of(world.apply, step) == Tag.HTLC_ONE_USE
    assert tag_of(world.apply, world.signing(Settle(0))) == Tag.PREIMAGE_PAID
    world.incoming()
    assert world.channel.to_fail == (0,)
    world.answer_upstream()
    assert not world.channel.to_fail and world.gain_msat == 0


def test_the_limits_of_a_forward_are_exact(world):
    htlc = world.incoming()
    part = world.forward_of(htlc).incoming
    for changes, tag in (
        ({"msat": htlc.msat}, None),
        ({"msat": htlc.msat + 1}, Tag.ROUTING_BALANCED),
        ({"msat": 3_000_000}, None),
        ({"msat": 2_999_999}, Tag.ROUTING_BALANCED),
        ({"expiry": htlc.expiry - 288}, None),
        ({"expiry": htlc.expiry - 287}, Tag.ROUTING_CLTV_DELTA),
        ({"incoming": replace(part, msat=part.msat + 1)}, Tag.ROUTING_BALANCED),
        ({"incoming": replace(part, expiry=part.expiry + 1)}, Tag.ROUTING_BALANCED),
        ({"height": world.state.height + 2}, Tag.ONCE),
        ({"channel": part.channel}, Tag.LOG_STEP),
        ({"channel": fresh()}, Tag.ACTIVE_UTXO),
    ):
        assert tag_of(world.apply, StartForward(world.forward_of(htlc, **changes))) == tag, changes
    forward = world.start(htlc)
    for changes in ({"msat": forward.msat - 1}, {"expiry": forward.expiry + 1}, {"payment_hash": fresh()}):
        assert tag_of(world.apply, world.signing(world.adding(forward, **changes))) == Tag.ROUTING_BALANCED
    add = world.adding(forward)
    assert tag_of(world.apply, world.up().signing(add)) == Tag.ROUTING_BALANCED


def test_the_fields_of_a_forward_count_for_nothing_without_its_start():
    world = World(2, 3).open_both()
    forward = world.forward_of(world.incoming())
    assert tag_of(world.apply, Unforward(forward.id)) == Tag.HTLC_ONE_USE
    assert tag_of(world.apply, replace(world.signing(Fail(0, 0)), verdicts=((),))) == Tag.LOG_VERDICTS
    assert tag_of(world.apply, world.signing(world.adding(forward))) == Tag.LOG_VERDICTS
    world.peer.add()
    world.peer.sent[-1] = replace(world.peer.sent[-1], forward=forward.id)
    assert tag_of(world.take) == Tag.PAYMENT_APPROVED


def test_forwards_of_one_hash_share_its_preimage_once_they_are_added(world):
    first = world.forward()
    world.forward(world.incoming(payment_hash=first.payment_hash))
    world.start(world.incoming(payment_hash=first.payment_hash))
    world.down().peer_settles(first)
    world.exchange()
    assert queries.settles_due(world.state, world.up().channel) == (Settle(0), Settle(1))
    assert tag_of(world.apply, world.signing(Settle(2))) == Tag.ROUTING_DELTAS_ONLY_HTLC
    world.answer_upstream()
    assert [held.stage for held in world.state.forwards] == [ForwardStage.ADDED, ForwardStage.WAITING]


def test_a_payment_and_a_forward_share_a_commitment_and_end_apart(world):
    forward, payment = world.start(), world.payment()
    world.down().update(world.add(payment), world.adding(forward, nth=1), before=(world.approval(payment),))
    world.exchange()
    world.peer_fails(0)
    world.peer_settles(forward, 1)
    world.exchange()
    world.see_failures()
    world.answer_upstream()
    assert world.end(payment).sent_msat == 0 and world.gain_msat == forward.fee_msat


def test_an_added_forward_outlives_either_channel_and_a_waiting_one_neither(world):
    added, _ = world.forward(), world.start()
    up, down = (
        [side().seen(FactKind.CLOSED), side().seen(FactKind.RESOLVED)] for side in (world.up, world.down)
    )
    assert world.apply(up[0], down[0]).forwards == world.state.forwards
    assert world.apply(*up).forwards == (Forwarding(added, ForwardStage.ADDED, 0),)
    assert world.apply(*down).forwards == (Forwarding(added, ForwardStage.PAID, 0),)
    for steps in (up + down, down + up, [*up, down[0], world.seen_htlc(FactKind.HTLC_GONE)]):
        assert not world.apply(*steps).forwards
    world.commit(*down, Preimage(world.preimages[added.payment_hash]))
    assert queries.settles_due(world.state, world.up().channel) == (Settle(0),)
    assert [htlc.id for htlc in queries.unused_incoming(world.state, world.channel)] == [1]


def test_members_waits_until_each_forward_has_its_preimage(world):
    forward, members = world.start(), Handover(fresh())
    preimage = Preimage(world.preimages[forward.payment_hash])
    assert tag_of(world.apply, preimage, members) == Tag.LOG_STEP
    assert tag_of(world.apply, Unforward(forward.id), members) is None
    world.update(world.adding(forward))
    assert tag_of(world.apply, members) == Tag.LOG_STEP
    assert world.apply(preimage, members).forwards
    # A timeout that cannot pay its fee must not keep the old members once nothing can be claimed.
    assert world.apply(world.up().seen(FactKind.CLOSED), world.seen(FactKind.RESOLVED), members).forwards


def test_heads_hashes_and_differences_hold_the_forwards(world):
    world.start()
    before, _, after = world.state, world.forward(), world.state
    assert pieces.joined(decode(encode(pieces.head_of(after)), pieces.Head), pieces.pieces_of(after)) == after
    assert (
        deltas.completed(before, decode(encode(deltas.difference(before, after)), deltas.Difference)) == after
    )
    assert state_hash(world.group, after) != state_hash(world.group, replace(after, forwards=before.forwards))


def test_a_wallet_with_eight_forwards_still_pays_and_is_paid(world):
    forwards = list(map(world.forward_of, world.many_incoming(MAX_FORWARDS)))
    world.commit(*map(StartForward, forwards))
    world.update(*(world.adding(forward, nth=nth) for nth, forward in enumerate(forwards)))
    world.commit(world.be_offered(world.invoice()))
    world.pay()
    assert (len(world.state.forwards), len(world.state.accepted), len(world.state.payments)) == (8, 1, 1)


def test_one_peer_leaves_two_places_to_the_others_also_if_it_has_two_channels(world):
    model = world.forward_of(world.incoming())
    a, b, c, also_a = ids = [fresh() for _ in range(4)]
    proposals = (replace(world.proposal, channel=it, peer=b"\2" + (a if it == also_a else it)) for it in ids)
    empty = replace(world.state, channels=tuple(replace(world.channel, proposal=it) for it in proposals))

    def places(listed, *routes):
        state = empty
        for source, target in routes:
            forward = replace(model, incoming=replace(model.incoming, channel=source), channel=target)
            had = len(state.forwards)
            while has_place(state, forward, listed):
                state = replace(state, forwards=(*state.forwards, Forwarding(forward)))
            yield len(state.forwards) - had

    assert list(places(ids, (a, b), (b, also_a), (c, a), (also_a, c), (b, c))) == [4, 0, 2, 0, 2]
    assert list(places([a, b, also_a, fresh()], (a, b))) == [8]


def test_the_host_counts_waiting_forwards_against_the_next_channel(world):
    world.downstream = world.open(book=2, peer_limits=replace(LND_LIMITS, max_htlcs=1)).link
    first, second = world.many_incoming(2)
    check_may_forward(begun(world), world.forward_of(second))
    forward = world.start(first)
    assert tag_of(check_may_forward, begun(world), world.forward_of(second)) == Tag.HTLC_COUNT
    check_may_add(begun(world), forward)
    world.peer.set_fee(200_000)
    world.receive()
    assert tag_of(check_may_add, begun(world), forward) == Tag.FEE_RANGE
