"""Each way of listing too many payees ends with one line that gives the limit and says what to do."""

from pathlib import Path

import pytest
from btclib.b32 import address_from_witness
from worlds.call_counts import at_most_calls
from worlds.homely import AT_NODE, PASS, Home

from assent.cli.commands import run
from cluster.errors import ConfigError
from cluster.io.settings.payee_files import parse_payees
from taproot import Network

POLICY = """\
schema: 1
name: shop
change: {nodes: [node0, role1], cooldown: 24h}
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: suppliers, when: {pays_only: [suppliers, own]}, then: approve}
lists:
  suppliers:
"""

LISTED, NEW = (address_from_witness(0, bytes([number]) * 32, "regtest") for number in (1, 2))
LINE = f"    - {LISTED}   # supplier 1234\n"


@pytest.mark.parametrize("command", ["lint", "diff", "set"])
def test_a_file_with_5000_named_payees(tmp_path, monkeypatch, capsys, command):
    monkeypatch.chdir(tmp_path)
    Home.make(tmp_path, POLICY + LINE)
    Path("shop.yaml").write_text(POLICY + LINE * 5_000)
    capsys.readouterr()
    assert run(["policy", command, "shop.yaml", *AT_NODE]) == ConfigError.exit_code
    [line] = capsys.readouterr().err.splitlines()
    assert "256 KiB" in line and "file:payees.csv" in line


@pytest.mark.parametrize(("kib", "limit"), [(256, "256 KiB"), (251, "500 KiB")])
def test_one_more_payee_in_a_full_policy(tmp_path, monkeypatch, capsys, kib, limit):
    monkeypatch.chdir(tmp_path)
    with Home.make(tmp_path, (POLICY + LINE).ljust(kib * 1024 - 1, "#") + "\n").running():
        capsys.readouterr()
        assert run(["policy", "allow", NEW, "--name", "new", "--yes", *AT_NODE, *PASS]) in (2, 3)
    line = capsys.readouterr().err.splitlines()[-1]
    assert limit in line and "file:payees.csv" in line


def test_a_long_payee_file_is_refused_before_its_addresses_are_read(monkeypatch):
    monkeypatch.setattr("cluster.io.settings.payee_files.MOST_PAYEES", 100)
    with at_most_calls(50_000), pytest.raises(ConfigError) as raised:
        parse_payees(f"{LISTED}\n".encode() * 50_000, "staff.csv", Network.REGTEST)
    assert raised.value.code == "too-many-payees"
