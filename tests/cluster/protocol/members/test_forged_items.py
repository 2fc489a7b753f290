# tier: quick
"""A coordinator carries every proposal, vote and link, and can forge none of them."""

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.members import MemberWorld

from cluster.protocol.members.exchange import Offer, accept, assembled
from cluster.protocol.members.history import id_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import NO_EDITS, Answer, Endorsement, Vote, statement_id
from cluster.protocol.roster.roster import RosterError

WORLD = MemberWorld("", people={"ann": ("treasurer",), "ben": ("treasurer",)})
EDITS = WORLD.edits(removed=["ben"])
QUORUM = Forger(WORLD, ["node0", "node1"])
PROPOSAL = QUORUM.proposal("node0", EDITS)


@pytest.fixture
def roster_store():
    return RosterStore(WORLD.roster, WORLD.key("node2"))


def offer(roster_store, links=(), statements=()):
    return accept(roster_store, Offer(tuple(links), tuple(statements)), 0, roster_store.apply)


def as_anns(statement):
    return replace(statement, author=WORLD.key("ann"))


def test_a_proposal_or_vote_under_anothers_name_is_not_stored(roster_store):
    vote = QUORUM.vote("node0", PROPOSAL, Answer.YES)
    offer(roster_store, statements=[as_anns(PROPOSAL), PROPOSAL, as_anns(vote), vote])
    assert (
        list(roster_store.proposals)
        == list(roster_store.votes(statement_id(PROPOSAL)))
        == [WORLD.key("node0")]
    )


def test_a_coordinator_can_neither_propose_nor_vote(roster_store):
    own = QUORUM.proposal("coord", EDITS), QUORUM.vote("coord", PROPOSAL, Answer.NO)
    offer(roster_store, statements=[PROPOSAL, *own])
    assert (list(roster_store.proposals), roster_store.votes(statement_id(PROPOSAL))) == (
        [WORLD.key("node0")],
        {},
    )


def test_a_change_that_is_withdrawn_or_made_is_no_longer_open(roster_store):
    withdrawal = QUORUM.proposal("node1", NO_EDITS)
    offer(roster_store, statements=[PROPOSAL, withdrawal])
    offer(roster_store, [QUORUM.link(PROPOSAL, roster_store.history.current)])
    reasons = list(map(roster_store.obstacle, roster_store.proposals.values()))
    assert (roster_store.open, reasons) == ({}, ["the change has been made", "the change was withdrawn"])


def test_a_quorum_cannot_name_a_false_proposer_in_a_link(roster_store):
    [fault] = offer(roster_store, [QUORUM.link(as_anns(PROPOSAL), roster_store.history.current)])
    assert "invalid signature" in fault
    assert not roster_store.history.links


def test_a_forged_acknowledgement_does_not_make_an_epoch_final(roster_store):
    link = QUORUM.link(PROPOSAL, roster_store.history.current)
    forged = replace(link.acknowledgements[0], node=WORLD.key("node2"))
    offer(roster_store, [link, replace(link, acknowledgements=(forged,))])
    assert (roster_store.history.current.number, roster_store.history.final.number) == (2, 1)


def test_a_nodes_invalid_signature_does_not_hold_up_the_others_link(roster_store):
    link = QUORUM.link(PROPOSAL, roster_store.history.current)
    valid = [signed.signature for signed in link.signatures]
    votes = [
        QUORUM.signatures.statement(
            Vote(1, statement_id(PROPOSAL), Answer.YES, 0, Endorsement(link.parent, signature)),
            WORLD.seats[name].identity,
        )
        for name, signature in zip(WORLD.node_names, (*valid, valid[0]), strict=True)
    ]
    offer(roster_store, statements=[PROPOSAL, *votes])
    assert [(id_of(made), len(made.signatures)) for made in assembled(roster_store, tuple)] == [
        (id_of(link), 2)
    ]


@pytest.mark.parametrize("seat", ["ann", "ben", "node1"])
@pytest.mark.parametrize("field", ["identity", "transport"])
def test_a_newcomer_cannot_have_a_key_that_is_or_was_in_the_roster(roster_store, seat, field):
    offer(roster_store, [QUORUM.link(PROPOSAL, roster_store.history.current)])
    [entry] = [entry for entry in (*WORLD.roster.people, *WORLD.roster.nodes) if entry.name == seat]
    newcomer = replace(WORLD.newcomer("till", "viewer"), **{field: getattr(entry, field)})
    with pytest.raises(RosterError, match="use a new seed phrase"):
        roster_store.check(WORLD.edits(newcomer))
