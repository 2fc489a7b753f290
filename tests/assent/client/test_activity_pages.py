# tier: quick
"""How long a command waits for the list of the other clients' payments."""

from types import SimpleNamespace

import pytest

from assent._client.requests import activity


@pytest.mark.parametrize("complete", [set(), {"a faster coordinator"}])
def test_the_wait_goes_on_while_pages_arrive_and_ends_when_they_stop(complete):
    search = SimpleNamespace(complete=complete, pages=0, awaited=["coordinator"], entries=[])
    pages = [["first"], ["second"], [], ["too late"]]

    def wait(until, timeout_s):
        if not until():
            search.entries += pages.pop(0)
            search.pages = len(search.entries)
        return until()

    activity._wait(SimpleNamespace(wait=wait), search)
    assert search.entries == ["first", "second"]
