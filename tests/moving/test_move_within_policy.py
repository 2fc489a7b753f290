"""`assent wallet move` finishes under the ready policies and stricter ones, and bypasses none."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest
from worlds.btcd import MINER
from worlds.members import DAY_MS, HOUR_MS
from worlds.moving import MovingWorld
from worlds.spends import STRANGER

from assent._client.payments.order import Order
from chain.broadcast import PeerSender
from chain.dialing import NotEncrypted
from chain.source import SILENT
from cluster.protocol.records.client.payments import Origin
from cluster.signer.node.owner_commands import Freeze, Thaw

BTC = 100_000_000
MOVE = ("wallet", "move", "--fee", "2sat/vB")
NOW = (*MOVE, "--wait", "0s")


def policy(
    limits: str = "amount: {sent: unlimited}, velocity: unlimited", to: str = "anyone", more: str = ""
) -> str:
    return (
        f"schema: 1\nname: strict\nnetwork: regtest\nlimits: {{{limits}}}\n{more}\n"
        f"tiers: [{{name: all, when: {{pays_only: {to}}}, then: approve}}]\n"
    )


def adopt(world: MovingWorld, text: str) -> None:
    world.approving = set()
    for name in world.node_names:
        world.adopt(name, text)


def open_requests(result: dict) -> list[bytes]:
    return [bytes.fromhex(part["request_id"]) for part in result["move"]["parts"] if part["request_id"]]


def amounts(result: dict) -> list[int]:
    return [part["outputs"][0]["sats"] for part in result.get("move", result)["parts"]]


@pytest.mark.parametrize(
    ("set_up", "stolen", "approvers"),
    [
        ("solo", "phone", ("home", "spare")),
        ("shop", "phone", ("home", "spare")),
        ("couple", "spare", ("ann", "bob")),
        ("company", "branch", ("tara", "theo")),
    ],
)
def test_a_ready_policy_moves_everything_in_one_approved_payment(started, set_up, stolen, approvers):
    world = started(set_up)
    world.create()
    world.earn(20 * BTC, 50_000)
    world.lose(stolen)
    waiting = world(*NOW, "--exclude", stolen, fails=5)
    assert (waiting["error"]["code"], waiting["move"]["done"]) == ("awaiting-approval", False)
    assert world.key(stolen) not in [member.identity for member in world.wallets["savings-2"].charter.members]
    [request_id] = open_requests(waiting)
    world.approve(request_id, approvers[0])
    assert open_requests(world(*NOW, fails=5)) == [request_id]
    assert not world.bitcoin.pool
    world.approve(request_id, approvers[1])
    assert world(*NOW, fails=5)["error"]["code"] == "move-unfinished"  # broadcast, but in no block
    result = world(*MOVE)
    assert (result["done"], result["default"], len(result["parts"])) == (True, "savings-2", 1)
    assert result["moved_sats"] + result["fee_sats"] == 20 * BTC + 50_000
    assert world("balance")["available_sats"] == result["moved_sats"]
    assert list(world.wallets) == ["savings", "savings-2"]


def test_a_couple_without_a_partner_waits_three_days_once_for_all_parts(started):
    world = started("couple")
    world.create()
    world.earn(*[BTC] * 3)
    world.lose("bob")
    requests = open_requests(world(*NOW, "--exclude", "bob", "--up-to", "1btc", fails=5))
    assert len(requests) == 3
    for request_id in requests:
        world.approve(request_id, "ann", "spare")
    world.wait(3 * DAY_MS - HOUR_MS)
    assert world(*NOW, fails=5)["error"]["code"] == "awaiting-approval"
    assert not world.bitcoin.pool
    world.wait(HOUR_MS)
    assert world(*MOVE)["done"]


def test_a_rejected_part_stops_the_move_and_another_fee_rate_asks_again(solo):
    solo.approving = set()
    solo.earn(BTC)
    [request_id] = open_requests(solo(*NOW, fails=5))
    solo.approve(request_id, "home", "spare", yes=False)
    assert solo(*MOVE, fails=4)["error"]["code"] == "refused-by-nodes"
    solo.approving = {"home", "spare"}
    parts = solo("wallet", "move", "--fee", "3sat/vB")["parts"]
    assert [part["status"] for part in parts] == ["failed", "confirmed"]


def test_more_coins_than_a_policy_signs_at_once_move_in_parts(solo):
    coins = solo.earn(*range(100_000, 100_260))
    result = solo(*MOVE)
    assert (result["done"], len(result["parts"])) == (True, 2)
    assert result["moved_sats"] + result["fee_sats"] == sum(range(100_000, 100_000 + len(coins)))


def test_parts_shrink_to_the_fee_limit(solo):
    solo.earn(*[BTC] * 12)
    result = solo("wallet", "move", "--fee", "1900sat/vB")
    assert result["fee_sats"] > 1_000_000
    assert (result["done"], len(result["parts"])) == (True, 2)


def test_a_budget_is_used_day_by_day(solo):
    adopt(solo, policy("amount: {sent: 0.3btc}, velocity: [{window: 24h, sum: 1btc}]"))
    solo.earn(120_000_000)
    solo.lose("phone")
    for day in (1, 2):
        result = solo(*MOVE, "--exclude", "phone", fails=5)
        assert result["error"]["code"] == "move-budget"
        assert 0.49 * day * BTC < sum(amounts(result)) <= 0.5 * day * BTC  # each node of a 2-of-3 signs half
        assert amounts(solo(*MOVE, fails=5)) == amounts(result)
        solo.bitcoin.confirm()
        solo.wait(DAY_MS + 2 * HOUR_MS)
    result = solo(*MOVE)
    assert result["done"]
    assert max(amounts(result)) <= 30_000_000
    assert len(result["parts"]) <= 10
    assert {part["status"] for part in result["parts"]} == {"confirmed"}


def test_a_stolen_nodes_answers_do_not_size_the_parts(solo):
    adopt(solo, policy())
    solo.adopt("home", policy("amount: {sent: 0.6btc}, velocity: unlimited"))
    solo.suspend("phone", "home", "spare")
    solo.earn(BTC)
    assert max(amounts(solo(*MOVE, "--exclude", "phone"))) <= 60_000_000


def test_an_unlisted_successor_is_named_with_the_command_that_allows_it(solo):
    adopt(solo, policy(to=f'["script:{STRANGER.hex()}"]'))
    solo.earn(BTC)
    refused = solo(*MOVE, fails=4)
    address = refused["move"]["address"]
    assert (refused["error"]["code"], refused["move"]["parts"]) == ("move-refused", [])
    assert f"assent policy allow {address} " in refused["error"]["text"]
    adopt(solo, policy(to=f"[{address}]"))
    assert solo(*MOVE)["done"]


def test_a_frozen_wallet_gets_its_successor_and_moves_once_thawed(solo):
    old = solo.wallets["savings"].wallet_id
    solo.earn(BTC)
    solo.lose("phone")
    solo.answer("home", Freeze(old))
    refused = solo(*MOVE, "--exclude", "phone", fails=4)
    assert (refused["error"]["code"], refused["move"]["parts"]) == ("wallet-frozen", [])
    assert "assent thaw --wallet savings" in refused["error"]["text"]
    solo.answer("home", Thaw(old))
    assert solo(*MOVE)["done"]


def test_dust_and_frozen_coins_are_named_and_prevent_done(solo):
    listed, labelled, dust, _ = solo.earn(2 * BTC, BTC, 400, 3_000_000)
    adopt(solo, policy(more=f'coins: {{frozen: ["{listed}"]}}'))
    solo("label", labelled, "--freeze")
    move = ("wallet", "move", "--fee", "10sat/vB")
    result = solo(*move, fails=5)
    assert result["error"]["code"] == "move-coins-left"
    left = {group["reason"]: group["coins"] for group in result["left"]}
    assert left == {"dust": [dust], "frozen": [labelled], "policy-frozen": [listed]}
    assert (result["move"]["moved_sats"] + result["move"]["fee_sats"], result["move"]["default"]) == (
        3_000_000,
        None,
    )
    finished = solo(*move, "--leave-rest")
    assert (finished["done"], finished["default"], len(finished["left"])) == (False, "savings-2", 3)


def test_another_open_payment_prevents_done_until_it_is_cancelled(solo):
    solo.approving = set()
    solo.earn(BTC)
    other = solo("pay", MINER, "0.5btc", "--fee", "2sat/vB", "--wait", "0s", fails=5)["payment"]["id"]
    assert other[:12] in solo(*NOW, fails=5)["error"]["text"]
    solo("cancel", other, "--wallet", "savings")
    solo.approving = {"home", "spare"}
    assert solo(*MOVE)["done"]


def test_a_repeat_pays_nothing_twice_and_moves_a_late_deposit(solo):
    solo.earn(BTC)
    first = solo(*MOVE)
    assert solo(*MOVE) == first
    for _ in range(6):
        solo.bitcoin.confirm()
    solo.earn(70_000)
    late = solo(*MOVE)
    assert (late["successor"], late["address"], len(late["parts"])) == ("savings-2", first["address"], 2)
    assert late["moved_sats"] + late["fee_sats"] == BTC + 70_000
    assert list(solo.wallets) == ["savings", "savings-2"]


def test_an_unreachable_backend_is_not_taken_for_an_empty_wallet(solo):
    solo.bitcoin.away = True
    assert solo(*MOVE, fails=9)["error"]["code"] == "backend-unreachable"


def test_a_policy_of_the_old_wallet_alone_must_be_set_for_the_successor(solo):
    old, strict = (
        solo.wallets["savings"].wallet_id,
        solo.policies["home"].replace("sent: unlimited", "sent: 5btc"),
    )
    solo.propose_policy("home", strict, old)
    solo.earn(BTC)
    error = solo(*MOVE, fails=3)["error"]
    assert error["code"] == "successor-policy-differs"
    assert "at home," in error["text"]
    assert solo("payments", "--wallet", "savings")["payments"] == []
    solo.propose_policy("home", strict, solo.wallets["savings-2"].wallet_id)
    solo.settle(11_000)
    assert solo(*MOVE)["done"]
    assert "has the old wallet's policy at home, phone, spare" in solo.said


def test_policies_that_cannot_be_compared_need_the_owners_word(solo):
    solo.create(name="vault")
    for name in ("phone", "spare", "coord"):
        solo.stop(name)
    solo.restart("coord")
    solo.settle(11_000)
    assert solo(*MOVE, "--to", "vault", fails=3)["error"]["code"] == "successor-policy-unknown"
    assert solo(*MOVE, "--accept-policies")["done"]
    assert "cannot confirm" in solo.said


def test_a_policy_that_answers_no_dry_runs_is_kept_to_with_up_to(solo):
    alerting = policy("amount: {sent: 0.4btc}, velocity: unlimited").replace(
        "approve}", "approve, notify: true}"
    )
    adopt(
        solo, alerting.replace("tiers: [", "tiers: [{name: trap, when: {sent_above: 9btc}, then: freeze}, ")
    )
    solo.earn(BTC)
    assert solo(*MOVE, fails=4)["error"]["code"] == "refused-by-nodes"
    assert amounts(solo(*MOVE, "--up-to", "0.4btc"))[1:3] == [40_000_000, 40_000_000]


@pytest.mark.parametrize("limited", [["coord"], ["home", "phone", "spare"]])
def test_the_limit_on_dry_runs_is_not_taken_for_consent(solo, limited):
    adopt(solo, policy("amount: {sent: 0.4btc}, velocity: unlimited"))
    solo.earn(BTC)
    for seat in limited:
        machine = solo.seats[seat].machine
        store = machine.signing.jobs if seat == "coord" else machine.signing.tickets
        store.quota = replace(store.quota, failed=2)
    result = solo(*MOVE, fails=5)
    assert (result["error"]["code"], result["move"]["parts"]) == ("move-unfinished", [])


def test_another_devices_payment_with_a_parts_key_is_no_part(solo, monkeypatch):
    solo.create(name="vault")
    solo.earn(BTC)
    key = f"move-{solo.wallets['vault'].wallet_id.hex()[:12]}-1"
    monkeypatch.setattr("assent.cli.paying.pay.Order", partial(Order, origin=Origin.DEVICE))
    solo.approving = set()
    solo("pay", MINER, "50_000sat", "--fee", "2sat/vB", "--key", key, "--wallet", "savings")
    solo.approving = {"home", "spare"}
    result = solo(*MOVE, "--to", "vault")
    assert amounts(result) == [solo("balance")["available_sats"]]


def test_one_node_cannot_make_a_move_count_a_coin_as_frozen(solo):
    [coin] = solo.earn(BTC)
    adopt(solo, policy())
    solo.adopt("phone", policy(more=f'coins: {{frozen: ["{coin}"]}}'))
    solo.answer("home", Freeze(solo.wallets["savings"].wallet_id))
    solo(*NOW, fails=5)
    assert solo("balance", "--wallet", "savings")["frozen_sats"] == 0


def test_a_move_leaves_although_the_thief_blocks_the_encrypted_handshake(solo, monkeypatch):
    refusing = PeerSender(lambda: [NotEncrypted("no node encrypts")], SILENT)
    solo.earn(5_000_000)
    monkeypatch.setattr(
        "worlds.paper_chain.PaperChain.sender", lambda chain, *, is_urgent: chain if is_urgent else refusing
    )
    assert solo(*MOVE)["done"]
