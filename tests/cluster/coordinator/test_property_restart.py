# tier: all
"""After any history, a coordinator restarted from its records has the same state as the running one."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from simulator.seeds import run_seed
from worlds.chaos import Chaos, step
from worlds.company import Company
from worlds.losing import lose
from worlds.outliving import compared
from worlds.spends import payment
from worlds.world import World


@settings(max_examples=max(10, settings().max_examples // 4))
@given(steps=st.lists(step(), min_size=5, max_size=25))
def test_a_restart_changes_nothing_whatever_happens(steps: list[tuple[Any, ...]]) -> None:
    with compared():
        chaos = Chaos()
        chaos.request(0)
        for name, *arguments in steps:
            getattr(chaos, name)(*arguments)


@pytest.mark.parametrize("seed", range(1, 5))
def test_a_restart_changes_nothing_in_a_simulated_run(seed: int) -> None:
    """The histories include malicious parties, lost disks, several coordinators and approvers."""
    with compared():
        run_seed(seed)


def test_a_restart_forgets_no_word() -> None:
    with compared():
        company = Company()
        company.says("ann")
        company.says("bob", yes=False)
        company.says("bob")
        company.world.run(ms=5_000)


def test_a_coordinator_that_got_its_memory_back_keeps_it() -> None:
    with compared():
        world = World()
        wallet = world.make_wallet()
        view = world.request(wallet, payment(wallet))
        assert world.run(lambda: view.final is not None)
        lose(world)
        assert world.run(lambda: bool(world.coordinator.keygen.wallets))
        view = world.request(wallet, payment(wallet, label="again"))
        assert world.run(lambda: view.final is not None)
