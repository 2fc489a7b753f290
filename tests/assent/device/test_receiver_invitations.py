"""The invitation of a receiver names its wallet, and waits until every node can read it."""

from unittest.mock import Mock

import pytest
from worlds.receivers import Shop

from assent._device.members import receivers
from assent._device.members.vacancies import replacement
from assent._device.members.voters import NodeVoter
from cluster.admin.member_views import members_shown
from cluster.errors import Refused, UsageError
from cluster.protocol.members.board import Board


@pytest.fixture(scope="module")
def shop():
    return Shop.opened()


@pytest.mark.parametrize("wallet", ["", "channels"])
def test_the_only_channel_wallet_is_the_default(shop, wallet):
    board = shop.board("node0")
    edits = receivers.receiver_addition("blog", wallet, board).trial_edits()
    board.check(edits)
    assert edits.added[0].receives_for == shop.receiver("blog").receives_for


def test_a_savings_wallet_an_unknown_one_or_a_choice_of_two_is_refused(shop):
    two = Board(shop.roster, b"")
    two.charters = dict.fromkeys((b"a", b"b"), shop.wallet.first_charter)
    for wallet, board, code in (
        ("vault", shop.board("node0"), "no-channel-wallet"),
        ("other", shop.board("node0"), "no-channel-wallet"),
        ("", Board(shop.roster, b""), "no-channel-wallet"),
        ("", two, "ambiguous-wallet"),
    ):
        with pytest.raises(UsageError) as raised:
            receivers.receiver_addition("blog", wallet, board)
        assert raised.value.code == code


@pytest.mark.parametrize(("name", "role"), [("web", "receiver"), ("till", "viewer")])
def test_a_successor_keeps_the_role(shop, name, role):
    board = shop.board("node0")
    edits = receivers.keeping_wallet(replacement(members_shown(board), [name]), board).trial_edits()
    board.check(edits)
    assert edits.added[0].role == role


def test_the_first_receiver_waits_for_a_node_that_may_run_release_14(shop, monkeypatch):
    notes, voter = {shop.key("node1"): None}, Mock(NodeVoter, node=None)
    monkeypatch.setattr(receivers, "notes_of_node", lambda node, board: notes)
    first, edits = Board(shop.roster, shop.key("node0")), shop.edits(shop.receiver("blog"))
    with pytest.raises(Refused, match="from node2;"):
        receivers.check_nodes_read(voter, first, edits)
    receivers.check_nodes_read(voter, first, shop.edits(shop.newcomer("plain", "viewer")))
    receivers.check_nodes_read(voter, shop.board("node0"), edits)  # a stolen one must be replaceable at once
    notes[shop.key("node2")] = None
    receivers.check_nodes_read(voter, first, edits)


def test_an_approver_proposes_only_a_later_receiver(shop):
    approver, edits = Mock(), shop.edits(shop.receiver("blog"))
    with pytest.raises(UsageError):
        receivers.check_proposer(approver, Board(shop.roster, b""), edits)
    receivers.check_proposer(approver, shop.board("node0"), edits)
