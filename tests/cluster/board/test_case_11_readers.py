"""Only the table's readers get a statement, and idle links fall silent."""

import pytest
from worlds.boards import authors_of, board_messages, holders, sign
from worlds.members import MemberWorld

from cluster.protocol.board.table import RECEIPTED, RULES
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import KINDS, Kind


class TwoClients(MemberWorld):
    clients = ("client", "shop")


@pytest.fixture
def world():
    world = TwoClients("", 2, 3, people={"ann": ("guard",), "ben": ("guard",)})
    world.settle(6_000)
    return world


def sign_one_of_each(world):
    statements = [
        kept for kind in sorted(RECEIPTED) for kept in sign(world, authors_of(world, kind)[-1], kind)
    ]
    world.settle(6_000)
    return statements


def test_only_its_author_its_readers_and_the_coordinators_are_sent_a_statement(world):
    for kept in sign_one_of_each(world):
        roles = {name: world.roster.role_of(world.key(name)) for name in world.seats}
        readers = {name for name, role in roles.items() if role in kept.rule.readers | {"coordinator"}}
        readers.add(world._by_key[kept.author])
        assert holders(world, kept) == readers, kept.kind
        letters = (out for out in world.seats["coord"].said if world._by_key[out.addressee] not in readers)
        assert not any(kept.signed.data in out.letter for out in letters), kept.kind


def test_a_client_reads_nothing_of_another_client(world):
    sign_one_of_each(world)
    assert not any(world.client.board.of_kind(kind, world.key("shop")) for kind in RULES)
    assert not world.client.board.of_kind(StatementKind.RECEIPT)


def test_a_viewer_is_sent_only_the_marks_of_moved_wallets_and_signs_nothing(world):
    assert "receiver" not in KINDS[Kind.BOARD].senders
    assert all(rule.authors.isdisjoint({"viewer", "receiver"}) for rule in RULES.values())
    change = world.propose_members("node0", world.edits(world.newcomer("vera", "viewer")))
    world.vote(change, "node1", "node2")
    world.wait(15 * 86_400_000)
    world.carry("node0", "vera")
    assert world.coordinator.roster.role_of(world.key("vera")) == "viewer"
    statements = sign_one_of_each(world)
    assert [kept.kind for kept in statements if "vera" in holders(world, kept)] == [StatementKind.MOVED]
    letters = [out.letter for out in world.seats["coord"].said if out.addressee == world.key("vera")]
    sent = [kept.kind for kept in statements if any(kept.signed.data in letter for letter in letters)]
    assert sent == [StatementKind.MOVED]


def test_idle_links_send_nothing_also_to_a_machine_that_is_gone(world):
    world.stop("node2")
    world.stop("ben")
    sign(world, "ann", StatementKind.CANCELLATION)
    world.settle(30_000)
    count = len(world.seats["ann"].said)
    assert not board_messages(world, 130_000)
    assert Kind.HELLO not in {header_of(out.letter).kind for out in world.seats["ann"].said[count:]}


def test_machines_that_hold_the_same_compare_only_a_digest(world):
    sign(world, "client", StatementKind.REVOCATION, 1_000)
    world.settle(6_000)
    world.restart("node0")
    assert len(board_messages(world, 20_000)) <= 4
