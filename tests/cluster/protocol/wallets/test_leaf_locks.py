# tier: quick
"""A recovery leaf's timelock is compared with the present, by the chain or else by the clock."""

from __future__ import annotations

import pytest
from msgspec import structs
from worlds.world import START_MS, World

from cluster.admin.node_queries import NodeQueries
from cluster.devices.charter_text import Template
from cluster.errors import UsageError
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.received import checked_balance, checked_coin
from cluster.protocol.requests.service.wallet_results import Balance, Utxo
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.charter import MAX_RECOVERY_LEAVES, LeafPlan
from cluster.protocol.wallets.charter_summary import leaf_warning, lock_words
from cluster.protocol.wallets.leaf_locks import Block, ChainPosition, LeafOpening, lock_fault, opening
from cluster.protocol.wallets.leaf_warnings import LeafWarning
from taproot import OLDER_IS_TIME, Network

MAIN, SIGNET, TESTNET, REGTEST = Network.MAINNET, Network.SIGNET, Network.TESTNET4, Network.REGTEST
NOW_S = START_MS // 1000
DAY_S = 86_400
EXPECTED = 984_917
"""Mainnet's height at `NOW_S`, 2027-01-15, at ten minutes per block."""


def leaf(name: str = "late", **lock: int) -> LeafPlan:
    return LeafPlan(name, "pk", (0,), 1, **lock)


@pytest.fixture(scope="module")
def charter():
    return World().charter()


@pytest.mark.parametrize(
    ("network", "tip", "after", "verdict"),
    [
        (MAIN, None, 2035, "has passed"),
        (MAIN, None, EXPECTED - 2_000, "has passed"),
        (MAIN, None, EXPECTED - 500, "cannot rule out"),
        (MAIN, None, EXPECTED + 1_000, "cannot rule out"),
        (MAIN, None, EXPECTED + 4_000, "30 days"),
        (MAIN, None, EXPECTED + 52_560, ""),
        (MAIN, None, EXPECTED + 99 * 52_596, ""),
        (MAIN, None, EXPECTED + 101 * 52_596, "100 years"),
        (MAIN, None, 20_350_131, "100 years"),
        (MAIN, None, 499_999_999, "100 years"),
        (MAIN, None, 500_000_000, "has passed"),
        (MAIN, None, NOW_S, "has passed"),
        (MAIN, None, NOW_S + 30 * DAY_S, "30 days"),
        (MAIN, None, NOW_S + 31 * DAY_S, ""),
        (MAIN, EXPECTED + 300, EXPECTED + 300, "has passed"),
        (MAIN, 1_000, 2035, "has passed"),
        (MAIN, EXPECTED - 1_300, EXPECTED, "cannot rule out"),
        (SIGNET, None, 2035, "has passed"),
        (SIGNET, None, 293_176, "cannot rule out"),
        (SIGNET, 1_000, 9_000, ""),
        (TESTNET, None, 2035, "has passed"),
        (REGTEST, 151, 2035, "not a year"),
        (TESTNET, None, 123_614, "cannot rule out"),
        (TESTNET, None, 6_000_000, ""),
        (TESTNET, None, 20_350_131, "100 years"),
        (REGTEST, None, 1, "cannot rule out"),
        (REGTEST, None, 20_350_131, "100 years"),
        (REGTEST, 151, 100, "has passed"),
        (REGTEST, 151, 151, "has passed"),
        (REGTEST, 151, 152, "30 days"),
        (REGTEST, 151, 9_000, ""),
    ],
)
def test_a_new_lock_is_refused_warned_of_or_accepted(charter, network, tip, after, verdict):
    position, plan = ChainPosition.estimated(network, NOW_S, tip), leaf(after=after)
    fault = lock_fault(plan, position)
    said = fault or leaf_warning(charter, plan, position, {})
    assert bool(fault) == (verdict in {"has passed", "100 years"})
    assert verdict in said if verdict else not said


@pytest.mark.parametrize("after", [2035, 938_343, 1_738_281_600])
def test_a_clock_that_was_reset_still_refuses_what_passed_before_the_release(after):
    assert "has passed" in lock_fault(leaf(after=after), ChainPosition.estimated(MAIN, 0))


@pytest.mark.parametrize(
    "lock", ["1970-01-13", "1985-11-05", "2038-01-20", "2135-01-31", "9" * 5_000], ids=len
)
def test_a_day_is_never_read_as_a_height(lock):
    with pytest.raises(UsageError, match="up to 2038-01-19"):
        Template("frost", leaves=(f"x=and_v(v:pk(a),after({lock}))",)).parts(["a"], {})


def test_every_height_is_shown_with_a_date():
    position = ChainPosition.estimated(MAIN, NOW_S)
    assert lock_words(0, EXPECTED + 52_560, position) == "from block 1037477 on (about 2028-01-15)"
    assert "(about 2395-" in lock_words(0, 20_350_131, position)
    assert "the year 10000 or later" in lock_words(0, 499_999_999, position)


@pytest.mark.parametrize(
    ("lock", "is_open", "in_s"),
    [
        ({"older": 10}, True, 0),
        ({"older": 11}, False, 600),
        ({"older": OLDER_IS_TIME | 10}, True, 0),
        ({"older": OLDER_IS_TIME | 11}, False, 512),
        ({"after": 100}, True, 0),
        ({"after": 101}, False, 600),
        ({"after": NOW_S}, True, 0),
        ({"after": NOW_S + 1}, False, 1),
    ],
)
def test_a_leaf_opens_with_the_block_that_satisfies_its_lock(lock, is_open, in_s):
    position = ChainPosition.at_tip(MAIN, Block(100, NOW_S), NOW_S + 50)
    assert opening(leaf(**lock), position, Block(91, NOW_S - 5_120)) == LeafOpening(
        "late", is_open, NOW_S + in_s
    )


@pytest.mark.parametrize("older", [1, OLDER_IS_TIME | 1])
def test_an_unconfirmed_coin_has_no_age(older):
    position = ChainPosition.at_tip(MAIN, Block(100, NOW_S + 7_000), NOW_S)
    assert not opening(leaf(older=older), position).is_open


def test_a_wallet_that_was_not_synced_for_a_year_still_ages():
    position = ChainPosition.at_tip(MAIN, Block(100, NOW_S), NOW_S + 360 * DAY_S)
    assert position.is_near(opening(leaf(older=52_560), position, Block(100, NOW_S)).opens_time)


@pytest.mark.parametrize("after", [NOW_S - DAY_S, 20_350_131])
def test_a_node_refuses_whatever_the_client_proposes(after):
    world = World()
    world.leaves = (leaf(after=after),)
    view = world.propose(charter := world.charter())
    assert world.run(lambda: view.state == "failed")
    assert "keygen-lock" in view.codes
    assert not any(world.node(name).plan(digest(encode(charter))) for name in world.node_names)


def test_a_lock_that_passes_during_key_generation_warns_and_strands_nothing():
    world = World()
    world.leaves = (leaf(after=NOW_S + 20),)
    world.propose(charter := world.charter())
    assert world.run(lambda: all(world.node(name).questions(world.now) for name in world.node_names))
    world.run(ms=30_000)
    world.restart("node0")
    [prompt] = world.node("node0").questions(world.now)
    assert any("WARNING: that has passed" in line for line in prompt.lines)
    wallet = world.make_wallet()
    world.restart("node0")
    assert (
        world.node("node0").keygen.wallets[charter.wallet_id].public.descriptor()
        == wallet.public.descriptor()
    )


def test_the_largest_warnings_reach_another_device_and_false_ones_are_dropped():
    world = World()
    world.leaves = tuple(leaf(f"l{index}", older=9) for index in range(MAX_RECOVERY_LEAVES))
    charter, funds, most = world.charter(), Balance("another", *[0] * 7), 21 * 10**14
    coin = Utxo(f"{'ab' * 32}:0", 1, "a", "", False, 1, True, False)
    warnings = tuple(LeafWarning(plan.name, most, most, 2**32, is_relative=True) for plan in charter.leaves)
    openings = tuple(LeafOpening(plan.name, is_open=False, opens_time=302 * 10**9) for plan in charter.leaves)

    def warnings_in(*sent):
        balance = checked_balance(
            decode(encode(structs.replace(funds, leaf_warnings=sent)), Balance), charter
        )
        assert balance.wallet == charter.name
        return balance.leaf_warnings

    def openings_in(*sent):
        return checked_coin(decode(encode(structs.replace(coin, leaves=sent)), Utxo), charter).leaves

    assert warnings_in(*(structs.replace(warning, is_relative=False) for warning in warnings)) == warnings
    assert openings_in(*openings) == openings
    false = (("l8", 1, 1, 1), ("l0", 1, 2, 1), ("l0", 1, 1, -1), ("l0", 2**60, 1, 1), ("l0", 1, 1, 2**60))
    assert not warnings_in(*(LeafWarning(*fields, True) for fields in false))
    assert not openings_in(
        LeafOpening("l8", True, 1), LeafOpening("l0", True, -1), LeafOpening("l0", True, 2**60)
    )


def test_a_proposals_holders_and_warnings_are_fields(monkeypatch):
    monkeypatch.setattr("cluster.protocol.wallets.charter_summary.leaf_warning", lambda *_: "take care")
    world = World()
    world.leaves = (leaf(after=NOW_S + 20),)
    world.propose(charter := world.charter())
    node = world.node("node0")
    assert world.run(lambda: node.questions(world.now))
    shown = NodeQueries(node, b"", None, list).matter(digest(encode(charter)), world.now.wall_ms)
    assert (shown.t, sorted(shown.holders)) == (charter.t, sorted(world.node_names))
    assert shown.warnings == [line for line in shown.lines if "take care" in line] != []
