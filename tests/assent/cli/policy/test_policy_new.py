# tier: quick
"""A built-in policy adapted to another network and the user's addresses loads and passes its own test cases."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml

from assent.cli.commands import run

FRIEND = "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx"
RESCUE = "tb1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3q0sl5k7"


@pytest.mark.parametrize(
    "name", ["home", "phone", "offline", "shop", "solo", "couple", "couple-spare", "drawer", "company"]
)
def test_a_profile_for_signet(tmp_path: Path, name: str, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / f"{name}.yaml"
    typed = ["policy", "new", name, "--network", "signet", "--friend", FRIEND, "--rescue", RESCUE]
    assert run([*typed, "--out", str(file), "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["network"] == "signet"
    assert "bcrt1" not in file.read_text()
    assert run(["policy", "test", str(file)]) == 0
    assert run([*typed, "--out", str(file)]) == 3, "it is not overwritten"


def test_an_address_of_another_network_is_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "home.yaml"
    assert run(["policy", "new", "home", "--network", "mainnet", "--friend", FRIEND, "--out", str(file)]) == 2
    assert "an address of mainnet" in capsys.readouterr().err
    assert not file.exists()


@pytest.mark.parametrize("name", ["solo", "couple", "couple-spare", "drawer", "company"])
def test_a_profile_of_start_gets_a_rescue_and_no_payee_by_it(tmp_path: Path, name: str) -> None:
    file = tmp_path / "new.yaml"
    assert run(["policy", "new", name, "--network", "signet", "--rescue", RESCUE, "--out", str(file)]) == 0
    written = yaml.safe_load(file.read_text())
    assert written["rescue"]["to"] == RESCUE
    asked = {"owner": True, "people": {"treasurer": 1}} if name == "company" else {"match": True}
    assert written["rescue"]["then"] == {"ask": asked}
    assert file.read_text().count(RESCUE) == 1


@pytest.mark.parametrize(("name", "has_payees"), [("solo", True), ("company", True), ("drawer", False)])
def test_no_address_is_left_out_without_a_word(tmp_path: Path, name: str, has_payees: bool, capsys) -> None:
    file = tmp_path / "new.yaml"
    typed = ["policy", "new", name, "--network", "signet", "--friend", FRIEND, "--list", f"pals(={RESCUE}"]
    assert run([*typed, "--out", str(file)]) == 0
    assert (FRIEND in file.read_text()) == has_payees
    assert capsys.readouterr().err.count("are left out") == (1 if has_payees else 2)


@pytest.mark.parametrize(("name", "warns"), [("couple", True), ("couple-spare", True), ("solo", False)])
def test_the_example_partners_are_pointed_out(tmp_path: Path, name: str, warns: bool, capsys) -> None:
    assert run(["policy", "new", name, "--network", "signet", "--out", str(tmp_path / "new.yaml")]) == 0
    assert ("ann and bob" in capsys.readouterr().err) is warns


def test_a_recovered_channel_members_policy_needs_no_addresses(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert run(["policy", "new", "channels", "--network", "regtest"]) == 0
    assert "channels" in yaml.safe_load((tmp_path / "channels.yaml").read_text())
    assert run(["policy", "test", "channels.yaml"]) == 0
