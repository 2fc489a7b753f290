# tier: ci
"""Clients and tills stop receiving into a wallet that two of its nodes have marked as moved, and only then."""

from functools import partial
from unittest.mock import patch

import pytest
from worlds.boards import sign
from worlds.members import DAY_MS
from worlds.nodes import NodeWorld

from cluster.admin.control.requests import GetAddress
from cluster.admin.status.app_views import receive_address
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import UsageError
from cluster.protocol.board.moves import is_moved, markers
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.board import STATEMENT
from cluster.protocol.records.client.moves import Retirement, RetirementRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.roster import digest
from cluster.signer.node.owner_commands import Answer, WalletMoved


class Moves(NodeWorld):
    def __init__(self, t=2, n=3):
        super().__init__("", t, n)
        self.old = self.make_wallet()

    def add_till(self):
        till = self.newcomer("till", "viewer")
        self.vote(self.propose_members("node0", self.edits(till)), *self.node_names[1:])
        self.wait(15 * DAY_MS)
        self.seats["till"].disk += [it for it in self.seats["client"].disk if it.wallet_id != NO_WALLET]
        self.admit("till", till)

    def succeeding(self):
        """Make the client's proposals name the old wallet."""
        return patch.object(self.client, "propose", partial(self.client.propose, succeeds=self.old.wallet_id))

    def mark(self, *nodes):
        for node in nodes:
            self.answer(node, WalletMoved(self.old.wallet_id))
        self.settle(6_000)

    def markers(self, seat):
        board = self.seats[seat].machine.board
        return {self._by_key[key] for key in markers(board, self.old.wallet_id)}

    def has_stopped(self, seat):
        """Return True if the records on a device's disk say so."""
        return ClientWallets.of(self.seats[seat].disk).of_wallet(self.old.wallet_id).refuses_deposits


@pytest.fixture
def world():
    return Moves()


def test_a_successor_stops_the_client_a_till_and_the_nodes(world):
    world.add_till()
    world.make_wallet(1, "unrelated")
    assert not world.markers("coord")
    with world.succeeding():
        world.make_wallet(2, "vault-2")
    world.settle(6_000)
    assert world.has_stopped("client") and world.has_stopped("till")
    assert world.client.book.default is None  # it does not choose the successor
    with pytest.raises(UsageError) as refused:
        receive_address(world.node("node0"), GetAddress("vault", None))
    assert refused.value.code == "wallet-moved"
    assert receive_address(world.node("node0"), GetAddress("vault-2", None)).index == 0


def test_owners_see_the_old_wallet_and_a_rejected_successor_marks_nothing(world):
    charter = world.charter(1, "vault-2")
    with world.succeeding():
        world.propose(charter)
    world.settle()
    [question] = world.node("node0").questions(world.now)
    [warning] = question.warnings
    assert "REPLACES wallet vault:" in warning and warning in question.lines
    for node, yes in (("node0", True), ("node1", True), ("node2", False)):
        world.answer(node, Answer(digest(encode(charter)), yes))
    world.settle(6_000)
    assert not world.markers("coord") and not world.has_stopped("client")


@pytest.mark.parametrize("named", ["itself", "a later wallet"])
def test_a_proposal_marks_no_wallet_that_its_approvers_did_not_hold(world, named):
    """Set-up approves by the charter alone, so its client could otherwise stop a new cluster's deposits."""
    first, later = world.charter(1, "first"), world.charter(2, "later")
    target = first if named == "itself" else later
    with patch.object(world, "charter", side_effect=(first, later)):
        with patch.object(world.client, "propose", partial(world.client.propose, succeeds=target.wallet_id)):
            world.make_wallet(1, "first")
        world.make_wallet(2, "later")
    world.restart("node0")
    world.settle(6_000)
    assert target.wallet_id in world.node("node0").keygen.wallets
    assert not markers(world.client.board, target.wallet_id)


def test_one_node_stops_nobody_else_however_often_it_marks(world):
    sign(world, "node0", StatementKind.MOVED, 3, world.old.wallet_id)
    world.settle(6_000)
    assert world.markers("client") == {"node0"}
    assert not world.has_stopped("client") and not is_moved(world.node("node1").board, world.old)
    world.mark("node1")
    assert world.has_stopped("client") and world.markers("client") == set(world.node_names)


def test_a_removed_nodes_key_does_not_complete_the_marks(world):
    world.stop("node2")
    edits = world.node_edits("node0", node2=Exit.STOLEN)
    world.change_nodes(edits, "", "node0", "node1")
    world.look_up("client")
    board, stolen = world.client.board, world.key("node2")
    for authors, expected in (
        ({stolen, world.key("node0")}, False),
        (set(map(world.key, ("node0", "node1"))), True),
    ):
        with patch("cluster.protocol.board.moves.markers", return_value=authors):
            assert is_moved(board, world.old) is expected


def test_the_only_node_of_a_wallet_is_enough():
    world = Moves(1, 1)
    world.mark("node0")
    assert world.has_stopped("client")


def test_a_till_that_was_off_learns_it_while_every_node_is_off(world):
    world.add_till()
    world.stop("till")
    world.mark("node0", "node1")
    for node in world.node_names:
        world.stop(node)
    world.restart("coord")
    world.look_up("till")
    assert world.has_stopped("till")


def test_a_restored_node_and_coordinator_get_the_marks_back(world):
    before = {name: len(world.seats[name].disk) for name in ("node0", "coord")}
    world.mark("node0")
    for name, length in before.items():
        world.stop(name)
        del world.seats[name].disk[length:]
        world.restart(name)
        world.settle(12_000)
    assert world.markers("node0") == world.markers("coord") == {"node0"}


def test_a_client_stays_stopped_without_the_marks_until_its_owner_overrides_it(world):
    world.mark("node0", "node1")
    book = ClientWallets.of(it for it in world.seats["client"].disk if it.kind != STATEMENT)
    entry = book.of_wallet(world.old.wallet_id)
    assert entry.refuses_deposits
    for retirement, refuses in (
        (Retirement.OVERRIDDEN, False),
        (Retirement.BY_NODES, False),  # another process of the client has seen the same marks
        (Retirement.BY_OWNER, True),
    ):
        entry.apply(RetirementRecord(0, retirement))
        assert entry.refuses_deposits is refuses
