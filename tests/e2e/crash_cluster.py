"""A cluster of real processes that can be killed at chosen points, and the checks that must pass afterwards."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from multiprocessing.connection import wait
from pathlib import Path

from e2e.crash_launcher import Moment
from e2e.overheard import Overheard
from e2e.owners import Owners
from worlds.bitcoin_rules import core_accepts, prevouts
from worlds.waiting import PATIENCE_S, polls

from assent.demo.local_cluster import CLIENT, COORDINATOR, Done
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import Kind, Nonces, PartialSignatures
from cluster.protocol.records.journal import (
    ComplaintRecord,
    CopyConfirmed,
    FinalRecord,
    RequestRecord,
    SignedRecord,
    WalletComplete,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.table import read
from cluster.protocol.roster.public_part import read_public_part
from cluster.protocol.wallets.backup import read_backup
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, PublicWallet, WalletPath, build_psbt

LAUNCHER = Path(__file__).with_name("crash_launcher.py")
DEATH_S = 45.0
"""How long to wait for a planned crash."""

PROFILE = """\
schema: 1
name: {name}
network: regtest
limits:
  amount: {{sent: 1btc}}
  fee: {{max: 50_000sat}}
  velocity: [{{window: 24h, sum: 100btc, count: 4_000}}]
tiers:
  - {{name: within, when: {{pays_only: [own], sent_up_to: 1btc}}, then: {then}}}
"""


def profiles(then: str = "approve") -> dict[str, str]:
    """Return policies for three nodes that approve every payment to the wallet itself."""
    return {name: PROFILE.format(name=name, then=then) for name in ("home", "phone", "offline")}


@dataclass
class CrashCluster(Overheard, Owners):
    """A local cluster whose processes all run under `crash_launcher.py`."""

    scheme: str = "frost"
    known: dict[str, PublicWallet] = field(default_factory=dict)
    spawned: set[int] = field(default_factory=set)
    is_cold: bool = False
    """True to start nodes and coordinator without preloaded modules, to test their memory, privileges or start-up."""

    def program(self, name: str) -> list[str]:
        """Return the command that runs the launcher instead of `assent`."""
        return [sys.executable, str(LAUNCHER), str(self.plan(name)), str(self.trace(name))]

    def plan(self, name: str) -> Path:
        """Return the path of a party's crash plan."""
        return self.root / f"{name}.plan"

    def trace(self, name: str) -> Path:
        """Return the path of a party's trace."""
        return self.root / f"{name}.trace"

    def arm(self, name: str, moment: Moment) -> None:
        """Plan a party's crash at this moment, counting events from now."""
        beside = self.root / f"{name}.plan.new"
        beside.write_text(f"{time.monotonic_ns()} {moment}")
        os.replace(beside, self.plan(name))

    def disarm(self, name: str) -> bool:
        """Cancel a planned crash, and return True if it had not happened yet."""
        try:
            self.plan(name).unlink()
        except FileNotFoundError:
            return False
        return True

    def revive(self) -> list[str]:
        """Restart the killed processes and return their names. Any other exit is a bug."""
        dead = [name for name, process in self.running.items() if process.poll() is not None]
        for name in dead:
            process = self.running.pop(name)
            assert process.stdout is not None
            process.stdout.close()
            assert process.returncode == -signal.SIGKILL, (name, process.returncode, self.log(name))
        self.start(*dead)
        return dead

    def _opened(self, typed, errors=subprocess.PIPE):
        is_plain = typed[0] == sys.executable and typed[1].endswith(".py")
        is_warm = is_plain and (errors == subprocess.PIPE or not self.is_cold)
        begin = self.popen if is_warm else subprocess.Popen
        return begin([*typed, "--json"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors)

    def spawn(self, name: str) -> None:
        """Start a process without waiting until it is ready."""
        role = COORDINATOR if name == COORDINATOR else "node"
        with (self.root / f"{name}.log").open("ab") as sink:
            self.running[name] = self._opened(self.words(name, role, "run", passphrase=True), sink)
        self.spawned.add(self.running[name].pid)

    def is_up(self, name: str) -> bool:
        """Return True if a process is running and has reported that it is ready."""
        process = self.running[name]
        has_spoken = process.pid not in self.spawned or bool(wait([process.stdout], 0))
        return has_spoken and process.poll() is None

    def forget(self, name: str) -> None:
        """Stop tracking a process that has exited."""
        process = self.running.pop(name)
        process.wait()
        if process.stdout is not None:
            process.stdout.close()

    def log(self, name: str) -> str:
        """Return the end of a process's log."""
        return (self.root / f"{name}.log").read_text()[-2000:]

    def anchor(self, name: str) -> None:
        """Restart a node with an anchor, so that after its next record it can start without peers."""
        self.stop(name)
        datadir, file = DataDir(self.datadir(name), NETWORK), self.root / f"{name}.anchor"
        datadir.config_file.write_text(datadir.config_file.read_text() + f"anchor: {file}\n")
        self.start(name)

    # The owners.

    def identity_key(self, name: str) -> bytes:
        """Return a party's public identity key."""
        return read_public_part((self.datadir(name) / NETWORK / "public.json").read_bytes()).identity

    # The client.

    def follow(self, process: subprocess.Popen[bytes], each: Callable[[], None] = lambda: None) -> Done:
        """Wait for a command to exit, restarting killed processes and calling `each` meanwhile."""
        deadline = time.monotonic() + PATIENCE_S
        while process.poll() is None:
            if time.monotonic() > deadline:
                process.kill()
                raise AssertionError((self.finish(process), {n: self.log(n) for n in self.running}))
            self.revive()
            each()
            time.sleep(0.02)
        return self.finish(process)

    def follow_to_death(self, process: subprocess.Popen[bytes]) -> int:
        """Wait until a command is killed, and return its exit code."""
        process.communicate(timeout=DEATH_S)
        return process.returncode

    def keygen(self, wallet: str, threshold: int, *more: str) -> Done:
        """Create a wallet, with owners who approve everything."""
        kind = ["wallet", "create", "--scheme", self.scheme]
        words = [*kind, "--name", wallet, "--threshold", str(threshold), "--timeout", "100s", *more]
        return self.follow(self.begin(CLIENT, *words), lambda: self.owners_answer(wallet))

    def payment(self, wallet: str, label: str, inputs: int = 1) -> Path:
        """Build a PSBT that spends made-up UTXOs, which nodes do not check against a chain."""
        public = self.public(wallet)
        coins = [
            Coin(OutPoint(tagged_hash("e2e/coin", label.encode(), bytes([i])), i), 100_000, WalletPath(0, i))
            for i in range(inputs)
        ]
        pay = Payment(public.script(WalletPath(0, 1)), 40_000)
        psbt = build_psbt(public, coins=coins, payments=[pay], fee_sats=1_000, change=WalletPath(1, 0))
        file = self.root / f"{wallet}-{label}.psbt"
        file.write_bytes(psbt)
        return file

    def verify(self, wallet: str, psbt: Path, done: Done) -> None:
        """Assert that Bitcoin Core's script interpreter accepts every input of the client's output."""
        transaction = bytes.fromhex(str(done.need()["transaction"]))
        assert core_accepts(transaction, prevouts(psbt.read_bytes(), self.public(wallet)))

    def begin_sign(self, wallet: str, file: Path, *more: str) -> subprocess.Popen[bytes]:
        """Start `assent sign` without waiting for it."""
        return self.begin(CLIENT, "sign", str(file), "--wallet", wallet, "--timeout", "90s", *more)

    def public(self, wallet: str) -> PublicWallet:
        """Return the public wallet, fetched once from the running coordinator."""
        if wallet not in self.known:
            file = str(self.ask(COORDINATOR, {"do": "backup", "wallet": wallet})["file"])
            self.known[wallet] = read_backup(file.encode())[1].public
        return self.known[wallet]

    def shown(self, name: str, wallet: str) -> Mapping[str, object]:
        """Return a running party's description of a wallet."""
        wallets = self.ask(name, {"do": "wallets"})["wallets"]
        assert isinstance(wallets, list)
        return next((one for one in wallets if one["name"] == wallet), {"stage": "unknown"})

    def await_wallet(self, wallet: str, descriptor: object) -> None:
        """Wait until every party has the complete wallet with this descriptor."""
        for name in (*self.nodes, COORDINATOR):
            for _ in polls(f"{wallet} is not complete at {name}", pause_s=0.05):
                if (found := self.shown(name, wallet))["stage"] == "complete":
                    break
            assert found["descriptor"] == descriptor, (name, wallet)

    # Inspection.

    def events(self, name: str) -> list[dict[str, str]]:
        """Return a party's trace: one dictionary for each commit (`record`) and each sent message (`letter`)."""
        lines = self.trace(name).read_text().splitlines(keepends=True)
        return [json.loads(line) for line in lines if line.endswith("\n")]  # the last may be half written

    def entries(self, name: str) -> list[Body]:
        """Verify a stopped party's record log and return its entries."""
        store = Store.open(DataDir(self.datadir(name), NETWORK).database)
        try:
            return [read(record) for record in store.read()]
        finally:
            store.close()


NETWORK = "regtest"


def audit(cluster: CrashCluster, *, whole: bool = True) -> Counter[str]:
    """Check the records and messages of a stopped cluster, and return some counts.

    Besides running `assent audit`, this checks what only the test knows: that all parties were honest, and what
    each process sent. Pass `whole=False` if records were lost for good, and check the audit's findings in the
    test.
    """
    assert not cluster.running
    if whole:
        code, report = cluster.judged()
        assert code == 0, report
    counts = Counter[str]()
    finals: dict[bytes, bytes] = {}
    acks: dict[tuple[bytes, ...], set[str]] = {}
    for name in (*cluster.nodes, COORDINATOR, CLIENT):
        entries = cluster.entries(name)
        for entry in entries:
            if isinstance(entry, FinalRecord):
                counts["finals"] += 1
                assert finals.setdefault(entry.request_id, entry.transaction) == entry.transaction
            elif isinstance(entry, WalletComplete):
                acks.setdefault(entry.acks, set()).add(name)
            elif isinstance(entry, ComplaintRecord):
                raise AssertionError(f"{name} complains of an honest party: {entry.code}")
        own = [entry.ack for entry in entries if isinstance(entry, CopyConfirmed)]
        assert len(own) == len(set(own))
        requests = [entry.request for entry in entries if isinstance(entry, RequestRecord)]
        assert len(requests) == len(set(requests)), f"{name} wrote a request twice"
        if name in cluster.nodes:
            _audit_node(
                cluster, name, [entry for entry in entries if isinstance(entry, SignedRecord)], counts
            )
    for who in acks.values():
        assert who >= {*cluster.nodes, COORDINATOR}, who
    return counts


def _audit_node(cluster: CrashCluster, name: str, signed: list[SignedRecord], counts: dict[str, int]) -> None:
    session_of: dict[bytes, bytes] = {}
    spend_of: dict[bytes, bytes] = {}
    by_session: dict[bytes, SignedRecord] = {}
    for kept in signed:
        counts["signed"] += 1
        assert by_session.setdefault(kept.session_id, kept) is kept, f"{name} wrote one session twice"
        assert spend_of.setdefault(kept.request_id, kept.spend_id) == kept.spend_id
        for pubnonce in kept.pubnonces:
            assert session_of.setdefault(pubnonce, kept.session_id) == kept.session_id, (
                "a nonce was used twice"
            )
    identity = cluster.identity_key(name)
    used: set[bytes] = set()
    for event in cluster.events(name):
        if event.get("letter") not in {Kind.NONCES.name, Kind.PARTIAL_SIGNATURES.name}:
            continue
        message = open_message(bytes.fromhex(event["raw"]), bytes.fromhex(event["signature"]), identity)
        if isinstance(message.body, PartialSignatures):
            counts["psig letters"] += 1
            written = by_session[message.header.session_id]
            assert written.psigs == message.body.psigs, f"{name}: one session, other bytes"
            used.update(written.pubnonces)
        else:
            assert isinstance(message.body, Nonces)
            counts["nonce letters"] += 1
            assert used.isdisjoint(message.body.pubnonces), f"{name} offered used nonces again"
