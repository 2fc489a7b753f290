"""Each device and each person of the ready set-ups is lost for good, the page is followed, and the coins move.

The policies are those that `assent start` hands out, with their real delays. `ASSENT_LOSSES=all` runs every cell.
"""

from __future__ import annotations

import os
from collections.abc import Callable

import pytest
from losses.owners import Owners, opened
from losses.payouts import (
    free_locked_company,
    pay_with_successor,
    pay_without_device,
    pay_without_till,
    pay_without_treasurer,
    replace_coordinator,
    rescue_without_first_device,
)
from losses.set_ups import COMPANY, COUPLE, LOCKED_COMPANY, LOCKED_SHOP, READY, SHOP, Made, SetUp
from losses.successors import free_locked_shop, pay_with_new_node

Story = Callable[[Owners, str], None]
CELLS: list[tuple[SetUp, str, Story]] = [
    *((set_up, set_up.nodes[0], replace_coordinator) for set_up in READY),
    *((set_up, set_up.nodes[0], rescue_without_first_device) for set_up in READY),
    *((set_up, name, pay_without_device) for set_up in READY for name in set_up.nodes[1:]),
    *((COMPANY, name, pay_without_treasurer) for name in COMPANY.treasurers),
    *((COMPANY, name, pay_with_successor) for name in COMPANY.treasurers),
    (SHOP, "till", pay_without_till),
    (LOCKED_COMPANY, "theo", free_locked_company),
    *((set_up, name, pay_with_new_node) for set_up in READY for name in set_up.nodes),
    (LOCKED_SHOP, "phone", free_locked_shop),
]
ROTATION = [
    (COUPLE, "ann", replace_coordinator),
    (COUPLE, "ann", rescue_without_first_device),
    (COUPLE, "bob", pay_with_new_node),
    (LOCKED_SHOP, "phone", free_locked_shop),
]
"""The cells that always run. Making a set-up costs more than a cell, so all but the last share one."""


@pytest.mark.parametrize(
    ("set_up", "lost", "story"),
    CELLS if os.environ.get("ASSENT_LOSSES") == "all" else ROTATION,
    ids=lambda value: getattr(value, "__name__", str(value)),
)
def test_the_coins_move_after_a_loss(
    set_up: SetUp,
    lost: str,
    story: Story,
    made: Callable[[SetUp], Made],
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    with opened(made(set_up), tmp_path_factory.mktemp("cell")) as owners:
        story(owners, lost)
