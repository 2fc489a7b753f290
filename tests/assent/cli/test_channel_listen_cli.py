"""`assent channel listen` edits a node's config.yaml, and refuses what nobody could connect to."""

import json

import pytest

from assent._device.system_services.needs import _ports
from assent.cli.commands import run
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.config import Config, parse_config, read_config, write_config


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
