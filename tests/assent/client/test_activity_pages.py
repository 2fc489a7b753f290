"""How long a command waits for the list of the other clients' payments."""

from types import SimpleNamespace

from assent._client import activity


def test_the_wait_goes_on_while_pages_arrive_and_ends_when_they_stop():
    search = SimpleNamespace(complete=set(), awaited=["coordinator"], entries=[])
    pages = [["first"], ["second"], [], ["too late"]]

    def wait(until, timeout_s):
        search.entries += pages.pop(0)
        return until()

    activity._wait(SimpleNamespace(wait=wait), search)
    assert search.entries == ["first", "second"]
