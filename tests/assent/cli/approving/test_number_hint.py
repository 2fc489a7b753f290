"""An owner who must type a request's number is told which command shows it."""

import pytest
from msgspec.structs import replace
from worlds.backlog import BacklogWorld

from assent.cli.request_rows import status_rows
from cluster.admin.signing.request_shown import request_shown


@pytest.mark.parametrize("note", ["rescue", "rescue dog"])
def test_only_the_number_of_a_rescue_is_said_to_be_in_its_own_command(note):
    world = BacklogWorld()
    request_id, node = world.ask(note=note).subject.request_id, world.node("node0")
    world.run(ms=1_000)
    shown = request_shown(node, world.watch.judges["node0"], node.ticket(request_id), world.now)
    hint = status_rows(replace(shown, number=True), ())[-1]
    assert ("`assent rescue`" in hint) == (note == "rescue")
    assert (f"`assent payments {request_id.hex()[:16]}`" in hint) == (note != "rescue")
