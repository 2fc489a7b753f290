"""Edits and links that break a rule of the roster are refused, whoever signed them."""

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.members import MemberWorld

from cluster.protocol.members.board import Board
from cluster.protocol.members.epoch import MAX_VIEWERS
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.proposing import propose
from cluster.protocol.members.statements import Answer, Edits
from cluster.protocol.roster.roster import RosterError

WORLD = MemberWorld("", people={"ann": ("treasurer",), "ben": ("treasurer",)})
QUORUM = Forger(WORLD, ["node0", "node1"])
TILL = WORLD.newcomer("till", "viewer")
PROPOSAL = QUORUM.proposal("node0", Edits((TILL,)), serial=2)


@pytest.fixture
def board():
    """Return a board on which ben has been removed."""
    board = Board(WORLD.roster, WORLD.key("node2"))
    link = QUORUM.link(QUORUM.proposal("node0", WORLD.edits(removed=["ben"])), board.history.current)
    assert accept(board, Offer((link,)), 0, board.apply) == ()
    return board


@pytest.mark.parametrize(
    ("edits", "reason"),
    [
        (WORLD.edits(TILL, removed=["node1"]), "holds a share"),
        (Edits((TILL,), (bytes(32),)), "never in the roster"),
        (WORLD.edits(removed=["ben"]), "as it is"),
        (WORLD.edits(removed=["coord"]), "no coordinator"),
        (WORLD.edits(removed=["client"]), "no client"),
        (WORLD.edits(TILL, resumed=["ann"]), "end of a suspension"),
        (WORLD.edits(resumed=["ben"]), "has left"),
        (WORLD.edits(TILL, spares=["ann"]), "only a node"),
        (Edits((replace(TILL, roles=("treasurer",)),)), "a viewer cannot have"),
        (Edits(tuple(WORLD.newcomer(f"v{i}", "viewer") for i in range(MAX_VIEWERS + 1))), "viewers"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_invalid_edits_are_refused_with_their_reason(board, edits, reason):
    with pytest.raises(RosterError, match=reason):
        board.check(edits)


def test_a_link_needs_a_known_parent_the_next_number_and_a_proposal(board):
    history, current = board.history, board.history.current
    for link, reason in (
        (QUORUM.link(PROPOSAL, current.after(bytes(32), Edits((TILL,)))), "unknown epoch"),
        (replace(QUORUM.link(PROPOSAL, current), number=900), "wrong number"),
        (QUORUM.link(QUORUM.vote("node0", PROPOSAL, Answer.YES), current), "no proposal"),
    ):
        with pytest.raises(RosterError, match=reason):
            history.verified(link)
    assert history.verified(QUORUM.link(PROPOSAL, current))


def test_the_limit_on_links_stops_both_links_and_proposals(board, monkeypatch):
    for module in ("history", "proposing"):
        monkeypatch.setattr(f"cluster.protocol.members.{module}.MAX_LINKS", 1)
    with pytest.raises(RosterError, match="at most 1 "):
        board.history.verified(QUORUM.link(PROPOSAL, board.history.current))
    with pytest.raises(ValueError, match=" 1 "):
        propose(board, Edits((TILL,)), (), WORLD.seats["node2"].identity, 0, board.apply)
