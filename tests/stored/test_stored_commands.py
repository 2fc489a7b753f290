"""The commands and options of earlier releases still work."""

import json

import pytest
from stored.archives import releases
from stored.command_table import table_of, taken_away

from assent.cli.commands import _assent


@pytest.mark.parametrize("file", releases("release-{}-commands.json"))
def test_nothing_of_an_earlier_release_was_taken_away(file):
    assert taken_away(json.loads(file.read_text()), table_of(_assent, "assent")) == []
