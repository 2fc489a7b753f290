# tier: all
"""A treasurer's commands read the wallet at the real wallet service, and the policies at simulated nodes."""

import json
from contextlib import nullcontext

import pytest
from msgspec.structs import asdict
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import PASS, Home
from worlds.paper_money import POLICY, Pocket
from worlds.treasurers import Connection

from assent.cli.commands import run
from cluster.errors import ClusterError
from cluster.protocol.requests.changes.policy_answers import ActivePolicy
from cluster.protocol.requests.service.alarm_payloads import GetNodeAlarms
from cluster.protocol.requests.service.list_payloads import GetCoins, GetNames
from cluster.protocol.requests.service.wallet_payloads import GetOverview, GetPayments
from cluster.protocol.roster.roster import LaterRoster

LISTED = f"{POLICY}lists:\n  suppliers:\n    - own\n    - {MINER}  # acme\n"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    root = tmp_path_factory.mktemp("home")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root)
        home = Home.make(root, LISTED, people={"ann": ("treasurer",)})
        home.lay_down_client()
        person = ["--role", "person", "--name", "ann", "--person-role", "treasurer"]
        assert run(["init", *person, "--datadir", "ann", "--kdf-memory", "19", *PASS]) == 0
    return home


@pytest.fixture
def counter(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000, 200_000)
    return Counter(pocket)


@pytest.fixture
def ann(counter, monkeypatch, capsys):
    world, package = counter.world, "assent._client.approver"
    connected = nullcontext(Connection(world, "ann"))
    monkeypatch.setattr(f"{package}.approver.approver_connection", lambda *_: connected)
    for module in ("reading", "policies"):
        monkeypatch.setattr(f"{package}.{module}.now", lambda: world.now)
    for name in ("reading.call_service", "service.call_service"):
        monkeypatch.setattr(f"{package}.{name}", lambda connection, wallet_id, wish: counter(wish, "ann"))

    def command(*words, fails=0, as_json=True):
        capsys.readouterr()
        world.advance(600)
        exit_code = run([*words, "--datadir", "ann", *PASS, *["--json"] * as_json])
        printed = capsys.readouterr()
        assert exit_code == fails, printed
        return json.loads(printed.out) if as_json else printed.out

    return command


def test_she_reads_what_the_client_shows(counter, ann):
    pocket = counter.pocket
    pocket("pay", MINER, "30_000sat", "--fee", "2sat/vB", "--wait", "0s", "--key", "bill", "--note", "May")
    for _ in range(6):
        pocket.node.confirm()
    assert ann("balance") == pocket("balance")
    assert ann("history") == pocket("history")
    assert ann("coins")["coins"] == sorted(pocket("coins")["coins"], key=lambda coin: -coin["sats"])
    payment = ann("explain", "bill")["payment"]
    assert (payment["status"], payment["note"]) == ("confirmed", "May")
    assert [answer["decision"] for answer in payment["approvals"]] == ["approve"] * 2
    assert ann("approve", "bill", fails=2)["error"]["code"] == "unknown-id"
    assert ann("explain", "other", fails=2)["error"]["code"] == "invalid-id"
    assert ann("export", "--out", "books.csv", fails=3)["error"]["code"] == "wrong-role"


def test_coins_come_in_pages_and_a_gap_is_an_error(ann, monkeypatch):
    monkeypatch.setattr("assent.phone.lists.COINS_PER_PAGE", 1)
    assert ann("coins", fails=7)["error"]["code"] == "malformed-reply"
    monkeypatch.setattr("assent._client.relayed.reading.COINS_PER_PAGE", 1)
    assert [coin["sats"] for coin in ann("coins")["coins"]] == [200_000, 100_000]


def test_the_clients_names_are_kept_apart_from_the_nodes_lists(counter, ann):
    counter.pocket("label", MINER, "landlord")
    shown = ann("payees")
    assert shown["names"] == counter.pocket("payees")["names"] == [{"address": MINER, "name": "landlord"}]
    use = {"nodes": ["node0", "node1", "node2"], "name": "acme", "rules": ["list `suppliers`"]}
    assert shown["in_policies"] == [{"to": MINER, "uses": [use]}]
    counter.wallet_service.barred = lambda: {counter.world.seats["ann"].identity.public}
    assert ann("payees") == shown | {"names": None}


def test_a_hostile_node_cannot_print_a_policy_under_anothers_name(ann, monkeypatch):
    assert [policy["text"] for policy in ann("policy", "show")["policies"]] == [LISTED] * 3
    lie = ActivePolicy("shown", 1, 0, "\x1b[2J\rpolicy of audit\npolicy of audit")
    monkeypatch.setattr(
        "cluster.signer.node.policies.policy_queries.PolicyQueryHandler._policy_for", lambda *_: lie
    )
    heading, *lines = ann("policy", "show", as_json=False).splitlines()
    assert heading.endswith("unreadable")
    assert all(line.startswith("  ") and line.isprintable() for line in lines)


@pytest.mark.parametrize("code", ["member-suspended", "not-a-payer", "unknown-device"])
def test_the_service_tells_nothing_to_one_who_is_suspended_excluded_or_removed(counter, code):
    service, key = counter.wallet_service, counter.world.seats["ann"].identity.public
    if code == "member-suspended":
        service.barred = lambda: {key}
    else:
        excluded = {"excluded": ((counter.pocket.wallet.wallet_id, key),)}
        change = excluded if code == "not-a-payer" else {"people": ()}
        later = {"first": service.roster, "viewers": (), "former": (), "excluded": ()}
        service.roster = LaterRoster(**asdict(service.roster) | later | change)
    for wish in (
        GetOverview(9),
        GetPayments("", 9),
        GetCoins(),
        GetNames(),
        GetNodeAlarms(),
    ):
        with pytest.raises(ClusterError) as caught:
            counter(wish, "ann")
        assert caught.value.code == code
