"""A policy, a grant and a charter take a day in one spelling only. A search of the log takes more."""

from datetime import date

import pytest

from policy.profile.wording import read_day


@pytest.mark.parametrize("text", ["2027-1-5", "20270105", "2027-W01-2", "\uff12027-01-05"])
def test_another_spelling_needs_leniency(text):
    assert read_day(text, is_lenient=True) == read_day("2027-01-05") == date(2027, 1, 5)
    with pytest.raises(ValueError, match="YYYY-MM-DD"):
        read_day(text)


@pytest.mark.parametrize("text", ["", "2027-02-30", "0000-01-01", "2027-01-05\n", "2027-01-05 10:00"])
def test_what_is_no_day_is_refused(text):
    with pytest.raises(ValueError):
        read_day(text, is_lenient=True)
