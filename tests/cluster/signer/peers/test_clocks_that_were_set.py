"""Control of a node's wall clock, the coordinator and t-1 peers gains an attacker nothing."""

from __future__ import annotations

from worlds.changing import HOUR_MS, OWNER_ALONE, looser
from worlds.evil import EvilCoordinator
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.wire import Envelope, honest
from worlds.wrong_clocks import WrongClocks

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import ClockAsk, ClockRelay, ClockReply, Kind
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import ClockConfirmed, Freeze

DAY_MS = 24 * HOUR_MS
CLOCKS = {Kind.CLOCK_ASK, Kind.CLOCK_SAID, Kind.CLOCK_RELAY}


def deaf(envelope: Envelope) -> list[Envelope]:
    return [] if envelope.kind in CLOCKS else [envelope]


class Evil(EvilCoordinator):
    """An attacker who controls the coordinator and node2, and sets node0's clock."""

    def __init__(self, world: PolicedWorld) -> None:
        world.restart("node0")
        super().__init__(world)

    def sets(self, ms: int) -> None:
        self.world.now = Now(self.world.now.wall_ms + ms, self.world.now.monotonic_ms)
        self.ticks()

    def ticks(self) -> None:
        self.world.perform("node0", self.world.node("node0").tick(self.world.now, self.world.entropy()))

    def answer(self, peer: str, off_ms: int = 0) -> ClockRelay:
        """Return this peer's reply to the newest clock query."""
        asked = [
            one
            for one in self.opened("node0", self.world.seats["node0"].said)
            if isinstance(one.body, ClockAsk)
        ][-1]
        assert isinstance(asked.body, ClockAsk)
        said = ClockReply(
            asked.header.sender, asked.header.boot_id, asked.body.attempt, self.world.now.wall_ms + off_ms
        )
        message_signer = MessageSigner(
            self.world.seats[peer].identity, self.world.roster.cluster_id, b"life" * 4
        )
        coord = self.world.seats["coord"].identity.public
        signed = message_signer.send(
            Kind.CLOCK_SAID, coord, said, expires_at_ms=self.world.now.wall_ms + 60_000
        )
        return ClockRelay(int(Kind.CLOCK_SAID), signed)

    def confirmed(self, **off_ms: int) -> bool:
        """Have these peers reply with the given clock offsets, and return True if the node then trusts its clock."""
        for peer in off_ms or ("node1", "node2"):
            self.tell("node0", Kind.CLOCK_RELAY, self.answer(peer, off_ms.get(peer, 0)))
        return not self.world.watch.judges["node0"].clock_in_doubt


def test_honest_clocks_that_differ_by_seconds_make_no_time() -> None:
    """In a 2-of-4 one peer is evil; of the honest ones node1 is 5 s ahead and node2 5 s behind."""
    world = PolicedWorld(FRIENDS, 2, 4)
    world.make_wallet()
    evil, judge = Evil(world), world.watch.judges["node0"]
    assert evil.confirmed()
    begin, wrong_ms = world.now, 0
    for _ in range(20):
        for then_ms, honest_ms in ((124_000, {"node1": 5_000}), (243_000, {}), (-124_000, {"node2": -5_000})):
            evil.sets(then_ms - wrong_ms)
            wrong_ms = then_ms
            if judge.clock_in_doubt:
                evil.confirmed(node3=0, **{peer: ms - wrong_ms for peer, ms in honest_ms.items()})
            world.advance(6_000)
    passed_ms = world.now.monotonic_ms - begin.monotonic_ms
    made_ms = judge.budget_time(world.now) - begin.wall_ms - passed_ms
    assert made_ms <= 10 * 60_000, f"{made_ms // 60_000} minutes too many in {passed_ms // 1000} s"


def test_an_answer_held_back_while_the_clock_was_right_vouches_for_nothing() -> None:
    world = PolicedWorld(FRIENDS)
    world.make_wallet()
    evil = Evil(world)
    assert evil.confirmed()
    judge = world.watch.judges["node0"]
    evil.sets(HOUR_MS)
    held = evil.answer("node1", off_ms=-HOUR_MS)  # an honest reply to a query that is not repeated
    evil.sets(-HOUR_MS)
    begin_ms = judge.budget_time(world.now)
    world.advance(3 * DAY_MS)
    evil.ticks()
    assert not judge.clock_in_doubt

    world.now = Now(world.now.wall_ms - 3 * DAY_MS, world.now.monotonic_ms)
    evil.tell("node0", Kind.CLOCK_RELAY, held)
    evil.tell("node0", Kind.CLOCK_RELAY, evil.answer("node2"))
    believed = not judge.clock_in_doubt
    evil.sets(3 * DAY_MS)
    assert evil.confirmed()
    assert judge.budget_time(world.now) - begin_ms <= 3 * DAY_MS + 10 * 60_000, (
        "three days passed, and no more"
    )
    assert not believed


def test_a_machine_that_slept_has_waited_for_nothing_that_began_after_it() -> None:
    """The node resumes from suspend and detects the jump. Then its clock is set back to the time of the suspend."""
    world = WrongClocks(OWNER_ALONE)
    world.make_wallet()
    world.run(ms=25_000)
    world.hook = deaf
    world.now = Now(world.now.wall_ms + 10 * DAY_MS, world.now.monotonic_ms)
    world.run(ms=10_000)
    assert world.watch.judges["node0"].clock_in_doubt
    world.wrong_ms["node0"] = -10 * DAY_MS
    world.run(ms=10_000)
    world.propose_policy("node0", looser(OWNER_ALONE))
    world.wrong_ms["node0"] = 0
    world.hook = honest
    world.run(ms=60_000)
    assert not world.watch.judges["node0"].clock_in_doubt
    kept = world.node("node0").policies.profiles.in_force(next(iter(world.node("node0").keygen.wallets)))
    assert kept is not None
    assert kept.text == OWNER_ALONE, "a cooldown of a day was over in a minute"


def test_a_machine_that_slept_while_its_clock_was_set_back_is_in_doubt() -> None:
    """The wall clock hides the suspend. Spends signed afterwards must not stay backdated."""
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    world.run(ms=25_000)
    judge, ten_days = world.watch.judges["node0"], 10 * DAY_MS
    assert not judge.clock_in_doubt
    world.hook = deaf
    world.now = Now(world.now.wall_ms, world.now.monotonic_ms, ten_days)
    world.run(ms=10_000)
    assert judge.clock_in_doubt
    view = world.request(wallet, payment(wallet, script=STRANGER))
    assert world.run(lambda: view.final is not None)
    slept = Now(world.now.wall_ms + ten_days, world.now.monotonic_ms, ten_days)
    world.now, world.hook = slept, honest
    assert world.run(lambda: not judge.clock_in_doubt)
    moved = [read(one) for one in world.seats["node0"].disk if one.kind == "spends-moved"]
    assert [one.by_ms // DAY_MS for one in moved if one.by_ms is not None] == [10]  # type: ignore[attr-defined]


def test_many_naps_are_one_sleep() -> None:
    world = PolicedWorld(FRIENDS)
    world.make_wallet()
    world.run(ms=25_000)
    world.hook = deaf
    for _ in range(3):
        world.now = Now(world.now.wall_ms, world.now.monotonic_ms, world.now.asleep_ms + 60_000)
        world.run(ms=6_000)
    assert world.watch.judges["node0"].clock_in_doubt


def test_no_nonce_outlives_a_sleep_that_no_clock_shows() -> None:
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    world.hook = lambda envelope: [] if envelope.kind is Kind.ORDER else [envelope]
    view = world.request(wallet, payment(wallet, script=STRANGER))
    world.run(ms=2_000)
    ticket = world.node("node0").ticket(view.subject.request_id)
    assert ticket is not None
    assert ticket.batches
    slept = Now(world.now.wall_ms, world.now.monotonic_ms, 10_000)
    world.node("node0").tick(slept, world.entropy())
    assert not ticket.batches


def test_no_number_of_confirmations_keeps_a_node_from_freezing_again() -> None:
    world = WrongClocks(FRIENDS)
    wallet = world.make_wallet()
    world.run(ms=25_000)
    world.answer("node1", Freeze(wallet.wallet_id, everywhere_ms=HOUR_MS))
    world.run(ms=10_000)
    judge = world.node("node0").judge
    assert judge.frozen(wallet.wallet_id)
    world.advance(29 * DAY_MS)
    world.run(ms=1_000)
    for _ in range(100):
        world.answer("node0", ClockConfirmed())
    world.advance(DAY_MS + HOUR_MS)
    world.run(ms=1_000)
    assert not judge.frozen(wallet.wallet_id)
    world.answer("node1", Freeze(wallet.wallet_id, everywhere_ms=HOUR_MS))
    world.run(ms=10_000)
    assert judge.frozen(wallet.wallet_id)
