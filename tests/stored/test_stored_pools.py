"""Two air-gapped signers that made nonce pools under release 15 lose them, and pay through the commands without."""

import sys

import pytest
from e2e.terminals import Terminal
from stored.stored_statements import running
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT
from cluster.errors import Refused, Waiting

WAITS = "When you are back with the second bundle, press Enter"

COUNTING = """
import gc
from assent.__main__ import main
from assent.cli.offline import signing

def list_secrets(call, held):
    kinds = {"Seed", "SecretScalar", "SecretBytes", "IdentityKey", "Vault"}
    print("secrets:", sorted(kinds & {type(item).__name__ for item in gc.get_objects()}), flush=True)
    input()

signing.await_owner = list_secrets
main()
"""
"""The program, which lists the secrets in its memory instead of waiting for the second bundle."""


@pytest.fixture
def cluster(tmp_path):
    with running("pools-15", tmp_path, ["home"]) as cluster:
        (cluster.root / "drive").mkdir()
        yield cluster


def pools(cluster, signer):
    return list(cluster.datadir(signer).rglob("pool-*"))


def requested(cluster):
    signing = cluster.begin(CLIENT, "sign", str(cluster.root / "payment.psbt"), "--tx", "--expires", "7d")
    [request] = eventually(lambda: cluster.node("home").open_requests())
    return signing, request.id


def confirm(terminal):
    amount, address = terminal.see(r"([\d_,]+) sat(?s:.*?)(bcrt1\w+)").groups()
    terminal.answer("The amount: ", amount)
    terminal.answer("characters of the address: ", address[-6:])


def reads(cluster, signer):
    command = cluster.words(signer, "offline", "sign", str(cluster.root / "drive"), passphrase=True)
    terminal = Terminal(program=command, is_warm=True)
    confirm(terminal)
    return terminal


def test_a_pool_is_wiped_also_when_a_copy_brings_it_back(cluster):
    [file] = pools(cluster, "bank")
    copy = file.read_bytes()
    for _ in range(2):
        [wallet] = cluster.told("bank", "offline", "status", passphrase=True)["wallets"]
        assert wallet == {"name": "savings", "stage": "complete"}
        assert not pools(cluster, "bank")
        file.write_bytes(copy)


def test_they_pay_in_separate_steps(cluster):
    (signing, request_id), drive = requested(cluster), str(cluster.root / "drive")
    export = ("offline", "export", request_id, "--to", "bank", "--with", "cellar", "--out", drive)
    eventually(lambda: cluster.run("home", *export).code != Waiting.exit_code)
    bank = reads(cluster, "bank")
    bank.see("Do not close this window")
    bank.answer(WAITS, "")
    bank.see("already answered")
    assert cluster.told("home", "offline", "import", drive)["next"]["for"] == "cellar"
    assert reads(cluster, "cellar").end() == 0
    following = cluster.told("home", "offline", "import", drive)["next"]
    assert (following["for"], following["step"]) == ("bank", "finish")
    bank.answer(WAITS, "")
    confirm(bank)
    assert bank.end() == 0, bank.screen
    assert "next" not in cluster.told("home", "offline", "import", drive)
    assert cluster.finish(signing).need()["transaction"]
    assert not pools(cluster, "bank") + pools(cluster, "cellar")


def test_no_bundle_follows_a_refusal_among_the_answers(cluster):
    (signing, request_id), drive = requested(cluster), str(cluster.root / "drive")
    export = ("offline", "export", request_id, "--to", "cellar", "--with", "bank", "--out", drive)
    eventually(lambda: cluster.run("home", *export).code != Waiting.exit_code)
    cellar = reads(cluster, "cellar")
    cellar.see(WAITS)
    cluster.told("home", "offline", "import", drive)
    assert reads(cluster, "bank").end() == 0
    cluster.told("home", "offline", "import", drive)
    cellar.type("")
    cellar.answer("The amount: ", "no")
    assert cellar.end() == Refused.exit_code, cellar.screen
    [bundle] = (cluster.root / "drive").glob("to-cellar-*")
    bundle.unlink()
    assert cluster.run("home", "offline", "import", drive).code == Refused.exit_code
    assert not bundle.exists()
    signing.kill()
    cluster.finish(signing)


def test_one_command_leads_through_the_trips_and_a_power_cut(cluster):
    signing, request_id = requested(cluster)
    words = (
        "offline",
        "carry",
        request_id,
        "--to",
        "bank",
        "--with",
        "cellar",
        "--out",
        str(cluster.root / "drive"),
    )
    home = Terminal(program=cluster.words("home", *words, passphrase=True), is_warm=True)
    home.see("take the drive to bank, run")
    bank = reads(cluster, "bank")
    bank.see(WAITS)
    bank.kill()
    home.see("take the drive to cellar, run")
    assert reads(cluster, "cellar").end() == 0
    home.see("take the drive to bank, press Enter")
    bank = reads(cluster, "bank")
    bank.see("the signers start again")
    home.see("take the drive to cellar, run")
    assert reads(cluster, "cellar").end() == 0
    home.see("take the drive to bank, press Enter")
    bank.answer(WAITS, "")
    confirm(bank)
    assert (bank.end(), home.end()) == (0, 0), home.screen
    assert cluster.finish(signing).need()["transaction"]


def test_a_waiting_signer_has_no_seed_and_no_share_left(cluster):
    signing, request_id = requested(cluster)
    drive = str(cluster.root / "drive")
    export = ("offline", "export", request_id, "--to", "bank", "--with", "cellar", "--out", drive)
    eventually(lambda: cluster.run("home", *export).code != Waiting.exit_code)
    command = cluster.words("bank", "offline", "sign", drive, passphrase=True)
    bank = Terminal(program=[sys.executable, "-c", COUNTING, *command[command.index("offline") :]])
    confirm(bank)
    assert bank.see(r"secrets: (.*)\n")[1] == "[]"
    bank.kill()
    signing.kill()
    cluster.finish(signing)
