"""An owner who confirms a false time gains that much time and nothing else."""

from __future__ import annotations

from worlds.policed import PolicedWorld
from worlds.spends import STRANGER, payment

from cluster.protocol.machine.step import Now
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.signer.node.owner_commands import ClockConfirmed

DAY_MS = 86_400_000
POLICY = f"""\
schema: 1
name: daily
network: regtest
lists:
  friends: ["script:{STRANGER.hex()}"]
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: [{{window: day, zone: UTC, count: 1}}]
tiers:
  - name: friends
    when: {{pays_only: [friends, own]}}
    then: approve
"""


def confirm(world: PolicedWorld, wall_ms: int) -> None:
    world.now = Now(wall_ms, world.now.monotonic_ms)
    world.answer("node0", ClockConfirmed())


def test_no_hour_that_an_owner_sets_back_makes_a_midnight_each_minute() -> None:
    world = PolicedWorld(POLICY, 1, 1)
    wallet = world.make_wallet()
    confirm(world, world.now.wall_ms)
    paid = 0
    for number in range(5):
        view = world.request(wallet, payment(wallet, script=STRANGER, label=str(number)), life_ms=60_000)
        world.run(lambda view=view: view.final is not None or view.state == "refused", ms=20_000)
        paid += view.final is not None
        world.run(ms=60_000)
        confirm(world, world.now.wall_ms // DAY_MS * DAY_MS + 5_000)
    assert paid == 1, "one payment a day"


def test_a_grant_of_before_a_recovery_stays_void_when_the_hour_is_corrected() -> None:
    """The owner confirms a time 30 days ahead, and the peers confirm the correct time."""
    world = PolicedWorld(POLICY)
    world.make_wallet()
    world.run(ms=25_000)
    node, now = world.node("node0"), world.now
    judge = node.judge.inner
    node._apply(RecoveredRecord(now.wall_ms, confirmed=True), NO_WALLET)
    for ahead_ms, by_peers in ((30 * DAY_MS, False), (0, True)):
        then = Now(now.wall_ms + ahead_ms, now.monotonic_ms)
        judge.confirm_clock(then, by_peers=by_peers)
    book = judge.book_of(NO_WALLET)
    assert getattr(book, "forgot", book.is_exhausted)(now.wall_ms - DAY_MS)
