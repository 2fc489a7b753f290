"""A member cannot make the coordinator use up another node's rate limit with messages for oracles."""

from msgspec import msgpack
from worlds.oracles import OracleWorld, oracle_key, oracle_secret

from cluster.features.oracles.coordinator import MAX_QUERIES_PER_SECOND
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import (
    MAX_STATED_COINS,
    AttestationsAnswer,
    AttestationsQuery,
    CoinsQuery,
)
from cluster.protocol.oracles.attestations import Attestation, attest

KEY = oracle_key("node0")


def passed_on(world, sender, kind, body, times):
    """Have a node send a message many times, and return how often the coordinator passes it on."""
    carried, coordinator = [], world.seats["coord"].identity.public
    world.hook = lambda envelope: carried.append((envelope.kind, envelope.addressee)) or [envelope]

    def flood(turn):
        for _ in range(times):
            turn.send(kind, coordinator, body)

    world.perform(sender, world.node(sender).visited(flood, world.now, world.entropy()))
    world.run(ms=100)
    return sum(carried_kind is kind and addressee != "coord" for carried_kind, addressee in carried)


def test_an_oracle_gets_one_answer_through_for_each_query():
    world = OracleWorld(oracles=1, need=1)
    asker = world.seats[world.asker].identity.public
    tip = attest(oracle_secret("node0"), Attestation(bytes(32), 1, bytes(32), bytes(32), 0), bytes(32))
    answer = AttestationsAnswer(asker, KEY, 0, tip, (), ())
    assert passed_on(world, "node0", Kind.ATTESTATIONS_ANSWER, answer, 20) == 0
    assert (
        passed_on(world, world.asker, Kind.ATTESTATIONS_QUERY, AttestationsQuery(asker, (KEY,), 0, 0), 3) == 3
    )
    assert passed_on(world, "node0", Kind.ATTESTATIONS_ANSWER, answer, 20) == 3


def test_the_queries_of_one_node_are_limited():
    world = OracleWorld(oracles=1, need=1)
    query = AttestationsQuery(bytes(32), (KEY,), 0, 0)
    assert passed_on(world, world.asker, Kind.ATTESTATIONS_QUERY, query, 450) <= MAX_QUERIES_PER_SECOND
    world.run(ms=1_000)
    assert passed_on(world, world.asker, Kind.ATTESTATIONS_QUERY, query, 1) == 1


def test_large_queries_of_one_node_leave_an_oracle_room_for_other_messages():
    world = OracleWorld(oracles=1, need=1)
    coins = tuple((bytes(32), vout) for vout in range(MAX_STATED_COINS))
    query = CoinsQuery(bytes(32), (KEY,), bytes(32), coins)
    size = passed_on(world, world.asker, Kind.COINS_QUERY, query, 20) * len(msgpack.encode(query))
    assert 0 < size < 2 * 1024 * 1024  # an oracle takes 16 MiB a second from its coordinator
