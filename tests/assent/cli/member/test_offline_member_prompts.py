# tier: all
"""What an air-gapped signer shows and asks before it deals its share."""

from types import SimpleNamespace

import pytest
from click.testing import CliRunner
from worlds.air_gapped_nodes import POLICY, SPARE, DealingWorld
from worlds.mainnet import AirGappedMainnet
from worlds.members import DAY_MS

from assent._device.airgap.signer import AirGappedSigner
from assent.cli.offline.prompts import OwnerPrompts
from cluster.admin.members import node_changes
from cluster.protocol.members.limit import LIMIT
from cluster.protocol.members.nodes import Exit


def answered(typed, kind=DealingWorld):
    """Bring the spare the replacement of node1, type these lines at its prompts, and return its screen."""
    world = kind().with_wallet()
    world.loses_node1()
    return prompted(world, typed)


def prompted(world, typed):
    screen = []
    keeper, output = world.keepers[SPARE], SimpleNamespace(talk=lambda text, *level: screen.append(text))
    party = SimpleNamespace(config=SimpleNamespace(name=SPARE))
    keeper.votes = lambda *asked: OwnerPrompts(output, AirGappedSigner(party, keeper.visit.premises)).votes(
        *asked
    )
    with CliRunner().isolation(input=typed):
        screen.append(world.trip())
    return "\n".join(screen)


def test_the_screen_names_the_holders_their_threshold_and_the_limit_before_the_question():
    screen = answered("later\n")
    assert "replace node node1 (LOST)" in screen and "fingerprint" in screen and LIMIT in screen
    assert "will be held by node0, node1, node2; any 2 of these 3 together" in screen
    assert node_changes.UNREVIEWED not in screen and "has dealt" not in screen


@pytest.mark.parametrize(("typed", "deals"), [("unreviewed", True), ("yes", False)])
def test_on_mainnet_nothing_is_dealt_without_the_acknowledgement(typed, deals):
    screen = answered(f"yes\n{typed}\n", AirGappedMainnet)
    assert node_changes.UNREVIEWED in screen and ("has dealt its share" in screen) is deals


def test_a_leaving_signer_is_asked_about_a_change_that_its_successor_of_the_same_name_has_signed():
    world = DealingWorld().with_wallet()
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new2", replaces=SPARE), node2=Exit.RENEWED)
    world.approves(edits, wait_ms=15 * DAY_MS)
    world.trip()
    world.admit_air_gapped("new2")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.approves(edits, wait_ms=15 * DAY_MS)
    world.trip("new2")
    world.wait(15 * DAY_MS)
    assert "has its signatures" in world.trip("new2")
    world.admit_node("new1", POLICY)
    prompted(world, "yes\n")
    world.trip("new2")
    assert world.holders("node0", world.wallet) == (2, ("node0", "new1", "new2"))
