# tier: all
"""A payment that people must approve is an ordinary job of the coordinator, which never signs."""

from itertools import pairwise

import pytest
from worlds.channel_members import HOST, OTHER
from worlds.paying_host import LARGE_MSAT, Payers

from cluster.coordinator.signing.fitting import MISPLACED_ORDER
from cluster.features.channels.host.paying import judging
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.payments import PayTrouble, Progress
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.members.payment_orders import UNDECIDED, AskPayment
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.closing import PAYMENT_FAILED, PAYMENT_PAID
from cluster.protocol.requests.request_store import Purpose, Quota


@pytest.fixture(scope="module")
def shared():
    return Payers(spare=True)


@pytest.fixture
def world(shared):
    yield shared
    shared.check_rest()


def waiting(world, **terms):
    order = world.ordered(LARGE_MSAT, **terms)
    world.reach(order, Progress.UNDECIDED)
    world.wait(lambda: world.state.paying(order[0]) and len(job_of(world, order).verdicts) == 3)
    return order


def job_of(world, order):
    jobs = world.coordinator.signing.jobs
    return jobs.whole.get(order[0]) or jobs.trace(order[0])


def test_an_approved_payment_is_sent_after_its_last_height_and_a_restart(world):
    order, htlcs = waiting(world, entries=9), world.channel.our_next_htlc_id
    assert job_of(world, order).state_now(world.now) == "asking"
    world.owners_say(order, True, world.node_names[:2])  # t approvals, but not w
    while world.state.height <= world.state.paying(order[0]).payment.last_height:
        world.exchange()
    world.restart(HOST)
    world.run(ms=3_000)
    assert world.channel.our_next_htlc_id == htlcs
    world.owners_say(order, True, world.node_names[2:])
    world.wait(lambda: order[0] in world.ends)
    assert world.ends[order[0]].sent_msat == LARGE_MSAT and job_of(world, order).codes == (PAYMENT_PAID,)
    assert not world.kinds_about(order[0]) & {Kind.NONCE_REQUEST, Kind.ORDER, Kind.FINAL}
    assert not world.seats[OTHER].machine.signing.jobs.knows(order[0])


def test_members_that_approve_and_give_no_verdict_are_asked_ever_less_often_until_one_returns(world):
    order, asked_ms = waiting(world), []

    def tamper(member, asked, reply):
        if not isinstance(asked, AskPayment):
            return reply
        asked_ms.extend([] if member else [world.now.monotonic_ms])
        return Refused(UNDECIDED, "not yet")

    world.tamper = tamper
    world.owners_say(order, True)
    world.wait(lambda: len(asked_ms) == 5)
    assert [(later - earlier) // 1_000 for earlier, later in pairwise(asked_ms)] == [2, 4, 8, 16]
    world.run(ms=100)
    world.tamper, world.dark = None, {"node0"}
    world.wait(lambda: 0 not in world.hosted().parts.members.awake())
    world.dark = set()
    world.wait(lambda: order[0] in world.ends)
    assert world.ends[order[0]].preimage and world.now.monotonic_ms < asked_ms[-1] + 25_000


def test_one_refusal_ends_a_payment_that_needs_every_member(world):
    order = waiting(world)
    world.owners_say(order, False, world.node_names[:1])
    trouble = world.failure(order)
    assert trouble.tag == PayTrouble.REFUSED and world.node_names[0] in trouble.reason
    assert job_of(world, order).codes == (PAYMENT_FAILED,)


def test_a_request_that_nobody_answers_expires(world):
    assert world.failure(waiting(world, life_ms=20_000)).tag == PayTrouble.EXPIRED


def test_nobody_is_asked_about_an_invoice_that_has_expired_meanwhile(world):
    order = world.order(world.peer_invoice(LARGE_MSAT, life_s=900)[0])
    world.reach(order, Progress.UNDECIDED)
    world.advance(900_000)
    assert world.failure(order).tag == PayTrouble.INVOICE


def test_closing_its_request_withdraws_a_payment(world):
    order = waiting(world)
    world.withdraw(order[0])
    assert world.failure(order).tag == PayTrouble.WITHDRAWN


def test_a_withdrawn_payment_that_the_host_never_saw_gets_a_proof_and_no_htlc(world):
    order, htlcs = world.ordered(), world.channel.our_next_htlc_id
    world.send_orders(order, are_withdrawn=True)
    assert world.failure(order).tag == PayTrouble.WITHDRAWN and world.channel.our_next_htlc_id == htlcs


def test_a_payment_in_flight_neither_expires_nor_fails_when_withdrawn(world):
    order, world.network.is_holding = waiting(world), True
    world.owners_say(order, True)
    world.wait(lambda: world.network.held)
    job_of(world, order).expires_at_ms = world.now.wall_ms
    world.run(ms=1_000)
    assert job_of(world, order).state_now(world.now) == "signing"
    assert world.send_orders(order, are_withdrawn=True).payments[0].progress is Progress.SENDING
    world.run(ms=1_000)
    world.peer.release()
    assert world.settle_orders(order)[0].preimage and world.payments[order[0]].trouble is None


def test_only_so_many_payments_of_a_client_wait_for_people(world, monkeypatch):
    monkeypatch.setattr(judging, "MAX_UNDECIDED_EACH", 1)
    first, second = waiting(world), world.ordered(LARGE_MSAT)
    assert world.settle_orders(second)[0].sent_msat == 0
    assert world.payments[second[0]].trouble.tag == PayTrouble.BUSY
    assert world.settle_orders(world.ordered())[0].preimage
    world.send_orders(first, are_withdrawn=True)
    world.settle_orders(first)


def test_an_order_is_taken_only_by_the_host_and_never_for_signing(world):
    order = payment_id, request = world.ordered()
    assert world.send_orders(order, to=OTHER).refused.tag == Trouble.NOT_HOST
    key = world.seats["client"].identity.public
    world.from_client(Kind.REQUEST, open_message(request.letter, request.signature, key).body, payment_id)
    host = world.seats[HOST]
    said = [open_message(each.letter, each.signature, host.identity.public) for each in host.said[-8:]]
    assert [m.body.codes for m in said if m.header.request_id == payment_id] == [(MISPLACED_ORDER,)]
    assert not world.coordinator.signing.jobs.knows(payment_id)


def test_failed_payments_hold_up_payments_but_no_transaction(world, monkeypatch):
    order = waiting(world)
    world.owners_say(order, False)
    world.failure(order)
    client = world.seats["client"].identity.public
    for _ in ("live", "replayed"):
        for store in (world.coordinator.signing.jobs, world.node(world.node_names[0]).signing.tickets):
            with monkeypatch.context() as patch:
                patch.setattr(store, "quota", Quota(failed=1))
                assert not store.crowded(client, world.now.wall_ms)
                assert store.crowded(client, world.now.wall_ms, Purpose.CHANNEL_PAYMENT)
        world.restart(HOST)


def test_a_job_stays_open_while_its_htlc_may_pay_also_after_a_restart(world):
    order, world.network.is_holding = waiting(world, life_ms=20_000), True
    world.owners_say(order, True)
    world.wait(lambda: world.network.held)
    world.withdraw(order[0])
    assert job_of(world, order).state_now(world.now) == "signing"
    world.stop(HOST)
    world.advance(21_000)
    world.restart(HOST)
    world.run(ms=3_000)
    assert job_of(world, order).state_now(world.now) == "signing"
    world.peer.release()
    assert world.settle_orders(order)[0].preimage and job_of(world, order).codes == (PAYMENT_PAID,)


def test_a_job_that_expires_while_members_answer_gets_no_htlc(world, monkeypatch):
    order, conclude = waiting(world), judging.Judging._conclude

    def late(self, pending, answers):
        world.coordinator.signing.end(job_of(world, order), "request-expired", self._wallet.context.turn)
        conclude(self, pending, answers)

    monkeypatch.setattr(judging.Judging, "_conclude", late)
    world.owners_say(order, True)
    assert world.failure(order).tag == PayTrouble.EXPIRED


def test_an_approved_job_is_paid_if_a_restart_loses_its_verdicts(world, monkeypatch):
    order = waiting(world)
    with monkeypatch.context() as patch:
        patch.setattr(
            "cluster.features.channels.host.paying.payer.enter_payments", lambda ledger, entry: None
        )
        world.owners_say(order, True)
        world.wait(lambda: job_of(world, order).is_sending)
        world.restart(HOST)
    assert world.settle_orders(order)[0].preimage
