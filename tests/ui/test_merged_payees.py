"""The dashboard adds what its client knows of a payee to what its node knows, and drops no warning."""

from assent.ui.paying import _merged
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.payees.shown import Payment


def test_a_warning_of_either_side_stays():
    listed = Payment("a", 9, status=PayeeStatus.LISTED)
    unusual = Payment("a", 9, status=PayeeStatus.LISTED, is_unusual=True, last_sats=1, attention=2)
    assert _merged(listed, unusual) == unusual
    removed = Payment("a", 9, status=PayeeStatus.REMOVED)
    assert _merged(removed, Payment("a", 9, status=PayeeStatus.OURS, name="hot")) == removed
