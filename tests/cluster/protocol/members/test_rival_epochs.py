"""A node acknowledges one line of roster epochs, its owner can overrule that, and two final rivals raise an alarm."""

from itertools import count

import pytest
from msgspec.structs import replace
from worlds.controlled import call, code_of, shown
from worlds.damage import altered
from worlds.forging import Forger
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started
from worlds.rivals import rival_links
from worlds.wire import honest

from assent._client.members.news import member_news
from assent._device.monitoring.process_samples import _signer
from cluster.admin.control.member_requests import AcknowledgeEpoch
from cluster.admin.control.requests import GetStatus
from cluster.admin.members.member_files import roster_store_copy, roster_store_of
from cluster.protocol.members.history import id_of
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import statement_id
from cluster.protocol.messages.kinds import Kind


def shown_both_rivals():
    world = started()
    thief, first = Forger(world, ["node0"]), world.roster_store("node2").history.current
    world.hook = lambda letter: [] if letter.kind is Kind.MEMBERS else [letter]
    world.stop("node0")

    def link_of(proposal, signer):
        vote = world.roster_store(signer).votes(statement_id(proposal))[world.key(signer)]
        return thief.link(proposal, first, [thief.endorsed(vote)])

    def show(link, *seats):
        """Show a link to each node in turn, with the acknowledgements of those before."""
        for seat in seats:
            thief.deliver(seat, [link])
            world.settle()
            link = world.roster_store(seat).history.links[id_of(link)]
        return link

    # The owner replaces node1, which still runs.
    edits = world.node_edits("node2", world.new_node("new", replaces="node1"), node1=Exit.RETIRED)
    world.propose_members("node2", edits)
    world.wait(15 * DAY_MS)
    replacing = link_of(world.roster_store("node2").proposals[world.key("node2")].statement, "node2")

    # On node1 the owner approves a till. The thief has chosen its proposal so that the link outranks the other.
    till = world.edits(world.newcomer("till", "viewer"))
    proposals = (thief.proposal("node0", till, serial) for serial in count(1))
    proposal = next(it for it in proposals if id_of(thief.link(it, first)) > id_of(replacing))
    thief.deliver("node1", statements=[proposal])
    world.vote(statement_id(proposal), "node1")

    show(replacing, "node2")
    world.admit_node("new", OPEN, source="node2")
    show(link_of(proposal, "node1"), "node1", "node2")
    world.hook = honest
    return world


def test_the_honest_nodes_agree_again_once_they_exchange_their_links():
    world = shown_both_rivals()
    for source, target in (("node2", "new"), ("new", "node2")) * 2:
        world.carry(source, target)
    world.settle(30_000)
    one, other = (world.roster_store(seat).history.final for seat in ("node2", "new"))
    assert one.follows(other) or other.follows(one), "two rivals are final"


def news_codes(world, seat):
    return [news.code for news in member_news(shown(world, seat))]


def without_members(message):
    return [] if message.kind is Kind.MEMBERS else [message]


# A race.


@pytest.fixture
def raced():
    """Return a world in which node0 alone has acknowledged the lowest of three rivals, and all know the second."""
    world = started()
    world.rivals = rival_links(world, ["node1", "node2"], 3)
    world.hook = without_members
    Forger(world, []).deliver("node0", world.rivals[:1])
    for seat in world.node_names:
        Forger(world, []).deliver(seat, world.rivals[1:2])
    world.hook = honest
    world.settle(12_000)
    return world


def test_only_the_passphrase_frees_a_node_that_acknowledged_a_loser(raced):
    loser, winner, _ = map(id_of, raced.rivals)
    raced.look_up("node0")
    assert shown(raced, "node1").bound_to_rival == ("node0",)
    assert news_codes(raced, "node0") == ["rival-acknowledged"]
    assert code_of(lambda: call(raced, "node0", AcknowledgeEpoch(winner), token="00")) == "challenge-expired"
    assert (
        code_of(lambda: call(raced, "node0", AcknowledgeEpoch(loser), as_owner=True))
        == "command-not-applicable"
    )
    assert (
        code_of(lambda: call(raced, "node1", AcknowledgeEpoch(winner), as_owner=True))
        == "command-not-applicable"
    )
    assert not shown(raced).final
    call(raced, "node0", AcknowledgeEpoch(winner), as_owner=True)
    raced.settle(6_000)
    assert {raced.roster_store(seat).history.final.id for seat in raced.node_names} == {winner}
    assert not news_codes(raced, "node0")


def test_a_freed_node_follows_its_new_line_and_no_further_rival():
    world = started()
    world.hook = without_members
    forger = Forger(world, ["node1", "node2"])
    loser, *winners = rival_links(world, forger.evil, 3)
    forger.deliver("node0", [loser])
    for winner in winners:
        forger.deliver("node0", [winner])
        assert shown(world).bound_to_rival == ("node0",)
        call(world, "node0", AcknowledgeEpoch(id_of(winner)), as_owner=True)
    proposal = forger.proposal("node1", world.edits(world.newcomer("later", "viewer")))
    forger.deliver("node0", [forger.link(proposal, world.roster_store("node0").history.current)])
    assert world.roster_store("node0").history.final.number == 3


def test_an_owner_cannot_overrule_a_signature_that_can_still_win():
    world = started()
    world.hook = without_members
    loser, winner = rival_links(world, ["node1", "node2"])
    Forger(world, []).deliver("node0", [loser])
    world.propose_members("node0", world.edits(world.newcomer("later", "viewer")))
    Forger(world, []).deliver("node0", [winner])
    request = AcknowledgeEpoch(id_of(winner))
    assert shown(world).bound_to_rival == ("node0",)
    assert code_of(lambda: call(world, "node0", request, as_owner=True)) == "command-not-applicable"


def test_neither_a_removal_nor_a_resharing_waits_for_a_final_epoch(raced):
    raced.stop("node2")
    edits = raced.node_edits("node0", raced.new_node("new", replaces="node2"), node2=Exit.LOST)
    raced.change_nodes(edits, OPEN, "node0", "node1")
    assert raced.roster_store("node0").history.final.number == 1
    assert raced.node("node0").roster.standing(raced.key("node2")).is_gone
    assert raced.is_final("node0", raced.wallet)
    assert raced.signers(raced.wallet, "node1") == {"node0", "new"}


# Two final rivals.


@pytest.fixture
def forked():
    """Return a world with a final link in `ours`, and in `theirs` a longer rival line whose last link is final."""
    world = started()
    forger = world.forger = Forger(world, world.node_names)
    first = world.roster_store("node0").history.current
    edits = [world.edits(world.newcomer(name, "viewer")) for name in "abc"]
    own, fork, last = (forger.proposal("node1", change) for change in edits)
    world.ours = forger.link(own, first)
    world.theirs = [
        replace(forger.link(fork, first), acknowledgements=()),
        forger.link(last, first.after(statement_id(fork), edits[1])),
    ]
    return world


@pytest.mark.parametrize("was_known", [False, True])
def test_a_device_that_sees_two_final_rivals_raises_an_alarm_and_keeps_its_epoch(forked, was_known):
    early = [replace(link, acknowledgements=()) for link in forked.theirs if was_known]
    forked.forger.deliver("node0", [*early, forked.ours])
    assert not news_codes(forked, "node0")
    for _ in range(2):
        forked.forger.deliver("node0", forked.theirs)
    forked.look_up("node0")
    assert news_codes(forked, "node0") == ["roster-split"]
    samples = _signer(call(forked, "node0", GetStatus()))
    assert ("roster-split", "node0") in [sample.labels for sample in samples if sample.metric == "alarm"]
    assert sum(record.kind == "roster-split" for record in forked.seats["node0"].disk) <= 1
    assert forked.roster_store_on_disk("node0").history.split
    for roster_store in (
        forked.roster_store("node0"),
        roster_store_of(roster_store_copy(forked.roster_store("node0"))),
    ):
        assert roster_store.history.current.id == roster_store.history.final.id == id_of(forked.ours)


def test_a_rival_that_is_not_proven_final_raises_no_alarm(forked):
    fork, last = forked.theirs
    first, *others = last.acknowledgements
    forked.forger.deliver("node0", [forked.ours])
    for links in (
        [last],
        [replace(fork, signatures=fork.signatures[:1]), last],
        [fork, replace(last, acknowledgements=tuple(others))],
        [fork, replace(last, acknowledgements=(first,) * 3)],
        [
            fork,
            replace(last, acknowledgements=(replace(first, signature=altered(first.signature, 0)), *others)),
        ],
    ):
        forked.forger.deliver("node0", links)
    assert not shown(forked).split
