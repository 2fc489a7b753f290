"""Health and metrics follow what the processes report, and give nothing for what they do not report."""

from __future__ import annotations

import json
import re
import socket
import sqlite3
import time
from contextlib import closing
from pathlib import Path

import pytest
import yaml
from msgspec import to_builtins
from worlds.btcd import MINER
from worlds.control_sockets import answering
from worlds.paper_money import Pocket, a_home
from worlds.prometheus import REPOSITORY, values_in

from assent._client.settings.service_config import service_file
from assent._device.monitoring import Role, device_parties, health, metrics_text, readings, wallet_samples
from assent._device.monitoring.catalogue import METRICS
from assent._device.monitoring.checks import ReasonCode, faults_of
from assent._device.monitoring.service_status import FollowedWallet, ServiceStatus
from assent._device.oracles.checks import oracle_problems
from assent.cli.commands import run
from assent.events import ignore
from assent.node import Node
from assent.service.events import ChainChecked
from assent.service.status import StatusBoard
from cluster.errors import ConfigError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.control_socket import ControlServer

HEADS = {
    "lineage": 0,
    "settled": True,
    "waits_for": 0,
    "waits_of": [],
    "anchor": "",
    "quarantine": None,
    "peers": [{"name": "b", "heard_s": 1, "hidden": False, "doubt": ""}],
    "alarms": [],
}
NODE = {
    "role": "node",
    "name": "a",
    "network": "regtest",
    "records": 9,
    "record_head": "00",
    "pending": 0,
    **{key: [] for key in ("policies", "policy_changes", "wallets", "notices", "complaints", "dropped")},
    "clock_in_doubt": False,
    "heads": HEADS,
    "requests": {"open": 2},
    "links": {"c": "connected"},
}
"""The status of a node without the fields that were added after release 1."""

QUARANTINE = {"since_ms": 1, "records_here": 1, "records_seen": 2, "lineage_seen": 0, "seen_by": "b"}
STORE = {
    "where": "https://vss.example/secret",
    "store_id": "ab" * 16,
    "state": "following",
    "confirmed": 7,
    "behind": 2,
    "trouble": "",
    "trouble_since_ms": 0,
    "finding": None,
}
CHAIN = {"where": "secret.example", "height": 5, "tip_time": 1, "fault": ""}


@pytest.fixture(scope="module")
def device(tmp_path_factory: pytest.TempPathFactory) -> dict[str, DataDir]:
    root = tmp_path_factory.mktemp("device")
    write_private(root / "passphrase", b"the passphrase of this device")
    parties = {"node": root / "a", "coordinator": root / "a" / "coordinator", "client": root / "a" / "client"}
    for role, path in parties.items():
        words = [
            "init",
            "--role",
            role,
            "--name",
            role,
            "--network",
            "regtest",
            "--kdf-memory",
            "19",
            "--json",
        ]
        listen = ["--listen", "tcp://127.0.0.1:7711"] if role == "coordinator" else []
        assert (
            run([*words, *listen, "--datadir", str(path), "--passphrase-file", str(root / "passphrase")]) == 0
        )
    return {role: DataDir(path, "regtest") for role, path in parties.items()}


def codes(*datadirs: DataDir, **options: bool) -> list[str]:
    result = health(datadirs, **options)
    assert result.ok == (not result.reasons)
    return [reason.code for reason in result.reasons]


@pytest.mark.parametrize("role", ["node", "coordinator", "client"])
def test_any_directory_leads_to_the_whole_device(device: dict[str, DataDir], role: str) -> None:
    assert [party.path for party in device_parties(device[role])] == [party.path for party in device.values()]
    assert [party.path for party in device_parties(device[role], [Role.SERVICE])] == [device["client"].path]


def test_an_old_node_is_healthy_and_has_no_false_zeros(device: dict[str, DataDir]) -> None:
    with answering(device["node"], lambda request: NODE):
        values = values_in(metrics_text([device["node"]]))
    assert [values[key] for key in ("up", "healthy", "peers_connected", "requests_open")] == [1, 1, 1, 2]
    assert [key for key in values if key.startswith(("verdicts", "state_store", "chain"))] == []


@pytest.mark.parametrize(
    ("change", "code", "metric", "value"),
    [
        ({"links": {"c": "refused"}}, "coordinator-unreachable", "coordinator_up", 0),
        ({"links": {"c": "connecting", "spare": "connected"}}, None, "coordinator_up", 1),
        ({"clock_in_doubt": True}, "clock-in-doubt", "clock_in_doubt", 1),
        ({"heads": {**HEADS, "settled": False}}, "rollback-unproven", "rollback_unproven", 1),
        ({"heads": {**HEADS, "settled": False, "quarantine": QUARANTINE}}, "quarantined", "quarantined", 1),
        ({"heads": {**HEADS, "peers": [{**HEADS["peers"][0], "hidden": True}]}}, None, "peer_up b", 0),
        ({"state_store": STORE}, None, "state_store_lag_records", 2),
        ({"state_store": {**STORE, "trouble": "secret"}}, "state-store-failing", "state_store_up", 0),
        ({"state_store": {**STORE, "state": "halted"}}, "state-store-failing", "state_store_up", 0),
        ({"chain": CHAIN, "chain_trouble": "secret"}, "backend-unreachable", "chain_backend_up", 0),
        ({"chain": {**CHAIN, "fault": "chain-stands-still"}}, "chain-stale", "chain_height", 5),
        ({"chain": {**CHAIN, "fault": "chain-split"}}, "chain-distrusted", "chain_backend_up", 1),
    ],
)
def test_each_state_of_a_node_shows(device, change: dict, code: str | None, metric: str, value: int) -> None:
    with answering(device["node"], lambda request: NODE | change):
        result, text = health([device["node"]]), metrics_text([device["node"]])
    assert [reason.code for reason in result.reasons] == ([code] if code else [])
    assert (values_in(text)[metric], values_in(text)["healthy"]) == (value, not code)
    assert "secret" not in text.decode() + json.dumps(to_builtins(result))


def test_an_oracle_that_awaits_its_backends_first_report_is_no_fault(device: dict[str, DataDir]) -> None:
    silent = NODE | {"oracle": {"key": "ab", "silent": "not synced yet", "attests": "", "height": None}}
    for chain, is_fault in ((None, False), (CHAIN, True)):
        with answering(device["node"], lambda request, chain=chain: silent | {"chain": chain}):
            assert codes(device["node"]) == ["own-oracle-silent"] * is_fault
            [problem] = oracle_problems(Node(device["node"]).status(), ignore)
        assert problem.is_reminder != is_fault


def test_a_freeze_is_not_a_fault(device: dict[str, DataDir]) -> None:
    wallet = {
        **dict.fromkeys(("wallet_id", "network", "scheme", "wallet_key", "chain_code", "recovery_data"), ""),
        **dict.fromkeys(("t", "n", "cosigners", "next_receive", "next_change"), 2),
        **dict.fromkeys(("descriptor", "frozen_everywhere", "drill_passed_ms")),
        "name": "main",
        "stage": "complete",
        "leaves": [],
        "rescue": [],
        "drill_due": False,
        "frozen": "by its owner",
        "frozen_by_owner": True,
        "frozen_by": [],
    }
    with answering(device["node"], lambda request: NODE | {"wallets": [wallet]}):
        values = values_in(metrics_text([device["node"]]))
    assert (values["frozen main"], values["healthy"]) == (1, 1)


@pytest.mark.parametrize("role", ["node", "coordinator", "client"])
def test_a_process_that_hangs_is_down(device, role: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(readings, "TIMEOUT_S", 0.05)
    with closing(ControlServer(device[role].control_socket, lambda request: NODE)):  # nothing serves it
        assert codes(device[role]) == ["not-answering"]
        values = values_in(metrics_text([device[role]]))
    own = {key: value for key, value in values.items() if not key.startswith(("info", "wallets_readable"))}
    assert own == {"up": 0, "required": 1, "healthy": 0, "unhealthy_reason not-answering": 1}


def test_a_malformed_status_counts_as_no_answer(device: dict[str, DataDir]) -> None:
    for role in ("node", "client"):
        with answering(device[role], lambda request: {"wallets": 1}):
            assert codes(device[role]) == ["not-answering"]


def test_a_service_of_another_release_needs_a_restart(device: dict[str, DataDir], monkeypatch) -> None:
    monkeypatch.setattr("cluster.process.control_socket._release_in", lambda _: 15)
    with answering(device["client"], lambda request: {}):
        assert codes(device["client"]) == ["restart-needed"]


def test_a_stopped_service_is_a_fault_only_where_it_is_expected(device: dict[str, DataDir]) -> None:
    client = device["client"]
    assert codes(client) == []
    assert [values_in(metrics_text([client]))[key] for key in ("up", "required")] == [0, 0]
    assert codes(client, needs_service=True) == ["not-running"]
    with answering(device["node"], lambda request: NODE):
        assert codes(device["node"], client) == ["not-running"]
    service_file(client).touch()
    assert codes(client) == ["not-running"]
    service_file(client).unlink()
    with socket.socket(socket.AF_UNIX) as killed:
        killed.bind(str(client.control_socket))
    assert codes(client) == ["not-running"]
    client.control_socket.unlink()


def test_the_service_reports_an_outage_until_it_ends(device: dict[str, DataDir]) -> None:
    board, wallet_id, now_s = StatusBoard(ignore), bytes(32), int(time.time())

    def faults(*, has_coordinator: bool | None = None) -> list[str]:
        with answering(
            device["client"], lambda _: board.status([wallet_id], has_coordinator=has_coordinator)
        ):
            return codes(device["client"])

    assert (faults(), faults(has_coordinator=False)) == ([], ["coordinator-unreachable"])
    board.report(ChainChecked(wallet_id, None))
    board.note_failure(wallet_id)
    assert faults() == ["wallet-failing", "backend-unreachable"]
    board.report(ChainChecked(wallet_id, now_s))
    assert faults() == []


@pytest.mark.parametrize(
    ("network", "hours", "faults"), [("signet", 5, ["chain-stale"]), ("signet", 3, []), ("regtest", 5, [])]
)
def test_a_tip_is_stale_after_four_hours_except_on_regtest(
    network: str, hours: int, faults: list[str]
) -> None:
    status = ServiceStatus({"00": FollowedWallet(True, int(time.time()) - hours * 3600)}, None)
    assert faults_of(readings.Reading(DataDir(Path(), network), Role.SERVICE, "a", status=status)) == faults


def test_a_missing_directory_is_unhealthy(tmp_path: Path) -> None:
    assert codes(DataDir(tmp_path, "regtest")) == ["datadir-unreadable"]


def test_the_command_exits_by_the_result(
    device: dict[str, DataDir], capsys: pytest.CaptureFixture[str]
) -> None:
    words = ["health", "--json", "--datadir", str(device["node"].root)]
    with answering(device["node"], lambda request: NODE):
        assert (run([*words, "--role", "node"]), run(words)) == (0, 3)
    healthy, unhealthy = map(json.loads, capsys.readouterr().out.splitlines())
    assert healthy == {"ok": True, "reasons": []}
    assert [reason["role"] for reason in unhealthy["reasons"]] == ["coordinator", "service"]


def test_wallet_figures_need_no_lock_and_are_never_guessed(tmp_path: Path, monkeypatch, capsys) -> None:
    home = a_home(tmp_path)
    pocket, client = (
        Pocket(home, monkeypatch, capsys),
        DataDir(home.datadir.root.parent / "client", "regtest"),
    )
    with pytest.raises(ConfigError):
        device_parties(client, [Role.NODE])
    assert [key for key in values_in(metrics_text([client])) if key.startswith("balance")] == []
    pocket.earn(1_000_000, 2_000_000)
    pocket("pay", MINER, "30000sat", "--fee", "2sat/vB")
    available_sats, name = (pocket("balance")[key] for key in ("available_sats", "wallet"))
    monkeypatch.setattr(wallet_samples, "_LOCK_WAIT_S", 0.01)
    with client.lock():  # the first scrape needs the lock, to learn of the wallets
        assert values_in(metrics_text([client]))["wallets_readable"] == 0
    metrics_text([client])
    with client.lock():
        values = values_in(metrics_text([client]))
    assert values[f"balance_sats available {name}"] == available_sats > 2_900_000
    assert (values[f"payments broadcast {name}"], values[f"payments queued {name}"]) == (1, 0)

    with closing(sqlite3.connect(client.coins_file(pocket.wallet.wallet_id))) as db:
        db.execute("PRAGMA user_version = 1")  # an earlier release may still be using it
        values = values_in(metrics_text([client]))
        assert db.execute("PRAGMA user_version").fetchone() == (1,)
    assert (values["wallets_readable"], list(client.path.glob("*.schema-1"))) == (0, [])
    assert [key for key in values if key.startswith(("balance", "payments"))] == []


def test_the_page_the_rules_and_the_dashboard_agree_with_the_metrics() -> None:
    pages = ("guides/monitor.md", "reference/metrics.md")
    page = "".join((REPOSITORY / "docs" / name).read_text() for name in pages)
    rules, tests, dashboard = (
        (REPOSITORY / "deploy" / name).read_text()
        for name in ("prometheus/alerts.yml", "prometheus/alerts_test.yml", "grafana/assent.json")
    )
    assert set(re.findall(r"assent_(\w+)", page + rules + tests + dashboard)) <= METRICS.keys()
    listed = re.findall(r"^\| `assent_(\w+)(?:\{(.*?)\})?` \|", page, re.MULTILINE)
    assert dict(listed) == {name: ",".join(metric.labels) for name, metric in METRICS.items()}
    alerts = [rule["alert"] for rule in yaml.safe_load(rules)["groups"][0]["rules"]]
    assert re.findall(r"^\| `(Assent\w+)` \|", page, re.MULTILINE) == alerts
    assert [test["name"] for test in yaml.safe_load(tests)["tests"]] == alerts
    assert [code for code in ReasonCode if f"`{code}`" not in page] == []
