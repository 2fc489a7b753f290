# tier: quick
"""Hints name the right node, wallet and URL, and ask only what applies."""

from types import SimpleNamespace

import click
import pytest
from worlds.ports import free_port

from assent._client.members.news import unacknowledged_names
from assent._client.status.cluster_status import node_report
from assent._device.members import reviewing
from assent._device.members.voters import NodeVoter
from assent.cli.commands import run
from assent.cli.common.call import Call
from assent.cli.common.output import Output
from assent.cli.joining.entering import _phone_steps
from assent.cli.member import voting
from assent.cli.status.status import _node_line
from cluster.admin.control.status_replies import PeerShown
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config_edit import store_gateway
from cluster.process.settings.gateway_config import GatewayConfig
from cluster.protocol.members.statements import Edits


def a_directory(datadir, role):
    datadir.create()
    datadir.config_file.write_text(f"version: 1\nrole: {role}\nname: home\nnetwork: regtest\n")
    datadir.config_file.chmod(0o600)
    return datadir


def test_only_a_computer_that_is_really_off_may_be_a_spare(tmp_path, monkeypatch, capsys):
    datadir, asked = DataDir(tmp_path, "regtest"), []
    PhoneBackups(a_directory(datadir.beside("coordinator"), "coordinator").path).keep("phone", b"parcel")
    peers = {name: PeerShown(name, None, False, "") for name in ("phone", "drawer")}
    peers["office"] = PeerShown("office", None, False, "", clock_off_ms=-3_000)  # it has just started

    def absent(*_):
        return tuple(name for name, peer in peers.items() if peer.heard_s is None)

    status = SimpleNamespace(heads=SimpleNamespace(peers=peers.values()))
    voter = NodeVoter(SimpleNamespace(datadir=datadir, status=lambda: status, members=lambda: None), None)
    monkeypatch.setattr(
        reviewing.time, "sleep", lambda _: peers.update(office=PeerShown("office", 0, False, ""))
    )
    monkeypatch.setattr(voting, "absent_nodes", absent)
    monkeypatch.setattr(voting, "air_gapped_of", lambda _: ())
    monkeypatch.setattr(NodeVoter, "roster_store", lambda _: None)
    monkeypatch.setattr(voting, "is_needed", lambda *_: False)
    monkeypatch.setattr(voting, "spare_keys", lambda _, names: [name.encode() for name in names])
    monkeypatch.setattr(click, "confirm", lambda question, err: not asked.append(question.split()[0]))
    edits = voting.with_offered_spares(Call(Output(as_json=False), None, None), voter, Edits())
    assert (asked, edits.spares) == (["drawer"], (b"drawer",))
    assert "The app on phone is closed" in capsys.readouterr().err


def test_a_successor_with_the_same_name_is_called_the_new_one():
    shown = SimpleNamespace(former=[SimpleNamespace(name="phone")], unacknowledged=("offline", "phone"))
    assert unacknowledged_names(shown) == "offline, the new phone"


def test_a_clients_status_names_the_frozen_wallets():
    wallets = [SimpleNamespace(wallet_id=bytes([n]) * 32, policy_digest=b"", frozen=n > 0) for n in range(3)]
    beat = SimpleNamespace(clock_ms=0, chain_height=1, wallets=wallets)
    view = SimpleNamespace(beat=beat, reach="online", clock_off_ms=lambda _: 0)
    line = _node_line(node_report("home", view, 0, {bytes(32): "daily", b"\x01" * 32: "savings"}))
    assert "ago, FROZEN: savings, FROZEN: wallet 02020202; " in line


def test_a_new_coordinator_gets_the_steps_for_phones_only_with_a_gateway(tmp_path):
    coordinator = a_directory(DataDir(tmp_path / "data", "regtest"), "coordinator")
    assert "member export" not in _phone_steps(coordinator)
    store_gateway(coordinator, GatewayConfig())
    assert "member export" in _phone_steps(coordinator)


@pytest.mark.parametrize("words", [("use", "WHERE"), ("use", "ftp://WHERE"), ("test",)])
def test_the_hints_on_regtest_give_the_form_that_its_chain_needs(tmp_path, capsys, words):
    root = a_directory(DataDir(tmp_path / "data", "regtest"), "client").root
    words = [word.replace("WHERE", f"127.0.0.1:{free_port()}") for word in words]
    assert run(["chain", *words, "--datadir", str(root)]) != 0
    assert "tcp://" in capsys.readouterr().err
