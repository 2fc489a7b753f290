"""No rejection is lost because the coordinator is restored while its author and a quorum are off."""

import pytest
from worlds.rejecting import QUORUM, Firm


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
