# tier: all
"""A real Prometheus watches real processes, which log JSON, through a payment, an approval, a refusal and outages."""

from __future__ import annotations

import json
import re
import secrets
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml
from worlds.http_api import new_token
from worlds.prometheus import REPOSITORY, Prometheus, free_port, program, promtool, running_prometheus
from worlds.served import FRIEND, PASSPHRASE, STRANGER, ServedCluster, ServedWallet
from worlds.waiting import eventually

from assent._client.settings.service_config import service_file
from assent._device.monitoring import device_parties, health
from assent._device.monitoring.catalogue import METRICS
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import unseal_seed

pytestmark = pytest.mark.ordered

SHIPPED = REPOSITORY / "deploy"
WEBHOOK_SECRET = "dGhpcyBpcyB0aGUgc2VjcmV0IG9mIGEgd2ViaG9vayE="


@dataclass
class Watched:
    cluster: ServedCluster
    wallet: ServedWallet
    prometheus: Prometheus
    tokens: list[str]
    payments: list[str]

    def expect(self, query: str, *values: float) -> None:
        """Wait until a query gives exactly these values."""
        try:
            eventually(lambda: self.prometheus.values(query) == list(values))
        except AssertionError:
            pytest.fail(f"{query} is {self.prometheus.values(query)}, not {list(values)}")

    def log(self, name: str) -> list[dict]:
        text = (
            self.cluster.service_log() if name == CLIENT else (self.cluster.root / f"{name}.log").read_text()
        )
        return [json.loads(line) for line in text.splitlines()]

    def messages(self, name: str) -> str:
        return "\n".join(entry["message"] for entry in self.log(name))

    def metrics(self, name: str) -> str:
        return self.cluster.run(name, "metrics", "--once").need()["metrics"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServedCluster]:
    program("prometheus")
    with ServedCluster.at(tmp_path_factory.mktemp("monitored")) as made:
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes, more=["--log-format", "json"])
        try:
            yield made
        finally:
            made.stop_service()


def start_exporter(cluster: ServedCluster, name: str, stack: ExitStack, *more: str) -> str:
    process = cluster._opened(cluster.words(name, "metrics", "--listen", "127.0.0.1:0", *more))
    stack.callback(process.communicate)
    stack.callback(process.send_signal, signal.SIGTERM)
    return json.loads(process.stdout.readline())["url"].split("/")[2]


def write_config(folder: Path, targets: dict[str, list[str]]) -> Path:
    """Write the shipped example with other ports and intervals, and without its job for other machines."""
    config = yaml.safe_load((SHIPPED / "prometheus" / "prometheus.yml").read_text())
    config["global"] = {"scrape_interval": "2s", "evaluation_interval": "2s"}
    config["rule_files"] = [str(SHIPPED / "prometheus" / name) for name in config["rule_files"]]
    config["scrape_configs"] = [
        {**job, "static_configs": [{"targets": targets[job["job_name"]]}]}
        for job in config["scrape_configs"]
        if job["job_name"] in targets
    ]
    (folder / "prometheus.yml").write_text(yaml.safe_dump(config))
    return folder / "prometheus.yml"


def pay_three_times(wallet: ServedWallet) -> list[str]:
    """Make one payment that needs no approval, one that is approved, and one that the owners reject."""
    payments = [wallet.pay(FRIEND, 11_111).facts["payment"]["id"], wallet.ask_to_pay(22_222)]
    wallet.approve()
    eventually(lambda: len(wallet.pool()) == 2)
    payments.append(wallet.ask_to_pay(33_333))
    for name in ("phone", "home"):
        [request] = eventually(lambda name=name: wallet.asked(name))
        wallet.cluster.node(name).refuse(request)
    eventually(lambda: f"payment {payments[2][:12]} has failed" in wallet.cluster.service_log())
    return payments


@pytest.fixture(scope="module")
def watched(cluster: ServedCluster, node, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Watched]:
    folder, port = tmp_path_factory.mktemp("prometheus"), free_port()
    cluster.configure("chain", node.where)
    wallet = ServedWallet(cluster, "main", str(cluster.make_wallet("main", 2)["wallet_id"]), node)
    wallet.fund(5_000_000, 5_000_000, 5_000_000)
    keys = unseal_seed(cluster.client, PASSPHRASE.encode()).keys("regtest")
    tokens = [new_token(cluster.client, keys, "metrics"), secrets.token_hex(16), secrets.token_hex(16)]
    write_private(folder / "metrics.token", tokens[2].encode())
    write_private(folder / "service.token", tokens[0].encode())
    with ExitStack() as stack:
        # The webhook's endpoint is the service's own API, which answers 404.
        webhook = {"url": f"http://127.0.0.1:{port}/{tokens[1]}", "secret": f"whsec_{WEBHOOK_SECRET}"}
        write_private(
            service_file(cluster.client), yaml.safe_dump({"http": port, "webhooks": [webhook]}).encode()
        )
        cluster.run(CLIENT, "service", "run", "--background", "--log-format=json", passphrase=True).need()
        shared = ("--token-file", str(folder / "metrics.token"))
        exporters = [start_exporter(cluster, name, stack, *shared) for name in ("phone", COORDINATOR)]
        config = write_config(folder, {"assent": exporters, "assent-service": [f"127.0.0.1:{port}"]})
        prometheus = stack.enter_context(running_prometheus(config))
        payments = pay_three_times(wallet)
        eventually(prometheus.is_ready)
        yield Watched(cluster, wallet, prometheus, tokens, payments)


def test_prometheus_reads_what_happened(watched: Watched) -> None:
    watched.expect("up", 1, 1, 1)
    watched.expect("assent_up * assent_healthy", 1, 1, 1, 1)
    watched.expect('assent_peers_connected{name=~"phone|coordinator"}', 2, 3)
    for decision, count in {"approve": 2, "ask": 2, "wait": 0, "refuse": 1}.items():
        watched.expect(f'assent_verdicts_total{{name="phone", decision="{decision}"}}', count)
    watched.expect('assent_requests{role="coordinator", state=~"final|refused"}', 1, 2)
    watched.expect('assent_payments{status="broadcast"}', 2)
    watched.expect("assent_oldest_open_payment_seconds > bool 0", 1)
    watched.expect("assent_chain_backend_up", 1)
    watched.expect("assent_webhook_backlog > bool 0", 1)
    watched.expect("assent_chain_height", watched.wallet.node("getblockcount"))
    balance = watched.wallet.run("balance").need()
    assert balance["available_sats"] > 14_000_000
    watched.expect('assent_balance_sats{kind="available", wallet="main"}', balance["available_sats"])


def test_promtool_accepts_the_metrics(watched: Watched) -> None:
    for name in ("home", COORDINATOR):
        promtool("check", "metrics", given=watched.metrics(name))


def test_each_query_of_the_dashboard_runs(watched: Watched) -> None:
    watched.expect("count(rate(assent_verdicts_total[5m])) > bool 0", 1)
    panels = json.loads((SHIPPED / "grafana" / "assent.json").read_text())["panels"]
    queries = [target["expr"].replace("$name", ".*") for panel in panels for target in panel["targets"]]
    empty = {
        re.search(r"assent_(\w+)", query)[1] for query in queries if not watched.prometheus.values(query)
    }
    empty = {name for name in empty if not name.startswith("channel_")}  # see test_invoices_with_lnd.py
    of_oracles = {
        "oracle_age_seconds",
        "oracle_height",
        "oracle_view_fresh",
        "oracle_up",
        "own_oracle_signing",
    }
    assert empty == {"unhealthy_reason", "alarm", "state_store_up", "state_store_lag_records", *of_oracles}
    assert empty < METRICS.keys()


def test_a_scrape_leaves_no_line_in_a_log(watched: Watched) -> None:
    before = watched.log("home")
    for _ in range(3):
        assert health(device_parties(watched.cluster.client)).ok
    assert [
        entry for entry in watched.log("home")[len(before) :] if "peer-head" not in entry["message"]
    ] == []


def test_a_stopped_node_and_a_lost_coordinator_are_seen(watched: Watched) -> None:
    watched.cluster.stop("phone")
    watched.expect('assent_up{name="phone"}', 0)
    watched.expect('{__name__=~"assent_(frozen|peers_connected|verdicts_total)", name="phone"}')
    watched.expect('ALERTS{alertname="AssentProcessDown", name="phone"}', 1)
    watched.cluster.stop(COORDINATOR)
    watched.expect('assent_coordinator_up{name="home"}', 0)
    done = watched.cluster.run("home", "health", "--role", "node")
    assert (done.code, [reason["code"] for reason in done.facts["reasons"]]) == (
        3,
        ["coordinator-unreachable"],
    )
    assert "lost the connection to coordinator coordinator" in watched.messages("home")


def test_the_logs_tell_the_story_in_json(watched: Watched) -> None:
    steps = re.findall(r"request [0-9a-f]{16} ([a-z ]+[a-z])", watched.messages("home"))
    assert steps == [
        *("received", "approved by the policy", "signed by this node", "fully signed"),
        *("received", "needs an approval", "approved by the owner", "approved by the policy"),
        *("signed by this node", "fully signed"),
        *("received", "needs an approval", "rejected by the owner", "refused"),
    ]
    assert "node home is online" in watched.messages(COORDINATOR)
    refused = watched.payments[2][:12]
    entries = [entry for entry in watched.log(CLIENT) if entry.get("payment") == refused]
    assert [entry.get("status") or entry["code"] for entry in entries[-2:]] == ["refused-by-nodes", "failed"]
    for name in ("home", COORDINATOR, CLIENT):
        assert all(
            {"timestamp", "level", "event", "role", "message"} <= entry.keys() for entry in watched.log(name)
        )


def test_no_secret_reaches_a_log_or_a_metric(watched: Watched) -> None:
    cluster, names = watched.cluster, ("home", "phone", COORDINATOR, CLIENT)
    watched.expect("up", 1, 1, 1)
    watched.expect("count(assent_balance_sats) > bool 0", 1)
    metrics = json.dumps(watched.prometheus.get("series", **{"match[]": '{__name__=~"assent_.*"}'}))
    logs = json.dumps([watched.log(name) for name in names])
    hidden = [PASSPHRASE, WEBHOOK_SECRET.rstrip("="), *watched.tokens, FRIEND, STRANGER]
    for name in names:
        seed = unseal_seed(DataDir(cluster.datadir(name), "regtest"), PASSPHRASE.encode())
        keys = seed.keys("regtest")
        hidden += [seed.expose().hex(), " ".join(seed.words()[:3]), keys.transport().secret.hex()]
    assert [text for text in hidden if text in logs + metrics] == []
    assert "assent_balance_sats" in metrics
    assert re.findall(r"[0-9a-f]{12}", metrics) == []


def test_promtool_accepts_the_rules_and_their_tests() -> None:
    promtool("check", "rules", "--lint-fatal", SHIPPED / "prometheus" / "alerts.yml")
    promtool("test", "rules", SHIPPED / "prometheus" / "alerts_test.yml")
    promtool("check", "config", "--syntax-only", SHIPPED / "prometheus" / "prometheus.yml")
