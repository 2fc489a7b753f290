# tier: ci
"""Once a payment cannot be signed, or is decided, nothing about it waits anywhere, whoever drives it."""

import shutil

import pytest
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of, submission

from assent._client.payments.driving import refused_here
from cluster.signer.node.owner_commands import Answer
from taproot import Network, script_to_address

PAY = (
    "pay",
    script_to_address(script_of(1), Network.REGTEST),
    "60_000sat",
    "--fee",
    "2sat/vB",
    "--wait",
    "0s",
)
ASKING = POLICY.replace("then: approve", "then: ask")
ASKS_ABOUT_FEES = POLICY.replace(
    "  - {name: any, when: {pays_only: anyone}, then: approve}",
    "  - {name: cheap, when: {pays_only: anyone, fee_rate_up_to: 10sat/vB}, then: approve}\n"
    "  - {name: dear, when: {pays_only: anyone}, then: ask}",
)
NEEDS_NODE2 = POLICY.replace("then: approve}", "then: ask, quorum: {roles: [role2]}}")
ONE_OWNER = ASKING + "change: {cooldown: 48h, cancel: [any-node]}\n"


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def funded(policy):
        home = a_home(tmp_path, policy=policy)
        pocket = QueuePocket(home, monkeypatch, capsys)
        monkeypatch.setattr(refused_here, "node_beside", lambda _: home.datadir)
        pocket.earn(500_000)
        pocket("balance")
        return pocket

    return funded


def drive(pocket, driver, *, fails):
    if driver == "command":
        pocket(*PAY, fails=fails)
    else:
        with pocket.serving():
            pocket.serve(8)
    pocket.world.run(ms=5_000)


@pytest.mark.parametrize("driver", ["service", "restarted service", "next command"])
def test_a_bump_that_has_lost_its_race_stops_asking(make, driver):
    pocket = make(ASKS_ABOUT_FEES)
    pocket(*PAY)
    pocket("bump", "--fee", "30sat/vB", "--wait", "0s", fails=5)
    assert len(pocket.questions()) == 1
    if driver == "service":
        with pocket.serving():
            pocket.serve(3)
            pocket.mine(7)
    else:
        for _ in range(7):
            pocket.node.confirm()
        assert pocket.payments()[-1]["final"]
        if driver == "next command":
            pocket(*PAY, "--again")
        else:
            drive(pocket, "service", fails=0)
    pocket.world.run(ms=5_000)
    assert (pocket.payments()[0]["status"], pocket.questions()) == ("confirmed", [])


def test_a_restored_client_does_not_call_a_bump_minable_that_has_lost_its_race(make):
    pocket = make(ASKS_ABOUT_FEES)
    shutil.copytree("client", "copy")
    pocket(*PAY)
    pocket("bump", "--fee", "30sat/vB", "--wait", "0s", fails=5)
    pocket.node.confirm()
    shutil.rmtree("client")
    shutil.move("copy", "client")
    with pocket.serving():
        pocket.worker.step()
    spends = pocket("service", "resume", "--list")["spends"]
    assert {spend["confirmed"]: spend["ruled_out"] for spend in spends} == {True: False, False: True}


@pytest.mark.parametrize("driver", ["command", "service"])
def test_the_refusal_of_a_node_that_every_quorum_needs_ends_the_payment(make, driver):
    pocket = make(NEEDS_NODE2)
    pocket(*PAY, fails=5)
    pocket.world.answer("node2", Answer(*pocket.questions(), False))
    drive(pocket, driver, fails=4)
    [payment] = pocket.payments()
    assert (payment["status"], payment["reason"], pocket.questions()) == ("failed", "refused", [])
    assert pocket("balance")["available_sats"] == 500_000


@pytest.mark.parametrize("policy", [ASKING, NEEDS_NODE2], ids=["any two", "with node2"])
def test_a_refusal_that_a_quorum_can_do_without_leaves_the_payment_open(make, policy):
    pocket = make(policy)
    with pocket.home.running():
        pocket(*PAY, fails=5)
        pocket.world.answer("node1", Answer(*pocket.questions(), False))
        drive(pocket, "service", fails=5)
    assert (pocket.payments()[0]["status"], len(pocket.questions())) == ("awaiting_approval", 1)


@pytest.mark.parametrize("driver", ["command", "service"])
def test_a_sole_owners_refusal_withdraws_the_payment_when_the_client_returns(make, driver):
    pocket = make(ONE_OWNER)
    with pocket.home.running():
        pocket(*PAY, fails=5)
        pocket.world.answer("node1", Answer(*pocket.questions(), False))
        drive(pocket, driver, fails=4)
        assert (pocket.payments()[0]["status"], pocket.questions()) == ("withdrawn", [])
        assert "refused on node1" in pocket.payments()[0]["explanation"]
        assert pocket("balance")["available_sats"] == 500_000
        assert pocket(*PAY, fails=5)["payment"]["status"] == "awaiting_approval", "she can pay after all"
        drive(pocket, driver, fails=5)
        pocket.answer(*pocket.questions())
        drive(pocket, driver, fails=0)
    assert pocket.payees() == [1]


@pytest.mark.parametrize("case", ["suspended device", "token's payment", "sweep"])
def test_a_sole_owners_refusal_withdraws_nothing_that_a_thief_must_not_stop(make, monkeypatch, case):
    pocket = make(ONE_OWNER)
    if case == "suspended device":
        thief = pocket.world.seats["node1"].identity.public
        monkeypatch.setattr(refused_here, "barred_parties", lambda _: {thief})
    with pocket.home.running():
        if case == "token's payment":
            pocket.submit(submission(1, pocket.token()))
        else:
            pocket(
                *(word.replace("60_000sat", "--all") if case == "sweep" else word for word in PAY), fails=5
            )
        drive(pocket, "service", fails=5)
        pocket.world.answer("node1", Answer(*pocket.questions(), False))
        drive(pocket, "service", fails=5)
    assert pocket.payments()[0]["status"] == "awaiting_approval"
