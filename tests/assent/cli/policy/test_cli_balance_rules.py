"""What the commands tell an owner who writes a rule on the balance."""

import pytest
from worlds.oracles import TENTH, OracleWorld, chain_section

from assent._device.policies.policies import warn_of_pitfalls
from assent.cli.commands import run
from assent.cli.request_rows import request_rows
from cluster.admin.node_handler import NodeHandler
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.codec import encode
from cluster.signer.judge.profiles import Texts
from policy.profile.wording import remaining_of

NO_SECTION = TENTH.format(chain="")


def pending_rows(world):
    handler = NodeHandler(world.node(world.asker), encode(world.roster), world.watch.judges[world.asker])
    facts, _ = handler.handle({"do": "pending"}, world.clock(world.asker), world.entropy())
    return [row for row, _ in request_rows(facts.pending[0], ())]


def test_pending_shows_the_balance_and_the_share():
    world = OracleWorld(TENTH)
    psbt = world.pay(amount_sats=19_500)
    world.tell(psbt)
    world.ask(psbt, ms=3_000)
    assert "  balance: 100_000sat according to the oracles; with its fee this takes 20%" in pending_rows(
        world
    )


def test_without_a_source_pending_says_why_and_not_that_a_tier_approves():
    world = OracleWorld(TENTH.replace("{chain}", ""))
    world.ask(world.pay(), ms=3_000)
    [why] = [row for row in pending_rows(world) if "why:" in row or "balance:" in row]
    assert "cannot decide whether that tier matches" in why
    assert "this node has no chain backend" in why


@pytest.mark.parametrize("section", ["", chain_section(["a", "b"], 2)])
def test_a_failing_case_says_what_to_add(section, tmp_path, capsys):
    path = tmp_path / "p.yaml"
    cases = "  cases: [{name: a, pay: {stranger: 10_000sat}, expect: approve}]\n"
    path.write_text(f"{TENTH.format(chain=section)}tests:\n{cases}")
    assert run(["policy", "test", str(path)]) == 3
    assert capsys.readouterr().out.count("add `chain: {balance: 1000btc}`") == 1
    path.write_text(path.read_text() + "  chain: {balance: 1000btc}\n")
    assert run(["policy", "test", str(path)]) == 0


def test_an_air_gapped_signer_warns_of_a_bypass_before_it_reads_the_bundle(tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "pass").touch(0o600)
    (tmp_path / "pass").write_text("correct horse")
    text = TENTH.format(chain=chain_section(["a", "b"], 2)).replace("then: approve", "then: refuse")
    (tmp_path / "p.yaml").write_text(text)
    at = ("--datadir", "safe", "--passphrase-file", "pass")
    assert run(["init", "--role", "node", "--name", "safe", "--kdf-memory", "19", *at]) == 0
    assert run(["offline", "sign", "missing.bundle", "--policy", "p.yaml", "--out", ".", *at]) != 0
    assert "bypass the refusal of `small`" in capsys.readouterr().err


def test_a_diff_of_two_files_names_the_old_one(tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "old.yaml").write_text(NO_SECTION)
    assert run(["policy", "diff", "old.yaml", "old.yaml"]) == 0
    assert capsys.readouterr().out == "compared with old.yaml: the same\n"


@pytest.mark.parametrize(
    ("left_s", "whole_s", "words"),
    [
        (10, 10, "10 seconds"),
        (80, 90, "1 minute 30 seconds"),
        (13_000, 13_200, "3 hours"),
        (129_000, 129_600, "35 hours"),
        (172_000, 172_800, "47 hours"),
    ],
)
def test_the_rest_of_a_delay_is_never_more_than_the_whole(left_s, whole_s, words):
    assert remaining_of(left_s * 1000, whole_s * 1000) == f"about {words}"


def test_a_config_in_the_middle_of_an_edit_does_not_stop_a_policy_change(tmp_path):
    datadir, events = DataDir(tmp_path / "regtest", "regtest"), []
    datadir.create()
    datadir.config_file.touch(0o600)
    datadir.config_file.write_text("role: [")
    warn_of_pitfalls(datadir, Texts(NO_SECTION.replace("then: approve", "then: refuse")), events.append)
    assert ["bypass the refusal" in event.text for event in events] == [True]
