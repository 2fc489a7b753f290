"""Proposing and approving a change of nodes through the control verbs, what its review says, and what is refused."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.controlled import call, cluster_at, code_of, propose, shown
from worlds.mainnet import Mainnet
from worlds.members import HOUR_MS
from worlds.nodes import OPEN, started

from assent._device.members.node_changes import exit_of, refreshment, removal_of
from assent._device.members.node_vacancies import NodeOptions, node_replacement
from assent._device.members.reviewing import companions, with_newcomers
from assent.cli.member import voting
from assent.cli.member.screens import change_text, members_text
from cluster.admin.control import member_requests as requests
from cluster.admin.members.member_effects import check_effects, effects
from cluster.admin.members.node_changes import UNREVIEWED, node_change
from cluster.errors import Refused
from cluster.io.settings.files import profile_of_text
from cluster.protocol.members.describing import lines
from cluster.protocol.members.key_holders import KeyHolders
from cluster.protocol.members.limit import LIMIT
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.codec import encode

THREE = ("node0", "node1", "node2")


@pytest.fixture
def world():
    return started()


@pytest.fixture(scope="module")
def unchanged():
    return started()


def known(text, names=THREE):
    return {"vault": dict.fromkeys(names, profile_of_text(text))}


def refusal(world, edits, policies):
    try:
        check_effects(world.roster_store("node0"), edits, policies, now_ms=world.now.wall_ms)
    except Refused as error:
        return error.code
    return None


@pytest.fixture
def mainnet():
    world = Mainnet(OPEN)
    world.make_wallet()
    return world


def test_on_mainnet_a_node_proposes_and_approves_only_with_the_acknowledgement(mainnet):
    world = mainnet
    edits = encode(refreshment(cluster_at(world)))
    assert (
        code_of(lambda: call(world, "node0", requests.ProposeNodes(edits), as_owner=True))
        == "unreviewed-protocol"
    )
    assert (
        code_of(lambda: call(world, "node0", requests.ProposeMembers(edits), as_owner=True))
        == "invalid-field"
    )
    assert world.roster_store("node0").is_empty
    change = bytes.fromhex(call(world, "node0", requests.ProposeNodes(edits, True), as_owner=True).id)
    assert "reviewed" in shown(world, "node1").changes[0].nodes.unreviewed
    approval = requests.AnswerMembers(change, True)
    assert code_of(lambda: call(world, "node1", approval, as_owner=True)) == "unreviewed-protocol"
    assert call(world, "node2", requests.AnswerMembers(change, False)).changes[0].answer == "refused"
    approval = requests.AnswerMembers(change, True, True)
    assert call(world, "node1", approval, as_owner=True).changes[0].answer == "approved"
    viewer = encode(Edits((world.newcomer("till", "viewer"),)))
    assert call(world, "node1", requests.ProposeMembers(viewer), as_owner=True).id


def test_only_the_passphrase_proposes_a_change_of_nodes(unchanged):
    request = requests.ProposeNodes(encode(refreshment(cluster_at(unchanged))), True)
    assert code_of(lambda: call(unchanged, "node0", request)) == "challenge-expired"


def test_the_review_of_growth_names_the_holders_the_old_threshold_and_the_limit(unchanged):
    world, profile = unchanged, profile_of_text(OPEN)
    office, shop = replace(world.new_node("office"), policy=profile.digest), world.new_node("shop")
    edits, roster_store = world.node_edits("node0", office, shop, t=3), world.roster_store("node0")
    policies, named = with_newcomers(roster_store, edits, known(OPEN))
    change = node_change(roster_store, edits, policies, named)
    assert change.keys == (KeyHolders("vault", THREE, 2, (*THREE, "office", "shop"), 3),)
    assert list(lines(edits, roster_store)) == ["add node office", "add node shop", str(change.keys[0])]
    assert [new.known_as for new in change.newcomers] == ["the same as this node's", ""]
    assert [warning for warning in change.warnings if "2 old seed phrases still spend" in warning]
    assert (list(change.notes())[-1], change.unreviewed) == (LIMIT, "")
    [effect] = effects(roster_store, edits, policies, now_ms=world.now.wall_ms)
    assert "nodes: any 2 of node0, node1, node2" in effect.before
    assert "nodes: any 3 of node0, node1, node2, office, shop" in effect.after
    assert "shop" in effect.assumed and "office" not in effect.assumed


def test_the_review_warns_if_the_newcomers_alone_could_spend_or_a_holder_is_suspended(unchanged):
    edits = unchanged.node_edits("node0", unchanged.new_node("office"), unchanged.new_node("shop"))
    warnings = node_change(
        unchanged.roster_store("node0"), edits, suspended=[unchanged.key("node1")]
    ).warnings
    assert ["node1 is suspended" in warnings[0], "2 new nodes ALONE" in warnings[1]] == [True, True]


def test_a_successor_is_not_taken_to_have_its_predecessors_policy(unchanged):
    edits = unchanged.node_edits("node0", unchanged.new_node("new1", replaces="node1"), node1=Exit.STOLEN)
    roster_store = unchanged.roster_store("node0")
    [effect] = effects(roster_store, edits, known(OPEN), now_ms=unchanged.now.wall_ms)
    assert "policy of node1 is unverified" in effect.assumed
    change = node_change(roster_store, edits)
    assert change.keys[0].before == ("node0", "node1 (old)", "node2")
    assert (
        next(lines(edits, roster_store)) == "replace node node1 (STOLEN) with a new node node1 (role role1)"
    )
    assert "thief's share" in change.warnings[-1]


def test_a_wallet_that_the_change_leaves_out_is_named(unchanged):
    edits = replace(unchanged.node_edits("node0", node2=Exit.LOST), wallets=())
    [left_out] = node_change(unchanged.roster_store("node0"), edits).left_out
    assert (left_out.wallet, "wallet refresh" in left_out.do) == ("vault", True)


@pytest.mark.parametrize(
    ("quorum", "change", "code"),
    [
        ("{nodes: 2}", "", None),
        ("{roles: [role2]}", "nodes: [role2], ", "no-way-to-pay"),
        ("{nodes: 3}", "nodes: [role2], ", "no-way-to-pay"),
        ("{nodes: 2}", "nodes: [role2], ", "no-way-to-change"),
    ],
)
def test_a_node_that_the_policies_need_can_be_replaced_but_not_removed(unchanged, quorum, change, code):
    text = OPEN.replace("approve}", f"approve, quorum: {quorum}}}").replace(
        "{cooldown", f"{{{change}cooldown"
    )
    assert refusal(unchanged, unchanged.node_edits("node0", node2=Exit.LOST), known(text)) == code
    successor = replace(unchanged.new_node("new2", replaces="node2"), policy=profile_of_text(text).digest)
    assert refusal(unchanged, unchanged.node_edits("node0", successor, node2=Exit.LOST), known(text)) is None


def test_a_threshold_that_needs_a_node_which_never_signs_is_refused(unchanged):
    never = OPEN.replace("then: approve", "then: refuse").replace(
        "{cooldown", "{people: {board: 1}, cooldown"
    )
    policies = {"vault": known(OPEN)["vault"] | {"node2": profile_of_text(never)}}
    assert refusal(unchanged, unchanged.node_edits("node0"), policies) is None
    assert refusal(unchanged, unchanged.node_edits("node0", t=3), policies) == "no-way-to-pay"


def test_the_guard_judges_a_reshared_wallet_by_its_present_holders(world):
    world.change_nodes(world.node_edits("node0", world.new_node("office")), OPEN, "node0", "node1")
    policies = known(OPEN.replace("{cooldown", "{nodes: [office], cooldown"), (*THREE, "office"))
    assert refusal(world, world.node_edits("node0", office=Exit.RETIRED), policies) == "no-way-to-change"
    assert refusal(world, world.node_edits("node0", node2=Exit.RETIRED), policies) is None


def test_bad_arguments_have_stable_codes(unchanged):
    cluster = cluster_at(unchanged)
    for act, code in (
        (lambda: removal_of(cluster, ["node1", "node2"]), "node-not-removable"),
        (lambda: removal_of(cluster, ["node1"], t=3), "node-not-removable"),
        (lambda: removal_of(cluster, ["node1"], t=1), "node-not-removable"),
        (lambda: removal_of(cluster, ["node0"], Exit.LOST), "own-node"),
        (lambda: removal_of(cluster, ["client"], t=2), "conflicting-options"),
        (lambda: removal_of(cluster, ["node1", "nobody"]), "unknown-member"),
        (lambda: exit_of(lost=True, stolen=True), "conflicting-options"),
        (lambda: refreshment(cluster, "other"), "unknown-wallet"),
    ):
        assert code_of(act) == code


def test_replacing_a_node_needs_lost_or_stolen(unchanged):
    cluster = cluster_at(unchanged)
    voter = SimpleNamespace(
        roster_store=lambda: cluster.roster_store,
        shown=lambda: cluster.shown,
        origins=lambda: cluster.origins,
    )
    way = exit_of(lost=False, stolen=False)
    assert code_of(lambda: node_replacement(voter, ["node1"], way, NodeOptions())) == "node-not-replaceable"


def test_a_lost_node_cannot_be_removed_if_too_few_could_deal():
    cluster = cluster_at(started(3, 3))
    assert code_of(lambda: removal_of(cluster, ["node2"], Exit.LOST, t=2)) == "node-not-removable"
    assert removal_of(cluster, ["node2"], t=2).wallets


def test_no_refresh_is_proposed_while_a_holder_is_suspended(world):
    world.suspend("node1", "node0")
    assert code_of(lambda: refreshment(cluster_at(world))) == "holder-suspended"
    assert removal_of(cluster_at(world), ["node1"], Exit.STOLEN).stolen == (world.key("node1"),)


def test_a_device_is_known_by_the_parties_that_joined_with_its_node(world):
    first = world.newcomer("first", "client", name="office-client")
    edits = world.node_edits("node0", world.new_node("office"), others=Edits((first,)))
    world.change_nodes(edits, OPEN, "node0", "node1")
    assert companions(shown(world), ["office"]) == ("office-client",)
    assert first.identity in removal_of(cluster_at(world), ["office"], Exit.LOST).removed
    assert first.identity not in removal_of(cluster_at(world), ["office"]).removed
    successor = world.newcomer("second", "client", name="office-client", replaces="first")
    world.vote(world.propose_members("node0", world.edits(successor)), "node1")
    world.settle(6_000)
    assert companions(shown(world), ["office"]) == ()
    assert successor.identity not in removal_of(cluster_at(world), ["office"], Exit.LOST).removed


def test_a_lost_newcomer_leaves_with_its_client_by_the_earlier_quorum(world):
    client = world.newcomer("desk", "client", name="office-client")
    edits = world.node_edits("node0", world.new_node("office"), others=Edits((client,)))
    world.vote(world.propose_members("node0", edits), "node1")
    world.wait(15 * 24 * HOUR_MS)
    removal = removal_of(cluster_at(world), ["office"], Exit.LOST)
    assert client.identity in removal.removed
    change = world.propose_members("node0", removal)
    [view] = (view for view in shown(world).changes if view.id == change.hex())
    assert any("the approval of 1 more" in wait for wait in view.waits_for)


def test_the_list_of_an_open_change_of_nodes_leaves_the_limit_to_the_approval(world):
    propose(world, removal_of(cluster_at(world), ["node2"]))
    world.wait(HOUR_MS)
    view = shown(world, "node1")
    assert LIMIT not in members_text(view) + change_text(view.changes[0])
    assert view.limit == view.changes[0].nodes.limit == LIMIT


@pytest.mark.parametrize(
    ("typed", "flag", "is_proposed"),
    [(None, False, False), ("y", False, False), ("unreviewed", False, True), (None, True, True)],
)
def test_on_mainnet_yes_does_not_stand_for_the_acknowledgement(
    mainnet, monkeypatch, typed, flag, is_proposed
):
    said, accepted = [], []
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: typed is not None))
    monkeypatch.setattr("click.prompt", lambda *args, **more: typed)
    monkeypatch.setattr(voting, "report_outcome", lambda *args: None)
    command = SimpleNamespace(output=SimpleNamespace(talk=lambda text, *level: said.append(text)))
    voter = SimpleNamespace(
        check=lambda edits: None,
        roster_store=lambda: mainnet.roster_store("node0"),
        shown=lambda: shown(mainnet),
        propose=lambda edits: accepted.append(voter.accepts_unreviewed) or b"",
    )
    with nullcontext() if is_proposed else pytest.raises(Refused, match="--accept-unreviewed"):
        voting.propose(command, voter, mainnet.node_edits("node0"), yes=True, accept_unreviewed=flag)
    assert accepted == [True] * is_proposed and {LIMIT, UNREVIEWED} <= set(said)
