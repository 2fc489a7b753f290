"""On a couple's ready policies, one partner with the spare cannot pay a large amount at once or against the other.

That holds while the devices run these policies. Whoever has two seed phrases needs no device.
"""

import pytest
from worlds.air_gapped import DAY_MS
from worlds.couples import ANN, BOB, SPARE, CoupleWorld

from cluster.signer.node.owner_commands import NothingToAnswer


def test_nothing_large_is_paid_against_a_partners_rejection():
    world = CoupleWorld()
    view = world.pays()
    world.approve(view, ANN, SPARE)
    assert not world.is_paid(view)
    world.reject(view, BOB)
    with pytest.raises(NothingToAnswer):
        world.approve(view, ANN)
    world.later(4 * DAY_MS)
    assert (view.state, view.is_over(world.now.wall_ms - 4 * DAY_MS)) == ("refused", True)
    assert not world.has_signed(ANN, BOB, SPARE)
