"""What a board keeps, drops and refuses, and when a statement ends."""

from dataclasses import replace as with_fields

import pytest
from msgspec.structs import replace
from worlds.boards import act, authors_of, holders, sign
from worlds.members import MemberWorld

from cluster.protocol.board.link import Backlog
from cluster.protocol.board.statements import statement_id
from cluster.protocol.board.table import DAY_MS, RECEIPTED, RULES
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import SignedStatement, StatementKind
from cluster.protocol.messages.changes.policies import MAX_WAIT_MS, OUTLASTS_MS
from cluster.protocol.messages.codec import BadMessage
from cluster.signer.node.owner_commands import ClockConfirmed

NODES = {"node0", "node1", "node2"}
STOP = StatementKind.TAG_WITHDRAWAL


@pytest.fixture
def world():
    world = MemberWorld("", 2, 3, people={"ann": ("guard",)})
    world.settle(6_000)
    return world


def forged(world, kept, by="client", **fields):
    return world.seats[by].machine._message_signer.sign_statement(replace(kept.statement, **fields))


def take(world, *statements, at="coord"):
    board = world.seats[at].machine.board
    settled = act(world, at, lambda turn: board.take(statements, turn))
    return [(statement_id(it) in settled, board.get(statement_id(it)) is not None) for it in statements]


@pytest.mark.parametrize("kind", sorted(RECEIPTED))
def test_every_kind_reaches_every_node_and_its_author_gets_the_receipts(world, kind):
    for author in authors_of(world, kind)[-2:]:
        (kept,) = sign(world, author, kind)
        world.settle()
        assert holders(world, kept) >= NODES | {"coord"}
        assert world.seats[author].machine.board.receipts(kept.id) == set(map(world.key, NODES))


def test_only_a_receipt_confirms(world):
    world.stop("node2")
    (kept,) = sign(world, "client", STOP)
    world.settle()
    world.restart("client")
    board = world.client.board
    confirmed = {node.name: node.identity in board.receipts(kept.id) for node in board.roster().nodes}
    assert confirmed == {"node0": True, "node1": True, "node2": False}


def test_what_is_not_allowed_is_dropped_and_confirmed(world):
    (kept,) = sign(world, "client", STOP)
    dropped = [
        forged(world, kept, cluster_id=bytes(32)),
        forged(world, kept, until_ms=world.now.wall_ms),
        forged(world, kept, by="ann", author=world.key("ann")),
        forged(world, kept, author=bytes(32)),
    ]
    assert take(world, *dropped) == [(True, False)] * 4


def test_what_no_honest_machine_keeps_is_a_fault(world):
    (kept,) = sign(world, "client", STOP)
    faults = {
        forged(world, kept, by="ann", salt=bytes(16)): "statement-signature",
        SignedStatement(b"junk", bytes(64)): "statement-form",
        forged(world, kept, body=b"\x91\x01"): "statement-form",
        forged(world, kept, after=(bytes(32),) * 100): "statement-form",
        forged(world, kept, until_ms=kept.statement.until_ms + 1): "statement-form",
        forged(world, kept, kind=StatementKind.REVOCATION): "statement-form",
    }
    for signed, code in faults.items():
        with pytest.raises(BadMessage) as raised:
            take(world, signed)
        assert raised.value.code == code


def test_an_author_is_told_of_a_statement_that_is_too_large_or_beyond_its_quota(world, monkeypatch):
    with pytest.raises(ValueError, match="the limit is"):
        sign(world, "client", STOP, after=[world.entropy() for _ in range(100)])
    monkeypatch.setitem(RULES, STOP, with_fields(RULES[STOP], quota=3))
    sign(world, "client", STOP, 3)
    with pytest.raises(ValueError, match="has signed 3 statements"):
        sign(world, "client", STOP)
    world.wait(7 * DAY_MS)
    assert sign(world, "client", STOP)


def test_a_receipt_is_kept_only_beside_its_subject(world):
    (kept,) = sign(world, "client", STOP)
    world.settle()
    (receipt, *_) = world.coordinator.board.on(StatementKind.RECEIPT, kept.id)
    author = world._by_key[receipt.author]
    assert take(world, forged(world, receipt, by=author, subject=bytes(32))) == [(True, False)]
    assert take(world, forged(world, receipt, by=author, subject=receipt.id)) == [(True, False)]


def test_a_snapshot_archives_what_has_ended_with_its_receipts_and_keeps_the_rest(world):
    (short,) = sign(world, "client", STOP)
    (lasting,) = sign(world, "client", StatementKind.REVOCATION)
    world.settle()
    world.wait(7 * DAY_MS + 600_000)
    for name in ("coord", "node0"):
        world.snapshot(name)
        world.restart(name)
        board = world.seats[name].machine.board
        assert board.get(short.id) is None and not board.receipts(short.id)
        assert board.get(lasting.id) and board.receipts(lasting.id)


def test_a_fast_clock_ends_no_stop_at_a_node_even_if_its_owner_confirms_it(world):
    (kept,) = sign(world, "client", STOP)
    world.settle()
    node, fast = world.node("node0"), Now(world.now.wall_ms + 30 * DAY_MS, world.now.monotonic_ms)
    node.answer(ClockConfirmed(), fast, world.entropy())
    node.board.prune(fast)
    assert node.board.is_running(node.board.get(kept.id), fast)
    later = Now(fast.wall_ms + 8 * DAY_MS, fast.monotonic_ms + 8 * DAY_MS)
    assert not node.board.is_running(node.board.get(kept.id), later)


def test_a_stop_that_is_dated_ahead_lasts_no_longer_than_its_kind_allows(world):
    (kept,) = sign(world, "client", STOP, until_ms=world.now.wall_ms + 3_650 * DAY_MS)
    world.settle()
    world.wait(7 * DAY_MS - 600_000)
    assert world.node("node0").board.is_running(world.node("node0").board.get(kept.id), world.now)
    world.wait(1_200_000)
    world.snapshot("node0")
    world.restart("node0")
    world.settle(6_000)
    board = world.node("node0").board
    assert not board.is_running(board.get(kept.id), world.now)


def test_large_statements_fill_a_quota_sooner_and_free_it_when_they_end(world):
    kind = StatementKind.REFUSAL_RELEASE
    (kept,) = sign(world, "node0", kind)
    names = (tuple(world.entropy() for _ in range(1_400)) for _ in range(20))
    results = take(world, *(forged(world, kept, by="node0", after=after) for after in names))
    assert results[0] == (True, True) and results[-1] == (True, False)
    world.settle()
    with pytest.raises(ValueError, match="the others keep no more"):
        sign(world, "node0", kind, after=[world.entropy() for _ in range(1_400)])
    assert sign(world, "node1", kind)
    world.wait(90 * DAY_MS)
    assert sign(world, "node0", kind, after=[world.entropy() for _ in range(1_400)])


def test_facts_cannot_be_multiplied_beyond_the_quotas(world):
    (other,) = sign(world, "client", STOP)
    world.settle()
    (report,) = sign(world, "node0", StatementKind.REPORT, subject=other.id)
    assert take(world, report.signed) == [(True, False)]
    with pytest.raises(BadMessage):
        take(world, forged(world, report, by="node0", after=(other.id,)))


def test_stops_go_first_the_last_stored_first_and_authors_take_turns(world):
    stops = sign(world, "client", STOP, 3)
    (permit,) = sign(world, "ann", StatementKind.CONSENT)
    (other,) = sign(world, "ann", StatementKind.CANCELLATION)
    backlog = Backlog([*stops, permit, other])
    assert list(iter(backlog.pop, None)) == [stops[2], other, stops[1], stops[0], permit]


def test_what_a_removed_client_has_signed_is_neither_passed_on_nor_kept(world):
    world.make_wallet()
    world.stop("node2")
    [stop] = sign(world, "client", StatementKind.REVOCATION)
    [other] = sign(world, "ann", StatementKind.LOWERING_CONSENT)
    world.settle()
    heir = world.newcomer("heir", "client", name="client", replaces="client")
    world.vote(world.propose_members("node0", world.edits(heir, removed=["ann"])), "node1")
    world.wait(20 * DAY_MS)
    world.carry("node0", "node2")
    world.settle(30_000)
    assert world.epochs() == {2}
    assert ("node2" in holders(world, stop), "node2" in holders(world, other)) == (False, True)
    for name in ("coord", "node0"):
        board = world.seats[name].machine.board
        shared = board.shared_with(world.key("node0"), world.now.wall_ms)
        assert not [kept for kept in shared if stop.id in {kept.id, kept.subject}]
        board.prune(world.now)
        act(world, name, lambda turn, board=board: board.take([stop.signed], turn))
        assert (board.get(stop.id), board.receipts(stop.id)) == (None, set())


def test_the_largest_policy_can_be_loosened_daily_under_a_cooldown_of_a_month():
    rule = RULES[StatementKind.POLICY_PROPOSAL]
    assert rule.space // rule.size >= 30 + (MAX_WAIT_MS + OUTLASTS_MS) // DAY_MS
