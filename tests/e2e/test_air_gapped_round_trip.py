"""Under the three tiers, a payment's round trip takes one command and one passphrase on each side."""

from __future__ import annotations

import json
import re
import time
from contextlib import closing
from subprocess import DEVNULL, PIPE, Popen

import pytest
from e2e.joined import FRIEND, QUICK, Devices
from e2e.offline_device import Safe, joins
from e2e.terminals import PROGRAM
from e2e.test_air_gapped_signer import Miner, at_home, newest_payment
from e2e.test_inbox_air_gapped import typed
from e2e.tour import free_port
from worlds.waiting import eventually

from assent.demo.chain_server import ChainServer
from assent.demo.play import AGE_S
from assent.demo.regtest import RegtestChain

pytestmark = pytest.mark.ordered

PASSPHRASE = "Passphrase: ", "the passphrase of home"
RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
FEE = "--fee", "2sat/vB"


class Tiers(Devices):
    def start(self, *more):
        tiers = "--set-up", "tiers", "--small-up-to", "200000sat", "--offline-above", "0.1btc"
        listen = "--listen", f"127.0.0.1:{self.port}"
        at = self.begin("home", "start", *listen, *QUICK, *tiers, "--rescue-to", RESCUE, *more)
        at.answer("called.*: ", "home")
        self.people["home"].sets_up(at)
        self.invitation = at.see(r"assent join (\S+)")[1]
        return at


class Owner:
    """One person with the three devices and a drive."""

    def __init__(self, safe, miner):
        self.safe, self.miner, self.devices = safe, miner, safe.devices
        self.drive = self.devices.root / "drive"
        self.drive.mkdir()
        self.terminals, self.wallet = [], "savings"

    def runs(self, *words):
        at = self.devices.begin("home", *words)
        self.terminals.append(at)
        at.answer(*PASSPHRASE)
        return at

    def pays(self, amount, *, approves=True):
        at = self.runs(
            "pay", FRIEND, amount, *FEE, "--offline", "--out", str(self.drive), "--wallet", self.wallet
        )
        if approves:
            at.answer("Approve. Type yes: ", "yes")
            at.see("Waiting for the answer")
        return at

    def carries(self, payment):
        at = self.runs("offline", "carry", payment["request_id"][:16], "--out", str(self.drive))
        while (prompt := at.see("Type yes: |device: |Waiting for the answer")[0]).endswith(": "):
            assert "yes" in prompt or payment["origin"] != "terminal", "home asks for its own number"
            at.type("yes" if "yes" in prompt else payment["number"])
        return at

    def signs(self, address=FRIEND):
        at = self.safe.gives("sign", str(self.drive))
        while (prompt := at.see(r"The amount: |Its fee: |the address: |showed: |Signed\.")[0]).endswith(": "):
            if "amount" in prompt or "fee" in prompt:
                lead = "pay" if "amount" in prompt else "fee"
                at.type(re.search(rf"\n  {lead}:? .*?([\d,]+ sat)", at.screen)[1])
            else:
                at.type(address[-6:] if "address" in prompt else self.payment()["number"])
        assert at.end() == 0 and at.screen.count("Passphrase: ") == 1, at.screen

    def payment(self):
        listed = self.devices.run("home", "payments", "--json", "--wallet", self.wallet)
        return json.loads(listed.stdout)["payments"][-1]

    def sees_sent(self, at, *, mines=True):
        txid = at.see(r"(\w{64}) is unconfirmed")[1]
        assert at.end() == 0 and at.screen.count("Passphrase: ") == 1, at.screen
        if mines:
            self.miner.mines(txid)

    def approves_on(self, name):
        payment = self.payment()
        at = self.devices.begin(
            name, "approve", payment["request_id"], "--yes", "--number", payment["number"]
        )
        at.answer("Passphrase: ", f"the passphrase of {name}")
        assert at.end() == 0, at.screen
        return at.screen

    def fails(self, name, *words):
        done = self.devices.run(name, *map(str, words))
        assert done.returncode and done.stderr.count("\n") == 1, done.stderr
        return done.stderr

    def starts_home(self):
        at_home(self.safe, "run", "--background")


@pytest.fixture(scope="module")
def owner(tmp_path_factory):
    root, port = tmp_path_factory.mktemp("trip"), free_port()
    with (
        RegtestChain(root / "chain", int(time.time()) - AGE_S) as chain,
        ChainServer(chain, port) as server,
        closing(Tiers(root)) as devices,
    ):
        owner = Owner(Safe(devices, is_warm=True), Miner(chain, server, port))
        owner.miner.funds(devices, joins(owner.safe))
        yield owner
        for at in owner.terminals:
            at.kill()


def test_it_ends_if_the_online_devices_sign_meanwhile(owner):
    at = owner.pays("0.01btc")
    listed = owner.devices.run("home", "pending").stderr
    assert "offline is asked to sign (phone may sign instead)" in listed and "owner of phone" not in listed
    owner.approves_on("phone")
    owner.sees_sent(at)
    assert not list(owner.drive.iterdir())


def test_a_refusal_on_the_drive_is_read_before_the_owner_is_asked(owner):
    at_home(owner.safe, "pay", FRIEND, "0.02btc", *FEE, "--offline", "--wait", "0s", exit_code=5)
    owner.approves_on("phone")
    request = owner.payment()["request_id"]
    assert owner.devices.run("phone", "offline", "export", request, "--out", str(owner.drive)).returncode == 0
    refusing = owner.safe.gives("sign", str(owner.drive))
    refusing.answer("The amount: ", "no")
    assert refusing.end() == 4
    at = owner.runs("offline", "carry", request, "--out", str(owner.drive))
    assert at.see("Type yes: |did not sign")[0] == "did not sign" and at.end() == 4, at.screen
    eventually(lambda: owner.payment()["status"] == "withdrawn")


def test_each_side_takes_one_command_and_one_passphrase(owner):
    at = owner.pays("2btc")
    owner.signs()
    owner.sees_sent(at)
    assert re.findall(r"Step (\d) of 4", at.screen) == list("1234") and "assent approve" not in at.screen
    assert "locked until" not in at.screen
    paid = owner.payment()["id"]
    assert owner.pays("2btc", approves=False).end() == 0
    assert owner.payment()["id"] == paid and not list(owner.drive.iterdir())


def test_nothing_starts_without_a_folder_or_is_approved_without_a_yes(owner):
    pay = "home", "pay", FRIEND, "0.3btc"
    assert "no such folder" in owner.fails(*pay, "--offline", "--out", owner.drive / "absent")
    assert "add --offline" in owner.fails(*pay, "--out", owner.drive)
    at = owner.pays("0.3btc", approves=False)
    at.answer("Approve. Type yes: ", "")
    request = at.see(r"assent cancel (\w+)")[1]
    assert at.end() == 4 and not list(owner.drive.iterdir())
    assert "approve it here" in owner.fails("home", "offline", "export", request, "--out", owner.drive)
    at_home(owner.safe, "cancel", request)


def test_it_resumes_after_an_interruption(owner):
    at = owner.pays("0.4btc")
    at.type("\x03", end="")
    at.see("interrupted.*assent offline carry")
    owner.signs()
    assert "already answered" in owner.fails("offline", "offline", "sign", owner.drive)
    owner.sees_sent(owner.pays("0.4btc", approves=False))


def test_after_a_restart_the_first_import_says_that_the_trip_must_be_repeated(owner):
    at = owner.pays("0.5btc")
    owner.devices.run("home", "stop")
    at.see("node has stopped")
    owner.devices.run("phone", "stop")  # so no peer confirms the records of home
    owner.signs()
    owner.starts_home()
    [answer] = owner.drive.glob("from-*")
    assert "lost their nonces" in owner.fails("home", "offline", "import", answer)
    typed(owner.devices, "phone", "run", "--background")
    at = owner.pays("0.5btc", approves=False)
    at.see("(?s)lost their nonces.*Waiting for the answer")
    owner.signs()
    owner.sees_sent(at)


def test_it_ends_if_the_payment_is_cancelled_or_refused(owner):
    at = owner.pays("0.6btc")
    at_home(owner.safe, "cancel")
    assert at.end() == 4 and not list(owner.drive.iterdir()), at.screen
    at = owner.pays("0.7btc")
    postponing = owner.safe.gives("sign", str(owner.drive))
    postponing.answer("The amount: ", "later")
    assert postponing.end() == 4
    refusing = owner.devices.begin(
        "offline", "refuse", owner.payment()["request_id"], "--out", str(owner.drive)
    )
    refusing.answer("Passphrase: ", "the passphrase of offline")
    assert (refusing.end(), at.end()) == (0, 4), at.screen
    eventually(lambda: newest_payment(owner.safe)["status"] == "failed")


def test_a_refusal_on_the_phone_withdraws_it_and_she_can_pay_again(owner):
    at = owner.pays("0.75btc")
    assert owner.devices.run("phone", "refuse", owner.payment()["request_id"]).returncode == 0
    assert at.end() == 4 and re.search("refused on phone|phone refused", at.screen), at.screen
    eventually(lambda: newest_payment(owner.safe)["status"] == "withdrawn")
    at = owner.pays("0.75btc")
    owner.signs()
    owner.sees_sent(at)


def test_a_plain_payment_its_bump_and_its_cancellation_can_be_carried(owner):
    screen = at_home(owner.safe, "pay", FRIEND, "0.8btc", *FEE, "--wait", "0s", exit_code=5)
    command = f"assent offline carry {owner.payment()['request_id'][:16]} --out FOLDER"
    assert re.search("signer offline is asked to sign .* after a wait", screen) and command in screen, screen
    assert re.search(r"until \d{4}-.*other devices can sign", screen)
    assert re.search(f"(?s){command}.*can sign without offline in", owner.approves_on("phone"))
    at = owner.carries(owner.payment())
    owner.signs()
    owner.sees_sent(at, mines=False)
    assert "offline carry" in at_home(owner.safe, "bump", "--fee", "5sat/vB", "--wait", "0s", exit_code=5)
    at = owner.carries(owner.payment())
    owner.signs()
    owner.sees_sent(at, mines=False)
    # At a usual fee, a cancellation is a small payment.
    at_home(owner.safe, "cancel", "--fee", "250sat/vB", "--wait", "0s", exit_code=5)
    at = owner.carries(owner.payment())
    owner.signs()
    owner.sees_sent(at)
    logged = json.loads(owner.devices.run("offline", "node", "log", "--json").stdout)["entries"][-3:]
    assert [entry["kind"] for entry in logged] == ["payment", "fee-bump", "cancellation"]
    assert {(it["outcome"], it["approved_by"][0]["name"]) for it in logged} == {("partly-signed", "offline")}


def test_a_script_approves_nothing_by_itself(owner):
    passphrase = owner.devices.root / "passphrase"
    passphrase.touch(0o600)
    passphrase.write_text(PASSPHRASE[1])
    words = "pay", FRIEND, "0.82btc", *FEE, "--offline", "--out", owner.drive, "--yes", "--json"
    command, env = [*PROGRAM, *words, "--passphrase-file", passphrase], owner.devices.people["home"].full_env
    with Popen(command, env=env, stdin=DEVNULL, stdout=PIPE, stderr=PIPE, text=True) as script:
        try:
            assert any("assent approve" in line for line in script.stderr) and not list(owner.drive.iterdir())
            owner.approves_on("home")
            assert any("Waiting for the answer" in line for line in script.stderr)
            at_home(owner.safe, "cancel")
            assert json.load(script.stdout)["error"]["code"] == "payment-withdrawn"
        finally:
            script.kill()


def test_a_node_without_a_client_can_carry_it(owner):
    at_home(owner.safe, "pay", FRIEND, "0.83btc", *FEE, "--offline", exit_code=5)
    owner.approves_on("phone")
    at = owner.devices.begin(
        "phone", "offline", "carry", owner.payment()["request_id"], "--out", str(owner.drive)
    )
    at.see("Waiting for the answer")
    owner.signs()
    assert at.end() == 0, at.screen
    owner.miner.mines(owner.payment()["attempts"][-1]["txid"])


def test_a_request_that_expires_soon_is_pointed_out(owner):
    at_home(owner.safe, "pay", FRIEND, "0.85btc", *FEE, "--offline", "--expires", "30m", exit_code=5)
    at = owner.carries(owner.payment())
    assert "WARNING: the request expires in" in at.screen
    at_home(owner.safe, "cancel")
    assert at.end() == 4


def test_a_part_of_a_move_can_be_carried(owner):
    safe, devices = owner.safe, owner.devices
    move = owner.runs("wallet", "move", *FEE, "--wait", "0s")
    proposal = move.see(r"assent approve (\w{8,})")[1]
    for name in ("home", "phone"):
        typed(devices, name, "approve", proposal, "--yes")
    for trip in range(3):
        safe.export()
        at = safe.reads("sign")
        if trip == 0:
            at.answer("Type yes: ", "yes")
        assert at.end() == 0, at.screen
        devices.run("home", "offline", "import", safe.back, "--out", safe.there)
    for name in ("home", "phone"):
        copy = str(devices.root / f"{name}.json")
        for words in (("show", "--wallet", "savings-2", "--out"), ("check",)):
            done = devices.run(name, "backup", *words, copy)
            assert done.returncode == 0, done.stderr
    assert move.end() == 5 and "assent offline carry" in move.screen, move.screen
    at = owner.carries(owner.payment())
    owner.signs(re.search(r" to (bcrt1p\w+)", at.screen)[1])
    owner.sees_sent(at)
    owner.wallet = "savings-2"


def test_a_freeze_ends_it_and_a_rescue_can_be_carried(owner):
    at = owner.pays("0.9btc")
    assert owner.devices.run("home", "freeze").returncode == 0
    assert at.end() == 4 and "frozen" in at.screen, at.screen
    rescue = owner.runs("rescue", "--fee-rate", "2sat/vB", "--wallet", owner.wallet, "--to", RESCUE)
    rescue.see("assent approve")
    at = owner.carries(eventually(lambda: (payment := owner.payment())["request_id"] and payment))
    owner.signs(RESCUE)
    owner.sees_sent(at)
