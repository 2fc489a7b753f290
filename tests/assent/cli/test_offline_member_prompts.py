"""What an air-gapped signer shows and asks before it deals its share."""

from types import SimpleNamespace

import pytest
from click.testing import CliRunner
from worlds.air_gapped_nodes import SPARE, DealingWorld
from worlds.mainnet import AirGappedMainnet

from assent._device.airgap.signer import AirGappedSigner
from assent.cli.offline.prompts import OwnerPrompts
from cluster.admin import node_changes
from cluster.members.holders import LIMIT


def answered(typed, kind=DealingWorld):
    """Bring the spare the replacement of node1, type these lines at its prompts, and return its screen."""
    world, screen = kind().with_wallet(), []
    world.loses_node1()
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
