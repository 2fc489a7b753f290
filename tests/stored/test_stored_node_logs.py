"""`assent node log` lists the logs that every release has written."""

from __future__ import annotations

import json

import pytest
from stored.archives import RELEASE, releases, unpack
from stored.stored_channels import Reopened
from worlds.node_logs import requests_of

from assent.cli.commands import run


def listed(root, capsys):
    assert run(["node", "log", "--json", "--datadir", str(root)]) == 0
    return json.loads(capsys.readouterr().out)["entries"]


def files_below(root):
    return {file: file.stat().st_mtime_ns for file in root.rglob("*")}


@pytest.mark.parametrize("archive", releases("release-{}.tar.gz"))
def test_a_stored_cluster_lists_its_payments(archive, tmp_path, capsys):
    root = unpack(archive, tmp_path)
    before = files_below(root)
    entries = listed(root / "home", capsys)
    requests = [entry for entry in entries if entry["kind"] == "payment"]
    proofs = [entry["outcome"] for entry in entries if entry["kind"] == "proof"]
    assert proofs == (["signed"] if "proof" in json.loads((root / "facts.json").read_text()) else [])
    assert [entry["outcome"] for entry in requests if entry["outcome"] != "open"] == [
        "signed",
        "signed",
        "refused",
    ]
    rent = requests[0]
    assert (rent["sats"], rent["unverified_note"], rent["policy"]["name"]) == (800_000, "rent", "home")
    assert rent["reported_signers"] == ["home", "phone"]
    assert all(listed(root / node, capsys) for node in ("phone", "offline"))
    assert files_below(root) == before


@pytest.mark.parametrize("archive", releases("devices-{}.tar.gz"))
def test_stored_devices_list_their_payments(archive, tmp_path, capsys):
    root = unpack(archive, tmp_path)
    entries = {
        name: listed(root / name / ".local/share/assent", capsys) for name in ("home", "phone", "offline")
    }
    signed = [entry for entry in entries["home"] if entry.get("outcome") == "signed"]
    assert len(signed) >= 3
    assert all(entry["is_verified"] and entry["kind"] == "payment" for entry in signed)
    assert {"members", "policy", "wallet"} <= {entry["kind"] for entry in entries["offline"]}


@pytest.mark.parametrize("release", range(10, RELEASE + 1))
def test_a_stored_channel_wallet_lists_its_payments(release, tmp_path):
    outcomes = [it.outcome for it in requests_of(Reopened(release), tmp_path, with_backup=False)]
    assert outcomes == ([] if release == 10 else ["settled", "approved"])  # release 10 made no payments
