"""No sequence of clock changes, restarts and confirmations refills a budget early or blocks it forever.

One node's judge is compared with the time that really passed.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.io.settings.files import profile_of_texts
from cluster.protocol.machine.step import Now
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.signer.clocks import BootRecord
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.policy_judge import PolicyJudge
from policy.budget.clock import SLACK_MS, SPREAD_MS
from policy.profile.windows import Rolling

MINUTE_MS, DAY_MS = 60_000, 86_400_000
BEGIN_MS = 1_800_000_000_000
NOBODY = Roster(1, "regtest", bytes(32), 1, (), (), (), ())
WINDOW = Rolling(DAY_MS)


@dataclass
class Node:
    """One judge that signs whenever nothing was signed in the last 24 hours by its policy's clock."""

    wrong_ms: int
    real_ms: int = 0
    booted_ms: int = 0
    entries: list[Body] = field(default_factory=list)
    signed_ms: list[int] = field(default_factory=list)
    lies_ms: list[int] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.starts()

    @property
    def now(self) -> Now:
        """Return the readings of the node's clocks."""
        return Now(BEGIN_MS + self.real_ms + self.wrong_ms, 1 + self.real_ms - self.booted_ms)

    def remembers(self, entry: Body) -> None:
        """Store a record and apply it, as a node does."""
        self.entries.append(entry)
        if isinstance(entry, SignedRecord):
            self.judge.book(entry, NO_WALLET)
        self.judge.apply(entry, NO_WALLET)

    def looks(self) -> None:
        """Run the clock check that ends every step."""
        while (entry := self.judge.clock_entry(self.now)) is not None:
            self.remembers(entry)

    def starts(self) -> None:
        """Restart the judge from its records."""
        self.judge = PolicyJudge(NOBODY, bytes(32), profile_of_texts, MemoryLog())
        old, self.entries, self.booted_ms = self.entries, [], self.real_ms
        for entry in old:
            self.remembers(entry)
        self.judge.see_clock(self.now)
        self.remembers(BootRecord(self.now.wall_ms, bytes(16)))
        self.looks()

    # Possible events.

    def runs(self, ms: int) -> None:
        """Let time pass while the node runs."""
        self.real_ms += ms
        self.looks()

    def is_off(self, ms: int) -> None:
        """Let time pass while the machine is off."""
        self.real_ms += ms
        self.starts()

    def confirms(self, *, by_peers: bool) -> None:
        """Confirm the wall clock."""
        self.lies_ms.append(self.wrong_ms)
        self.looks()
        self.judge.confirm_clock(self.now, by_peers=by_peers)
        self.looks()

    def signs(self) -> bool:
        """Sign if the budget allows it, which uses the budget up, and return True if so."""
        reading = self.judge.reading(self.now)
        if self.judge.book_of(NO_WALLET).usage(WINDOW.start_ms(reading.now_ms)).count:
            return False
        spend = len(self.signed_ms).to_bytes(32, "big")
        at_ms, budget_ms = self.now.wall_ms, self.judge.budget_time(self.now)
        nothing = (bytes(32), bytes(32), (), ())
        coin = ((spend, 0),)
        kept = SignedRecord(
            at_ms, spend, spend, *nothing, budget_ms, bytes(32), 1, coin, 0, (), "", None, b"", b"", 0, 0
        )
        self.signed_ms.append(self.real_ms)
        self.remembers(kept)
        self.looks()
        return True


TIMES = st.sampled_from([0, 1, 5, 23 * 60, 24 * 60, 49 * 60, 30 * 1440]).map(
    lambda minutes: minutes * MINUTE_MS
)
WRONG = st.sampled_from([0, 0, 1, -1, 60, -60, 1440, -1440, 365 * 1440, -365 * 1440]).map(
    lambda minutes: minutes * MINUTE_MS
)
DEEDS = st.lists(
    st.one_of(
        st.tuples(st.just("runs"), TIMES),
        st.tuples(st.just("is off"), TIMES),
        st.tuples(st.just("sets"), WRONG),
        st.tuples(st.sampled_from(["owner", "peers", "signs", "signs"]), st.just(0)),
    ),
    max_size=25,
)


def tried(first_ms: int, deeds: list[tuple[str, int]]) -> Node:
    """Apply the events in order. Only correct times are confirmed, unless the event is an owner's false
    confirmation.
    """
    node = Node(first_ms)
    for deed, ms in deeds:
        match deed:
            case "runs":
                node.runs(ms)
            case "is off":
                node.is_off(ms)
            case "sets":
                node.wrong_ms = ms
                node.looks()
            case "signs":
                node.signs()
            case "peers" if abs(node.wrong_ms) <= SLACK_MS:
                node.confirms(by_peers=True)
            case "owner" if node.wrong_ms == 0:
                node.confirms(by_peers=False)
            case "swears":
                node.wrong_ms = ms
                node.confirms(by_peers=False)
                node.signs()
    return node


@settings(max_examples=400)
@given(WRONG, DEEDS)
def test_nothing_is_refilled_before_its_time_and_everything_after_it(
    first_ms: int, deeds: list[tuple[str, int]]
) -> None:
    """An attacker who controls the clock and the power gains nothing, and locks nobody out."""
    node = tried(first_ms, deeds)
    between = [later - earlier for earlier, later in zip(node.signed_ms, node.signed_ms[1:], strict=False)]
    assert all(ms >= DAY_MS - SPREAD_MS for ms in between), node.signed_ms
    node.wrong_ms = 0
    node.confirms(by_peers=True)
    node.signs()
    node.is_off(DAY_MS + SPREAD_MS)
    node.confirms(by_peers=False)
    assert node.signs()


OATHS = st.lists(st.tuples(st.sampled_from(["swears", "swears", "runs", "is off"]), TIMES), max_size=25)


@settings(max_examples=400)
@given(WRONG, OATHS)
def test_a_false_hour_that_an_owner_confirms_refills_once_however_often(
    first_ms: int, deeds: list[tuple[str, int]]
) -> None:
    """An owner can refill one day's budget by falsely confirming that a day has passed. Repeating it adds nothing."""
    node = tried(first_ms, deeds)
    lies_ms = max(node.lies_ms, default=0) - min(node.lies_ms, default=0)
    assert len(node.signed_ms) <= 1 + (node.real_ms + lies_ms + SPREAD_MS) // DAY_MS
