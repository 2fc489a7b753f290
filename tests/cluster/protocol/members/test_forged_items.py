# tier: quick
"""A coordinator carries every proposal, vote and link, and can forge none of them."""

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.members import MemberWorld

from cluster.protocol.members.board import Board
from cluster.protocol.members.exchange import Offer, accept, assembled
from cluster.protocol.members.history import id_of
from cluster.protocol.members.statements import NO_EDITS, Answer, Endorsement, Vote, statement_id
from cluster.protocol.roster.roster import RosterError

WORLD = MemberWorld("", people={"ann": ("treasurer",), "ben": ("treasurer",)})
EDITS = WORLD.edits(removed=["ben"])
QUORUM = Forger(WORLD, ["node0", "node1"])
PROPOSAL = QUORUM.proposal("node0", EDITS)


@pytest.fixture
def board():
    return Board(WORLD.roster, WORLD.key("node2"))


def offer(board, links=(), statements=()):
    return accept(board, Offer(tuple(links), tuple(statements)), 0, board.apply)


def as_anns(statement):
    return replace(statement, author=WORLD.key("ann"))


def test_a_proposal_or_vote_under_anothers_name_is_not_stored(board):
    vote = QUORUM.vote("node0", PROPOSAL, Answer.YES)
    offer(board, statements=[as_anns(PROPOSAL), PROPOSAL, as_anns(vote), vote])
    assert list(board.proposals) == list(board.votes(statement_id(PROPOSAL))) == [WORLD.key("node0")]


def test_a_coordinator_can_neither_propose_nor_vote(board):
    own = QUORUM.proposal("coord", EDITS), QUORUM.vote("coord", PROPOSAL, Answer.NO)
    offer(board, statements=[PROPOSAL, *own])
    assert (list(board.proposals), board.votes(statement_id(PROPOSAL))) == ([WORLD.key("node0")], {})


def test_a_change_that_is_withdrawn_or_made_is_no_longer_open(board):
    withdrawal = QUORUM.proposal("node1", NO_EDITS)
    offer(board, statements=[PROPOSAL, withdrawal])
    offer(board, [QUORUM.link(PROPOSAL, board.history.current)])
    reasons = list(map(board.obstacle, board.proposals.values()))
    assert (board.open, reasons) == ({}, ["the change has been made", "the change was withdrawn"])


def test_a_quorum_cannot_name_a_false_proposer_in_a_link(board):
    [fault] = offer(board, [QUORUM.link(as_anns(PROPOSAL), board.history.current)])
    assert "invalid signature" in fault
    assert not board.history.links


def test_a_forged_acknowledgement_does_not_make_an_epoch_final(board):
    link = QUORUM.link(PROPOSAL, board.history.current)
    forged = replace(link.acknowledgements[0], node=WORLD.key("node2"))
    offer(board, [link, replace(link, acknowledgements=(forged,))])
    assert (board.history.current.number, board.history.final.number) == (2, 1)


def test_a_nodes_invalid_signature_does_not_hold_up_the_others_link(board):
    link = QUORUM.link(PROPOSAL, board.history.current)
    valid = [signed.signature for signed in link.signatures]
    votes = [
        QUORUM.signatures.statement(
            Vote(1, statement_id(PROPOSAL), Answer.YES, 0, Endorsement(link.parent, signature)),
            WORLD.seats[name].identity,
        )
        for name, signature in zip(WORLD.node_names, (*valid, valid[0]), strict=True)
    ]
    offer(board, statements=[PROPOSAL, *votes])
    assert [(id_of(made), len(made.signatures)) for made in assembled(board, tuple)] == [(id_of(link), 2)]


@pytest.mark.parametrize("seat", ["ann", "ben", "node1"])
@pytest.mark.parametrize("field", ["identity", "transport"])
def test_a_newcomer_cannot_have_a_key_that_is_or_was_in_the_roster(board, seat, field):
    offer(board, [QUORUM.link(PROPOSAL, board.history.current)])
    [entry] = [entry for entry in (*WORLD.roster.people, *WORLD.roster.nodes) if entry.name == seat]
    newcomer = replace(WORLD.newcomer("till", "viewer"), **{field: getattr(entry, field)})
    with pytest.raises(RosterError, match="use a new seed phrase"):
        board.check(WORLD.edits(newcomer))
