# tier: quick
"""The owner of an air-gapped signer can type an amount back in any form that a terminal or an invoice shows."""

from types import SimpleNamespace

import pytest

from assent._device.airgap.confirmation import AddressCheck, AmountCheck, NumberCheck, checks_for
from assent.cli.common.output import btc_and_sat
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.payees.shown import KnownPayee, Payment
from cluster.protocol.requests.subject import request_number
from taproot import SpendOutput


@pytest.mark.parametrize("sats", [1, 546, 1_000, 123_456, 5_000_000, 100_000_000, 2_100_000_000_000_000])
def test_either_half_of_a_displayed_amount_is_accepted(sats):
    for half in btc_and_sat(sats).removesuffix(")").split(" ("):
        assert AmountCheck(sats, 1).accepts(half)
        assert not AmountCheck(sats + 1, 1).accepts(half)


@pytest.mark.parametrize("typed", ["5_000_000sat", "0.05btc", "5000000", "5,000,000", "0.05"])
def test_policy_notation_and_bare_numbers_are_accepted(typed):
    assert AmountCheck(5_000_000, 1).accepts(typed)


@pytest.mark.parametrize("typed", ["", "yes", "0.5", "0.05 sat", "5,000,000 BTC", "5,000 sat"])
def test_another_amount_is_rejected(typed):
    assert not AmountCheck(5_000_000, 1).accepts(typed)


def test_an_address_needs_its_last_six_characters():
    check = AddressCheck("bcrt1qabcdefgh", None)
    assert [check.accepts(typed) for typed in ("CDE FGH", "defgh", "bcdefg")] == [True, False, False]


def checks(*amounts, said_no=False, changed=None):
    outputs = [SpendOutput(0, sats, b"", f"address-{sats}", "p2tr", None) for sats in amounts]
    spend = SimpleNamespace(outputs_to_others=outputs, sent_sats=sum(amounts), fee_sats=300)
    ticket = SimpleNamespace(
        subject=SimpleNamespace(spend=spend, proof=None),
        request_id=NO_ID,
        judgement=SimpleNamespace(number=False),
        is_rejected=said_no,
    )
    return checks_for(ticket, [Payment("", sats, **(changed or {}).get(sats, {})) for sats in amounts])


def test_a_small_payment_that_has_changed_is_checked_first_and_a_look_alike_in_full():
    original = KnownPayee(PayeeStatus.PAID, "other-ress-2", "")
    changed = {1: {"attention": 2}, 2: {"attention": 4, "resembles": original}}
    _, alike, new, *largest = checks(1, 7, 3, 6, 5, 4, 2, changed=changed)
    assert new == AddressCheck("address-1", 1) and len(largest) == 5
    assert [alike.accepts(typed) for typed in ("ress-2", "address-2")] == [False, True]


def test_a_batch_asks_for_its_sum_and_its_five_largest_payments():
    total, *addresses = checks(1, 7, 3, 6, 5, 4, 2)
    assert total == AmountCheck(28, 7)
    assert addresses == [AddressCheck(f"address-{sats}", sats) for sats in (7, 6, 5, 4, 3)]


def test_a_transaction_without_payees_asks_for_its_fee():
    assert checks(0) == [AmountCheck(300, 0)]


def test_approving_after_a_rejection_needs_the_number():
    assert checks(9, said_no=True)[-1] == NumberCheck(request_number(NO_ID))


def test_the_number_may_be_typed_as_a_phone_shows_it():
    check = NumberCheck("179683")
    assert all(map(check.accepts, ["179683", "179 683", "179\u202f683"]))
    assert not any(map(check.accepts, ["179 684", "179", " "]))
