"""Neither a coordinator nor too few oracles can make a node believe in a spent coin."""

from contextlib import closing
from functools import partial

import pytest
from msgspec import msgpack
from msgspec.structs import replace
from worlds.followed import ASKER, FollowedWorld
from worlds.oracles import oracle_key
from worlds.spends import STRANGER

from bench.blocks import transaction
from chain.blocks import raw_block, stripped_transaction, without_witness
from chain.headers import Headers
from chain.spend_filters import spend_filter
from cluster.features.oracles.signer.part import oracles_of
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.blocks import (
    BlockPiece,
    BlockProof,
    BlockQuery,
    ChainUnavailable,
    HeadersAnswer,
    ProofsAnswer,
    ProofsQuery,
)
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.oracles.attestations import conflicts, verify_attested
from cluster.protocol.records.table import read
from taproot import Network, OutPoint

QUORUM, FRESH = "policy-chain-quorum", "policy-chain-fresh"


@pytest.fixture
def world(tmp_path):
    with closing(FollowedWorld(tmp_path)) as world:
        world.coin = world.fund(empty=5)
        yield world


def spend(world):
    world.mined.mine(transaction([world.coin], [(STRANGER, 99_000)]))


def hiding_filter(world):
    """Return the tip's filter without the wallet's coin."""
    return spend_filter(world.mined.blocks.tip, [OutPoint(bytes(32), 0xFFFFFFFF)])


def altering(alter):
    """Return a hook that alters the last proof of each answer."""

    def prove(query, answer):
        if isinstance(answer, ProofsAnswer):
            return ProofsAnswer((*answer.proofs[:-1], alter(answer.proofs[-1])))
        return answer

    return prove


def assert_waits(world, tag):
    view, codes = world.pay(world.coin)
    assert view.final is None
    assert set(codes) == {tag}


def test_one_liar_with_the_coordinator_proves_no_block(world):
    spend(world)
    false = world.oracles["c"].filters[7] = hiding_filter(world)
    relay = world.relays["coord"]
    relay.prove = altering(
        lambda proof: (
            BlockProof(proof.header, false, ()) if proof.header == world.mined.header_at(7) else proof
        )
    )
    relay.carry = lambda answer: [answer] * 2 if answer.key == oracle_key("c") else []
    world.run(ms=15_000)
    assert_waits(world, QUORUM)

    relay.carry = lambda answer: (
        [replace(answer, key=oracle_key(name)) for name in "abc"] * (answer.key == oracle_key("c"))
    )
    world.run(ms=15_000)
    assert_waits(world, QUORUM)

    relay.carry = lambda answer: [answer] * (answer.key != oracle_key("a"))
    assert world.run(lambda: "too few oracles attest block 7" in world.view.trouble)
    assert world.report.height == 6
    assert_waits(world, FRESH)

    relay.carry = lambda answer: [answer]
    assert "not the one that the oracles attest" in world.stall()
    assert_waits(world, FRESH)


def test_a_replay_is_not_fresh(world):
    relay, recorded = world.relays["coord"], []
    relay.carry = lambda answer: recorded.append(answer) or [answer]
    world.sync()
    world.run(ms=10_000)
    spend(world)
    relay.carry = lambda answer: recorded[-3:]
    world.advance(11 * 60_000)
    world.restart(ASKER)
    world.run(ms=15_000)
    assert world.held.balance_sats == 100_000
    assert_waits(world, FRESH)


def test_a_frozen_feed_ages_and_the_payment_goes_on_when_it_is_back(world):
    world.sync()
    world.relays["coord"].carry = lambda answer: []
    world.advance(9 * 60_000)
    assert not world.run(lambda: world.tag, ms=30_000)
    world.run(ms=40_000)
    view, codes = world.pay(world.coin)
    assert (view.final, set(codes)) == (None, {FRESH})
    world.relays["coord"].carry = lambda answer: [answer]
    assert world.run(lambda: view.final is not None, ms=20_000)


def test_a_hidden_spend_brings_the_whole_block_which_needs_its_witnesses(world):
    world.sync()
    spend(world)
    hide, relay = altering(lambda proof: replace(proof, transactions=())), world.relays["coord"]
    stripped = [stripped_transaction(without_witness(tx)) for tx in world.mined.transactions_at(7)]
    piece = BlockPiece(raw_block(world.mined.header_at(7), stripped))
    relay.prove = lambda query, answer: piece if isinstance(query, BlockQuery) else hide(query, answer)
    world.advance(11 * 60_000)
    assert "witnesses were removed" in world.stall()
    assert_waits(world, FRESH)
    relay.prove = hide
    world.sync()
    assert world.held.balance_sats == 0


@pytest.mark.parametrize("time", ["future", "past"])
def test_an_attestation_of_another_time_does_not_displace_a_good_one(world, time):
    world.sync()
    for oracle in world.oracles.values():
        oracle.ahead_s = 3_600 if time == "future" else -3_600
    assert not world.run(lambda: world.tag, ms=25_000)


def test_attestations_from_the_future_are_not_fresh_and_give_way_to_good_ones(world):
    for oracle in world.oracles.values():
        oracle.ahead_s = 3_600
    assert world.run(lambda: world.is_at(world.mined))
    assert world.tag == FRESH
    for oracle in world.oracles.values():
        oracle.ahead_s = 0
    world.sync()


def test_an_unattested_chain_with_more_work_displaces_nothing(world):
    world.sync()
    heavy = world.relays["coord"].chain = world.oracles["c"].chain = world.mined.fork(0)
    heavy.mine(empty=50)
    world.mined.mine(empty=9)
    world.oracles["b"].chain = world.mined.fork(7)
    assert "too few oracles" in world.stall()
    world.oracles["b"].chain = None
    assert "too few oracles" in world.stall()
    assert not world.tag
    world.relays["coord"].chain, world.oracles["a"].chain = None, world.oracles["b"].chain
    world.sync()


@pytest.mark.parametrize(("fault", "bits"), [("difficulty", 0x207FFFFE), ("proof-of-work", 0x1D00FFFF)])
def test_all_oracles_together_cannot_replace_work(world, monkeypatch, fault, bits):
    world.sync()
    monkeypatch.setattr("bench.blocks._BITS", bits)
    world.mined.mine()
    assert fault in world.stall()


def test_headers_that_repeat_end_the_attempt(world):
    world.mined.mine(empty=600)
    first = HeadersAnswer(tuple(map(world.mined.header_at, range(1, 501))))
    world.relays["coord"].prove = lambda query, answer: first
    assert "other headers" in world.stall(ms=12_000)


def test_a_refused_proof_is_asked_of_the_other_coordinator(tmp_path):
    with closing(FollowedWorld(tmp_path, coordinators=("coord", "spare"))) as world:
        for evil, honest in (world.relays.values(), reversed(world.relays.values())):
            evil.prove = altering(lambda proof: replace(proof, transactions=proof.transactions * 2))
            honest.prove = lambda query, answer: answer
            world.fund(str(world.mined.height))
            world.sync(ms=20_000)
        assert world.held.balance_sats == 200_000


def test_a_slow_coordinator_does_not_keep_the_node_from_the_other(tmp_path):
    with closing(FollowedWorld(tmp_path, coordinators=("coord", "spare"))) as world:
        world.fund(empty=100)
        slow = min(world.relays, key=lambda name: world.seats[name].identity.public)

        def one_block_late(query, answer):
            world.advance(15_000)
            return ProofsAnswer(answer.proofs[:1]) if isinstance(answer, ProofsAnswer) else answer

        world.relays[slow].prove = one_block_late
        world.sync(ms=300_000)
        assert len(world.relays[slow].queries) > 5


def test_the_reason_of_a_coordinator_is_shown_without_control_characters(world):
    world.relays["coord"].prove = lambda query, answer: ChainUnavailable("no backend\x1b[2J")
    assert "coordinator coord: it says: no backend\\x1b[2J" in world.stall()


def test_oversized_and_malformed_proofs_change_nothing(world):
    world.sync()
    world.run(ms=10_000)
    file = world.datadir.proven_files(world.wallet.wallet_id)[0]
    stored, relay = file.read_bytes(), world.relays["coord"]
    spend(world)
    header, data = world.mined.header_at(7), world.mined.filter_at(7)
    bodies = [
        [[[header, data, [[bytes(300_000), 1, []]]]]],
        [[[header, bytes(100_000), []]]],
        [[[header, data, []]] * 145],
        [[[header, data, [[bytes(60), 1, [bytes(32)] * 16]]]]],
        [[[header[:79], data, []]]],
        [[[header, data, [[b"", 1, []]]]]],
        [[[header, data, [[b"\xff" * 200_000, 1, [bytes(32)]]]]]],
        [[[header, b"", []]]],
        "proofs",
    ]

    def hook(envelope):
        if envelope.kind is Kind.PROOFS_ANSWER and bodies:
            envelope.letter = msgpack.encode([msgpack.decode(envelope.letter)[0], bodies.pop()])
            envelope.signature = world.seats["coord"].identity.sign(SIGNATURE_DOMAIN + envelope.letter)
        return [envelope]

    world.hook, before = hook, world.report
    relay.queries.clear()
    assert world.run(lambda: not bodies, ms=240_000)
    world.run(ms=2_000)
    assert (world.report, file.read_bytes()) == (before, stored)
    assert sum(isinstance(query, ProofsQuery) for query in relay.queries) == 9
    world.sync(ms=30_000)
    assert world.held.balance_sats == 0


def test_two_filters_for_one_block_are_stored_once_as_evidence(world):
    world.sync()
    world.run(ms=10_000)
    assert not world.records("oracle-conflict")
    for false in (b"one", b"another"):
        world.oracles["c"].filters[6] = false
        world.run(ms=11_000)
        world.snapshot(ASKER)
        world.restart(ASKER)
        world.run(ms=11_000)
    [conflict] = map(read, world.records("oracle-conflict"))
    assert conflict.key == oracle_key("c")
    assert conflicts(*(verify_attested(conflict.key, one) for one in (conflict.first, conflict.second)))
    assert [notice.code for notice in world.seats[ASKER].told].count("oracle-conflict") == 1
    assert not world.tag


def test_no_header_above_the_oracles_tip_is_stored(world):
    longer = world.relays["coord"].chain = world.mined.fork(6)
    longer.mine(empty=20)
    world.sync()
    with closing(Headers(world.datadir.proven_files(world.wallet.wallet_id)[1], Network.REGTEST)) as headers:
        assert headers.height == 6


def test_an_answer_that_was_not_asked_for_ends_no_attempt(tmp_path):
    with closing(FollowedWorld(tmp_path, coordinators=("coord", "spare"))) as world:
        world.fund()
        for relay in world.relays.values():
            relay.prove = lambda query, answer: None
        assert world.run(lambda: any(relay.queries for relay in world.relays.values()))
        asker = world.seats[ASKER].identity.public
        for name in world.relays:
            send = partial(
                Turn.send, kind=Kind.CHAIN_UNAVAILABLE, addressee=asker, body=ChainUnavailable("no")
            )
            world.perform(name, world.seats[name].machine.visited(send, world.now, world.entropy()))
        assert "it says" not in world.stall(ms=5_000)


def test_a_node_that_was_made_to_begin_again_checks_only_the_blocks_that_it_skipped(world):
    world.sync()
    relay = world.relays["coord"]
    for _ in range(2):
        world.mined.mine(empty=3)
        relay.carry = lambda answer: [replace(answer, first=world.mined.height, blocks=())]
        world.sync(ms=30_000)
        assert world.held.balance_sats == 0
    relay.carry, relay.queries = lambda answer: [answer], []
    assert world.run(lambda: world.held.balance_sats == 100_000, ms=70_000)
    world.run(ms=70_000)
    assert [query.first for query in relay.queries if isinstance(query, ProofsQuery)] == [7]


def test_a_liar_cannot_have_the_same_old_blocks_proven_again_and_again(world):
    world.mined.mine(empty=5)
    world.oracles["b"].first, world.oracles["c"].skipped = 8, range(5, 12)
    world.sync(ms=30_000)
    world.relays["coord"].queries = []
    world.run(ms=150_000)
    assert world.relays["coord"].queries == []


def test_attestations_are_not_fresh_after_the_clock_was_set_back(world):
    oracles = oracles_of(world.node(ASKER))
    assert world.run(lambda: next(oracles.status(world.now)).fault is None)
    world.now = replace(world.now, wall_ms=world.now.wall_ms - 3_600_000)
    fault = next(oracles.status(world.now)).fault
    assert fault.tag == FRESH
    assert "clock is confirmed" in fault.text
