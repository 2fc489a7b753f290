# tier: all
"""Which of two finished resharings counts, when one is final, and what a node may still sign."""

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.liars import Liar
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started

from cluster.protocol.members.copies import copied_links, verified_history
from cluster.protocol.members.dealing_statements import Declined
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import wrapped
from cluster.protocol.members.statements import ACKNOWLEDGEMENT
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import RosterError
from cluster.signer.node.members.dealing import Hold
from frost.reshare import make_link


@pytest.fixture
def world():
    """A refresh that looks dead: `node2` holds back its certificate, and has the finished link in `late`."""
    world = started()
    liar = Liar(world, "node2")
    world.vote(world.propose_members("node0", world.node_edits("node0")), "node1")
    world.wait(15 * DAY_MS)
    [attempt] = world.roster_store("node0").dealings.attempts.values()
    chosen = [attempt.contribution(key) for key in attempt.chosen([])]
    transcript, own = liar.vault.certify(0, attempt.parent.public, attempt.proposal, chosen)
    certificates = [body.certificate for body in attempt.certificates().values()]
    world.late = wrapped(attempt.target, make_link(transcript, chosen, [*certificates, own]))
    world.late_id, world.liar = transcript.id, liar
    return world


def replace_liar(world):
    edits = world.node_edits("node0", world.new_node("new", replaces="node2"), node2=Exit.STOLEN)
    world.vote(world.propose_members("node0", edits), "node1")
    world.wait(15 * DAY_MS)


def acknowledged(world, link, epoch_id, *seats):
    signatures = Forger(world, seats).signatures
    signed = (signatures.sign(ACKNOWLEDGEMENT, epoch_id, world.seats[seat].identity) for seat in seats)
    return replace(link, acknowledgements=tuple(signed))


def test_a_dead_change_that_finishes_after_the_next_is_final_is_refused(world):
    replace_liar(world)
    world.admit_node("new", OPEN)
    world.settle(12_000)
    assert world.is_final("node0", world.wallet)
    with pytest.raises(RosterError, match="forks behind a final"):
        world.roster_store("node0").history.verified(world.late)


def test_a_dead_change_that_finishes_during_the_next_is_followed_and_then_replaced(world):
    replace_liar(world)
    world.liar.forger.deliver("node0", [acknowledged(world, world.late, world.late_id, "node2")])
    world.settle(12_000)
    chain = world.shares("node1", world.wallet)
    assert chain.current.id == world.late_id and chain.acknowledgers(chain.current) == {world.key("node2")}
    assert world.signers(world.wallet) == {"node0", "node1"}
    world.admit_node("new", OPEN)
    world.settle(12_000)
    chain = world.shares("new", world.wallet)
    assert world.is_final("new", world.wallet) and chain.current.parent.id == world.late_id


def test_the_higher_of_two_finished_rivals_counts_in_either_order(world):
    replace_liar(world)
    world.admit_node("new", OPEN)
    world.settle(12_000)
    *roster_links, winner = (
        replace(link, acknowledgements=()) for link in copied_links(world.roster_store("node0").history)
    )
    for order in ([world.late, winner], [winner, world.late]):
        [chain] = verified_history(world.roster, [*roster_links, *order]).shares.values()
        assert len(chain.links) == 2 and chain.current.id == world.shares("node0", world.wallet).current.id


def test_an_epoch_is_final_only_with_every_holder_since_the_last_final_one(world):
    history = world.roster_store("coord").history
    [chain] = history.shares.values()
    for seat in ("node0", "node1", "node2"):
        assert chain.final.parent is None
        history.add(history.verified(acknowledged(world, world.late, world.late_id, seat)))
    assert chain.final.id == world.late_id
    with pytest.raises(RosterError, match="no node of the cluster made"):
        history.verified(acknowledged(world, world.late, world.late_id, "coord"))
    with pytest.raises(RosterError, match="no node of the cluster made"):
        history.verified(acknowledged(world, world.late, bytes(32), "node0"))


def test_a_node_that_acknowledged_one_epoch_acknowledges_no_rival(world):
    replace_liar(world)
    world.stop("node1")  # it has dealt and certified, and hears of neither link
    world.admit_node("new", OPEN)
    world.settle(12_000)
    history, book = world.roster_store("node0").history, world.node("node0").dealing.book
    [chain] = history.shares.values()
    assert (
        chain.current.parent is not None and chain.current is not chain.final and book.may_acknowledge(chain)
    )
    history.add(history.verified(acknowledged(world, world.late, world.late_id, "node0")))
    assert not book.may_acknowledge(chain)


def test_a_node_deals_for_no_lower_number_after_a_higher_one():
    world = started()
    world.stop("node1")
    early = world.node_edits("node2")
    world.wait(DAY_MS)
    late = world.propose_members(
        "node0", world.node_edits("node0", world.new_node("new", replaces="node1"), node1=Exit.LOST)
    )
    world.wait(15 * DAY_MS)
    world.vote(late, "node0", yes=False)
    world.vote(world.propose_members("node2", early), "node0")
    world.wait(15 * DAY_MS)
    assert {duty.hold for duty in world.node("node0").dealing.duties()} == {Hold.OUTNUMBERED}
    edits = world.node_edits("node2", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(edits, OPEN, "node2", "node0")
    assert world.is_final("new1", world.wallet)


def test_a_recovered_node_deals_and_pays_but_receives_only_with_a_new_seed():
    world = started()
    world.write("node0", note(RecoveredRecord(world.now.wall_ms, confirmed=False)))
    world.restart("node0")
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(edits, OPEN, "node0", "node2")
    [attempt] = world.roster_store("node2").dealings.attempts.values()
    assert len(attempt.dealt()) == 2 and [body.reason for _, _, body in attempt.of_kind(Declined)] == [
        "forgot"
    ]
    assert world.key("node0") not in attempt.certificates() and world.signers(world.wallet) == {
        "node0",
        "node2",
    }

    edits = world.node_edits("node0", world.new_node("new0", replaces="node0"), node0=Exit.RENEWED)
    world.change_nodes(edits, OPEN, "node0", "node2")
    assert world.holders("node2", world.wallet) == (2, ("new0", "new1", "node2"))
    assert world.is_final("node2", world.wallet) and world.signers(world.wallet, "node2") == {"new0", "new1"}


def test_a_node_that_is_recovered_before_it_acknowledges_never_does(world):
    world.write("node0", note(RecoveredRecord(world.now.wall_ms, confirmed=False)))
    world.restart("node0")
    world.liar.forger.deliver("node0", [world.late])
    world.settle(12_000)
    chain = world.shares("node0", world.wallet)
    assert chain.acknowledgers(chain.current) == {world.key("node1")}
