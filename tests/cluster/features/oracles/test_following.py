# tier: all
"""A node follows its wallet by block proofs through deposits, spends, reorganisations and restarts."""

from contextlib import closing
from itertools import count

import pytest
from msgspec.structs import replace
from worlds.followed import ASKER, FollowedWorld
from worlds.mined_chain import deposit, point
from worlds.oracles import report_of
from worlds.spends import STRANGER

from bench.blocks import transaction
from chain.spend_filters import matching
from cluster.protocol.messages.blocks import BlockQuery, HeadersQuery, ProofsAnswer, ProofsQuery
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import AddressesUsed
from taproot import OutPoint


@pytest.fixture
def world(tmp_path):
    with closing(FollowedWorld(tmp_path)) as world:
        yield world


def asked(world, kind):
    return [query for query in world.relays["coord"].queries if isinstance(query, kind)]


def test_a_proven_balance_lets_a_payment_through_and_its_spend_is_not_charged_twice(world):
    coin = world.fund(empty=5)
    world.sync()
    view, _ = world.pay(coin)
    assert view.final is not None
    spend = transaction([coin], [(STRANGER, 1)])
    world.mined.mine(type(spend)(view.final.txid, view.final.tx, (), ()))
    world.sync()
    assert world.held.balance_sats == 79_500
    assert len(world.held.spends) == 1
    assert not world.records("spent-unheard")


def test_only_spends_after_the_first_fresh_view_are_charged_even_after_the_files_are_lost(world):
    old, new, missed = world.fund("old"), world.fund("new"), world.fund("missed")
    world.mined.mine(transaction([old], [(STRANGER, 99_000)]))
    world.sync()
    assert world.held.spends == ()
    world.mined.mine(transaction([new], [(STRANGER, 30_000), (world.script(0, 1), 69_000)]))
    world.sync()
    world.stop(ASKER)
    world.close()
    for file in world.datadir.proven_files(world.wallet.wallet_id):
        file.unlink(missing_ok=True)
    world.mined.mine(transaction([missed], [(STRANGER, 98_000)]), empty=200)
    world.restart(ASKER)
    world.sync()
    charged = [read(record) for record in world.records("spent-unheard")]
    assert [(spend.leaving_sats, spend.fee_sats) for spend in charged] == [(31_000, 1_000), (100_000, 2_000)]


def test_a_long_chain_is_never_fresh_before_its_tip(world):
    world.fund(empty=620)
    seen = set()

    def is_fresh():
        seen.add(world.report and world.report.height)
        return world.view is not None and not world.tag

    assert world.run(is_fresh)
    assert world.report.height == 621
    assert len(seen) > 4
    assert len(asked(world, HeadersQuery)) == 2
    assert len(asked(world, ProofsQuery)) < 10


def test_a_restart_resumes_and_damaged_files_are_rebuilt(world):
    world.fund(empty=9)
    world.sync()
    world.run(ms=10_000)
    expected, queries = world.report, world.relays["coord"].queries
    queries.clear()
    world.restart(ASKER)
    world.sync()
    assert (world.report, queries) == (expected, [])

    world.close()
    coins, headers = world.datadir.proven_files(world.wallet.wallet_id)
    amount = (100_000).to_bytes(4, "big")
    assert amount in coins.read_bytes()
    coins.write_bytes(coins.read_bytes().replace(amount, (900_000).to_bytes(4, "big")))
    headers.write_bytes(b"damaged" * 1_000)
    world.restart(ASKER)
    world.sync()
    assert world.report == expected


def test_other_oracles_do_not_inherit_what_the_old_ones_vouched_for(world):
    world.fund(empty=2)
    world.sync()
    world.run(ms=10_000)
    world.believe("def")
    world.run(ms=15_000)
    assert (world.report, world.tag) == (None, "policy-chain-quorum")
    assert world.view.trouble == "0 of the 2 needed oracles answered"


def test_coins_that_move_the_gap_limit_are_found_within_one_block(world):
    gap = world.wallet.public.gap_limit
    world.mined.mine(deposit("far", (world.script(gap + 50), 7)), deposit("near", (world.script(gap - 1), 5)))
    world.sync()
    assert world.held.balance_sats == 12


def test_addresses_that_turn_out_to_be_used_are_searched_from_the_start(world):
    far = world.wallet.public.gap_limit + 50
    world.mined.mine(deposit("far", (world.script(far), 7)), empty=2)
    world.sync()
    assert world.held.balance_sats == 0
    world.answer(ASKER, AddressesUsed(world.wallet.wallet_id, far + 1, 0))
    assert world.run(lambda: world.report and world.held.balance_sats == 7, ms=5_000)


def test_a_false_match_is_settled_by_the_whole_block(world):
    """The search tries deposits until the filter of the next block matches one of their outputs."""
    busy = transaction([(bytes([1]) * 32, vout) for vout in range(50)], [(STRANGER, 1)])
    for attempt in count():
        paid = deposit(str(attempt), *[(world.script(), 10)] * 5_000)
        chain = world.mined.fork(0)
        chain.mine(paid)
        chain.mine(busy)
        if matching(chain.hash_of(2), chain.filter_at(2), (point(paid, vout) for vout in range(5_000))):
            break
    world.mined = chain
    world.sync()
    assert world.held.balance_sats == 50_000
    assert asked(world, BlockQuery) == [BlockQuery(2, 0)]


def test_a_block_whose_proof_is_too_large_comes_in_pieces(world):
    coin = world.fund()
    world.mined.mine(transaction([coin], [(world.script(1), 9), (b"\x6a" * 300_000, 0)], bytes(900_000)))
    world.sync()
    assert world.held.balance_sats == 9
    assert asked(world, BlockQuery) == [BlockQuery(2, piece) for piece in range(3)]


def test_a_spend_of_64_bytes_comes_with_its_block(world):
    world.mined.mine(transaction([world.fund()], [(b"\x6a\x02hi", 0)]))
    world.sync()
    assert (world.held.balance_sats, asked(world, BlockQuery)) == (0, [BlockQuery(2, 0)])


def test_a_reorganisation_of_100_blocks_is_undone_and_one_of_101_needs_the_owner(world):
    first, second, third = (world.fund(label) for label in ("first", "second", "third"))
    parent = transaction([first, second], [(world.script(1), 5)])
    world.mined.mine(parent, transaction([(parent.txid, 0), third], [(STRANGER, 1)]))
    world.fund("undone", 7, empty=98)
    world.sync()
    assert world.held.balance_sats == 7
    world.mined = world.mined.fork(3)
    world.mined.mine(empty=100)
    world.sync()
    assert world.held.balance_sats == 0  # the undone spends may be mined again
    world.mined.mine(transaction([first], [(STRANGER, 2)]))
    world.sync()
    assert set(world.held.coins) == {OutPoint(*second), OutPoint(*third)}

    world.mined = world.mined.fork(4)
    world.mined.mine(deposit("deep", (STRANGER, 1)), empty=101)
    file = world.datadir.proven_files(world.wallet.wallet_id)[0]
    assert f"delete {file}" in world.stall()
    file.unlink()
    world.restart(ASKER)
    world.sync()


def test_an_attested_fork_needs_more_work(world):
    world.fund(empty=3)
    world.sync()
    world.mined = world.mined.fork(0)
    world.mined.mine(empty=3)
    assert "more work" in world.stall()
    world.mined.mine()
    world.sync()
    assert world.held.balance_sats == 0


def test_the_block_below_a_reorganisation_is_not_fresh_again(world):
    coin = world.fund()
    world.sync()
    world.mined.mine(transaction([coin], [(STRANGER, 1)]))
    world.sync()
    world.mined = world.mined.fork(1)
    world.mined.mine(transaction([coin], [(STRANGER, 1)]), empty=1)
    world.relays["coord"].prove = lambda query, answer: None if isinstance(answer, ProofsAnswer) else answer
    assert world.run(lambda: world.report.height == 1, ms=15_000)
    assert world.tag == "policy-chain-fresh"


def test_it_begins_where_enough_oracles_do(world):
    world.fund("before", 1, empty=2)
    world.fund("after", 2, empty=3)
    world.oracles["b"].first, world.oracles["c"].first = 4, 6
    world.sync()
    assert world.held.balance_sats == 2


def test_an_honest_coordinator_heals_a_false_first_height(world):
    world.fund(empty=200)
    world.relays["coord"].carry = lambda answer: [replace(answer, first=150)]
    world.sync()
    assert world.held.balance_sats == 0
    world.relays["coord"].carry = lambda answer: [answer]
    assert world.run(lambda: world.tag or world.held.balance_sats, ms=90_000)
    assert (world.tag, world.held.balance_sats) == ("", 100_000)


def test_an_oracle_that_claims_more_blocks_than_it_attests_does_not_stall_the_node(world):
    world.fund("hidden", 1, empty=8)
    world.fund("seen", 2, empty=2)
    world.oracles["b"].first, world.oracles["c"].skipped = 8, range(5, 12)
    world.sync(ms=30_000)
    assert not world.run(lambda: world.tag or world.held.balance_sats != 2, ms=80_000)
    world.mined.mine()
    world.sync()


def test_a_node_asks_for_proofs_only_while_its_own_backend_is_not_trusted(world):
    world.fund()
    world.has_backend = True
    world.restart(ASKER)
    world.run(ms=20_000)
    node, report = world.node(ASKER), report_of(world.wallet, [], world.now.wall_ms, height=1)
    world.perform(ASKER, node.receive_chain(report, world.now, world.entropy()))
    world.run(ms=60_000)
    assert world.relays["coord"].queries == []
    world.perform(ASKER, node.receive_chain(type(report)("", fault="split"), world.now, world.entropy()))
    world.sync()


@pytest.mark.parametrize("first_fork", [None, 2])
def test_no_reorganisation_goes_below_the_blocks_that_can_be_undone(world, first_fork):
    world.fund(empty=101 if first_fork else 100)
    world.sync()
    if first_fork:  # this leaves one block that can be undone, and the next fork is below it
        world.mined = world.mined.fork(first_fork)
        world.mined.mine(empty=101)
        world.relays["coord"].prove = lambda query, answer: (
            None if isinstance(answer, ProofsAnswer) else answer
        )
        assert world.run(lambda: world.report.height == first_fork)
    world.mined = world.mined.fork(0)
    world.mined.mine(empty=110)
    assert "more than 100 blocks" in world.stall(ms=40_000)


def test_answers_that_take_half_a_minute_still_bring_the_node_to_the_tip(world):
    """That happens on a slow link, and when many nodes need a coordinator's proofs of full blocks at once."""
    world.fund()
    world.sync()
    world.fund("late")

    def delay(envelope):
        envelope.delay_ms = 30_000 * (envelope.addressee == ASKER)
        return [envelope]

    world.hook = delay
    world.sync(ms=240_000)
