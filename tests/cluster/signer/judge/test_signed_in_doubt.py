"""A spend that was signed before the clock was confirmed is dated after the machine's downtime."""

from __future__ import annotations

import pytest
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.wire import Envelope, honest

from cluster.protocol.messages.kinds import Kind
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import ClockConfirmed

DAY_MS = 86_400_000
CLOCKS = {Kind.CLOCK_ASK, Kind.CLOCK_SAID, Kind.CLOCK_RELAY}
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


def deaf(envelope: Envelope) -> list[Envelope]:
    """Return a coordinator that relays no clock messages."""
    return [] if envelope.kind in CLOCKS else [envelope]


def pays(world: PolicedWorld, wallet: Wallet, label: str) -> bool:
    view = world.request(wallet, payment(wallet, script=STRANGER, label=label))
    world.run(lambda: view.final is not None or view.state == "refused", ms=20_000)
    return view.final is not None


def back_after(days: int) -> tuple[PolicedWorld, Wallet]:
    """Restart two of three nodes after the given number of days, with unconfirmed clocks."""
    world = PolicedWorld(POLICY)
    wallet = world.make_wallet()
    world.run(ms=60_000)
    for name in world.node_names:
        world.stop(name)
    world.advance(days * DAY_MS)
    world.hook = deaf
    for name in ("node0", "node1"):
        world.restart(name)
    return world, wallet


@pytest.mark.parametrize("snapshot", [False, True])
@pytest.mark.parametrize("restarted", [False, True])
@pytest.mark.parametrize("by_peers", [False, True])
def test_it_is_no_older_once_the_hour_is_known(by_peers: bool, restarted: bool, snapshot: bool) -> None:
    world, wallet = back_after(2)
    assert pays(world, wallet, "early")
    for name in ("node0", "node1") if restarted else ():
        world.restart(name)
    if by_peers:
        world.hook = honest
        world.restart("node2")
        world.run(ms=60_000)
        world.stop("node2")
    else:
        for name in ("node0", "node1"):
            world.answer(name, ClockConfirmed())
    assert not any(world.watch.judges[name].clock_in_doubt for name in ("node0", "node1"))
    for name in ("node0", "node1") if snapshot else ():
        world.snapshot(name)
        world.restart(name)
        world.answer(name, ClockConfirmed())
    assert not pays(world, wallet, "again, a minute later")
    world.advance(DAY_MS)
    assert pays(world, wallet, "the next day")


def test_the_time_off_counts_for_what_was_signed_before_it() -> None:
    world, wallet = back_after(0)
    assert pays(world, wallet, "in the evening")
    for name in ("node0", "node1"):
        world.answer(name, ClockConfirmed())
        world.stop(name)
    world.advance(DAY_MS)
    for name in ("node0", "node1"):
        world.restart(name)
        world.answer(name, ClockConfirmed())
    assert pays(world, wallet, "the next evening")
