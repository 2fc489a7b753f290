"""Seeds in which nodes change pass, are reproducible, and fail when bugs are injected."""

from functools import partial

import pytest
from simulator.ranges import tell
from simulator.reshares import FIRST_SEED, RIVALS_EVERY, run_seed, violations
from worlds.histories import HistoryWorld, Shape
from worlds.node_owners import NodeOwners
from worlds.settling import QUIET_MS, Settling
from worlds.share_checks import broken_keys

from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.members.statements import link_id
from cluster.signer.node.members.dealing import DealingHandler
from cluster.signer.node.owner_commands import MembersAnswered

SEEDS = range(FIRST_SEED, FIRST_SEED + 8)
RIVAL_SEEDS = range(FIRST_SEED + 9, FIRST_SEED + 20, RIVALS_EVERY)


def test_nodes_change_safely_under_faults_and_attacks():
    told = [tell(seed) for seed in SEEDS]
    assert [one.faulty for one in told] == [""] * len(SEEDS)
    assert all(one.finals for one in told)
    assert {"share link", "crash committed", "equivocation"} <= {
        fault for one in told for fault in +one.faults
    }


def test_a_seed_is_the_same_every_time():
    assert run_seed(FIRST_SEED + 1) == run_seed(FIRST_SEED + 1)


@pytest.mark.parametrize(
    ("owner", "name", "violation"),
    [(DealingHandler, "_acknowledge", "not final"), (DealingHandler, "_pass_on", "never dealt")],
    ids=["nobody acknowledges", "newcomers get no wallet"],
)
def test_a_planted_stall_is_found(owner, name, violation, monkeypatch):
    monkeypatch.setattr(owner, name, lambda *_: None)
    assert any(violation in run_seed(seed).faulty for seed in SEEDS)


def test_of_two_rival_share_epochs_only_one_becomes_final():
    endings = [run_seed(seed) for seed in RIVAL_SEEDS]
    assert [(ending.faulty, ending.faults["late rival"]) for ending in endings] == [("", 1)] * len(
        RIVAL_SEEDS
    )


def propose_rivals(owners):
    """Have node2 call node1 stolen, and node0 renew it, with a link that will outrank the other. Return both ids."""
    world = owners.world

    def proposed(name, way):
        assert owners.replace(name, {"node1": way})
        return world.roster_store(name).proposals[world.key(name)].id

    first = world.roster_store("coord").history.current
    rank = partial(link_id, first.id, first.number + 1)
    while True:
        theft, renewal = proposed("node2", Exit.STOLEN), proposed("node0", Exit.RENEWED)
        if rank(renewal) > rank(theft):
            return theft, renewal
        for name, change in (("node2", theft), ("node0", renewal)):  # withdraw both, to get other ids
            assert owners.tell(name, MembersAnswered(change, False))


def hide_link(world, change, envelope):
    """Once node2 has signed a change, let nothing from it or the spare coordinator reach the others."""
    vote, apart = world.roster_store("node2").votes(change).get(world.key("node2")), {"node2", "spare"}
    has_signed = vote is None or vote.body.endorsement is not None  # a link ends the vote
    return [] if has_signed and envelope.sender in apart and envelope.addressee not in apart else [envelope]


def test_a_refresh_ends_a_change_whose_dealer_a_rival_has_called_stolen():
    world = HistoryWorld(Shape(coordinators=2))
    owners = NodeOwners(world)
    theft, renewal = propose_rivals(owners)
    world.run(ms=200)
    world.weather = partial(hide_link, world, theft)
    assert owners.tell("node0", MembersAnswered(theft, True))
    assert world.run(lambda: world.roster_store("node2").linked(theft), ms=QUIET_MS)
    for name in ("node0", "node1"):
        assert owners.tell(name, MembersAnswered(renewal, True))
    world.run(ms=QUIET_MS)  # both deal, and the successor does not run yet
    world.calm()
    assert world.run(lambda: not world.roster_store("coord").hears(world.key("node1")), ms=QUIET_MS)
    owners.pay()
    assert list(violations(owners)) == []
    assert world.faults["repair: a rival has called a chosen dealer lost or stolen"] == 1


def test_a_planted_bug_that_makes_two_rivals_final_is_found(monkeypatch):
    monkeypatch.setattr(ShareChain, "awaited", lambda *_: frozenset())  # final without acknowledgements
    assert any(run_seed(seed).faulty == "two rival share epochs are final" for seed in RIVAL_SEEDS)


def test_shares_that_do_not_change_are_found():
    world = HistoryWorld(Shape())
    owners = NodeOwners(world)
    owners.propose("refresh", 0)
    assert Settling(owners).finish() == ""
    assert not list(broken_keys(world, set()))
    world.held[world.key_id] = world.held[world.chain_at("coord").current.id]
    assert list(broken_keys(world, {(world.key_id, 3)})) == ["t-1 old shares sign with t'-1 new ones"]
