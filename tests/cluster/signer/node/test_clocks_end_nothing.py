"""An attacker with a node's clock, power switch and owner commands cannot end a freeze or a cooldown early."""

from __future__ import annotations

from collections.abc import Callable

from hypothesis import given, settings
from hypothesis import strategies as st
from worlds.changing import HOUR_MS, OWNER_ALONE, looser
from worlds.wrong_clocks import WrongClocks

from cluster.protocol.messages.kinds import Kind
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import ClockConfirmed, Freeze

FREEZE_MS, COOLDOWN_MS = 72 * HOUR_MS, 24 * HOUR_MS
DAY_MS = 24 * HOUR_MS
CLOCKS = {Kind.CLOCK_ASK, Kind.CLOCK_SAID, Kind.CLOCK_RELAY}


class Thief:
    """An attacker who controls node0 of a 2-of-3. The other two nodes are honest and have correct clocks."""

    def __init__(self) -> None:
        self.world = WrongClocks(OWNER_ALONE)
        self.wallet: Wallet = self.world.make_wallet()
        self.world.run(ms=1_000)
        self.frozen_ms: int | None = None
        self.asked_ms: int | None = None

    # Possible events.

    def sets(self, ms: int) -> None:
        """Offset the wall clock by the given time."""
        self.world.wrong_ms["node0"] = ms

    def confirms(self, _: int) -> None:
        """Have the owner confirm whatever the clock shows."""
        self.world.answer("node0", ClockConfirmed())

    def is_off(self, ms: int) -> None:
        """Let time pass while the machine is off."""
        self.world.stop("node0")
        self.world.advance(abs(ms))
        self.world.restart("node0")

    def waits(self, ms: int) -> None:
        """Let time pass while the node runs."""
        self.world.advance(abs(ms))

    def silences(self, ms: int) -> None:
        """Make the attacker's coordinator drop clock messages, or relay them again if the argument is 0."""
        self.world.hook = lambda envelope: [] if ms and envelope.kind in CLOCKS else [envelope]

    def receives(self, _: int) -> None:
        """Have another node freeze the wallet, once. The freeze is accepted only while the clock is correct."""
        if self.frozen_ms is None:
            self.world.answer("node1", Freeze(self.wallet.wallet_id, everywhere_ms=FREEZE_MS))
            self.frozen_ms = self.world.now.monotonic_ms

    def loosens(self, _: int) -> None:
        """Have the owner propose a looser policy, if the clock allows it."""
        if self.asked_ms is None and not self.world.watch.judges["node0"].clock_in_doubt:
            self.world.propose_policy("node0", looser(OWNER_ALONE))
            self.asked_ms = self.world.now.monotonic_ms

    # Invariants.

    def look(self) -> None:
        """Compare with the time that really passed."""
        now_ms, node = self.world.now.monotonic_ms, self.world.node("node0")
        heard = node.judge.holds.of(self.wallet.wallet_id)
        if self.frozen_ms is not None and heard and now_ms < self.frozen_ms + FREEZE_MS:
            assert node.judge.frozen(self.wallet.wallet_id), "the freeze ended early"
        kept = node.policies.profiles.in_force(self.wallet.wallet_id)
        assert kept is not None
        if self.asked_ms is None or now_ms < self.asked_ms + COOLDOWN_MS:
            assert kept.text == OWNER_ALONE, "the cooldown ended early"


ACTIONS: tuple[Callable[[Thief, int], None], ...] = (
    Thief.sets, Thief.confirms, Thief.is_off, Thief.waits, Thief.silences, Thief.receives, Thief.loosens,
)  # fmt: skip
TIMES = st.sampled_from([0, 0, 0, 1, -1, 2, -2, 60, -60, 23 * 60, -23 * 60, 71 * 60, -71 * 60, 10**6]).map(
    lambda minutes: minutes * 60_000
)


def tried(*deeds: tuple[Callable[[Thief, int], None], int]) -> Thief:
    """Apply the events in order, with enough time between them for peers to respond."""
    thief = Thief()
    for deed, ms in deeds:
        deed(thief, ms)
        thief.look()
        thief.world.run(ms=25_000)
        thief.look()
    return thief


def test_an_hour_that_is_set_back_and_right_again_ends_nothing() -> None:
    """The owner confirms a time four days in the past, and then honest peers report the correct time."""
    back = ((Thief.sets, -4 * DAY_MS), (Thief.confirms, 0), (Thief.sets, 0), (Thief.waits, 0))
    tried((Thief.receives, 0), (Thief.loosens, 0), *back, *back)


def test_what_began_by_the_hour_of_the_owner_alone_does_not_end_when_peers_speak() -> None:
    """After ten days of downtime, the owner confirms the time at which the machine was switched off."""
    tried(
        (Thief.silences, 1),
        (Thief.is_off, 10 * DAY_MS),
        (Thief.receives, 0),
        (Thief.sets, -10 * DAY_MS),
        (Thief.confirms, 0),
        (Thief.loosens, 0),
        (Thief.sets, 0),
        (Thief.silences, 0),
        (Thief.waits, 0),
    )


def test_many_words_of_the_owner_between_those_of_peers_end_nothing() -> None:
    """Peers tolerate two minutes of skew. Owner confirmations between theirs must not accumulate more."""
    one = ((Thief.sets, DAY_MS), (Thief.confirms, 0), (Thief.sets, -50_000), (Thief.sets, 50_000))
    thief = tried((Thief.receives, 0), (Thief.loosens, 0), *one * 10)
    holds = thief.world.node("node0").judge.holds
    [hold] = holds.of(thief.wallet.wallet_id)
    left_ms = hold.left_ms(thief.world.node("node0").judge.budget_time(thief.world.clock("node0")))
    assert thief.frozen_ms is not None
    assert left_ms >= FREEZE_MS - (thief.world.now.monotonic_ms - thief.frozen_ms)


@settings(max_examples=40)
@given(st.lists(st.tuples(st.sampled_from(ACTIONS), TIMES), min_size=3, max_size=12))
def test_nothing_ends_before_its_time(deeds: list[tuple[Callable[[Thief, int], None], int]]) -> None:
    tried(*deeds)
