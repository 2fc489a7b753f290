"""A wallet pays and is paid, and agrees with its peer to the millisatoshi."""

from random import Random

import pytest
from msgspec.structs import replace
from worlds.channel_log import LND_LIMITS, tag_of
from worlds.paying_log import FEE_MSAT, MSAT, World

from lightning.log import mutual, paying, queries
from lightning.log.certificates import check_verdict, ends_in, sign_verdict
from lightning.log.state import MAX_AHEAD, MAX_PARTS, Add, Fail, Settle
from lightning.log.steps import CertifiedEntry, End, FactKind, Lapsed, Pay, Preimage
from lightning.log.tags import Tag

PUSHED_MSAT = 200_000_000


def opened(**changes):
    return World(2, 3).open(**changes)


def our_msat(world):
    assert mutual.is_quiet(world.channel)
    return world.channel.ours[0].balances.ours_msat


def test_a_payment_ends_with_its_preimage_and_what_was_sent():
    world = opened()
    payment = world.payment()
    world.update(world.add(payment, MSAT + 1_001), before=(world.approval(payment),))
    world.exchange()
    world.peer_settles(payment)
    world.receive()
    ended = world.end(payment)
    assert ended == End(payment, MSAT + 1_001, world.preimages[payment.payment_hash])
    proof = CertifiedEntry(world.entries[-1], world.certificate)
    assert ends_in(world.group, proof) == [ended]
    forged = replace(proof, entry=replace(proof.entry, steps=(End(payment),)))
    assert tag_of(ends_in, world.group, forged) == Tag.LOG_CERTIFICATE
    world.exchange()
    assert our_msat(world) == PUSHED_MSAT - MSAT - 1_001 and not world.state.payments


def test_a_failed_part_is_open_until_no_commitment_with_it_can_be_mined():
    world = opened()
    payment = world.pay()
    world.peer_fails()
    for stage in (world.receive, world.update):
        stage()
        assert tag_of(world.apply, End(payment)) == Tag.PAYMENT_ENDED
    world.commit(world.peer.revoke(), world.seen_htlc(FactKind.HTLC_GONE))
    world.update(world.add(payment, MSAT + FEE_MSAT))
    world.exchange()
    world.peer_fails(1)
    world.exchange()
    world.see_failures()
    assert world.end(payment) == End(payment) and our_msat(world) == PUSHED_MSAT


def test_a_failed_part_stays_open_if_our_commitment_with_it_was_opened():
    world = opened()
    payment = world.pay()
    world.peer_fails()
    take = world.take()
    world.exit_openings(world.channel.ours[0], (0, 1))
    world.commit(take, world.signing())
    world.peer.hear_revocation()
    world.deliver(world.signing())
    world.commit(world.peer.revoke())
    assert world.channel.must_close and tag_of(world.apply, End(payment)) == Tag.PAYMENT_ENDED


def test_an_invoice_is_paid_in_parts_over_two_channels():
    world = opened()
    invoice, first = world.invoice(), world.link
    one = world.be_offered(invoice, MSAT - 1)
    world.open(book=1)
    other, second = world.be_offered(invoice, 1), world.link
    world.commit(replace(one, htlcs=one.htlcs + other.htlcs))
    for link, msat in ((first, MSAT - 1), (second, 1)):
        world.use(link)
        assert world.state.accepted and not queries.unused_incoming(world.state, world.channel)
        world.update(*queries.settles_due(world.state, world.channel))
        world.exchange()
        assert our_msat(world) == PUSHED_MSAT + msat
    assert not world.state.accepted


@pytest.mark.parametrize("we_fund", [True, False])
def test_updates_that_cross_in_any_order_leave_both_sides_agreed(we_fund):
    """The peer signs, and checks our signatures, by its own model of the balances."""
    world, random = opened(we_fund=we_fund), Random(we_fund)
    if we_fund:
        world.peer_settles(world.pay(world.payment(PUSHED_MSAT)))
        world.exchange()
    start, gained, invoices, removed = our_msat(world), 0, {}, set()
    for _ in range(90):
        choice, channel = random.randrange(5), world.channel
        if choice == 0:
            invoice = world.invoice(random.choice((1, 353_999, 354_000, MSAT)))
            invoices[invoice.payment_hash] = invoice
            world.peer.add(invoice.msat, payment_hash=invoice.payment_hash)
        elif choice == 1:
            for htlc in (h for h in channel.ours[-1].balances.htlcs if h.is_ours and h.id not in removed):
                removed.add(htlc.id)
                is_paid = random.random() < 0.6
                gained -= htlc.msat * is_paid
                preimage = world.preimages[htlc.payment_hash]
                world.peer.sent.append(Settle(htlc.id, preimage) if is_paid else Fail(htlc.id, 0))
        elif choice == 2:
            world.receive()
        elif len(channel.theirs) == 2:
            world.commit(world.peer.revoke())
        else:
            payment = world.payment(random.choice((1, 353_999, MSAT)))
            steps, updates = [world.approval(payment)], [world.add(payment)]
            for htlc in queries.unused_incoming(world.state, channel):
                is_paid = random.random() < 0.6
                gained += htlc.msat * is_paid
                steps += [world.accepting(invoices[htlc.payment_hash], htlc.id)] * is_paid
                updates.append(Settle(htlc.id) if is_paid else Fail(htlc.id, 0))
            world.update(*updates, before=steps)
    world.exchange()
    world.see_failures()
    balances, held = world.channel.ours[0].balances, world.state.payments
    open_msat = sum(htlc.msat for htlc in balances.htlcs if htlc.is_ours)
    assert balances.ours_msat == start + gained - open_msat and len(removed) > 5
    assert sum(part.msat for each in held for part in each.parts) == open_msat
    assert sum(each.sent_msat for each in held) == PUSHED_MSAT * we_fund + sum(
        add.htlc.msat
        for add in world.peer.received[we_fund:]
        if isinstance(add, Add)
        and Settle(add.htlc.id, world.preimages[add.htlc.payment_hash]) in world.peer.sent
    )


@pytest.mark.parametrize(
    ("changes", "tag"),
    [
        ({"we_fund": True}, Tag.RESERVE),
        ({}, Tag.RESERVE),
        ({"peer_limits": replace(LND_LIMITS, in_flight_msat=50_000_000)}, Tag.HTLC_IN_FLIGHT),
        ({"push_msat": 987_000_000}, Tag.RESERVE),
    ],
)
def test_what_is_spendable_can_be_added_and_no_more(changes, tag):
    world = opened(**changes)
    most_msat = queries.spendable_msat(world.channel)
    payment = world.payment(most_msat)
    too_much = world.signing(world.add(payment, most_msat + 1))
    assert tag_of(world.apply, world.approval(payment), too_much) == tag
    assert tag_of(queries.check_room, world.state, world.channel, [most_msat + 1]) == tag
    world.pay(payment)


def test_what_is_receivable_is_taken():
    world = opened()
    assert 780_000_000 < queries.receivable_msat(world.channel) < 790_000_000
    world.commit(world.be_offered(world.invoice(queries.receivable_msat(world.channel))))
    assert queries.receivable_msat(world.channel) == 0


def test_we_can_pay_the_fee_if_the_peers_adds_cross_our_last_millisatoshi():
    world = opened(we_fund=True, peer_limits=replace(LND_LIMITS, reserve_sats=354))
    world.peer_settles(world.pay(world.payment(PUSHED_MSAT)))
    world.exchange()
    payment = world.payment(queries.spendable_msat(world.channel))
    world.update(world.add(payment), before=(world.approval(payment),))
    for _ in range(30):
        world.peer.add()
    world.exchange()
    assert len(world.channel.theirs[0].balances.htlcs) == 31


def test_our_add_may_cross_the_one_that_takes_the_funder_to_its_reserve():
    world = opened()
    payment = world.payment()
    world.peer.add(800_000_000 - 10_000_000 - 3_510_000)
    world.update(world.add(payment), before=(world.approval(payment),))
    world.exchange()
    assert len(world.channel.ours[0].balances.htlcs) == 2


def test_the_peers_limits_and_ours_bound_the_number_of_htlcs():
    world = opened(peer_limits=replace(LND_LIMITS, max_htlcs=20, htlc_min_msat=2))
    payments = [world.payment(), world.payment()]
    approvals = [world.approval(payment) for payment in payments]

    def tag(owners, msat=2):
        adds = (world.add(payments[owner], msat, nth=nth) for nth, owner in enumerate(owners))
        return tag_of(world.apply, *approvals, world.signing(*adds))

    assert queries.free_slots(world.channel) == 20 and tag([0] * MAX_PARTS + [1] * 4) is None
    assert tag([0] * MAX_PARTS + [1] * 5) == tag([0] * (MAX_PARTS + 1)) == Tag.HTLC_COUNT
    assert tag([0], msat=1) == Tag.HTLC_IN_FLIGHT


@pytest.mark.parametrize(("kind", "sent_msat"), [(FactKind.HTLC_GONE, 0), (FactKind.HTLC_CLAIMED, MSAT)])
def test_an_htlc_ends_on_chain_once_and_only_in_a_closed_channel(kind, sent_msat):
    world = opened()
    payment, seen = world.pay(), world.seen_htlc(kind)
    assert tag_of(world.apply, seen) == Tag.LOG_STEP
    world.commit(world.seen(FactKind.CLOSED))
    assert tag_of(world.apply, replace(seen, verdicts=seen.verdicts[1:])) == Tag.LOG_VERDICTS
    assert tag_of(world.apply, world.seen_htlc(FactKind.RESOLVED)) == Tag.LOG_STEP
    world.commit(seen)
    assert tag_of(world.apply, world.seen_htlc(FactKind.HTLC_GONE)) == Tag.LOG_STEP
    assert world.end(payment) == End(payment, sent_msat)


def test_an_htlc_that_the_peer_has_settled_is_never_gone():
    world = opened()
    world.peer_settles(world.pay())
    world.receive()
    assert (
        tag_of(world.apply, world.seen(FactKind.CLOSED), world.seen_htlc(FactKind.HTLC_GONE)) == Tag.LOG_STEP
    )


def test_a_closed_channel_keeps_its_invoices_and_a_resolved_one_counts_its_parts_as_sent():
    world = opened()
    payment = world.pay()
    world.commit(world.be_offered(world.invoice()), world.seen(FactKind.CLOSED))
    world.commit()
    assert world.state.accepted
    world.commit(world.seen(FactKind.RESOLVED))
    assert not world.state.accepted and world.end(payment) == End(payment, MSAT)


def test_a_payment_without_verdicts_keeps_its_place_past_its_last_height():
    world = opened()
    payment = world.payment(last_height=world.state.height)
    late = replace(payment, id=b"l" * 32)
    world.commit(Pay(payment))
    assert tag_of(world.apply, Pay(late)) == Tag.LOG_VERDICTS
    assert tag_of(world.apply, world.approval(replace(payment, msat=1))) == Tag.ONCE
    world.commit(world.approval(payment))
    assert world.state.paying(payment.id).is_approved and not world.state.entered
    far = world.payment(last_height=world.state.height + MAX_AHEAD + 1)
    assert tag_of(world.apply, Pay(far)) == Tag.LOG_VERDICTS


def test_only_the_approved_payment_of_an_invoice_gets_its_preimage():
    world = opened()
    payment = world.payment()
    second, preimage = replace(payment, id=b"2" * 32), world.preimages[payment.payment_hash]
    world.commit(world.approval(payment), Pay(second), Preimage(preimage), Preimage(bytes(32)))
    assert queries.known_preimages(world.state) == {payment.payment_hash: preimage}
    assert world.end(second) == End(second)


def test_the_state_remembers_a_bounded_number_of_payments(monkeypatch):
    monkeypatch.setattr(paying, "MAX_ENTERED", 2)
    world = opened()
    one, two, three = (world.payment(last_height=world.state.height + more) for more in (1, 9, 9))
    world.commit(Pay(one), End(one), Pay(two), End(two))
    assert tag_of(world.apply, Pay(three)) == Tag.LOG_STEP
    world.commit()
    world.commit(Pay(three))


def test_a_lapse_is_no_approval_and_is_about_one_payment():
    world = opened()
    payment, member = world.payment(), world.members[0]
    verdict = sign_verdict(world.group, Lapsed(payment), 0, member.sign)
    check_verdict(world.group, Lapsed(payment), verdict)
    assert tag_of(check_verdict, world.group, Lapsed(replace(payment, msat=1)), verdict) == Tag.LOG_VERDICTS
    step = world.approval(payment)
    swapped = (replace(step.verdicts[0], signature=verdict.signature), *step.verdicts[1:])
    assert tag_of(world.apply, Pay(payment, swapped)) == Tag.PAYMENT_APPROVED
