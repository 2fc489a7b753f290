# tier: all
"""`assent policy upgrade` proposes today's ready policy as an ordinary change."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from worlds.homely import AT_NODE, PASS, Home

from assent._device.checks.doctor import ProblemCode, find_problems
from assent._device.policies.upgrade import UpgradeAvailable
from assent.cli.commands import run
from assent.node import Node
from assent_migrations.earlier_policies import EARLIER_POLICIES
from assent_migrations.previous_policies import PREVIOUS_POLICIES
from cluster.features.pairing.protocol.set_ups import with_rescue
from cluster.io.settings.payees import with_payee
from cluster.signer.node.owner_commands import PolicyProposed
from taproot import Network, WalletPath
from taproot.scripts import script_to_address

RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
BOB = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
ANYONE_CAN_SPEND = script_to_address(b"\x52\x20" + bytes(range(32)), Network.REGTEST)
SOLO = EARLIER_POLICIES["solo"]


@pytest.fixture
def make(tmp_path, monkeypatch):
    def made(policy: str) -> Home:
        monkeypatch.chdir(tmp_path)
        home = Home.make(tmp_path, policy)
        home.world.run(ms=10_000)
        return home

    return made


@pytest.fixture
def upgrade(capsys):
    def ran(*words: str):
        capsys.readouterr()
        code = run(["policy", "upgrade", *words, "--json", *AT_NODE, *PASS])
        return code, json.loads(capsys.readouterr().out)

    return ran


def has_upgrade(home):
    events = []
    find_problems(home.datadir, events.append)
    return UpgradeAvailable() in events


def pending(home):
    return [*home.world.node("node0").policies.own.pending.values()]


def test_it_includes_a_pending_payee_and_a_repeat_does_not_restart_the_wait(make, upgrade):
    home = make(SOLO)
    home.world.answer("node0", PolicyProposed(with_payee(SOLO, "friends", BOB)))
    with home.running():
        assert has_upgrade(home)
        code, said = upgrade("--dry-run")
        assert (code, said["state"], said["recognised"], said["has_rescue"]) == (
            0,
            "available",
            "solo",
            False,
        )
        assert "limits.fee.max_rate" in {change["path"] for change in said["changes"]}
        assert pending(home)[0].texts.text != said["text"]
        code, said = upgrade("--rescue-to", RESCUE)
        [change] = pending(home)
        assert (code, said["state"], said["text"]) == (5, "pending", change.texts.text)
        assert BOB in change.texts.text
        assert RESCUE in change.texts.text
        for again in (upgrade(), upgrade("--rescue-to", RESCUE)):
            assert (again[0], again[1]["change"]["id"]) == (5, change.terms.id.hex())
        assert not has_upgrade(home)
        assert upgrade("--rescue-to", BOB)[1]["error"]["code"] == "upgrade-drops-rules"
        for wrong in ("bc1qar0srrr7xfkvy5l643lydnw9re59gtzzwf5mdq", RESCUE[:-1] + "2", "friends"):
            assert upgrade("--rescue-to", wrong)[1]["error"]["code"] == "invalid-address"
        assert upgrade("--set-up", "company", "--force")[1]["error"]["code"] == "wrong-set-up"
        assert pending(home) == [change]
        assert upgrade("--rescue-to", BOB, "--force")[1]["change"]["id"] != change.terms.id.hex()


def test_it_refuses_a_rescue_address_that_saves_nothing(make, upgrade):
    home = make(SOLO)
    own = home.wallet.public.address(WalletPath(0, 3))
    with home.running():
        for wrong in (own, ANYONE_CAN_SPEND):
            assert upgrade("--rescue-to", wrong)[1]["error"]["code"] == "invalid-address"
        backup = Node(home.datadir).backup(home.wallet.charter.name).file
    home.lay_down()
    home.datadir.backup_dir.mkdir(exist_ok=True)
    home.datadir.backup_file("savings").write_text(backup)
    assert upgrade("--rescue-to", own, "--out", "new.yaml")[1]["error"]["code"] == "invalid-address"


def test_the_doctor_only_reminds_of_what_an_earlier_release_did_not_ask_for(make, capsys, monkeypatch):
    def doctor():
        capsys.readouterr()
        code, said = run(["doctor", "--json", *AT_NODE]), json.loads(capsys.readouterr().out)
        return code, said["found"], {reminder["code"]: reminder["text"] for reminder in said["reminders"]}

    for check in ("anchor_problems", "_check_links", "_check_separate_machines", "_check_service"):
        monkeypatch.setattr(f"assent._device.checks.doctor.{check}", lambda *_: ())
    monkeypatch.setattr("assent._device.checks.doctor.has_copy_outside", lambda *_: True)
    home = make(SOLO)
    with home.running():
        code, found, reminders = doctor()
        assert (code, found) == (0, [])
        assert {"no-rescue", "copy-outdated"} <= set(reminders)
        assert run(["doctor", *AT_NODE]) == 0
        assert "no rescue address" in capsys.readouterr().out
        own = home.wallet.public.address(WalletPath(0, 3))
        home.world.answer("node0", PolicyProposed(with_rescue(SOLO, own)))
        home.world.advance(49 * 3_600_000)
        home.world.run(ms=100)
        assert "its own" in doctor()[2]["no-rescue"]
    assert not ProblemCode.SINGLE_LOSS.is_reminder


def test_a_company_without_treasurers_is_told_how_to_replace_them(make, upgrade, monkeypatch):
    with monkeypatch.context() as removed_later:
        removed_later.setattr(
            "cluster.signer.node.policies.policies.impossible_consents", lambda rule, roster: ""
        )
        home = make(EARLIER_POLICIES["company"])
    with home.running():
        error = upgrade()[1]["error"]
    assert error["code"] == "policy-change-locked"
    assert "assent member replace NAME --with NEW" in error["text"]
    assert not pending(home)


def test_a_stopped_node_writes_the_policy_to_a_file(make, upgrade):
    make(EARLIER_POLICIES["drawer"]).lay_down()
    assert upgrade("--set-up", "solo")[1]["error"]["code"] == "not-running"
    for _ in range(2):
        code, said = upgrade("--set-up", "solo", "--out", "new.yaml")
        assert (code, Path("new.yaml").read_text()) == (0, said["text"])
    assert run(["policy", "lint", "--offline", "new.yaml"]) == 0


def test_the_screen_is_in_words(make, capsys):
    mine = "  - {name: mine, when: {pays_only: friends, sent_up_to: 9sat}, then: ask}\n  - name: larger"
    text = with_payee(PREVIOUS_POLICIES["solo"], "friends", BOB).replace("  - name: larger", mine)
    with make(text.replace("0.1btc", "0.2btc")).running():
        capsys.readouterr()
        assert run(["policy", "upgrade", "--dry-run", *AT_NODE]) == 0
    screen = capsys.readouterr().err
    assert "kept: your list `friends`\n" in screen
    assert "kept: your tier `mine`\n" in screen
    assert "approved spends no longer count against its budget" in screen
    assert not {"{", "["} & set(screen)


def test_a_company_gets_the_new_keys_with_its_rescue(tmp_path, monkeypatch, upgrade):
    monkeypatch.chdir(tmp_path)
    home = Home.make(
        tmp_path, PREVIOUS_POLICIES["company"], people=dict.fromkeys(("ann", "ben", "cara"), ("treasurer",))
    )
    with home.running():
        said = upgrade("--rescue-to", RESCUE)[1]
    assert (said["state"], RESCUE in said["text"]) == ("pending", True)
    assert "counts: unasked}" in said["text"]
