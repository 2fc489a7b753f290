"""A descriptor for other software can be written without `musig()`, and comes with how to scan for its coins."""

import json
from datetime import UTC, datetime

import pytest
from worlds.homely import Home
from worlds.leaving import file_of, wallet_in
from worlds.nodes import OPEN
from worlds.seeded import datadir_in, recovered

from assent.cli.commands import run
from taproot import same_wallet

GAP = "with a gap limit of at least 1,000"


def client_of(root, file):
    (root / "backup.json").write_bytes(file)
    recovered(root, "client", "client", root / "backup.json")
    return ["--datadir", str(datadir_in(root).root)]


@pytest.mark.parametrize("shape", ["cosigned", "leaves"])
def test_a_plain_descriptor_has_no_musig_and_the_same_addresses(shape, tmp_path, capsys):
    wallet = wallet_in(file_of(shape))
    command = ["descriptor", "--wallet", wallet.charter.name, *client_of(tmp_path, file_of(shape))]
    assert run(command) == 0
    assert capsys.readouterr().out == wallet.public.descriptor() + "\n"
    assert "musig(" in wallet.public.descriptor()
    assert run([*command, "--plain"]) == 0
    plain = capsys.readouterr().out
    assert not any(syntax in plain for syntax in ("musig(", "<"))
    assert same_wallet(wallet.public, plain) is None
    assert run([*command, "--plain", "--json"]) == 0
    facts = json.loads(capsys.readouterr().out)
    assert facts["descriptors"] == plain.split()
    assert "musig(" not in facts["descriptor"]


def test_descriptors_come_with_the_first_day_and_the_gap_limit(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, OPEN)
    home.lay_down_client()
    [plan] = home.world.node("node0").keygen.plans.values()
    day = datetime.fromtimestamp(plan.made_ms / 1000, UTC).date()
    formats = (["wallet", "show", "--format", form] for form in ("core", "descriptor", "bip388"))
    with home.running():
        for command in (["descriptor"], ["descriptor", "--plain"], *formats):
            for place in ("client", "node0"):
                capsys.readouterr()
                assert run([*command, "--datadir", place]) == 0
                out, err = capsys.readouterr()
                assert f"first day ({day} UTC) {GAP}" in err
                assert "gap" not in out.split()


def test_an_unknown_first_day_is_not_invented(tmp_path, capsys):
    fields = json.loads(file_of("cosigned"))
    del fields["made"]
    assert run(["descriptor", *client_of(tmp_path, json.dumps(fields).encode())]) == 0
    assert f"first day {GAP}" in capsys.readouterr().err


def test_the_gap_limit_covers_every_address_that_was_skipped_or_handed_out(tmp_path, capsys):
    client = client_of(tmp_path, file_of("tree"))
    for command, gap in (
        (["address", "--used", "1000"], "2,000"),
        (["receive", "--no-sync"], "2,001"),
        (["address", "--used-change", "1500"], "2,500"),
    ):
        assert run([*command, *client]) == 0
        assert run(["descriptor", *client]) == 0
        assert f"gap limit of at least {gap}," in capsys.readouterr().err


def test_a_nodes_gap_limit_covers_the_addresses_of_the_client_on_its_device(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, OPEN)
    home.lay_down_client()
    assert run(["address", "--used", "1000", "--datadir", "client"]) == 0
    (tmp_path / "client").rename(tmp_path / "node0" / "client")
    with home.running():
        assert run(["descriptor", "--datadir", "node0"]) == 0
    assert "gap limit of at least 2,000," in capsys.readouterr().err
