# tier: all
"""Machines that disagree about the nodes, removed nodes, and wallets that a change does not reshare."""

import pytest
from msgspec.structs import replace
from worlds.crossing import DELAY_MS, CrossingWorld
from worlds.evil import resigned
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import OPEN, started
from worlds.outside import Outsiderly
from worlds.spends import STRANGER, payment
from worlds.twins import unlike

from cluster.admin.status.node_facts import wallet_of_node
from cluster.protocol.members.dealing_statements import Certified
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.members.statements import read_statement
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import NO_ID, Decision, Kind, Request
from cluster.protocol.requests.subject import read_once
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.node.owner_commands import Answer, Freeze

LOOSER = OPEN.replace("48h", "47h")


@pytest.fixture
def start():
    worlds = []

    def make(*shape, kind=CrossingWorld, **options):
        worlds.append(kind(*shape, **options))
        return worlds[-1]

    yield make
    for world in worlds:
        assert (world.accusations(), unlike(world)) == ([], "")


def sent(world, seat, kind):
    opened = (open_message(out.letter, out.signature, world.key(seat)) for out in world.seats[seat].said)
    return [message for message in opened if message.header.kind is kind]


def put_behind(world, seat, disk):
    """Give a machine an earlier disk, as if it had been off since then, and keep the links from it."""
    world.seats[seat].disk[:] = disk
    world.lost.add((seat, Kind.MEMBERS))
    world.restart(seat)


def replaced_behind(world, seat):
    """Replace node1 while `seat` hears nothing of it. A node must certify, so it misses only the share link."""
    world.lost.add((seat, Kind.MEMBERS))
    world.stop("node1")
    edits = world.node_edits(
        "node0",
        world.new_node("new1", replaces="node1"),
        node1=Exit.LOST,
        spares=[seat] if seat in world.node_names else [],
    )
    voters = [voter for voter in world.running[1:] if voter != seat]
    world.change_nodes(edits, world.policy, "node0", *voters)


def without_share_link(world, seat, edits):
    """Carry out a change in which a node gets neither the share link nor the certificates that make it."""
    deliver = world.deliver

    def withholding(envelope):
        if (envelope.addressee, envelope.kind) == (seat, Kind.MEMBERS):
            body = open_message(envelope.letter, envelope.signature, world.key("coord")).body
            links = tuple(link for link in body.links if not is_share_link(link))
            statements = tuple(s for s in body.statements if not isinstance(read_statement(s), Certified))
            envelope = resigned(world, envelope, links=links, statements=statements)
        deliver(envelope)

    world.deliver = withholding
    world.change(edits)
    assert world.coordinator.roster.shares and not world.node(seat).roster.shares


def test_a_node_without_the_roster_link_accuses_nobody_and_still_hears_its_peers(start):
    world = start(2, 4)
    replaced_behind(world, "node3")
    world.vouched = False
    world.restart("new1")
    world.propose_policy("new1", LOOSER)
    world.settle(20_000)
    behind = world.node("node3")
    assert {code for _, code in behind.complaints.dropped} >= {"beat-stranger", "head-stranger"}
    assert world.now.monotonic_ms - behind.beats.peers[world.key("node2")].fresh_ms < 15_000


def test_a_node_reads_no_message_between_a_change_and_its_restart(start):
    world = start(2, 4)
    old = world.node("node0")
    world.stop("node1")
    world.change_nodes(world.node_edits("node0", node1=Exit.LOST), OPEN, "node0", "node2", "node3")
    assert old.next_roster is not None
    old.handle = lambda *_: pytest.fail("the handlers of the old roster read a message")
    last = next(out for out in reversed(world.seats["coord"].said) if out.addressee == old.me)
    old.receive(world.key("coord"), last.letter, last.signature, world.now, world.entropy())


def test_heartbeats_stay_fresh_between_nodes_whose_rosters_have_different_orders(start):
    world = start(2, 4)
    world.lost.add(("node3", Kind.MEMBERS))
    world.stop("node1")
    world.change_nodes(world.node_edits("node0", node1=Exit.LOST), OPEN, "node0", "node2")
    world.settle(20_000)
    for seat, peer in (("node2", "node3"), ("node3", "node2")):
        assert world.now.monotonic_ms - world.node(seat).beats.peers[world.key(peer)].fresh_ms < 15_000


def test_a_node_without_the_share_link_gets_no_order_until_it_has_it(start):
    world = start()
    without_share_link(world, "node0", world.node_edits("node0", world.new_node("shop")))
    for seat in ("node1", "node2"):
        world.stop(seat)
    view = world.ask()
    assert not world.is_signed(view) and not sent(world, "coord", Kind.ORDER)
    del world.deliver
    assert world.is_signed(view) and len(world.signatures("node0", view)) == 1


def test_a_newcomer_without_the_wallet_does_not_refuse_a_request(start):
    world = start()
    without_share_link(world, "shop", world.node_edits("node0", *map(world.new_node, ("shop", "last")), t=5))
    view = world.ask()
    del world.deliver
    assert world.is_signed(view)


def test_a_node_without_the_share_link_gets_no_proof_of_refusals_that_it_would_reject(start):
    world = start(2, 3, OPEN.replace("then: approve", "then: {ask: {owner: true}}"))
    without_share_link(world, "node0", world.node_edits("node0", t=3))
    view = world.ask()
    world.answer("node1", Answer(view.subject.request_id, False))
    world.settle(6_000)
    del world.deliver
    world.settle(12_000)
    assert world.node("node0").signing.tickets.whole[view.subject.request_id].closed


@pytest.mark.parametrize("t", [2, 3])
def test_a_coordinator_without_the_share_link_gets_no_partial_signature_and_no_complaint(start, t):
    world = start()
    disk = list(world.seats["coord"].disk)
    world.change(world.node_edits("node0", t=t))
    put_behind(world, "coord", disk)
    view = world.ask()
    assert not world.is_signed(view) and not any(world.signatures(seat, view) for seat in world.node_names)
    assert {message.body.code for message in sent(world, "node0", Kind.GONE)} == {"order-epoch"}
    world.lost = set()
    assert world.is_signed(view)


def test_a_coordinator_without_the_roster_link_accuses_no_node_that_answers_a_newcomer(start):
    world = start(coordinators=("coord", "spare"))
    replaced_behind(world, "spare")
    world.vouched = False
    world.restart("new1")
    world.answer("new1", Freeze(world.wallet.wallet_id, DAY_MS))
    world.settle(6_000)
    dropped = world.seats["spare"].machine.complaints.dropped
    assert {code for _, code in dropped} >= {"head-stranger", "freeze-stranger"}


def test_a_client_whose_greeting_a_rebuilt_coordinator_missed_still_gets_the_links(start):
    world = start()
    world.lost.add(("client", Kind.HELLO))
    world.restart("coord")
    world.settle(6_000)
    world.replace("node1", "new1")
    world.lost = set()
    world.settle(6_000)
    assert world.client.roster.shares


def test_a_newcomer_obeys_a_freeze_that_began_before_it_had_the_wallet(start):
    world = start()
    world.stop("node1")
    world.answer("node0", Freeze(world.wallet.wallet_id, 7 * DAY_MS))
    world.change(world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.STOLEN))
    world.settle(20_000)
    assert world.node("new1").judge.frozen(world.wallet.wallet_id)


def test_a_successor_does_not_prolong_the_freeze_after_a_theft():
    world = started()
    world.stop("node1")
    world.answer("node0", Freeze(world.wallet.wallet_id, 72 * HOUR_MS))
    world.settle()
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.STOLEN)
    world.change_nodes(edits, OPEN, "node0", "node2", wait_ms=49 * HOUR_MS)
    world.wait(21 * HOUR_MS)
    assert world.node("new1").judge.frozen(world.wallet.wallet_id)
    world.wait(3 * HOUR_MS)
    assert not any(world.node(seat).judge.frozen(world.wallet.wallet_id) for seat in ("new1", "node2"))


def test_a_freeze_that_is_over_awaits_no_receipt():
    def silent():
        node = world.node("node0")
        facts = wallet_of_node(node, node.judge, node.keygen.plan_of(world.wallet.wallet_id), world.now)
        return facts.frozen_everywhere.not_heard_of

    world = started()
    world.stop("node1")
    world.answer("node0", Freeze(world.wallet.wallet_id, 72 * HOUR_MS))
    world.settle()
    assert silent() == ("node1",)
    world.wait(73 * HOUR_MS)
    assert silent() == ()


def test_a_successor_consents_to_a_policy_change_in_its_predecessors_role(start):
    policy = OPEN.replace("{cooldown: 48h}", "{cooldown: 48h, or_after: 48h, nodes: [role1]}")
    world = start(2, 3, policy)
    world.propose_policy("node1", policy.replace("name: open", "name: lost").replace("48h", "47h"))
    world.propose_policy("node0", policy.replace("48h", "47h"))
    world.settle()
    [pending] = world.node("node0").policies.own.pending.values()
    world.replace("node1", "new1")
    world.wait(600_000)
    world.answer("new1", Answer(pending.terms.id, True))
    world.settle()
    assert not world.node("node0").policies.own.pending
    assert not world.node("node2").questions(world.now)


def test_a_dry_run_is_answered_by_the_holders_of_each_epoch(start):
    world = start()

    def answers():
        request = Request(payment(world.wallet, script=STRANGER), "", NO_ID, None, "")
        read = read_once(world.wallet, request, world.key("client"))
        trial, step = world.client.start_trial(read, world.now, world.entropy())
        world.perform("client", step)
        world.settle()
        assert not world.client.trouble
        return {world._by_key[key] for key, said in trial.said.items() if said.decision is Decision.APPROVE}

    world.lost.add(("client", Kind.MEMBERS))
    world.replace("node1", "new1")
    assert answers() == {"node0", "node2"}
    world.lost = set()
    world.settle(6_000)
    assert answers() == {"node0", "new1", "node2"}


def test_a_retired_node_starts_takes_snapshots_and_signs_nothing(start):
    world = start(2, 4)
    assert world.signers(world.wallet, "node0", "node1") == {"node2", "node3"}
    world.change(world.node_edits("node0", node3=Exit.RETIRED))
    for seat in world.node_names:
        world.snapshot(seat)
        world.restart(seat)
    assert world.signers(world.wallet, "node0", "node1") is None
    assert world.signers(world.wallet, "node0") == {"node1", "node2"}


def second_wallet(world, scheme, t, members=3):
    world.scheme, world.t, charter = scheme, t, world.charter
    world.charter = lambda *named: replace(charter(*named), members=charter(*named).members[:members])
    return world.make_wallet(1, "second")


def test_a_musig2_tree_pays_with_its_remaining_members(start):
    world = start()
    tree = second_wallet(world, "musig2", 2)
    world.replace("node1", "new1")
    assert (
        world.signers(tree) == {"node0", "node2"} and tree.wallet_id not in world.node("new1").keygen.wallets
    )
    assert world.signers(world.wallet, "node0") == {"new1", "node2"}


def test_a_predecessor_that_one_wallet_needs_signs_only_there(start):
    world = start()
    musig = second_wallet(world, "musig2", 3)
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.RETIRED)
    change = world.propose_members("node0", edits)
    world.vote(change, "node1", "node2")
    world.lost.add(("coord", Kind.MEMBERS))  # so that all three sign before one learns of the link
    world.wait(DELAY_MS)
    assert world.run(lambda: all(world.node(f"node{i}").members.has_signed(change) for i in range(3)))
    world.lost.clear()
    world.settle(12_000)
    view = world.ask()
    assert world.is_signed(view) and not world.signatures("node1", view)
    assert not sent(world, "node0", Kind.GONE)
    world.admit_node("new1", OPEN)
    world.settle(12_000)
    assert [node.name for node in world.coordinator.roster.nodes].count("node1") == 2
    assert world.signers(musig) == {"node0", "node1", "node2"}
    assert world.signers(world.wallet, "node0") == {"new1", "node2"}
    assert world.signers(world.wallet, "node0", "new1") is None


def test_a_change_reshares_only_the_wallets_of_the_replaced_node(start):
    world = start(2, 4)
    small = second_wallet(world, "frost", 2, members=3)
    world.replace("node3", "new3")
    assert world.current(small).holders is None and world.signers(small, "node0") == {"node1", "node2"}
    world.replace("node1", "new1")
    assert world.signers(small, "node0") == {"new1", "node2"}
    assert world.signers(world.wallet, "node0", "node2") == {"new1", "new3"}


class HeirWorld(CrossingWorld):
    outsiders = (Outsiderly("heir").entry(cosigns=False),)
    leaves = (LeafPlan("heir", "pk", (3,), 1, older=4_320),)


def test_a_wallet_with_an_heir_keeps_its_leaf_when_it_grows(start):
    world = start(kind=HeirWorld)
    world.change(world.node_edits("node0", world.new_node("office"), world.new_node("shop"), t=3))
    after = world.current(world.wallet)
    assert after.public.descriptor() == world.wallet.public.descriptor()
    assert (after.routes["heir"].nodes, after.routes["heir"].quorums) == (frozenset(), (frozenset({5}),))
    assert world.signers(world.wallet, "node0", "node1") == {"node2", "office", "shop"}
