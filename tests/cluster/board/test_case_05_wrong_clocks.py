"""No wrong clock lets an addition beat a later removal, or a raise a later lowering."""

import pytest
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, DAY_MS, SupplierWorld

from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.requests.changes.payee_proposals import Action

MINUTE_MS = 60_000
SKEWS = pytest.mark.parametrize(("permit_ms", "stop_ms"), [(9 * MINUTE_MS, 0), (0, -400 * DAY_MS)])
"""The permit's author is as far ahead as a node tolerates, or the stop's author is far behind."""


@SKEWS
@pytest.mark.parametrize("is_in_force", [False, True])
def test_an_addition_does_not_beat_a_later_removal(permit_ms, stop_ms, is_in_force):
    world = SupplierWorld()
    start_ms = world.now.wall_ms
    world.push(world.made_up("ann", "ben", signed_ms=start_ms + permit_ms)[1])
    world.wait(COOLDOWN_MS if is_in_force else MINUTE_MS)
    assert bool(world.listing()) is is_in_force
    world.push(world.made_up_removal("cara", signed_ms=start_ms + stop_ms)[1])
    world.wait(COOLDOWN_MS)
    assert not world.listing()


@SKEWS
@pytest.mark.parametrize("is_in_force", [False, True])
def test_a_raise_does_not_beat_a_later_lowering(permit_ms, stop_ms, is_in_force):
    world = SupplierWorld()
    start_ms, lower = world.now.wall_ms, world.parts({"usual": "1000sat"})
    world.push(
        world.made_up_amounts("ann", world.parts({"usual": "1btc"}), "ben", signed_ms=start_ms + permit_ms)[1]
    )
    world.wait(COOLDOWN_MS if is_in_force else MINUTE_MS)
    assert world.usual() == [100_000_000 if is_in_force else 50_000_000] * 3
    world.push(world.made_up_amounts("cara", lower, "ben", signed_ms=start_ms + stop_ms)[1])
    world.wait(COOLDOWN_MS)
    assert world.usual() == [1_000] * 3


def test_a_removal_from_the_future_does_not_block_an_addition_that_names_it():
    world = SupplierWorld()
    world.push(world.made_up_removal("cara", signed_ms=world.now.wall_ms + 400 * DAY_MS)[1])
    world.add()
    assert world.listing() == world.everyone


def test_a_report_lists_the_removal_that_a_proposer_lacks_and_her_next_proposal_names_it():
    world = SupplierWorld(COMPANY.replace("    - own\n", f"    - own\n    - {ACME}\n"))
    key, removal = world.made_up_removal("cara")
    withheld = world.withhold(key)
    world.push(removal, to=("node0", "node1"))
    first = world.propose_payee("ann")
    assert world.dossier(first).reports[world.key("node0")].unnamed == (key,)
    assert world.seen_by("ann", first).unnamed
    second = world.propose_to_all("ann", Draft(Action.ADD, (ACME,), "acme"))
    world.reply(second, "ben")
    world.wait(COOLDOWN_MS)
    withheld.clear()
    world.push(removal)
    assert (world.listing(), world.ends(key)) == (world.everyone, {("removed", "none")})
