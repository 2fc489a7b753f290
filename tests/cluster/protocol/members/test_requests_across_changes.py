# tier: all
"""Requests that are open, half signed or ended when the shares of their wallet change."""

import pytest
from worlds.crossing import CrossingWorld
from worlds.nodes import OPEN
from worlds.twins import unlike

from assent._client.books.signers import signer_names
from cluster.devices.queries.activity import read_activity
from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import statement_id
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import Final, Kind
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.requests.subject import request_number
from cluster.protocol.wallets.scheme import Signer
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.requests.ticket import State

ASKS = OPEN.replace("then: approve", "then: {ask: {owner: true}}")
WAITS = OPEN.replace("then: approve", "then: {wait: {delay: 40h}}")
TREASURER = OPEN.replace("then: approve", "then: {ask: {people: {treasurer: 1}, within: 7d}}")


def grow(world):
    world.change(world.node_edits("node0", world.new_node("office"), world.new_node("shop"), t=3))


def shrink(world):
    world.change(world.node_edits("node0", t=2, node1=Exit.RETIRED, node2=Exit.RETIRED))


def refresh(world):
    world.change(world.node_edits("node0"))


CHANGES = pytest.mark.parametrize(
    ("t", "n", "change"), [(2, 3, grow), (3, 5, shrink), (2, 3, refresh)], ids=["grow", "shrink", "refresh"]
)


@pytest.fixture
def start():
    worlds = []

    def make(*shape, **options):
        worlds.append(CrossingWorld(*shape, **options))
        return worlds[-1]

    yield make
    for world in worlds:
        assert (world.accusations(), unlike(world)) == ([], "")


def answer(world, view, yes, *seats):
    request_id = view.subject.request_id
    for seat in seats:
        world.answer(seat, Answer(request_id, yes, request_number(request_id)))
    world.settle()


def last_holders(world):
    t, holders = world.holders("coord", world.wallet)
    return holders[-t:]


@CHANGES
def test_a_request_that_waits_for_owners_is_signed_by_the_new_holders(start, t, n, change):
    world = start(t, n, ASKS)
    view = world.ask()
    change(world)
    assert {world._by_key[key] for key in view.nodes} == set(world.holders("coord", world.wallet)[1])
    answer(world, view, True, *last_holders(world))
    assert world.is_signed(view) and not world.client.trouble
    assert {seat for seat in world.node_names if world.signatures(seat, view)} == set(last_holders(world))


def test_a_delay_runs_on_across_a_change(start):
    world = start(2, 3, WAITS)
    world.vote(world.propose_members("node0", world.node_edits("node0")), "node1", "node2")
    world.wait(30 * 3_600_000)
    view = world.ask()
    world.wait(19 * 3_600_000)
    assert world.is_final("coord", world.wallet) and view.final is None
    world.wait(22 * 3_600_000)
    assert world.is_signed(view)


@CHANGES
def test_a_half_signed_request_is_finished_with_new_shares_and_new_nonces(start, t, n, change):
    world = start(t, n)
    world.lost = {(seat, Kind.PARTIAL_SIGNATURES) for seat in world.node_names[1:]} | {
        ("coord", Kind.PARTIAL_SIGNATURES)
    }
    view = world.ask()
    assert world.node("node0").ticket(view.subject.request_id).state is State.MAY_BE_SIGNED
    change(world)
    before = sum(len(world.signatures(seat, view)) for seat in world.node_names)
    world.lost = set()
    world.wait(600_000)
    assert world.is_signed(view)
    signed = [record for seat in world.node_names for record in world.signatures(seat, view)]
    assert len({record.pubnonces for record in signed}) == len(signed) >= before


@CHANGES
def test_a_final_of_the_old_holders_is_accepted_and_survives_snapshots(start, t, n, change):
    world = start(t, n)
    for seat in world.node_names[: n - t]:
        world.lost.add((seat, Kind.VERDICT))  # so that the signers have the highest indexes
    world.lost |= {("client", Kind.FINAL), ("node0", Kind.FINAL)}
    view = world.ask()
    final = world.coordinator.signing.jobs.trace(view.subject.request_id).final
    assert final.signers == tuple(range(n - t, n))
    change(world)
    world.lost = set()
    assert world.is_signed(view) and not world.client.trouble
    entry = ActivityEntry(view.subject.request_id, view.request, (), (), final)
    [listed] = read_activity([entry], world.current(world.wallet), world.client.roster, world.now.wall_ms)
    assert listed.transaction == final.transaction
    for seat in (*world.running, "coord"):
        world.snapshot(seat)
        world.restart(seat)
    assert world.is_signed(world.ask())


@CHANGES
def test_a_client_that_has_not_heard_of_a_change_gets_its_signature(start, t, n, change):
    world = start(t, n)
    world.lost = {("client", Kind.MEMBERS)}
    change(world)
    for seat in world.holders("coord", world.wallet)[1][: -len(last_holders(world))]:
        world.stop(seat)
    assert world.is_signed(world.ask()) and not world.client.trouble and not world.client.roster.shares


def test_a_final_with_false_signatures_is_refused_whatever_signers_it_lists(start):
    world = start()
    first, second = world.ask(), world.ask()
    final = world.coordinator.signing.jobs.trace(first.subject.request_id).final
    with pytest.raises(Exception, match="final-invalid"):
        second.receive_final(Final(final.signatures, (7,), final.transaction))


def test_refusals_that_ended_a_request_accuse_nobody_once_they_no_longer_suffice(start, monkeypatch):
    world = start(2, 3, ASKS)
    view = world.ask()
    take, late = Board.take, world.node("node0").me

    def drop_at_node0(board, statements, turn):
        return list(map(statement_id, statements)) if board.me == late else take(board, statements, turn)

    monkeypatch.setattr(Board, "take", drop_at_node0)
    answer(world, view, False, "node1", "node2")
    assert view.state == "refused"
    world.stop("node1")
    joining = world.new_node("new1", replaces="node1"), world.new_node("shop")
    world.change(world.node_edits("node0", *joining, node1=Exit.LOST))
    monkeypatch.undo()
    world.restart("node0")
    world.settle(6_000)
    assert len(world.node("node0").board.of_kind(StatementKind.REFUSAL)) == 2
    assert world.node("node0").ticket(view.subject.request_id).state is State.OPEN


def test_a_client_judges_refusals_by_the_new_holders(start):
    world = start(2, 3, ASKS)
    view = world.ask()
    world.change(world.node_edits("node0", world.new_node("office"), world.new_node("shop")))
    answer(world, view, False, "node0", "node1")
    assert not view.is_over(world.now.wall_ms)
    answer(world, view, True, "office", "shop")
    assert world.is_signed(view)


def test_an_approver_counts_receipts_by_the_new_holders(start):
    world = start(2, 3, TREASURER, people={"ann": ("treasurer",)})
    request_id = world.ask().subject.request_id
    world.perform("ann", world.person("ann").look(None, world.now, world.entropy()))
    world.settle()
    world.change(world.node_edits("node0", world.new_node("office"), world.new_node("shop")))
    for seat in ("office", "shop"):
        world.stop(seat)
    world.says("ann", request_id, False)
    world.settle(6_000)
    view = world.person("ann").views[request_id]
    assert len(view.acknowledged_nodes()) == 3 and not view.is_delivered  # the two newcomers could sign
    assert not world.person("ann").trouble


def test_the_books_name_only_signers_whose_index_has_had_one_name(start):
    world = start(2, 4)

    def names():
        return signer_names(world.wallet.charter, world.client.roster, world.client.roster_store)

    world.replace("node1", "new1")
    assert list(names().values()) == ["node0", "node1", "node2", "node3"]
    world.change(world.node_edits("node0", node2=Exit.RETIRED))
    assert names() == {0: "node0", 1: "node1", 3: "node3"}


def test_session_ids_bind_the_share_epoch(start):
    world = start()
    subject = world.ask().subject
    signers = [Signer(0, (bytes(66),)), Signer(1, (bytes(66),))]
    ids = {subject.session_id(signers)}
    for _ in range(2):
        refresh(world)
        ids.add(subject.as_in(world.coordinator.roster).session_id(signers))
    assert len(ids) == 3
