"""Coins that no proof has shown: older than the oracles' first block, or left out by a coordinator."""

from contextlib import closing
from itertools import product

import pytest
from msgspec.structs import replace
from worlds.followed import ASKER, FollowedWorld
from worlds.mined_chain import deposit
from worlds.node_logs import entries_in, stored
from worlds.oracles import chain_section, oracle_key, report_of
from worlds.spends import STRANGER

from bench.blocks import transaction
from chain.blocks import stripped_transaction, without_witness
from cluster.features.oracles.signer.proven_coins import ProvenCoins
from cluster.protocol.messages.blocks import ProofsAnswer, ProofsQuery
from cluster.protocol.oracles.proofs import AttestedBlock
from cluster.protocol.records.table import read
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

ANY_COIN = """\
schema: 1
name: any-coin
network: regtest
{chain}
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: unlimited
tiers:
  - name: all
    when: {{pays_only: anyone}}
    then: approve
"""


@pytest.fixture
def world(tmp_path):
    with closing(FollowedWorld(tmp_path)) as world:
        yield world


def old_and_new_coin(world):
    coins = world.fund("old", empty=1), world.fund("new", empty=5)
    for oracle in world.oracles.values():
        oracle.first = 2
    world.sync()
    assert world.held.balance_sats == 100_000
    return coins


def request(world, coins, sats, psbt_version=0):
    psbt = build_psbt(
        world.wallet.public,
        coins=[Coin(OutPoint(*coin), 100_000, WalletPath(0, 0)) for coin in coins],
        payments=[Payment(STRANGER, sats)],
        fee_sats=500,
        change=WalletPath(1, 0),
        psbt_version=psbt_version,
    )
    view = world.request(world.wallet, psbt)
    assert world.run(lambda: view.final is not None or view.state == "refused", ms=3_000)
    return view


def charged(world):
    return [read(record).leaving_sats for record in world.records("spent-unheard")]


def hide_deposits(query, answer):
    if isinstance(answer, ProofsAnswer):
        return ProofsAnswer(tuple(replace(proof, transactions=()) for proof in answer.proofs))
    return answer


def honest(query, answer):
    return answer


def proofs_asked(world):
    queries = (query for relay in world.relays.values() for query in relay.queries)
    return [query.first for query in queries if isinstance(query, ProofsQuery)]


@pytest.mark.parametrize(
    ("verdict", "kept"),
    [*product(["signed", "refused"], ["in memory", "restarted", "archived"])],
)
def test_a_requested_spend_of_proven_and_unproven_coins_is_recognised(world, verdict, kept):
    if verdict == "signed":
        world.adopt(ASKER, ANY_COIN.format(chain=chain_section("abc", 2, "filters")))
    view = request(world, old_and_new_coin(world), 20_000, psbt_version=2 * (kept == "restarted"))
    assert (view.final is not None) == (verdict == "signed")
    request_id, tickets = view.subject.request_id, world.node(ASKER).signing.tickets
    if kept == "archived":
        world.run(ms=2_000)
        world.advance(9 * 86_400_000)
        request(world, [(bytes([7]) * 32, 0)], 1_000)
        world.snapshot(ASKER)
        assert request_id not in {*tickets.whole, *tickets.ended}
    if kept != "in memory":
        world.restart(ASKER)
    world.mined.mine(transaction_of(view))
    assert world.run(lambda: world.is_at(world.mined), ms=15_000)
    assert (len(world.held.spends), charged(world)) == (1, [])


def transaction_of(view):
    return stripped_transaction(view.subject.spend.unsigned_tx)


def test_another_spend_of_the_requested_coins_is_charged_with_all_that_it_pays(world):
    coins = old_and_new_coin(world)
    request(world, coins, 20_000)
    world.mined.mine(transaction(coins, [(STRANGER, 90_000), (world.script(0, 1), 109_000)]))
    world.sync()
    assert charged(world) == [90_000]


def test_the_nodes_log_lists_a_refused_and_an_unrequested_spend(world, tmp_path):
    view = request(world, old_and_new_coin(world), 20_000)
    coin = world.fund()
    world.sync()
    world.mined.mine(transaction_of(view), transaction([coin], [(STRANGER, 90_000)]))
    assert world.run(lambda: world.is_at(world.mined), ms=15_000)
    spends = {entry.kind: entry for entry in entries_in(stored(world, tmp_path, ASKER))}
    assert spends["refused-spend"].id == view.subject.request_id.hex()
    assert spends["unrequested-spend"].details[1].startswith("90_000sat to ")


def test_a_spend_with_an_input_that_no_request_can_have_is_charged(world):
    raw = without_witness(transaction([world.fund(), (bytes([1]) * 32, 0)], [(STRANGER, 5)]))
    world.sync()
    world.mined.mine(stripped_transaction(raw[:82] + b"\x01\x51" + raw[83:]))
    world.sync()
    assert charged(world) == [100_000]


def test_spends_since_the_last_report_of_a_backend_are_charged_however_long_the_catching_up_takes(world):
    coin = world.fund()
    node, report = world.node(ASKER), report_of(world.wallet, [], world.now.wall_ms, height=1)
    world.perform(ASKER, node.receive_chain(report, world.now, world.entropy()))
    world.mined.mine(transaction([coin], [(STRANGER, 99_000)]), empty=150)
    world.restart(ASKER)
    world.relays["coord"].prove = lambda query, answer: (
        None if isinstance(query, ProofsQuery) and query.first > 100 else answer
    )
    world.run(ms=25_000)
    world.relays["coord"].prove = honest
    world.sync(ms=30_000)
    assert charged(world) == [100_000]


def test_a_request_for_a_hidden_deposit_makes_the_node_find_it(world):
    world.mined.mine(empty=200)
    coin = world.fund(empty=40)
    world.relays["coord"].prove = hide_deposits
    world.sync()
    world.relays["coord"].prove, world.relays["coord"].queries = honest, []
    view, _ = world.pay(coin)
    assert view.final is None
    reasons = world.node(ASKER).ticket(view.subject.request_id).judgement.reasons
    assert any("troubleshooting" in reason for reason in reasons)
    assert world.run(lambda: world.tag or world.held.balance_sats, ms=15_000)
    assert world.pay(coin)[0].final is not None
    world.run(ms=11_000)
    assert min(proofs_asked(world)) > 100
    world.relays["coord"].prove = hide_deposits
    world.restart(ASKER)
    world.sync()
    assert world.held.balance_sats == 100_000


def test_a_search_asks_the_other_coordinator(tmp_path):
    with closing(FollowedWorld(tmp_path, coordinators=("coord", "spare"))) as world:
        coin = world.fund(empty=5)
        for relay in world.relays.values():
            relay.prove = hide_deposits
        world.sync()
        [unused] = (relay for relay in world.relays.values() if not relay.queries)
        unused.prove = honest
        world.pay(coin)
        assert world.run(lambda: world.held.balance_sats, ms=15_000)


def test_searches_for_a_coin_that_does_not_exist_are_limited_and_lose_no_coin(world):
    world.fund(empty=9)
    world.sync()
    world.relays["coord"].prove, world.relays["coord"].queries = hide_deposits, []
    for number in range(3):
        world.pay((bytes([number]) * 32, 0))
        world.run(ms=5_000)
    assert (proofs_asked(world), world.held.balance_sats) == ([1], 100_000)
    world.advance(20 * 60_000)
    world.run(ms=15_000)
    assert proofs_asked(world) == [1, 1]
    world.advance(20 * 60_000)
    world.run(ms=15_000)
    assert proofs_asked(world) == [1, 1]


def test_no_search_goes_on_for_a_coin_that_a_new_block_shows(world):
    spent = world.fund()
    world.mined.mine(transaction([spent], [(STRANGER, 1)]), empty=30)
    world.sync()
    relay, paid = world.relays["coord"], deposit("unconfirmed", (world.script(), 100_000))
    relay.queries = []
    world.pay(spent)
    world.run(ms=5_000)
    assert proofs_asked(world) == []
    relay.prove = lambda query, answer: (
        None if isinstance(query, ProofsQuery) and query.first < 33 else answer
    )
    world.pay((paid.txid, 0))
    assert world.run(lambda: proofs_asked(world), ms=5_000)
    world.mined.mine(paid)
    world.run(ms=60_000)
    assert proofs_asked(world) == [17, 33]


def test_a_search_charges_the_spend_of_a_hidden_coin_and_can_undo_it(world):
    world.mined.mine()
    world.sync()
    coin = world.fund()
    world.mined.mine(transaction([coin], [(STRANGER, 99_000)]))
    world.relays["coord"].prove = hide_deposits
    world.sync()
    world.relays["coord"].prove = honest
    world.pay(coin)
    assert world.run(lambda: charged(world) == [100_000], ms=15_000)
    assert world.held.balance_sats == 0
    world.mined = world.mined.fork(2)
    world.mined.mine(empty=5)
    world.sync()
    # No block has the spend now, and a request for the coin ends the wait for it to be mined again.
    assert world.held.balance_sats == 0
    world.advance(10 * 60_000)
    world.sync()
    world.pay(coin)
    assert world.run(lambda: world.held.balance_sats == 100_000, ms=15_000)


def test_a_pass_over_another_fork_adds_no_coin():
    passes = [ProvenCoins(1, 0, (1, 1)) for _ in range(2)]
    for fork, proven in enumerate(passes):
        paid = stripped_transaction(without_witness(deposit(str(fork), (b"own", 5))))
        proven.add(bytes(80), AttestedBlock(bytes([fork]) * 32, bytes(32)), 0, [paid], {b"own": None})
    passes[0].merge(passes[1])
    assert len(passes[0].coins) == 1


def test_looking_back_with_a_coordinator_that_hides_deposits_loses_no_coin(world):
    world.mined.mine(empty=5)
    world.fund(empty=5)
    world.relays["coord"].carry = lambda answer: [replace(answer, first=4)]
    world.sync()
    world.relays["coord"].carry, world.relays["coord"].prove = lambda answer: [answer], hide_deposits
    assert not world.run(lambda: world.held.balance_sats != 100_000, ms=80_000)
    assert 1 in proofs_asked(world)


@pytest.mark.parametrize(("signs", "minutes"), [("", 10), (", signs: each-block", 120)])
def test_a_superseded_block_is_fresh_no_longer_than_its_last_attestation_allows(world, signs, minutes):
    keys = ", ".join(f"{name}: {{key: '{oracle_key(name).hex()}'{signs}}}" for name in "abc")
    world.adopt(ASKER, ANY_COIN.format(chain=f"chain: {{oracles: {{{keys}}}, need: 2, use: filters}}"))
    coin = world.fund()
    world.sync()
    world.mined.mine(transaction([coin], [(STRANGER, 99_000)]))
    world.oracles["c"].chain = world.mined.fork(1)  # a liar goes on attesting the old block
    world.relays["coord"].prove = lambda query, answer: None
    world.advance(minutes * 60_000 - 30_000)
    assert not world.run(lambda: world.tag, ms=15_000)
    world.run(ms=16_000)
    assert (world.report.height, world.tag) == (1, "policy-chain-fresh")
    world.restart(ASKER)
    assert not world.run(lambda: world.report and not world.tag, ms=15_000)
