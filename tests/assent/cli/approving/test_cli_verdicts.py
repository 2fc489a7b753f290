# tier: quick
"""The exit code and error message of a request that was not signed."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from worlds.world import World

from assent._client.signing.errors import outcome_error
from assent._client.signing.events import ApprovalAwaited, NodesAwaited
from assent._client.signing.phones import known_phones
from assent._client.signing.verdicts import Verdicts, report_news
from assent._device.approving.approvals import not_yet_approved
from assent.cli.common.output import Output
from assent.events import Level
from cluster.admin.dates import local_date
from cluster.admin.signing.request_details import _approvals
from cluster.devices.client_views import NodeView, SigningView
from cluster.errors import ClusterError
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.kinds import NO_ID, Decision, Verdict
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.requests.subject import request_number
from policy.judging.tags import ASK_NUMBER
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt


@pytest.fixture(scope="module")
def world() -> World:
    return World()


@pytest.fixture(scope="module")
def asked(world: World) -> SigningView:
    wallet = world.make_wallet()
    public = wallet.public
    coin = Coin(OutPoint(bytes(32), 1), 100_000, WalletPath(0, 0))
    pay = Payment(public.script(WalletPath(0, 5)), 99_000)
    return world.request(wallet, build_psbt(public, coins=[coin], payments=[pay], fee_sats=1_000))


def node(decision: Decision | None, reach: str = "online") -> NodeView:
    if decision is None:
        return NodeView(reach)
    codes = () if decision is Decision.APPROVE else (f"policy-{decision.name.lower()}",)
    verdict = Verdict(decision, codes, NO_ID, NO_ID, 0, 0, NO_ID, 0, (), (), (), 0)
    return NodeView(reach, replace(verdict, expires_at_ms=2**62))


YES, ASK, WAIT, NO = Decision.APPROVE, Decision.ASK, Decision.WAIT, Decision.REFUSE


@pytest.mark.parametrize(
    ("state", "nodes", "code", "said"),
    [
        ("refused", [node(NO), node(NO), node(YES)], 4, "refused by node0 (policy-refuse), node1"),
        ("asking", [node(YES), node(ASK), node(None, "unreachable")], 5, "` on node1; run the same"),
        ("waiting", [node(YES), node(WAIT), node(NO)], 5, "waiting for node1 (policy-wait)"),
        ("asking", [node(ASK), node(NO), node(None, "unreachable")], 6, ": refused by node1"),
        (
            "asking",
            [node(ASK, "unreachable"), node(YES), node(None, "unreachable")],
            6,
            "cannot reach node0, node2",
        ),
        ("gathering", [node(YES), node(None, "unreachable"), node(None, "unreachable")], 6, "node1, node2"),
        ("gathering", [node(YES), node(YES), node(None, "version-mismatch")], 6, "node2"),
        ("gathering", [node(YES), node(YES), node(YES)], 6, "no signature in time"),
        ("expired", [node(YES), node(None), node(None)], 6, "expired"),
        ("closed", [node(YES), node(YES), node(YES)], 6, "closed"),
        ("signing", [node(YES, "misbehaved"), node(YES), node(NO)], 8, "node0 misbehaved"),
        ("rejected", [], 4, "coordinator rejected"),
        ("unsent", [], 7, "relay did not answer"),
    ],
)
def test_the_error_names_who_and_why(
    world: World, asked: SigningView, state: str, nodes: list[NodeView], code: int, said: str
) -> None:
    view = SigningView(asked.asked, state=state)
    view.nodes = {world.seats[f"node{i}"].identity.public: seen for i, seen in enumerate(nodes)}
    verdicts = Verdicts(world.roster)
    verdicts.news(view)
    error = outcome_error(view, verdicts, "relay did not answer", heard=False)
    assert isinstance(error, ClusterError)
    assert error.exit_code == code
    assert said in str(error)


@pytest.mark.parametrize(
    ("nodes", "demands", "code", "said"),
    [
        (
            [node(ASK)] * 3,
            (3, 3, 3),
            5,
            "and node2 must approve; run `assent approve {}` on node0, node1, node2",
        ),
        ([node(YES), node(YES), node(ASK)], (3, 3, 3), 5, "the owner of node2 must approve"),
        ([node(ASK)] * 3, (3, 0, 0), 5, "the owners of node1 and node2 must approve"),
        ([node(ASK), node(ASK), node(None, "unreachable")], (3, 3, 0), 6, "cannot reach node2"),
    ],
)
def test_the_count_includes_the_signers_that_the_nodes_demand(world, asked, nodes, demands, code, said):
    view = SigningView(asked.asked, state="asking")
    view.nodes = {
        world.seats[f"node{i}"].identity.public: NodeView(
            seen.reach, seen.verdict and replace(seen.verdict, need_nodes=demand)
        )
        for i, (seen, demand) in enumerate(zip(nodes, demands, strict=True))
    }
    verdicts = Verdicts(world.roster)
    verdicts.news(view)
    error = outcome_error(view, verdicts, "", heard=True)
    assert error.exit_code == code
    assert said.format(view.subject.request_id.hex()[:16]) in str(error)
    given = {f"node{i}": seen.verdict for i, seen in enumerate(view.nodes.values())}
    assert _approvals(view.subject, world.roster, given, {}).nodes_needed == max(2, demands[1])


def test_news_are_told_once_and_a_lost_cause_is_seen(world: World, asked: SigningView) -> None:
    view = SigningView(asked.asked)
    keys = [world.seats[name].identity.public for name in world.node_names]
    view.nodes = dict(zip(keys, [node(YES), node(None), node(ASK)], strict=True))
    verdicts = Verdicts(world.roster)
    assert verdicts.news(view) == ["node0: approves", "node2: asks its owner (policy-ask)"]
    assert verdicts.news(view) == []
    assert not view.hopeless
    view.nodes[keys[0]] = node(YES, "misbehaved")
    view.nodes[keys[2]] = node(NO)
    assert verdicts.news(view) == [
        "node0: MISBEHAVED (an invalid partial signature), according to the coordinator",
        "node2: refuses (policy-refuse)",
    ]
    assert view.hopeless
    assert [fact["decision"] for fact in verdicts.facts()] == ["approve", None, "refuse"]


def test_whoever_waits_for_a_node_that_waits_for_its_peers_is_told_the_ways_out(
    world: World, asked: SigningView
) -> None:
    view = SigningView(asked.asked)
    keys = [world.seats[name].identity.public for name in world.node_names]
    unproven = NodeView("online", Verdict(WAIT, (UNPROVEN,), NO_ID, NO_ID, 0, 0, NO_ID, 0, (), (), (), 0))
    view.nodes = dict(zip(keys, [unproven, node(YES), node(None, "unreachable")], strict=True))
    verdicts = Verdicts(world.roster)
    assert verdicts.news(view)[0] == "node0: waits (rollback-unproven)"
    error = outcome_error(view, verdicts, "relay", heard=True)
    assert error.exit_code == 5
    for way in (
        "start the other nodes",
        "quarantine end` on node0",
        "a guard file",
        "the same command again",
    ):
        assert way in str(error)
    view.nodes[keys[0]] = node(ASK)
    verdicts.news(view)
    assert "quarantine" not in str(outcome_error(view, verdicts, "relay", heard=True))


def test_an_owner_who_must_type_the_number_is_told_which(
    world: World, asked: SigningView, capsys: pytest.CaptureFixture[str]
) -> None:
    view = SigningView(asked.asked)
    keys = [world.seats[name].identity.public for name in world.node_names]
    by_number = NodeView("online", Verdict(ASK, (ASK_NUMBER,), NO_ID, NO_ID, 0, 0, NO_ID, 0, (), (), (), 0))
    unproven = NodeView("online", Verdict(WAIT, (UNPROVEN,), NO_ID, NO_ID, 0, 0, NO_ID, 0, (), (), (), 0))
    view.nodes = {}
    verdicts = Verdicts(world.roster)
    for answers in ({}, dict(zip(keys, [node(YES), by_number, unproven], strict=True)), {}):
        view.nodes |= answers  # the verdicts arrive one by one in the same view
        report_news(Output(as_json=False).report, verdicts, view)
    said, request_id = capsys.readouterr().err, asked.subject.request_id
    assert said.count(f"assent approve {request_id.hex()[:16]} --number {request_number(request_id)}") == 1
    assert said.count("assent quarantine end") == 1


def test_an_owner_is_not_called_for_while_the_other_nodes_may_be_enough(
    world: World, asked: SigningView
) -> None:
    view, verdicts = SigningView(asked.asked, "asking"), Verdicts(world.roster)
    keys = [world.seats[name].identity.public for name in world.node_names]
    view.nodes = {keys[0]: node(YES), keys[1]: node(ASK)}
    assert {event.level for event in verdicts.events(view, defer_waits=True)} == {Level.DETAIL}
    view.nodes[keys[2]] = node(None, "unreachable")
    assert ApprovalAwaited in map(type, verdicts.events(view, defer_waits=True))


def test_a_wait_names_who_must_run_which_command(world: World, asked: SigningView) -> None:
    view, verdicts = SigningView(asked.asked, "asking"), Verdicts(world.roster)
    keys = [world.seats[name].identity.public for name in world.node_names]
    view.nodes = {keys[0]: node(YES), keys[2]: node(None, "unreachable")}
    assert {event.level for event in verdicts.events(view)} == {Level.DETAIL}
    view.nodes[keys[1]] = node(ASK)
    request_id = asked.subject.request_id
    advice = f"node1's owner: run `assent approve {request_id.hex()[:16]}` on node1"
    shown = "\n".join(event.describe() for event in verdicts.events(view) if event.level is not Level.DETAIL)
    assert f"waiting for {advice}" in shown
    assert request_words(request_id) in shown
    assert advice.partition(": ")[2] in str(outcome_error(view, verdicts, "relay", heard=True))
    assert verdicts.events(view) == verdicts.missing_nodes(view) == []
    view.nodes[keys[1]] = node(NO)
    assert [event.level for event in verdicts.events(view)] == [Level.REFUSAL]
    assert verdicts.missing_nodes(view) == [NodesAwaited(("node2",))]
    assert verdicts.missing_nodes(view) == []


def test_an_approval_that_is_not_enough_says_what_is_missing() -> None:
    assert "again with --number" in str(not_yet_approved("ask", [ASK_NUMBER]))
    assert "`assent status` names" in str(not_yet_approved("wait", [UNPROVEN]))
    refused = not_yet_approved("refuse", ["policy-frozen"], request_id="ab" * 32)
    assert f"`assent explain {'ab' * 8}`" in str(refused)
    assert (refused.exit_code, refused.code) == (4, "approval-not-enough")
    assert "refuse (policy-frozen)" in str(refused)


def test_a_coin_further_ahead_than_somebody_looks_names_the_way(world: World, asked: SigningView) -> None:
    view = SigningView(asked.asked, "rejected", ("foreign-input",))
    said = str(outcome_error(view, Verdicts(world.roster), "relay", heard=True))
    assert "assent address --used N" in said
    assert "release" not in said  # no machine of release 1 can take part


def test_a_wait_counts_the_missing_approvals(world: World, asked: SigningView) -> None:
    view, verdicts = SigningView(asked.asked, "asking"), Verdicts(world.roster)
    keys = [world.seats[name].identity.public for name in world.node_names]
    view.nodes = {key: node(ASK) for key in keys}
    shown = [event.describe() for event in verdicts.events(view)]
    by = f"still needed by {local_date(asked.asked.expires_at_ms)}:"
    assert f"{by} the owners of 2 of node0, node1 and node2 must approve" in shown
    assert "only if `assent approve` asks" in shown[-1]
    short_id = asked.subject.request_id.hex()[:16]
    assert str(outcome_error(view, verdicts, "relay", heard=True)) == (
        f"{by} the owners of 2 of node0, node1 and node2 must approve; "
        f"run `assent approve {short_id}` on 2 of node0, node1, node2; run the same command again to resume"
    )
    view.nodes[keys[0]] = node(YES)
    assert verdicts.events(view)[-1].describe() == f"{by} the owner of node1 or node2 must approve"
    view.nodes = {key: node(None, "unreachable") for key in keys}
    verdicts.events(view)
    assert f"no quorum for request {short_id}: " in str(outcome_error(view, verdicts, "relay", heard=True))


def test_a_phone_is_not_told_to_run_a_command(world: World, asked: SigningView, tmp_path) -> None:
    device = DataDir(tmp_path, "regtest")
    assert known_phones(device.beside("client")) == []
    device.beside("coordinator").path.mkdir(parents=True)
    PhoneBackups(device.beside("coordinator").path).keep("node1", b"parcel")
    view = SigningView(asked.asked, "asking")
    verdicts = Verdicts(world.roster, known_phones(device.beside("client")))
    keys = [world.seats[name].identity.public for name in world.node_names]
    view.nodes = {keys[0]: node(YES), keys[1]: node(ASK), keys[2]: node(None, "unreachable")}
    shown = [event.describe() for event in verdicts.events(view)]
    assert "waiting for node1's owner: approve it in the app on node1" in shown
    assert verdicts.approval_advice(view) == ["approve it in the app on node1"]
    view.nodes[keys[2]] = node(ASK)
    verdicts.events(view)
    [advice] = verdicts.approval_advice(view)
    assert advice.startswith("for 1 of node1, node2: run `assent approve ")
    assert advice.endswith("` on node2, or approve it in the app on node1")


@pytest.mark.parametrize(
    "code", ["policy-chain-quorum", "policy-chain-fresh", "policy-wait", "rollback-unproven"]
)
def test_a_phone_that_waits_is_not_told_to_run_a_command(world: World, asked: SigningView, code: str) -> None:
    view, verdicts = SigningView(asked.asked, "asking"), Verdicts(world.roster, ["node1"])
    keys = [world.seats[name].identity.public for name in world.node_names]
    waits = NodeView("online", replace(node(WAIT).verdict, codes=(code,)))
    view.nodes = {keys[0]: node(YES), keys[1]: waits, keys[2]: node(None, "unreachable")}
    shown = "\n".join([*(event.describe() for event in verdicts.events(view)), *verdicts.remedies()])
    assert "the app on node1" in shown
    assert "` on node1" not in shown
