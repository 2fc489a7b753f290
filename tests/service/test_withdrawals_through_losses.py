# tier: all
"""Each withdrawal is mined exactly once, although the writer's machine and then PostgreSQL's primary are lost.

The writer shares its machine with the node `home`, and the standby with the node `phone`. The first coordinator is
killed with the writer, so the queue waits five minutes for it. To save that time, short runs bring it back briefly.
`ASSENT_WITHDRAWALS` and `ASSENT_WITHDRAWAL_SEED` work as in test_withdrawals.py. With `-s`, the test prints what
was in flight at each fault.
"""

from __future__ import annotations

import os
import random
import shutil
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from queue import Empty, SimpleQueue

import pytest
from standardwebhooks import Webhook
from worlds.btcd import Btcd
from worlds.http_api import Answer, ApiClient
from worlds.ports import free_port
from worlds.postgres import Postgres, postgres
from worlds.processes import parent_of
from worlds.receiver import Posted, Receiver, receiving
from worlds.served import ServedCluster
from worlds.waiting import eventually
from worlds.withdrawals import Chain, Exchange, check_chain, check_export, generous_cluster

from assent.demo.local_cluster import CLIENT, COORDINATOR, Done
from assent.service.holding import _ALL_WAIT_S
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.control_socket import process_at

COUNT = int(os.environ.get("ASSENT_WITHDRAWALS", "40"))
SEED = int(os.environ.get("ASSENT_WITHDRAWAL_SEED", "1"))
KEYS = [f"w{number}" for number in range(COUNT)]
COINS = max(10, COUNT // 20)
STANDBY, WALLET = "standby", "payouts"

IS_SHORT = COUNT < 1000

_BLOCK_EVERY_S = 2


class Company(ServedCluster):
    """Keeps the output of every command in a file beside the logs."""

    def datadir(self, name: str) -> Path:
        return self.root / "phone" / "client" if name == STANDBY else super().datadir(name)

    def run(self, name: str, *words: str, **options) -> Done:
        done = super().run(name, *words, **options)
        with (self.root / "commands.log").open("a") as log:
            print(name, *words, done, file=log)
        return done

    def as_owner(self, name: str, *words: object) -> dict:
        return self.run(name, *map(str, words), passphrase=True).need()

    def service_pid(self, name: str = CLIENT) -> int:
        return process_at(DataDir(self.datadir(name), "regtest").control_socket)

    def close(self) -> None:
        for name in filter(self.service_pid, (CLIENT, STANDBY)):
            self.run(name, "stop")
        super().close()


class EitherMachine(ApiClient):
    """Sends each request to one of the machines at random, so that a standby and an old copy get every kind too."""

    def __init__(self, machines: dict[str, ApiClient]) -> None:
        super().__init__(machines[CLIENT].port, machines[CLIENT].token, WALLET)
        self.machines = machines
        self.writer = CLIENT

    def request(self, *request, **headers) -> Answer:
        name, writer = random.choice(list(self.machines)), self.writer
        answer = self.machines[name].request(*request, **headers)
        assert name in (writer, self.writer) or answer.status == 503, (name, answer)
        return answer


class Payouts(Exchange):
    """Learns results only from its webhook, and catches up as events.md says. `final` has each payment by its key."""

    def __init__(self, client: EitherMachine, receiver: Receiver, secret: str) -> None:
        super().__init__(client, SEED)
        self._webhook = Webhook(secret)
        self._posted = SimpleQueue[Posted]()
        receiver.answer = lambda posted: self._posted.put(posted) or 200
        self.epochs: list[str] = []
        self.final: dict[str, dict] = {}

    def _read_events(self) -> None:
        with suppress(Empty):
            posted = self._posted.get(timeout=0.2)
            event = self._webhook.verify(posted.body, posted.headers)["data"]
            epoch = posted.headers["webhook-id"].partition("-")[0]
            if [epoch] != self.epochs[-1:]:
                self.epochs.append(epoch)
                self._catch_up()
            if event["type"] == "payment.final":
                self.final[event["payment"]["key"]] = event["payment"]
            self._note(event)

    def _catch_up(self) -> None:
        writer = self._client.machines[self._client.writer]
        self._insist(lambda: writer.get("export.csv"))
        for key in {*KEYS} - self.final.keys():
            is_acknowledged = key in self.replies
            if answer := self._insist(lambda key=key: writer.get("payments", key=key)):
                assert answer["payments"] or not is_acknowledged, f"{key} was acknowledged, and is lost"
                self.final |= {payment["key"]: payment for payment in answer["payments"] if payment["final"]}


class Day:
    """The machines, the program and the miner."""

    def __init__(self, company: Company, node: Btcd, primary: Postgres, receiver: Receiver) -> None:
        self.company = company
        self.node = node
        self.primary = primary
        self.replica = primary.replica()
        self.old_copy = company.root / "old-copy"
        self.mining = threading.Lock()
        self._start_cluster()
        ports = {CLIENT: free_port(), STANDBY: free_port()}
        settings = "--http", ports[CLIENT], "--batch-every", "2s", "--webhook", receiver.url
        secret = company.as_owner(CLIENT, "service", "configure", *settings)["secret"]
        self._prepare_standby(ports[STANDBY])
        token = company.as_owner(CLIENT, "token", "create", "payouts", "--scope", "read,pay")["token"]
        self.api = EitherMachine({name: ApiClient(port, token, WALLET) for name, port in ports.items()})
        self.program = Payouts(self.api, receiver, secret)
        for name in ports:
            company.as_owner(name, "service", "run", "--background")

    def _start_cluster(self) -> None:
        company = self.company
        company.spares = ("relay",)
        company.create()
        company.accept_roster(by_command=False)
        company.start(COORDINATOR, "relay", *company.nodes)
        company.make_wallet(WALLET, 2)
        company.run(CLIENT, "chain", "use", self.node.where).need()
        for role in ("client", "node"):
            company.as_owner("home", "store", "use", self.primary.login(role, self.replica), "--only", role)

    def _prepare_standby(self, port: int) -> None:
        company = self.company
        file, code = company.root / "phone.standby", company.root / "code"
        write_private(code, company.as_owner("home", "client", "standby", "--out", file)["code"].encode())
        company.as_owner("phone", "client", "standby", file, "--code-file", code, "--kdf-memory", 19)
        company.as_owner(STANDBY, "service", "configure", "--http", port)

    def mine(self, blocks: int = 1) -> None:
        if self.mining.acquire(blocking=False):
            try:
                self.node.mine(blocks)
            finally:
                self.mining.release()

    @contextmanager
    def in_flight(self, keys: list[str], fault: str) -> Iterator[None]:
        """Run a `with` block once some of `keys` are in the mempool, and others have only just been acknowledged."""
        program, reached = self.program, self.program.reached
        early, late = keys[: len(keys) // 2], keys[len(keys) // 2 :]
        with self.mining:
            program.withdraw(early)
            program.wait("a broadcast", lambda: reached["broadcast"] & {*early})
            program.withdraw(late)
            program.wait("a reply", lambda: program.replies.keys() & late)
            answered = {*program.replies}
            unsent = answered - reached["broadcast"] - reached["confirmed"] - {*program.final}
            print(
                f"{fault}: {len({*keys} - answered)} keys unanswered, {len(unsent)} more without a broadcast"
            )
            yield

    def copy_writer(self) -> None:
        """Copy the running writer's directory at one instant, as a snapshot of its disk would."""
        pid = self.company.service_pid()
        os.kill(pid, signal.SIGSTOP)
        try:
            threads = Path(f"/proc/{pid}/task")
            eventually(lambda: all(") T " in file.read_text() for file in threads.glob("*/stat")))
            shutil.copytree(
                self.company.datadir(CLIENT), self.old_copy, ignore=shutil.ignore_patterns("*.sock")
            )
        finally:
            os.kill(pid, signal.SIGCONT)

    def destroy_writer(self) -> None:
        service = self.company.service_pid()
        for pid in (parent_of(service), service):
            os.kill(pid, signal.SIGKILL)
        self.company.stop("home", COORDINATOR, kill=True)
        eventually(lambda: not self.company.service_pid())
        self.check_files()
        shutil.rmtree(self.company.datadir("home"))

    def take_over(self) -> None:
        self.api.writer = STANDBY
        result = self.company.as_owner("phone", "client", "take-over")
        assert result["service_running"] and not result["held"]

    def start_old_copy(self) -> None:
        """Start it with the writer's host name, path and port, so that only the store can tell it apart."""
        self.company.datadir("home").mkdir(0o700)
        self.old_copy.rename(self.company.datadir(CLIENT))
        self.company.start_service()

    def kill_primary(self) -> None:
        """Kill it while it has a write of the client that its replica never gets."""
        self.replica.kill()
        waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'client'"
        eventually(lambda: self.primary.sql(waiting))
        self.primary.kill()
        self.replica.start()

    def check_reports(self, node: str, client: str) -> None:
        """Look for the passwords in all that a machine reports, and in the arguments of its wallet service."""
        company = self.company
        assert f":{self.primary.port}" in str(company.run(client, "status").facts)
        company.run(node, "status")
        company.run(node, "backup", "show", "--out", str(company.root / f"{node}.backup")).need()
        self._check_secret(self.api.machines[client].get("/healthz").body, "/healthz")
        service = company.service_pid(client)
        supervisor = parent_of(service)
        for pid in (service, supervisor):
            arguments = Path(f"/proc/{pid}/cmdline").read_bytes()
            assert bytes(company.datadir(client)) in arguments
            self._check_secret(arguments, "the arguments")

    def check_files(self) -> None:
        """Look for the passwords in every file of every machine, and for internal errors in the logs."""
        for file in filter(Path.is_file, self.company.root.rglob("*")):
            with suppress(FileNotFoundError):
                self._check_secret(content := file.read_bytes(), file)
                if file.suffix == ".log":
                    bugs = [line for line in content.splitlines() if b"(bug)" in line]
                    assert not bugs, f"{file}: {bugs}"

    def _check_secret(self, content: bytes, where: object) -> None:
        for role in ("client", "node"):
            password = self.primary.password(role).encode()
            assert password not in content and password.hex().encode() not in content, where


@pytest.fixture
def day(tmp_path_factory: pytest.TempPathFactory, node: Btcd) -> Iterator[Day]:
    root = tmp_path_factory.mktemp("losses")
    with postgres() as primary, receiving() as receiver, generous_cluster(root, Company) as company:
        made = Day(company, node, primary, receiver)
        with made.program:
            yield made


def pay_through_faults(day: Day) -> None:
    program = day.program
    stages = (KEYS[COUNT * stage // 5 : COUNT * (stage + 1) // 5] for stage in range(5))
    with day.in_flight(next(stages), "the copy"):
        day.copy_writer()
    day.check_reports("home", CLIENT)
    with day.in_flight(unknown_to_copy := next(stages), "the loss of the writer"):
        day.destroy_writer()
        day.node.mine(6)  # what becomes final now may get no event
    day.take_over()
    if IS_SHORT:
        day.company.start(COORDINATOR)
    else:
        program.wait("the queue", lambda: unknown_to_copy[-1] in program.reached["confirmed"], _ALL_WAIT_S)
    with day.in_flight(next(stages), "the old copy's start"):
        if IS_SHORT:
            day.company.stop(COORDINATOR, kill=True)
        day.start_old_copy()
    program.withdraw(unknown_to_copy)
    with day.in_flight(next(stages), "the loss of the primary"):
        day.kill_primary()
    program.setbacks["store-pending"] = 0
    program.withdraw(next(stages))
    eventually(lambda: program.setbacks["store-pending"])
    day.check_reports("phone", STANDBY)
    day.replica.promote()
    program.wait("the confirmations", lambda: program.reached["confirmed"] | {*program.final} == {*KEYS})


@pytest.mark.patient
def test_each_key_is_mined_once_although_the_writer_and_the_primary_are_lost(day: Day) -> None:
    program, node = day.program, day.node
    deposit = node.give(day.company.run(CLIENT, "receive").need()["address"], 500_000, COINS)
    node.mine(1)
    program.wait("the deposit", lambda: program.events)
    program.repeat(day.mine, _BLOCK_EVERY_S)
    pay_through_faults(day)
    program.withdraw(KEYS)
    program.wait_for_callers()
    with day.mining:
        node.mine(6)
    program.wait("the final results", lambda: len(program.final) == COUNT)

    chain = Chain.read(node, deposit)
    check_chain(chain, program, KEYS)
    assert not node("getrawmempool")
    check_export(chain, day.api.machines[STANDBY], KEYS)
    known = {key: (payment["status"], payment["txid"]) for key, payment in program.final.items()}
    assert known == {key: ("confirmed", chain.txid_of(key)) for key in KEYS}
    # This can be empty: a payment that the standby reports before its first complete sync gets its final event.
    caught_up = {*KEYS} - program.reached["final"]
    assert len(program.epochs) == 2
    assert day.api.machines[CLIENT].pay("another").error == (503, "not-writer")
    day.check_files()
    print(
        f"{COUNT:,} keys in {len(chain.fees_sats):,} transactions, {len(program.events):,} deliveries, "
        f"{len(caught_up)} results by catching up; repeated after {program.setbacks}"
    )
