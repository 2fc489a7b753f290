"""Every letter and record of an earlier release has the same fields today; what is new comes as a new kind."""

from pathlib import Path

import pytest
from stored.shapes import shapes

from cluster.letters import kinds
from cluster.records import journal

RELEASES = {"release-1-shapes.txt": 64 + 51}
"""What `shapes` said of each release's own program, and of how many kinds."""


@pytest.mark.parametrize("name", RELEASES)
def test_no_field_of_an_earlier_release_has_changed(name):
    earlier = Path(__file__).with_name(name).read_text().splitlines()
    today = shapes(kinds.KINDS, journal.KINDS)
    assert len(earlier) == RELEASES[name]
    assert [line for line in earlier if line not in today] == []
