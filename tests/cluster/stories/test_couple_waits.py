"""Above pocket money a couple's partners sign together, or after three days one of them and the spare."""

import pytest
from worlds.air_gapped import DAY_MS, body, forged
from worlds.couples import ANN, BOB, HOUR_MS, SPARE, CoupleWorld

from assent._client.signing.errors import outcome_error
from assent._client.signing.events import SignersAwaited
from assent._client.signing.verdicts import Verdicts
from cluster.errors import ClusterError, UsageError, Waiting
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.messages.spending.offline import Outcome
from cluster.signer.node.owner_commands import ClockConfirmed, Freeze
from policy.judging import tags
from policy.judging.facts import AgeFacts

PARTNERS = ("role0", "role1")


def without(*kinds, sender=None):
    """Return a network hook that drops messages of these kinds."""
    return lambda sent: [] if sent.kind in kinds and sender in (None, sent.sender) else [sent]


def age_h(world, view, name):
    return world.judgement(view, name).role_wait.age_ms // HOUR_MS


def test_the_partners_pay_at_once_and_pocket_money_is_500_000_sat_a_day():
    world = CoupleWorld()
    world.stop(SPARE)
    assert all(world.is_paid(world.pays(124_500, coin=coin)) for coin in range(4))
    view = world.pays(1_000, coin=9)
    world.approve(view, ANN)
    assert not world.is_paid(view)
    world.approve(view, BOB)
    assert world.is_paid(view)


def test_a_partner_and_the_spare_pay_pocket_money_at_once_and_more_after_three_days():
    world = CoupleWorld()
    world.switch_off(BOB)
    small = world.pays(10_000, coin=2)
    world.approve(small, SPARE)
    assert world.is_paid(small)

    view, asked_ms = world.pays(), world.now.wall_ms
    world.approve(view, ANN, SPARE)
    verdicts = Verdicts(world.roster)
    (awaited,) = [event for event in verdicts.events(view) if isinstance(event, SignersAwaited)]
    assert awaited.nodes == (BOB,)
    assert abs(awaited.until_ms - asked_ms - 3 * DAY_MS) < 10_000
    error = outcome_error(view, verdicts, "", heard=True)
    assert (type(error), error.code) == (Waiting, "awaiting-approval")

    world.later(3 * DAY_MS - 60_000)
    assert not world.is_paid(view)
    assert not [event for event in verdicts.events(view) if isinstance(event, SignersAwaited)]
    world.later(60_000)
    assert world.is_paid(view)
    assert view.signed.signers == (0, 2)


def test_a_longer_request_takes_over_the_wait_and_one_after_a_gap_starts_anew():
    world = CoupleWorld()
    world.pays(life_ms=DAY_MS)
    world.later(20 * HOUR_MS)
    longer = world.pays(life_ms=DAY_MS)
    world.later(20 * HOUR_MS)
    assert age_h(world, longer, ANN) == 40
    world.later(5 * HOUR_MS)
    assert age_h(world, world.pays(), ANN) == 0


def test_the_age_survives_restarts_and_downtime_counts_only_if_both_peers_confirm_the_date():
    world = CoupleWorld()
    view = world.pays()
    world.later(DAY_MS)
    world.snapshot(ANN)
    world.stop(ANN)
    world.later(DAY_MS)
    world.restart(ANN)
    world.later(1_000)
    assert age_h(world, view, ANN) == 48

    world.stop(BOB)
    world.stop(ANN)
    world.later(2 * DAY_MS)
    world.restart(ANN)
    world.later(1_000)
    world.approve(view, ANN, SPARE)
    assert age_h(world, view, ANN) in (47, 48)
    assert not world.is_paid(view)
    world.later(25 * HOUR_MS)
    assert world.is_paid(view)


def test_forged_clocks_do_not_shorten_the_wait_even_if_the_owners_confirm_them():
    world = CoupleWorld()
    view = world.pays()
    world.approve(view, ANN, SPARE)
    world.stop(BOB)
    world.wrong_ms = dict.fromkeys((ANN, SPARE, "coord", "client"), 4 * DAY_MS)
    for _ in range(2):
        world.later(1_000)
        for name in (ANN, SPARE):
            world.answer(name, ClockConfirmed())
        assert not world.is_paid(view)
        assert (age_h(world, view, ANN), age_h(world, view, SPARE)) == (0, 0)
        world.restart(ANN)
        world.restart(SPARE)


def test_a_rejection_in_the_last_minute_holds_after_restarts_and_for_the_next_request():
    world = CoupleWorld()
    view = world.pays()
    world.approve(view, ANN, SPARE)
    world.later(3 * DAY_MS - 60_000)
    world.reject(view, BOB)
    assert world.judgement(view, SPARE).codes == (tags.QUORUM_REJECTED,)
    world.stop(BOB)
    world.later(8 * DAY_MS)
    for name in (ANN, SPARE):
        tickets = world.node(name).signing.tickets
        tickets._notified.clear()  # as after many newer notices, which lets the request be archived
        world.snapshot(name)
        assert not tickets.keeps(view.subject.request_id)
        world.restart(name)
    again = world.pays()
    world.approve(again, ANN, SPARE)
    world.later(4 * DAY_MS)
    assert not world.is_paid(again)
    assert world.judgement(again, ANN).conditions.roles == PARTNERS
    assert not world.has_signed(ANN, SPARE)

    world.restart(BOB)  # he can change his mind, and then both sign
    world.later(1_000)
    world.approve(again, BOB)
    third = world.pays()
    assert world.is_paid(third)


def test_a_partners_freeze_of_one_node_ends_the_wait_as_a_rejection_does():
    world = CoupleWorld()
    view = world.pays()
    world.approve(view, ANN, SPARE)
    world.answer(BOB, Freeze(world.wallet.wallet_id))
    world.run(ms=1_000)
    world.later(4 * DAY_MS)
    assert not world.has_signed(ANN, SPARE)


def test_signers_that_missed_the_rejection_are_shown_it_before_they_are_ordered_to_sign():
    world = CoupleWorld()
    view = world.pays()
    world.approve(view, ANN, SPARE)
    world.coordinator._activity.tick = lambda turn: None  # the periodic copies of the verdicts are lost
    world.hook = without(Kind.BOARD, sender=BOB)
    world.reject(view, BOB)
    assert world.judgement(view, ANN).approves
    world.later(3 * DAY_MS)
    assert not world.is_paid(view)
    assert not world.has_signed(ANN, SPARE)


def test_the_wait_never_ends_behind_a_coordinator_that_shows_no_verdicts():
    world = CoupleWorld()
    world.hook = without(Kind.ACTIVITY)
    view = world.pays()
    world.approve(view, ANN, SPARE)
    world.later(4 * DAY_MS)
    assert not world.is_paid(view)


def test_a_coordinator_that_hides_the_rejection_gains_nothing_before_the_three_days():
    """After them it does: that is the stated limit."""
    world = CoupleWorld()
    view = world.pays()
    world.hook = without(Kind.VERDICT, Kind.BOARD, sender=BOB)
    world.reject(view, BOB)
    world.approve(view, ANN, SPARE)
    world.later(71 * HOUR_MS)
    assert not world.is_paid(view)
    world.later(HOUR_MS)
    assert world.is_paid(view)


def test_only_a_partners_own_signed_refusal_of_this_spend_ends_the_wait():
    world = CoupleWorld()
    view = world.pays()
    world.reject(view, SPARE)
    job = world.coordinator.signing.jobs.whole[view.subject.request_id]
    refusal = job.verdicts[world.key(SPARE)][1]
    shown = (
        forged(world, refusal, by="coord"),
        forged(world, refusal, by=BOB, spend_id=bytes(32)),
        forged(world, refusal, by=BOB, header={"request_id": bytes(32)}),
        forged(world, refusal, by=BOB, codes=("request-expired",)),
    )

    def show(*verdicts):
        entry, node = ActivityEntry(job.request_id, None, verdicts, (), None), world.node(ANN)
        step = node.visited(lambda turn: node.signing.receive_votes(entry, turn), world.now, world.entropy())
        world.perform(ANN, step)
        return world.judgement(view, ANN).codes

    assert body(refusal).codes == (tags.OWNER_NO,)
    assert show(refusal, *shown) == (tags.ASK,)
    assert show(forged(world, refusal, by=BOB)) == (tags.QUORUM_REJECTED,)


# An air-gapped spare.


def test_an_air_gapped_spare_signs_after_three_days_and_shows_the_reported_age():
    world = CoupleWorld(air_gapped=True)
    world.switch_off(BOB)
    view = world.pays()
    world.approve(view, ANN)
    with pytest.raises(ClusterError):
        world.export(view, SPARE)
    world.later(3 * DAY_MS)
    assert world.round_trip(view, SPARE).outcome is Outcome.FINAL
    assert any("has waited 3d 0h of 3d" in line for line in world.keepers[SPARE].screen)


def test_a_rejection_while_the_bundle_is_on_its_way_stops_the_payment():
    world = CoupleWorld(air_gapped=True)
    view = world.pays()
    world.approve(view, ANN)
    world.later(3 * DAY_MS)
    answer = world.visit(world.export(view, SPARE))
    world.reject(view, BOB)
    assert world.hand_in(answer).outcome is Outcome.ENDED
    assert not world.has_signed(ANN)


@pytest.mark.parametrize("rejects", [False, True])
def test_an_air_gapped_spare_believes_no_age_that_the_other_partners_node_contradicts(rejects):
    world = CoupleWorld(air_gapped=True)
    world.watch.judges[BOB].inner._age = lambda replies, now: AgeFacts(4 * DAY_MS)  # Bob's node lies
    view = world.pays()
    world.approve(view, BOB)
    if rejects:
        world.reject(view, ANN)
        world.round_trip(view, SPARE)
    else:
        with pytest.raises(UsageError):
            world.round_trip(view, SPARE)
    assert not world.has_signed(SPARE)


# A partner on a phone.


def test_a_phone_that_was_closed_takes_the_age_from_the_other_nodes_and_asks_again():
    world = CoupleWorld(phone=BOB)
    view = world.pays()
    world.approve(view, BOB, SPARE)
    world.stop(BOB)
    world.share.is_open = False
    world.later(3 * DAY_MS)
    world.restart(BOB)
    assert not world.is_paid(view)
    judgement = world.judgement(view, BOB)
    assert judgement.asks_owner
    assert any("waited 3d 0h (as reported) of 3d" in reason for reason in judgement.reasons)
    world.share.is_open = True
    world.approve(view, BOB)
    assert world.is_paid(view)


def test_a_phone_goes_by_its_own_date_only_while_no_node_counts():
    world = CoupleWorld(air_gapped=True, phone=BOB)
    world.switch_off(ANN)
    view = world.pays()
    world.approve(view, BOB)
    world.later(3 * DAY_MS)
    assert world.judgement(view, BOB).conditions.roles == ()
    world.restart(ANN)  # she sees the request only now
    world.later(1_000)
    assert world.judgement(view, BOB).conditions.roles == PARTNERS
    world.switch_off(ANN)
    world.later(HOUR_MS)
    assert world.round_trip(view, SPARE).outcome is Outcome.FINAL
