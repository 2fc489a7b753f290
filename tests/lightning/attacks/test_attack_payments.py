# tier: quick
"""Attacks 20 and 21: pay more than was approved, or twice, or report a live payment as failed; exceed the dust cap."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import tag_of
from worlds.paying_log import EXPIRY, FEE_MSAT, MSAT, World

from lightning.log import capacity, exchange, paying, updates
from lightning.log.state import Settle
from lightning.log.steps import End, FactKind, Pay, Preimage
from lightning.log.tags import Tag
from lightning.preimages import hash_of

DUST_MSAT = 2_999_999


def hostile():
    return World(2, 3, hostile={0}).open()


def signed_away_msat(world):
    """Return what the peer can take with its newest commitment, which we have signed."""
    balances = world.channel.theirs[-1].balances
    return 200_000_000 - balances.ours_msat


def pay_with_too_few_approvals():
    world = hostile()
    payment = world.payment()
    world.update(world.add(payment), before=(world.approval(payment, by=(0, 1)),))
    assert signed_away_msat(world) == MSAT


def pay_without_the_member_that_an_approval_demands():
    world = World(3, 4, hostile={0}).open()
    payment = world.payment()
    world.update(world.add(payment), before=(world.approval(payment, beside=(1, 2, 3)),))


def pay_more_with_the_approvals_of_less():
    world = hostile()
    small = world.approval(world.payment(1))
    large = replace(small.payment, msat=MSAT)
    world.update(world.add(large), before=(replace(small, payment=large),))


def add_for_a_payment_that_waits_for_people():
    world = hostile()
    payment = world.payment()
    world.update(world.add(payment), before=(Pay(payment),))


def add_with_the_thiefs_hash():
    world = hostile()
    payment = world.payment()
    world.update(world.add(payment, payment_hash=hash_of(b"t" * 32)), before=(world.approval(payment),))
    world.exchange()
    world.peer.sent.append(Settle(0, b"t" * 32))
    world.exchange()
    assert not world.channel.ours[0].balances.htlcs and signed_away_msat(world) == MSAT


def exceed_the_fee_cap():
    world = hostile()
    payment = world.payment()
    world.update(world.add(payment, MSAT + FEE_MSAT + 1), before=(world.approval(payment),))


def retry_while_the_first_try_is_live():
    """The peer has failed the HTLC, but keeps the commitment that holds it."""
    world = hostile()
    payment = world.pay()
    world.peer_fails()
    world.receive()
    world.update(world.add(payment))


def retry_through_another_channel():
    world = hostile()
    payment = world.pay()
    world.open(book=1).update(world.add(payment))


def add_the_fee_cap_once_the_preimage_is_known():
    world = hostile()
    payment = world.pay()
    world.update(world.add(payment, FEE_MSAT), before=(Preimage(world.preimages[payment.payment_hash]),))


def add_the_fee_cap_after_a_claim_on_chain():
    world = hostile()
    payment = world.pay()
    world.commit(world.seen(FactKind.CLOSED), world.seen_htlc(FactKind.HTLC_CLAIMED))
    world.open(book=1).update(world.add(payment, FEE_MSAT))


def lock_the_money_for_longer():
    world = hostile()
    payment = world.payment()
    world.update(world.add(payment, expiry=EXPIRY + 1), before=(world.approval(payment),))


def settle_without_the_preimage():
    world = hostile()
    world.pay()
    world.peer.sent.append(Settle(0, bytes(32)))
    world.exchange()
    assert not world.channel.ours[0].balances.htlcs and signed_away_msat(world) == MSAT


def report_a_live_payment_as_failed():
    world = hostile()
    world.commit(End(world.pay()))
    assert world.channel.theirs[0].balances.htlcs


def report_a_paid_payment_as_failed():
    world = hostile()
    payment = world.pay()
    world.peer_settles(payment)
    world.exchange()
    world.commit(End(payment))


def report_failure_then_enter_the_verdicts():
    world = hostile()
    payment = world.payment()
    world.commit(Pay(payment), End(payment))
    world.pay(payment)


def use_the_verdicts_again_when_the_state_has_forgotten_them():
    world = hostile()
    payment = world.pay(world.payment(last_height=world.state.height))
    world.peer_settles(payment)
    world.exchange()
    world.end(payment)
    world.pay(payment)
    assert signed_away_msat(world) == 2 * MSAT


def pay_one_invoice_by_two_requests():
    world = hostile()
    world.pay(replace(world.pay(), id=b"2" * 32))
    assert signed_away_msat(world) == 2 * MSAT


def hide_an_add_in_our_commitment_and_report_failure():
    """The members pre-sign a commitment on top of a `sign` that is never certified, and later exit with it."""
    world = hostile()
    payment = world.payment()
    before = world.approval(payment), world.signing(world.add(payment))
    world.peer.hear_commitment(before[1].updates)
    before += (world.peer.revoke(),)
    take = world.take(before=before)
    rival, hidden = world.entry(*before, take), world.apply(*before, take).channels[0]
    world.commit(Pay(payment), End(payment), told=())
    openings = world.exit_openings(hidden.ours[-1], (0, 1), shown=rival)
    assert MSAT // 1000 in [out.sats for out in world.exit_tx(hidden.ours[-1], openings, hidden).outputs]


def burn_by_adding_dust():
    world = hostile()
    payments = [world.payment(DUST_MSAT) for _ in range(17)]
    adds = [world.add(payment, nth=nth) for nth, payment in enumerate(payments)]
    world.update(*adds[:16], before=[world.approval(payment) for payment in payments])
    world.exchange()
    world.update(adds[16])


def add_beyond_the_reserve():
    world = hostile()
    world.pay(world.payment(190_000_001))


def nothing(*_):
    return None


ATTACKS = [
    (pay_with_too_few_approvals, Tag.PAYMENT_APPROVED, paying, "check_payment_verdicts"),
    (pay_without_the_member_that_an_approval_demands, Tag.PAYMENT_APPROVED, paying, "check_payment_verdicts"),
    (pay_more_with_the_approvals_of_less, Tag.PAYMENT_APPROVED, paying, "check_payment_verdicts"),
    (add_for_a_payment_that_waits_for_people, Tag.PAYMENT_APPROVED, paying, "check_approved"),
    (add_with_the_thiefs_hash, Tag.PAYMENT_APPROVED, paying, "check_approved"),
    (exceed_the_fee_cap, Tag.PAYMENT_APPROVED, paying, "check_approved"),
    (retry_while_the_first_try_is_live, Tag.PAYMENT_APPROVED, paying, "check_approved"),
    (retry_through_another_channel, Tag.PAYMENT_APPROVED, paying, "check_approved"),
    (add_the_fee_cap_once_the_preimage_is_known, Tag.PAYMENT_APPROVED, paying, "check_approved"),
    (add_the_fee_cap_after_a_claim_on_chain, Tag.PAYMENT_APPROVED, paying, "check_approved"),
    (lock_the_money_for_longer, Tag.CLTV_RANGE, paying, "check_expiry"),
    (settle_without_the_preimage, Tag.SETTLED_PREIMAGE, updates, "check_preimage"),
    (report_a_live_payment_as_failed, Tag.PAYMENT_ENDED, paying, "check_result"),
    (report_a_paid_payment_as_failed, Tag.PAYMENT_ENDED, paying, "check_result"),
    (report_failure_then_enter_the_verdicts, Tag.ONCE, paying, "check_new"),
    (use_the_verdicts_again_when_the_state_has_forgotten_them, Tag.LOG_VERDICTS, paying, "check_new"),
    (pay_one_invoice_by_two_requests, Tag.ONCE, paying, "check_one_of_hash"),
    (
        hide_an_add_in_our_commitment_and_report_failure,
        Tag.PREVIOUS_REVOKED,
        exchange,
        "check_sign_certified",
    ),
    (burn_by_adding_dust, Tag.DUST, capacity, "check_dust"),
    (add_beyond_the_reserve, Tag.RESERVE, capacity, "check_adds"),
]


@pytest.mark.parametrize(("attack", "tag"), [row[:2] for row in ATTACKS])
def test_the_attack_is_refused(attack, tag):
    assert tag_of(attack) == tag


@pytest.mark.parametrize(("attack", "module", "rule"), [(row[0], *row[2:]) for row in ATTACKS])
def test_the_attack_succeeds_without_its_rule(monkeypatch, attack, module, rule):
    monkeypatch.setattr(module, rule, nothing)
    attack()


def test_the_peer_cannot_remove_an_htlc_twice_or_before_our_commitment_has_it():
    world = hostile()
    payment = world.payment()
    world.update(world.add(payment), before=(world.approval(payment),))
    world.commit(world.peer.revoke())
    settle, offered = Settle(0, world.preimages[payment.payment_hash]), world.offered()
    assert tag_of(world.take, replace(offered, updates=(settle,))) == Tag.COMMITMENT
    world.commit(world.take(offered))
    world.peer_fails()
    world.peer.sent.append(settle)
    assert tag_of(world.take) == Tag.COMMITMENT


def test_a_close_waits_for_our_htlc_that_only_the_peers_commitment_has():
    world = hostile()
    payment = world.payment()
    world.update(world.add(payment), before=(world.approval(payment),))
    assert tag_of(world.close) == Tag.MUTUAL_NO_HTLCS
