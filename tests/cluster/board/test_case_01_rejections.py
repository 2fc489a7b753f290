"""No rejection is lost because the coordinator is restored while its author and a quorum are off."""

import pytest
from worlds.rejecting import QUORUM, Firm

from cluster.protocol.roster.roster import Roster, Standing


@pytest.mark.parametrize("survivor", ["node0", "ann"])
def test_one_surviving_copy_binds_the_quorum(survivor):
    firm = Firm()
    firm.missed()
    firm.forget()
    firm.stop("ann", "node0", "coord")
    firm.start("coord", is_restored=True)
    firm.start(survivor)
    firm.stop(survivor)
    firm.start(*QUORUM)
    again = firm.pay(coins="b")
    assert not firm.approve(again, "bob", "tom")
    assert firm.awaited(again) == {"ann"}


def test_a_rejection_binds_a_node_that_learns_only_later_that_its_author_counts(monkeypatch):
    firm = Firm()
    firm.missed()
    firm.forget()
    firm.stop("node0")
    ann, standing = firm.world.key("ann"), Roster.standing
    with monkeypatch.context() as earlier:
        earlier.setattr(
            Roster,
            "standing",
            lambda roster, who, wallet=None: (
                Standing.STRANGER if who == ann and wallet else standing(roster, who, wallet)
            ),
        )
        firm.start(*QUORUM)
    assert not firm.kept(QUORUM[0])
    firm.stop("coord")
    firm.start(*QUORUM, "coord")
    assert firm.needs_ann()
