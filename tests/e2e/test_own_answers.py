"""A sole owner approves within `assent pay`, and withdraws a payment by refusing it. The processes are real."""

from __future__ import annotations

import json
import shlex

import pytest
from e2e.joined import FRIEND
from e2e.terminals import PROGRAM, Terminal
from e2e.test_air_gapped_round_trip import FEE, owner  # noqa: F401
from worlds.waiting import eventually

pytestmark = pytest.mark.ordered

QUESTION, NUMBER = "Approve. Type yes: ", r"verification number: (\d{6})"


class Desk:
    def __init__(self, owner):  # noqa: F811
        self.owner, self.devices = owner, owner.devices

    def file(self, name, text=""):
        path = self.devices.root / f"{name}.pass"
        path.touch(0o600)
        path.write_text(text or f"the passphrase of {name}")
        return "--passphrase-file", str(path)

    def json(self, name, *words, exits=0):
        done = self.devices.run(name, *words, "--json")
        assert done.returncode == exits, done.stderr
        return json.loads(done.stdout)

    def starts(self, *words, name="home"):
        """Start a payment from a script, and return its request's id once both online nodes have it."""
        paying = "pay", FRIEND, *FEE, *words, "--again", "--wait", "0s", *self.file(name)
        request_id = self.json(name, *paying, exits=5)["payment"]["request_id"]
        eventually(lambda: self.asks("home", request_id) and self.asks("phone", request_id))
        return request_id

    def asks(self, name, request_id):
        return request_id in [matter["id"] for matter in self.json(name, "pending")["pending"]]

    def pays(self, amount, *words, name="home"):
        at = self.devices.begin(name, "pay", FRIEND, amount, *FEE, *words)
        self.owner.terminals.append(at)
        at.answer("Passphrase: ", f"the passphrase of {name}")
        return at

    def shell(self, name, *commands):
        """Run commands as a person does, in an interactive shell."""
        script = "; ".join([*(shlex.join([*PROGRAM, *words]) for words in commands), "exit $?"])
        at = Terminal(script, env=self.devices.people[name].env, program=["/bin/bash", "--norc", "-ic"])
        self.owner.terminals.append(at)
        return at

    def status(self):
        return self.owner.payment()["status"]

    def cancels(self):
        self.json("home", "cancel", *self.file("home"))

    def completes(self, at, name):
        self.owner.approves_on(name)
        at.see("waiting for a miner")
        self.owner.miner.mines(self.owner.payment()["txid"])
        assert at.end() == 0, at.screen


@pytest.fixture
def desk(owner):  # noqa: F811
    return Desk(owner)


@pytest.mark.parametrize(("name", "other"), [("home", "phone"), ("phone", "home")])
def test_pay_takes_the_approval_without_an_id_or_a_second_passphrase(desk, name, other):
    at = desk.pays(f"0.0{len(name)}btc", name=name)
    at.see(rf"(?s)It reads the request as:.*to {FRIEND}.*match words")
    at.answer(QUESTION, "yes")
    at.see("You approved it on this device")
    desk.completes(at, other)
    assert at.screen.count("Passphrase: ") == 1


def test_the_largest_tier_needs_no_number_from_the_same_screen(desk):
    at = desk.pays("0.3btc")
    at.answer(QUESTION, "yes")
    at.see("You approved it on this device")
    assert not desk.asks("home", desk.owner.payment()["request_id"])
    desk.cancels()
    assert at.end() == 4


def test_nothing_is_approved_without_a_yes_to_the_question(desk):
    at = desk.pays("0.011btc")
    at.answer(QUESTION, "")
    at.see("not approved here")
    assert desk.asks("home", desk.owner.payment()["request_id"])
    desk.cancels()
    assert at.end() == 4


def test_the_question_ends_when_the_request_is_answered_elsewhere(desk):
    at = desk.pays("0.012btc")
    at.see(QUESTION)
    desk.owner.approves_on("home")
    at.see("no longer asked")
    desk.completes(at, "phone")


def test_a_repeated_command_shows_the_number_and_asks(desk):
    request_id = desk.starts("0.013btc")
    at = desk.pays("0.013btc")
    at.see(NUMBER)
    at.answer(QUESTION, "yes")
    eventually(lambda: not desk.asks("home", request_id))
    desk.completes(at, "phone")


@pytest.mark.parametrize("option", ["--yes", "--json", "file"])
def test_the_options_of_scripts_approve_nothing(desk, option):
    words = "pay", FRIEND, "0.014btc", *FEE, "--again", "--wait", "3s"
    at = desk.devices.begin("home", *words, *(desk.file("home") if option == "file" else [option]))
    if option != "file":
        at.answer("Passphrase: ", "the passphrase of home")
    assert at.end() == 5 and "Approve?" not in at.screen
    assert desk.asks("home", desk.owner.payment()["request_id"])
    desk.cancels()


def test_an_unlocked_terminal_still_needs_the_passphrase_to_approve(desk):
    at = desk.shell("home", ["unlock"], ["pay", FRIEND, "0.015btc", *FEE])
    at.answer("Passphrase: ", "the passphrase of home")
    at.answer("Go ahead. Type yes: ", "yes\nno")  # what is typed ahead is no answer
    at.answer(QUESTION, "yes")
    at.answer("Passphrase: ", "a wrong one")
    at.see("Passphrase: ")
    assert desk.asks("home", desk.owner.payment()["request_id"])
    at.type("the passphrase of home")
    at.see("You approved it on this device")
    desk.completes(at, "phone")
    assert "the passphrase of home" not in at.screen


@pytest.mark.parametrize("name", ["home", "phone"])
def test_a_refusal_frees_the_coins_and_ends_the_other_question(desk, name):
    available_sats = desk.json("home", "balance")["available_sats"]
    request_id = desk.starts(f"0.0021{len(name)}btc")
    assert desk.json(name, "refuse", request_id)["withdrawn"] == desk.owner.payment()["id"]
    assert desk.json("home", "balance")["available_sats"] == available_sats
    eventually(lambda: not desk.asks("home", request_id) and not desk.asks("phone", request_id))


@pytest.mark.parametrize("name", ["home", "phone"])
@pytest.mark.parametrize("words", [["--all"], ["0.0023btc", "--key", "move-0123456789ab-{}"]])
def test_a_refusal_withdraws_no_sweep_and_no_part_of_a_move(desk, name, words):
    number = len(name)  # a refusal would also hold for the same transaction in the next case
    request_id = desk.starts(*(word.format(number) for word in words), "--fee", f"{number}sat/vB")
    assert "withdrawn" not in desk.json(name, "refuse", request_id, *desk.file(name))
    assert desk.status() == "awaiting_approval"
    desk.cancels()
