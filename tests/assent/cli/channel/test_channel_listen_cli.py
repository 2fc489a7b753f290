# tier: quick
"""`assent channel listen` edits a node's config.yaml, and refuses what nobody could connect to."""

import json
import socket
from dataclasses import replace
from types import SimpleNamespace

import pytest
from worlds.channel_members import World

from assent._device.system_services.needs import _ports
from assent.cli.commands import run
from assent.node import Node
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.walletdb.backend_config import NodeBackend
from cluster.process.live_settings import next_config
from cluster.process.party import opened
from cluster.process.settings.config import Config, parse_config, read_config, write_config
from cluster.process.settings.config_edit import store_chain


def make(root, role):
    datadir = DataDir(root, "regtest")
    root.chmod(0o700)
    datadir.path.mkdir(mode=0o700)
    write_private(datadir.config_file, write_config(Config(role, "home", "regtest")) + b"# mine\n")
    return datadir


@pytest.fixture
def listen(tmp_path, capsys):
    def call(*words):
        code = run(["channel", "listen", *words, "--datadir", str(tmp_path), "--json"])
        return code, json.loads(capsys.readouterr().out)

    return call


@pytest.mark.parametrize(
    ("words", "endpoint", "bind"),
    [
        (["192.168.1.20"], "tcp://192.168.1.20:7715", "tcp://192.168.1.20:7715"),
        (["tcp://home.example:9000"], "tcp://home.example:9000", "tcp://0.0.0.0:9000"),
        (["abc.onion"], "tcp://abc.onion:7715", "tcp://127.0.0.1:7715"),
        (["[2001:db8::1]", "--bind", "[::]:9000"], "tcp://[2001:db8::1]:7715", "tcp://[::]:9000"),
        (["203.0.113.7:9000", "--bind", "0.0.0.0"], "tcp://203.0.113.7:9000", "tcp://0.0.0.0:9000"),
    ],
)
def test_an_address_is_saved_allowed_by_the_service_and_removed_again(
    tmp_path, listen, words, endpoint, bind
):
    datadir = make(tmp_path, "node")
    before = datadir.config_file.read_text()
    code, facts = listen(*words)
    config = read_config(datadir)
    assert (code, facts["endpoint"], facts["bind"], config.member_listen) == (0, endpoint, bind, endpoint)
    assert parse_config(write_config(config).decode(), "config.yaml") == config
    assert list(_ports(datadir, config)) == [int(bind[-4:])]
    assert listen("--off")[0] == 0
    assert datadir.config_file.read_text() == before
    assert not list(_ports(datadir, read_config(datadir)))


@pytest.mark.parametrize(
    ("role", "words", "error"),
    [
        ("node", [], "listen-required"),
        ("node", ["a", "--off"], "conflicting-options"),
        ("node", ["0.0.0.0"], "invalid-endpoint"),
        ("node", ["a:0"], "invalid-endpoint"),
        ("node", ["::1"], "invalid-endpoint"),
        ("node", ["a", "--bind", "name.example"], "invalid-endpoint"),
        ("node", ["a", "--bind", "0.0.0.0:*"], "invalid-endpoint"),
        ("client", ["a"], "wrong-role"),
    ],
)
def test_bad_input_changes_nothing(tmp_path, listen, role, words, error):
    datadir = make(tmp_path, role)
    before = datadir.config_file.read_text()
    assert listen(*words)[1]["error"]["code"] == error
    assert datadir.config_file.read_text() == before


@pytest.mark.parametrize(
    ("role", "value"), [("coordinator", "tcp://a:1"), ("node", "a:1"), ("node", f"tcp://{'a.' * 130}a:1")]
)
def test_a_wrong_setting_is_refused_with_its_line(role, value):
    with pytest.raises(SettingsError, match=r"5.*member_listen"):
        parse_config(f"version: 1\nrole: {role}\nname: a\nnetwork: regtest\nmember_listen: {value}\n", "file")


@pytest.fixture
def running(tmp_path, monkeypatch):
    """The data directory of a running member with a backend, whose owner is at a terminal."""
    datadir = make(tmp_path, "node")
    config = replace(read_config(datadir), chain=(NodeBackend("127.0.0.1:1"),))
    write_private(datadir.config_file, write_config(config))
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr(Node, "is_running", lambda node: True)
    monkeypatch.setattr(Node, "status", lambda node: SimpleNamespace(channels=["channels"]))
    monkeypatch.setattr(Node, "use_settings", lambda node, digest, key: next_config(datadir, config, digest))
    monkeypatch.setattr("assent.cli.common.node_settings.owner_signer", lambda call, node: None)
    return datadir


def test_only_now_asks_for_the_passphrase_and_a_taken_port_then_changes_nothing(running, listen):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        assert "cannot-listen" in str(listen(address, "--now")) and not read_config(running).member_listen
        assert listen(address)[1]["applied"] is False
    assert listen(address, "--now")[1]["applied"]


@pytest.mark.parametrize("more", [(), ("--now",)])
@pytest.mark.parametrize(
    ("stage", "waiting_sats", "is_kept"),
    [("funding", 0, True), ("funded", 0, True), ("closed", 900, True), ("closed", 0, False)],
)
def test_a_member_keeps_its_last_backend_while_a_channel_holds_coins(
    running, tmp_path, capsys, monkeypatch, stage, waiting_sats, is_kept, more
):
    wallet = SimpleNamespace(channels=[SimpleNamespace(stage=stage, waiting_sats=waiting_sats)])
    monkeypatch.setattr(Node, "status", lambda node: SimpleNamespace(channels=[wallet]))
    run(["chain", "use", "default", "--node", *more, "--datadir", str(tmp_path), "--json"])
    code = json.loads(capsys.readouterr().out).get("error", {}).get("code")
    assert (code, bool(read_config(running).chain)) == ("channels-open" if is_kept else None, is_kept)


@pytest.mark.parametrize("is_member", [True, False])
def test_a_stopped_member_keeps_its_last_backend(tmp_path, is_member):
    (tmp_path / "pass").touch(0o600)
    (tmp_path / "pass").write_text("correct horse\n")
    at = "--datadir", str(tmp_path / "node")
    who = "--role", "node", "--name", "home", "--network", "regtest", "--kdf-memory", "19"
    assert run(["init", *who, *at, "--passphrase-file", str(tmp_path / "pass")]) == 0
    datadir = DataDir(tmp_path / "node", "regtest")
    store_chain(datadir, (NodeBackend("127.0.0.1:1"),), "")
    if is_member:
        with opened(datadir, "node") as party:
            party.store.append([record for record in World().members[0].seat.disk if record.kind == "wallet"])
    code = run(["chain", "use", "default", "--node", *at])
    assert (bool(code), bool(read_config(datadir).chain)) == (is_member, is_member)
