"""An approver's device believes of a payee only what two nodes say."""

import pytest

from cluster.protocol.messages.spending.payee_facts import OtherPayee, PayeeStatus, Recognition
from cluster.protocol.payees.agreeing import agreed_by_two

NEW = Recognition(PayeeStatus.NEW)
PAID = Recognition(PayeeStatus.PAID, times=2, last_s=100)
BEN = OtherPayee(PayeeStatus.PAID, b"ben", "Ben")


def agreed(*said):
    return agreed_by_two([[node] for node in said], 1)[0]


@pytest.mark.parametrize("status", PayeeStatus)
def test_one_node_cannot_make_a_stranger_known(status):
    lie = Recognition(status, times=9, last_s=500, name="acme")
    assert agreed(NEW, lie, NEW) == NEW
    assert agreed(lie, NEW) in {NEW, Recognition(PayeeStatus.REMOVED), Recognition(PayeeStatus.LOOK_ALIKE)}
    assert agreed(lie) == Recognition(PayeeStatus.UNCONFIRMED)


def test_one_node_cannot_raise_the_count_or_choose_the_name():
    assert agreed(Recognition(PayeeStatus.PAID, times=99, last_s=900), PAID) == PAID
    listed = agreed(Recognition(PayeeStatus.LISTED, name="acme"), Recognition(PayeeStatus.LISTED, name="tax"))
    assert listed == Recognition(PayeeStatus.LISTED)


def test_one_node_cannot_hide_a_warning():
    warning = Recognition(PayeeStatus.PAID, times=2, last_s=100, is_unusual=True, last_sats=5, namesake=BEN)
    assert agreed(warning, PAID, warning) == warning
    of_two = agreed(warning, PAID)
    assert (of_two.is_unusual, of_two.namesake.status) == (True, PayeeStatus.UNCONFIRMED)


def test_one_of_two_nodes_cannot_hide_a_removal_a_look_alike_or_an_amount():
    assert agreed(Recognition(PayeeStatus.REMOVED, times=2), PAID).status is PayeeStatus.REMOVED
    assert agreed(Recognition(PayeeStatus.LOOK_ALIKE, resembles=BEN), NEW).status is PayeeStatus.LOOK_ALIKE
    unusual = Recognition(PayeeStatus.LISTED, times=1, is_unusual=True)
    assert agreed(unusual, Recognition(PayeeStatus.LISTED)).is_unusual


def test_rows_beyond_the_end_of_a_report_are_unconfirmed():
    assert [row.status for row in agreed_by_two([[PAID, PAID], [PAID], []], 2)] == ["paid", "unconfirmed"]
