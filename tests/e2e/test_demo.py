# tier: quick
"""Run `assent demo --json` once from an installed wheel, and verify its claims independently."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pbk
import pytest
import wallycore
from e2e.tour import REPOSITORY, Tour, blocks
from worlds.bitcoin_rules import core_accepts
from worlds.ports import free_port

from assent.demo.demo import FRIEND, PAID_SATS, STRANGER
from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster
from assent.demo.regtest import RegtestChain
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.sealed import DEFAULT_COST, MINIMUM_COST, _read_header
from cluster.protocol.records.table import read as read_record
from curve import schnorr_verify
from taproot import Network, PublicWallet, address_to_script, read_spend, signing_tasks

NODES = ("home", "phone", "offline")
FUNDED_SATS = 5_000_000_000


@dataclass
class Ran:
    """One run of the demo: its JSON output and its narration."""

    root: Path
    facts: dict[str, Any]
    out: str
    talk: str

    @property
    def transaction(self) -> bytes:
        return bytes.fromhex(self.facts["transaction"])

    @property
    def script(self) -> bytes:
        """Return the output script of the wallet's first address."""
        return address_to_script(self.facts["address"], Network.REGTEST)

    def place(self, name: str) -> DataDir:
        return DataDir(self.root / name, "regtest")


def demo(binaries: Path, root: Path) -> subprocess.CompletedProcess[str]:
    return Tour(root.parent, binaries=binaries).assent("demo", "--json", "--dir", str(root), timeout_s=280)


@pytest.fixture(scope="module")
def ran(binaries: Path, tmp_path_factory: pytest.TempPathFactory) -> Ran:
    root = tmp_path_factory.mktemp("demo") / "cluster"
    done = demo(binaries, root)
    assert done.returncode == 0, done.stderr
    return Ran(root, json.loads(done.stdout), done.stdout, done.stderr)


def test_its_json_is_one_object_with_these_names(ran: Ran) -> None:
    assert ran.out.count("\n") == 1
    assert set(ran.facts) == {
        "descriptor",
        "address",
        "roster_words",
        "txid",
        "transaction",
        "signature",
        "verdicts",
        "block",
        "refused",
        "seconds",
        "files",
    }
    assert len(ran.facts["roster_words"]) == 12
    assert ran.facts["files"] == str(ran.root)


def test_the_descriptor_gives_the_address_by_another_library(ran: Ran) -> None:
    parsed = wallycore.descriptor_parse(
        ran.facts["descriptor"], None, wallycore.WALLY_NETWORK_BITCOIN_REGTEST, 0
    )
    assert wallycore.descriptor_to_address(parsed, 0, 0, 0, 0) == ran.facts["address"]


def test_bitcoin_core_accepts_the_transaction_and_its_block(ran: Ran) -> None:
    spent = [(ran.script, FUNDED_SATS)]
    assert core_accepts(ran.transaction, spent)
    flipped = bytearray(ran.transaction)
    flipped[-30] ^= 1
    assert not core_accepts(bytes(flipped), spent)
    assert bytes(pbk.Transaction(ran.transaction).txid)[::-1].hex() == ran.facts["txid"]
    with RegtestChain(ran.root / "chain") as chain:
        assert chain.height == ran.facts["block"]["height"]
        assert chain.tip_hex == ran.facts["block"]["hash"]
        assert chain.transactions(chain.height)[1:] == (ran.transaction,)


def test_the_signature_is_bip_340_for_the_output_key_and_this_spend(ran: Ran) -> None:
    signature = bytes.fromhex(ran.facts["signature"])
    read: Any = wallycore.tx_from_bytes(ran.transaction, wallycore.WALLY_TX_FLAG_USE_WITNESS)
    assert bytes(wallycore.tx_get_input_witness(read, 0, 0)) == signature
    with opened(ran.place(CLIENT), "client") as party:
        [psbt] = [read_record(record).psbt for record in party.records if record.kind == "payment-attempt"]
    wallet = wallet_of(ran)
    spend = read_spend(psbt, wallet)
    (task,) = signing_tasks(psbt, spend, wallet)
    assert schnorr_verify(ran.script[2:], task.sighash, signature)
    paid = {output.script_pubkey: output.amount_sats for output in spend.outputs}
    assert paid[address_to_script(FRIEND, Network.REGTEST)] == PAID_SATS


def wallet_of(ran: Ran) -> PublicWallet:
    """Build the public wallet from the descriptor's extended key alone."""
    xpub = wallycore.base58check_to_bytes(
        re.search(r"tpub\w+", ran.facts["descriptor"])[0]  # type: ignore[index]
    )
    return PublicWallet.of_key(Network.REGTEST, bytes(xpub[45:78]), bytes(xpub[13:45]))


def test_every_node_says_what_it_thinks_and_all_refuse_the_theft(ran: Ran) -> None:
    paid = {verdict["node"]: verdict for verdict in ran.facts["verdicts"]}
    assert {name: verdict["decision"] for name, verdict in paid.items()} == {
        "home": "approve",
        "phone": "approve",
        "offline": "ask",
    }
    refused = ran.facts["refused"]
    assert refused["exit_code"] == 4
    assert {verdict["node"] for verdict in refused["verdicts"]} == set(NODES)
    for verdict in refused["verdicts"]:
        assert verdict["decision"] == "refuse"
        assert any(reason.startswith("policy-amount-sent: ") for reason in verdict["reasons"])
        assert any(STRANGER in reason for reason in verdict["reasons"])
    assert not (ran.root / "pay-a-stranger.signed.psbt").exists()


def test_a_person_sees_numbered_steps_and_where_to_go(ran: Ran) -> None:
    steps = re.findall(r"^\[(\d)/(\d)\] ", ran.talk, re.MULTILINE)
    assert steps == [(str(step), "8") for step in range(1, 9)]
    end = ran.talk[ran.talk.index("[8/8]") :]
    assert str(ran.root) in end
    assert "Try next:" in end
    assert ran.facts["txid"] in ran.talk
    for name in NODES:
        assert f"{name}: refuse" in end
    assert ran.facts["seconds"] < 240


def test_amounts_are_in_btc_and_sat_also_in_a_pipe(ran: Ran) -> None:
    assert "Try to steal 25 BTC (2,500,000,000 sat)" in ran.talk
    assert not re.search(r"\d_\d{3}sat", ran.talk)


def test_what_it_says_to_try_next_works(ran: Ran) -> None:
    (typed,) = re.findall(r"^  assent (descriptor .*)$", ran.talk, re.MULTILINE)
    program = LocalCluster(ran.root, {}).program("demo")
    done = subprocess.run([*program, *typed.split()], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.strip()) == (0, ran.facts["descriptor"]), done.stderr


def test_it_says_no_secret_and_leaves_no_process(ran: Ran) -> None:
    said = ran.out + ran.talk
    logs = "".join(path.read_text() for path in ran.root.glob("*.log"))
    for name in (*NODES, COORDINATOR, CLIENT):
        passphrase = (ran.root / f"{name}.passphrase").read_bytes().strip()
        seed = unseal_seed(ran.place(name), passphrase)
        for text in (said, logs):
            assert passphrase.decode() not in text
            assert seed.expose().hex() not in text
            assert not any(" ".join(run) in text for run in runs_of(seed.words(), 3))
        assert not ran.place(name).control_socket.exists()
    for process in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            assert str(ran.root).encode() not in process.read_bytes()
        except FileNotFoundError:
            continue  # the process has exited


def test_only_the_demo_seals_its_seeds_with_the_cheap_key_derivation(ran: Ran, binaries: Path) -> None:
    def cost_of(datadir: DataDir) -> object:
        return _read_header(datadir.seed_file.read_bytes(), "seed")[0]

    assert {cost_of(ran.place(name)) for name in (*NODES, COORDINATOR, CLIENT)} == {MINIMUM_COST}
    words = ("init", "--role", "client", "--name", "real", "--network", "signet", "--json")
    place = (
        "--datadir",
        str(ran.root.parent / "real"),
        "--passphrase-file",
        str(ran.root / f"{CLIENT}.passphrase"),
    )
    done = Tour(ran.root.parent, binaries=binaries).assent(*words, *place)
    assert done.returncode == 0, done.stderr
    assert cost_of(DataDir(ran.root.parent / "real", "signet")) == DEFAULT_COST


def runs_of(words: Sequence[str], length: int) -> list[Sequence[str]]:
    return [words[start : start + length] for start in range(len(words) - length + 1)]


def test_a_directory_that_exists_is_refused_and_stays_as_it_is(binaries: Path, tmp_path: Path) -> None:
    (tmp_path / "mine").write_text("mine")
    done = demo(binaries, tmp_path)
    assert done.returncode == 2
    assert done.stderr.splitlines() == [f"assent: --dir {tmp_path} already exists; choose a new directory"]
    assert json.loads(done.stdout)["error"]["exit_code"] == 2
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]


def test_the_api_page_leads_from_it_to_a_mined_payment(ran: Ran, binaries: Path, tmp_path: Path) -> None:
    if not (shutil.which("curl") and shutil.which("jq")):
        pytest.skip("needs curl and jq")
    tour = Tour(tmp_path, binaries=binaries)
    first, rest = "".join(block.text for block in blocks(REPOSITORY / "docs/reference/api.md")).split("\n", 1)
    assert first == "assent demo --dir demo"
    shutil.copytree(ran.root, tmp_path / "demo")
    recipe = (REPOSITORY / "docs/reference/python.md").read_text().partition("## Test with fake coins")[2]
    (tmp_path / "recipe.py").write_text(recipe.split("```")[1].removeprefix("python") + "test_pay()\n")
    running, stopping = rest.split("assent stop")
    rest = f"{running}python recipe.py\nassent stop{stopping}"
    printed = run_in_one_shell(
        tour, rest.replace("8733", str(tour.port)).replace("regtest --", f"regtest --port {free_port()} --")
    )

    [txid] = re.findall(r'^\["already_paid","confirmed","([0-9a-f]{64})"\]$', printed, re.MULTILINE)
    assert txid in (tmp_path / "chain.log").read_text()
    assert re.search(r'"address": "bcrt1p\w+"', printed)
    assert len(re.findall(rf"withdrawal-1,{txid},confirmed,.*,-?250000,", printed)) == 1
    log = (tmp_path / "demo" / CLIENT / "run.log").read_text()
    assert "HTTP API listening" in log
    assert not re.search("assent_[0-9a-f]|withdrawal-1|order-1042|/v1/|bug", log)


def run_in_one_shell(tour: Tour, script: str) -> str:
    """Return what a script printed, and end the processes that it has left running."""
    with (tour.home / "printed").open("w") as printed:
        shell = subprocess.Popen(
            ["bash", "-e", "-o", "pipefail", "-c", script],
            cwd=tour.home,
            env=tour.environment(),
            stdin=subprocess.DEVNULL,
            stdout=printed,
            start_new_session=True,
        )
    try:
        assert shell.wait(180) == 0, (tour.home / "printed").read_text()
    finally:
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        if DataDir(tour.home / "demo" / CLIENT, "regtest").control_socket.exists():
            tour.assent("stop", "--datadir", f"demo/{CLIENT}")
    return (tour.home / "printed").read_text()
