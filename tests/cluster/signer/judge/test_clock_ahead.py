"""A clock that was ahead at a node's first start, and then corrected, delays nothing until that future date."""

from __future__ import annotations

import pytest
from worlds.spends import STRANGER, payment
from worlds.wrong_clocks import WrongClocks

from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.owner_commands import ClockConfirmed, Freeze, Thaw

DAY_MS = 86_400_000
YEAR_MS = 365 * DAY_MS
POLICY = f"""\
schema: 1
name: daily
network: regtest
lists:
  friends: ["script:{STRANGER.hex()}"]
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: [{{window: 24h, sum: 100_000sat}}]
tiers:
  - name: friends
    when: {{pays_only: [friends, own]}}
    then: approve
"""
"""Each node lets one payment pass in 24 hours."""
HOURS = POLICY.replace("name: daily", "name: hours\nzone: UTC").replace("own]", "own], hours: 08:00-09:00")


def made(
    policy: str = POLICY, *, t: int = 2, n: int = 3, ahead_ms: int = YEAR_MS
) -> tuple[WrongClocks, Wallet]:
    """Start node0 with its clock ahead, and correct the clock 20 seconds later."""
    world = WrongClocks(policy, t, n, node0=ahead_ms)
    world.run(ms=20_000)
    world.wrong_ms.clear()
    wallet = world.make_wallet()
    world.run(ms=60_000)
    for name in world.node_names[t:]:
        world.stop(name)  # so that node0 is needed
    return world, wallet


def pays(world: WrongClocks, wallet: Wallet, label: str) -> bool:
    view = world.request(wallet, payment(wallet, script=STRANGER, label=label))
    world.run(lambda: view.final is not None or view.state == "refused", ms=20_000)
    return view.final is not None


def judge(world: WrongClocks) -> PolicyJudge:
    found = world.watch.judges["node0"].inner
    assert isinstance(found, PolicyJudge)
    return found


@pytest.mark.parametrize("ahead_ms", [YEAR_MS, 0, -YEAR_MS], ids=["ahead", "right", "behind"])
def test_it_locks_nobody_out_of_a_daily_budget(ahead_ms: int) -> None:
    world, wallet = made(ahead_ms=ahead_ms)
    assert pays(world, wallet, "monday")
    assert not pays(world, wallet, "again")
    world.advance(2 * DAY_MS)
    world.run(ms=60_000)
    assert pays(world, wallet, "wednesday")
    assert judge(world).reading(world.now).now_ms == world.now.wall_ms


def test_a_node_that_is_alone_has_its_owner() -> None:
    """Budgets count only running time until the owner confirms the clock, and downtime as well after that."""
    world, wallet = made(POLICY.replace("100_000", "50_000"), t=1, n=1)
    assert judge(world).clock_in_doubt
    assert pays(world, wallet, "monday")
    world.answer("node0", ClockConfirmed())
    assert not judge(world).clock_in_doubt
    for day in ("wednesday", "friday"):
        world.stop("node0")
        world.advance(2 * DAY_MS)
        world.restart("node0")
        assert not pays(world, wallet, f"early on {day}")
        world.answer("node0", ClockConfirmed())
        assert pays(world, wallet, day)
        assert not pays(world, wallet, f"late on {day}")


def test_a_freeze_by_another_ends_after_its_three_days() -> None:
    world, wallet = made(t=3)
    world.answer("node1", Freeze(wallet.wallet_id, everywhere_ms=3 * DAY_MS))
    world.run(ms=20_000)
    world.answer("node1", Thaw(wallet.wallet_id))  # its own; the others' runs out
    world.advance(3 * DAY_MS - 60_000)
    assert world.node("node0").judge.frozen(wallet.wallet_id)
    world.run(ms=20 * 60_000)
    frozen = {name: world.node(name).judge.frozen(wallet.wallet_id) for name in world.node_names}
    assert not any(frozen.values()), frozen


def test_hours_are_those_of_the_day_and_not_of_the_first_start() -> None:
    """The world begins at eight in the morning."""
    world, wallet = made(HOURS, ahead_ms=YEAR_MS + 5 * 3_600_000)
    assert pays(world, wallet, "at eight")
