# tier: all
"""With the wallet service, a payment finishes although nobody types anything."""

from __future__ import annotations

import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace as replace_field
from pathlib import Path

import pytest
from e2e.chaos_proxy import ChaosProxy
from msgspec.structs import replace
from standardwebhooks import Webhook
from worlds.btcd import Btcd
from worlds.http_api import ApiClient
from worlds.ports import free_port
from worlds.receiver import receiving
from worlds.served import FRIEND, PASSPHRASE, STRANGER, ServedCluster, ServedWallet
from worlds.waiting import eventually

from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.attending import collect_signatures
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.plan import Plan, commit
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.settings.service_config import ServiceConfig, service_file
from assent._client.syncing.state import SyncedWallet
from assent._device.monitoring import health
from assent._device.processes.program import started
from assent.demo.local_cluster import CLIENT, COORDINATOR
from assent.events import ignore
from assent.service.driving import drive_wallet
from assent.service.requests import OpenRequests
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.walletdb.sqlite_file import SqliteFile
from cluster.process.party import opened, unseal_seed
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.payment_results import NodeVerdict
from taproot import Network, address_to_script


def planner(wallet: SyncedWallet, sats: int, coin: int) -> PaymentPlanner:
    """Return the planner of a payment to the friend, from the UTXO with this position."""
    outputs = (output_of(address_to_script(FRIEND, Network.REGTEST), sats),)
    coins = frozenset([sorted(utxo.coin.outpoint for utxo in wallet.book.coins())[coin]])
    return PaymentPlanner(wallet, Order(PaymentKind.PAY, outputs, Fee(rate_kvb=2_000), coins=coins))


def instruct(wallet: ServedWallet, sats: int, coin: int = 0, decisions: tuple[str | None, ...] = ()) -> Plan:
    """Store a payment and leave it to the service, as a phone's request does. `decisions` are the nodes' so far."""
    with wallet.opened() as (client, synced):
        plan = planner(synced, sats, coin)
        stored = commit(synced, plan(), plan, Authority.of(client, synced.ledger.wallet_id), was_shown=False)
        if decisions:
            verdicts = [
                NodeVerdict(name, "online", said, ())
                for name, said in zip(wallet.cluster.nodes, decisions, strict=True)
            ]
            synced.ledger.index.store_verdicts(stored.transaction.txid, verdicts, is_delayed=False)
        return stored


def count_requests(wallet: ServedWallet) -> int:
    with opened(wallet.cluster.client, "client") as party:
        return sum((r.kind, r.wallet_id.hex()) == ("request", wallet.wallet_id) for r in party.records)


@pytest.fixture
def settings(cluster: ServedCluster) -> Iterator[Path]:
    """The path of service.yaml, for one test. With it the service follows every wallet, so such tests come first."""
    cluster.stop_service()
    yield service_file(cluster.client)
    cluster.stop_service()
    service_file(cluster.client).unlink()


def test_a_killed_service_delivers_every_event_and_announces_only_the_request_that_asks(
    wallet: ServedWallet, settings: Path
) -> None:
    cluster = wallet.cluster
    with receiving() as shop, receiving() as ntfy:
        write_private(settings, f"notify: [{{ntfy: {ntfy.url}/topic}}]\n".encode())
        secret = cluster.run(CLIENT, "service", "configure", "--webhook", f"{shop.url}/HIDDEN").need()[
            "secret"
        ]
        shop.answer = lambda posted: 503
        cluster.start_service()
        wallet.fund(1_000_000, 1_000_000)
        eventually(lambda: shop.requests)
        wallet.pay(FRIEND, 20_000)
        asked = wallet.ask_to_pay(55_000)
        eventually(lambda: len(ntfy.accepted) > 1)
        request_id = wallet.asked()[0][:16]
        notice, question = (posted.body.decode() for posted in ntfy.accepted)
        assert f"a rule with `notify` has matched request {request_id}" in notice
        assert question.endswith(f"assent approve {request_id}")
        cluster.kill_service()
        shop.answer = lambda posted: 200
        wallet.approve()

        def delivered() -> list[tuple[str, str | None]]:
            events = [Webhook(secret).verify(posted.body, posted.headers)["data"] for posted in shop.accepted]
            return [(event["type"], event["payment"] and event["payment"]["id"]) for event in events]

        eventually(lambda: ("payment.broadcast", asked) in delivered())
        assert delivered()[:2] == [("deposit.confirmed", None)] * 2
        assert [kind for kind, _ in delivered()].count("payment.broadcast") == 2
        eventually(lambda: len(ntfy.requests) > 2)
        assert [b"was killed" in posted.body for posted in ntfy.requests] == [False, False, True]
    assert "webhook 1 (127.0.0.1)" in cluster.service_log()
    assert not [text for text in ("HIDDEN", secret[6:], "topic") if text in cluster.service_log()]


def health_codes(cluster: ServedCluster) -> set[str]:
    return {reason.code for reason in health([cluster.client]).reasons}


def test_payments_go_on_with_an_invalid_file_and_its_webhook_catches_up_once_it_is_corrected(
    wallet: ServedWallet, settings: Path
) -> None:
    cluster = wallet.cluster
    with receiving() as shop:
        cluster.run(CLIENT, "service", "configure", "--webhook", shop.url).need()
        cluster.start_service()
        cluster.stop_service()
        valid = settings.read_bytes()
        write_private(settings, b"batch_size: 0\n" + valid)
        ran = cluster.run(CLIENT, "service", "run", "--background", passphrase=True)
        assert (ran.need()["parties"], f"{settings}:1: batch_size" in ran.talk) == (["client"], True)
        assert "settings-unusable" in health_codes(cluster)
        shop.requests, shop.accepted = [], []  # the first service may have posted earlier tests' deposits
        wallet.fund(1_000_000)
        wallet.ask_to_pay(56_000)
        wallet.approve()
        eventually(lambda: 56_000 in wallet.paid_sats(STRANGER))
        assert not shop.requests

        write_private(settings, valid)
        eventually(lambda: any(b"deposit.confirmed" in posted.body for posted in shop.accepted))
        assert "settings-unusable" not in health_codes(cluster)


def test_a_busy_port_stops_only_the_api_and_only_until_it_is_free(
    cluster: ServedCluster, settings: Path
) -> None:
    port = free_port()
    write_private(settings, f"http: {port}\n".encode())
    with socket.create_server(("127.0.0.1", port)):
        ran = cluster.run(CLIENT, "service", "run", "--background", passphrase=True)
        assert (ran.need()["parties"], "cannot listen" in ran.talk) == (["client"], True)
        assert "http-not-listening" in health_codes(cluster)
        assert "cannot listen" in str(cluster.run(CLIENT, "doctor").facts)
    eventually(lambda: "http-not-listening" not in health_codes(cluster))
    assert ApiClient(port).get("/v1/wallets").error == (401, "missing-token")


def test_the_service_ends_when_its_command_is_killed(cluster: ServedCluster) -> None:
    cluster.stop_service()
    words = ["service", "run", "--json", "--datadir", str(cluster.client.root), "--network", "regtest"]
    with started(words, PASSPHRASE.encode()) as command:
        report = command.stdout.readline()
        command.kill()
    assert json.loads(report)["ready"]
    eventually(lambda: not cluster.service_pid())


def test_a_payment_approved_after_the_service_was_killed_is_mined(wallet: ServedWallet) -> None:
    cluster = wallet.cluster
    wallet.fund(1_000_000)
    with cluster.running_whole_device() as parties:
        assert parties == ["node", "client"]
        payment = wallet.ask_to_pay(40_000)
        cluster.kill_service()
        wallet.approve()

        assert eventually(lambda: wallet.paid_sats(STRANGER)) == [40_000]
        wallet.node.mine(1)
        log = cluster.datadir("home") / "run.log"
        eventually(lambda: f"payment {payment[:12]}: confirmed" in log.read_text())


def test_a_wallet_without_open_payments_contacts_nobody(wallet: ServedWallet) -> None:
    cluster = wallet.cluster
    cluster.stop_service()
    wallet.fund(1_000_000)
    wallet.pay(FRIEND, 39_000).need()
    wallet.node.mine(6)
    with wallet.opened() as (client, _), socket.create_server(("127.0.0.1", 0)) as backend:
        cluster.configure("chain", f"127.0.0.1:{backend.getsockname()[1]}")
        requests = OpenRequests(ignore, cluster.client, client.keys)
        drive_wallet(
            ignore, cluster.client, client.keys, requests, ServiceConfig, bytes.fromhex(wallet.wallet_id)
        )
        assert not requests.is_connected
        assert select.select([backend], [], [], 0)[0] == []


def test_a_transaction_that_the_node_forgot_is_sent_again(served: ServedWallet, tmp_path: Path) -> None:
    """btcd forgets its mempool only with its chain, so copies of the chain take turns at one address."""
    cluster, node, port = served.cluster, served.node, free_port()
    served.fund(1_000_000)
    heights = range(1, node("getblockcount") + 1)
    blocks = [node("getblock", node("getblockhash", height), 0) for height in heights]
    txid = served.pay(FRIEND, 41_000).need()["txid"]

    @contextmanager
    def node_with_empty_mempool(name: str) -> Iterator[Btcd]:
        with Btcd(tmp_path / name) as copy:
            for block in blocks:
                copy("submitblock", block)
            yield copy

    def await_rebroadcast(copy: Btcd) -> None:
        assert eventually(lambda: copy("getrawmempool")) == [txid]
        eventually(lambda: checked_at(served, port))

    with node_with_empty_mempool("named") as named, ChaosProxy(port, named.port, dict):
        cluster.configure("chain", f"127.0.0.1:{port}")
        await_rebroadcast(named)
    with node_with_empty_mempool("restarted") as restarted, node_with_empty_mempool("ahead") as ahead:
        eventually(lambda: re.search(f":{port}.*backend-unreachable", cluster.service_log()))
        ahead.mine(1)
        with ChaosProxy(port, restarted.port, dict):
            await_rebroadcast(restarted)
        with ChaosProxy(port, ahead.port, dict):
            await_rebroadcast(ahead)


def checked_at(wallet: ServedWallet, port: int) -> bool:
    """Return True if the wallet's one payment has evidence from the backend at this port, without a sync."""
    with closing(SqliteFile(wallet.cluster.client.coins_file(bytes.fromhex(wallet.wallet_id)))) as database:
        [(has_evidence, checked)] = database.rows("SELECT has_evidence, checked FROM payment_attempt")
    return has_evidence and f":{port} " in checked


def test_a_payment_survives_a_lost_database_a_dead_backend_and_a_restarted_coordinator(
    served: ServedWallet,
) -> None:
    cluster = served.cluster
    served.fund(1_000_000)
    payment = served.ask_to_pay(42_000)
    eventually(lambda: f"payment {payment[:12]}: awaiting_approval" in cluster.service_log())
    database = cluster.client.coins_file(bytes.fromhex(served.wallet_id))
    database.unlink()
    eventually(database.exists)
    eventually(lambda: served.run("balance").facts.get("reserved_sats") == 1_000_000)
    cluster.configure("chain", f"127.0.0.1:{free_port()}")
    cluster.stop(COORDINATOR, kill=True)
    cluster.start(COORDINATOR)
    served.approve()
    eventually(lambda: served.statuses() == ["signed"])
    assert served.pool() == []

    cluster.configure("chain", served.node.where)
    assert eventually(lambda: served.paid_sats(STRANGER)) == [42_000]


def test_a_request_waits_for_a_coordinator_that_has_moved(served: ServedWallet) -> None:
    cluster, before = served.cluster, served.cluster.client.config_file.read_text()
    served.fund(1_000_000)
    cluster.configure("coordinators", f'{{{COORDINATOR}: "tcp://127.0.0.1:{free_port()}"}}')
    try:
        instruct(served, 43_000)
        eventually(lambda: count_requests(served))
        assert served.pool() == []
    finally:
        cluster.client.config_file.write_text(before)
    assert eventually(lambda: served.paid_sats(FRIEND)) == [43_000]


@pytest.mark.parametrize("decisions", [(), (None, None, "ask"), ("approve", "approve", "ask")], ids=str)
def test_a_command_waits_for_the_change_of_a_payment_that_the_service_makes(
    served: ServedWallet, decisions: tuple[str | None, ...]
) -> None:
    served.fund(1_000_000)
    service = served.cluster.service_pid()
    with served.cluster.client.lock(20):  # so that the service is not stopped while it has the lock
        os.kill(service, signal.SIGSTOP)
        eventually(
            lambda: "T" in subprocess.check_output(["ps", "-o", "stat=", "-p", str(service)], text=True)
        )
    try:
        instruct(served, 56_000, decisions=decisions)  # the spare asks its owner about every payment
        paying = served.begin_paying(FRIEND, 57_000)
        eventually(lambda: "waiting for the change" in paying._errors.read_text() or paying.poll())
    finally:
        os.kill(service, signal.SIGCONT)
    served.cluster.finish(paying).need()
    assert served.paid_sats(FRIEND) == [56_000, 57_000]


def test_a_rejection_by_too_many_owners_fails_the_payment(served: ServedWallet) -> None:
    served.fund(1_000_000)
    served.ask_to_pay(44_000)
    [request] = eventually(served.asked)
    for node in ("phone", "home"):
        eventually(lambda node=node: request in served.asked(node))
        served.cluster.run(node, "refuse", request, passphrase=True).need()
    eventually(lambda: served.statuses() == ["failed"])
    eventually(lambda: not served.asked("offline"))


def test_lock_and_ctrl_c_stop_no_payment_and_a_repeat_pays_once(served: ServedWallet) -> None:
    cluster = served.cluster
    served.fund(1_000_000, 1_000_000)
    paying = served.begin_paying(STRANGER, 45_000, wait="5m")
    [request] = eventually(served.asked)
    paying.send_signal(signal.SIGINT)
    interrupted = cluster.finish(paying)
    assert interrupted.code == 130
    assert "the wallet service goes on" in interrupted.talk
    cluster.run("home", "lock").need()
    payment = served.ask_to_pay(45_000)
    assert served.asked() == [request]

    served.approve()
    assert eventually(lambda: served.paid_sats(STRANGER)) == [45_000]
    repeated = served.pay(STRANGER, 45_000).need()
    assert (repeated["payment"]["id"], served.pool()) == (payment, [repeated["txid"]])


@pytest.mark.parametrize("is_command_waiting", [False, True])
def test_cancel_ends_a_wait_for_approval(served: ServedWallet, is_command_waiting: bool) -> None:
    served.fund(1_000_000)
    served.ask_to_pay(46_000)
    paying = served.begin_paying(STRANGER, 46_000, wait="5m") if is_command_waiting else None
    if paying is not None:
        eventually(lambda: "asking again" in paying._errors.read_text())
    eventually(served.asked)
    cancelled = served.run("cancel")
    assert cancelled.need()["payment"]["status"] == "withdrawn"
    assert "the withdrawal is confirmed by" in cancelled.talk
    if paying is not None:
        done = served.cluster.finish(paying)
        assert (done.code, done.facts["outcome"]) == (4, "not_paid")

    assert served.pay(FRIEND, 47_000).need()["outcome"] == "paid", "the only coin is free again"
    eventually(lambda: not served.asked())
    assert served.paid_sats(STRANGER) == []


def test_forged_and_altered_records_are_not_requested(wallet: ServedWallet) -> None:
    """The owner starts four payments, and three of them change before any is requested."""
    cluster = wallet.cluster
    cluster.stop_service()
    wallet.fund(*[1_000_000] * 4)
    with wallet.opened() as (client, synced):
        genuine, unsigned, changed, edited = (planner(synced, 50_000 + coin, coin)() for coin in range(4))
        ledger, authority = synced.ledger, Authority.of(client, synced.ledger.wallet_id)
        ledger.append([unsigned.payment, unsigned.attempt])
        ledger.append(
            [replace(changed.payment, note="urgent"), authority.sign(changed.payment, changed.attempt)]
        )
        for plan in (edited, genuine):
            ledger.append([plan.payment, authority.sign(plan.payment, plan.attempt)])
        with synced.book.writing() as db:
            body = encode(replace(edited.payment, note="urgent"))
            db.execute("UPDATE payment_record SET body = ? WHERE id = ?", (body, edited.payment.id))
    cluster.start_service()

    assert eventually(lambda: wallet.paid_sats(FRIEND)) == [50_000]
    wallet.node.mine(1)
    eventually(lambda: f"{genuine.payment.id.hex()[:12]}: confirmed" in cluster.service_log())
    assert count_requests(wallet) == 1
    assert cluster.service_log().count("(instruction-missing)") == 3
    for plan in (unsigned, changed, edited):
        wallet.run("cancel", plan.payment.id.hex()).need()


def sign_after_the_command_has_ended(wallet: ServedWallet) -> None:
    wallet.cluster.stop_service()
    wallet.fund(1_000_000, 1_000_000)
    wallet.ask_to_pay(48_000)
    # The third node stops asking once the request is signed.
    eventually(lambda: wallet.asked("offline"))
    wallet.approve()
    eventually(lambda: not wallet.asked("offline"))
    assert wallet.pool() == []


def test_without_the_service_a_later_command_collects_a_late_signature(wallet: ServedWallet) -> None:
    sign_after_the_command_has_ended(wallet)
    wallet.pay(FRIEND, 49_000).need()
    assert (wallet.paid_sats(STRANGER), wallet.paid_sats(FRIEND)) == ([48_000], [49_000])


def test_a_status_that_the_coordinator_had_queued_does_not_hide_the_signature(
    wallet: ServedWallet, monkeypatch: pytest.MonkeyPatch
) -> None:
    sign_after_the_command_has_ended(wallet)
    monkeypatch.setattr("cluster.io.transport.connector.RECEIVE_AT_ONCE", 1)
    monkeypatch.setattr("assent._client.payments.driving.attending._COLLECT_S", 60)
    with wallet.opened() as (client, synced):
        collect_signatures(client, synced)
        [payment] = synced.ledger.state().holders()
        assert payment.attempts[0].raw
    wallet.run("balance").need()
    assert wallet.paid_sats(STRANGER) == [48_000]


@pytest.mark.parametrize("coins", [8, 1])
@pytest.mark.parametrize("has_service", [False, True])
def test_eight_commands_at_once_pay_eight_times(wallet: ServedWallet, coins: int, has_service: bool) -> None:
    wallet.cluster.start_service() if has_service else wallet.cluster.stop_service()
    wallet.fund(*[1_000_000] * coins)
    amounts = list(range(30_000, 38_000, 1_000))
    commands = [wallet.begin_paying(FRIEND, sats) for sats in amounts]
    results = [wallet.cluster.finish(command, 300) for command in commands]
    assert [done.need()["outcome"] for done in results] == ["paid"] * 8
    assert wallet.paid_sats(FRIEND) == amounts


def test_a_command_plans_again_if_another_payment_came_and_went_meanwhile(wallet: ServedWallet) -> None:
    """The other payment reserves the only coin while this one is planned, and is broadcast just afterwards."""
    wallet.cluster.stop_service()
    wallet.fund(1_000_000)
    with wallet.opened() as (client, synced):
        order = replace_field(planner(synced, 59_000, 0).order, coins=frozenset())
        plan, is_overtaken = PaymentPlanner(synced, order), False

        def overtaken(earlier: Plan | None) -> Plan:
            nonlocal is_overtaken
            if is_overtaken:
                return plan(earlier)
            is_overtaken = True
            instruct(wallet, 58_000)
            try:
                return plan(earlier)
            finally:
                wallet.pay(FRIEND, 58_000).need()

        stored = PaymentCommand(synced, lambda: client).instruct(overtaken)
    wallet.run("cancel", stored.payment.id.hex()).need()
    assert [txid[::-1].hex() for txid, _ in stored.attempt.inputs] == wallet.pool()


def test_one_service_runs_and_status_and_doctor_know(cluster: ServedCluster) -> None:
    def is_running() -> tuple[object, bool]:
        found = cluster.run("home", "doctor").facts["found"]
        is_healthy = "service-stopped" not in [problem["code"] for problem in found]
        return cluster.run("home", "status").need()["service_running"], is_healthy

    cluster.stop_service()
    assert is_running() == (False, False)
    alone = cluster.begin("home", "service", "run")
    assert json.loads(alone.stdout.readline())["parties"] == ["client"]
    assert is_running() == (True, True)
    second = cluster.run(CLIENT, "service", "run", passphrase=True)
    assert second.facts["error"]["code"] == "datadir-in-use"
    cluster.stop_service()
    assert cluster.finish(alone).code == 0


def test_a_service_that_cannot_start_leaves_the_node_running(cluster: ServedCluster) -> None:
    cluster.stop_service()
    cluster.client.control_socket.write_text("not a socket")
    with cluster.running_whole_device() as parties:
        assert parties == ["node"]
        assert cluster.node("home").is_running()
        cluster.client.control_socket.unlink()
        eventually(cluster.service_pid)


@pytest.mark.skipif(sys.platform != "linux" or os.geteuid(), reason="only root may read the service's memory")
def test_the_service_has_neither_the_passphrase_nor_the_nodes_seed(wallet: ServedWallet) -> None:
    """The node derives or decrypts its share with its seed."""
    cluster = wallet.cluster
    wallet.fund(1_000_000)
    with cluster.running_whole_device():
        wallet.ask_to_pay(55_000)
        wallet.approve()
        eventually(wallet.pool)
        memory = memory_of(cluster.service_pid())
    node = DataDir(cluster.datadir("home"), "regtest")
    client_seed, node_seed = (unseal_seed(at, PASSPHRASE.encode()).expose() for at in (cluster.client, node))
    assert client_seed in memory, "the search works"
    assert (PASSPHRASE.encode() in memory, node_seed in memory) == (False, False)


def memory_of(pid: int) -> bytes:
    """Return the writable memory of a process, which includes its arguments and its environment."""
    parts = []
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for start, end in re.findall(r"(?m)^(\w+)-(\w+) rw", Path(f"/proc/{pid}/maps").read_text()):
            with suppress(OSError):  # it was unmapped meanwhile
                parts.append(os.pread(memory.fileno(), int(end, 16) - int(start, 16), int(start, 16)))
    return b"".join(parts)
