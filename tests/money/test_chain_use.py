"""`assent chain use`, `chain test` and `doctor`, with a Bitcoin node on loopback."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from worlds.core_peer import CorePeer, a_long_chain
from worlds.ports import free_port
from worlds.socks import proxy

from assent._client.backend.sync_progress import SyncProgress
from assent.cli.commands import run
from assent.cli.money.backend_urls import Credentials, backends_of
from chain.source import Step
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import CoreBackend, ElectrumBackend, NodeBackend
from cluster.process.settings.config import Config, parse_config, read_config, write_config
from cluster.process.settings.config_edit import store_chain
from taproot import Network

BLOCKS = a_long_chain([b"\x51\x20" + b"\x09" * 32] * 3)
HEAD = "version: 1\nrole: client\nname: laptop\nnetwork: regtest\n"
BACKENDS = (
    NodeBackend("[::1]:8333"),
    ElectrumBackend("::1", 50002, True, b"\x12" * 32),
    CoreBackend("http://127.0.0.1:8332", Path('/my "odd": disk/#cookie')),
)


def a_directory(root, role, datadir=None):
    datadir = datadir or DataDir(root, "regtest")
    datadir.path.mkdir(mode=0o700, parents=True)
    datadir.root.chmod(0o700)
    datadir.config_file.write_text(HEAD.replace("client", role))
    datadir.config_file.chmod(0o600)
    return datadir


@pytest.fixture
def place(tmp_path):
    return a_directory(tmp_path / "data", "client")


@pytest.fixture
def assent(tmp_path, capsys):
    def assent(*words, code=0):
        ended = run([*words, "--datadir", str(tmp_path / "data"), "--json"])
        out, err = capsys.readouterr()
        assert ended == code, (out, err)
        return json.loads(out), err

    return assent


def where(peer):
    return f"127.0.0.1:{peer.place[1]}"


def test_a_backend_that_works_is_saved_and_doctor_reports_its_death(place, assent):
    with CorePeer(BLOCKS) as peer:
        assert assent("chain", "use", where(peer))[0]["height"] == 3
        assert assent("chain", "test")[0]["nodes"] == where(peer)
        assert assent("doctor")[0] == {"found": [], "reminders": []}
    [problem] = assent("doctor", code=3)[0]["found"]
    assert problem["code"] == "chain-away"
    assert where(peer) in problem["text"]
    assent("chain", "use", "default")
    assert place.config_file.read_text() == HEAD


def test_a_dead_backend_is_not_saved(place, assent):
    assert "was not changed" in assent("chain", "use", f"127.0.0.1:{free_port()}", code=9)[1]
    assert place.config_file.read_text() == HEAD


def test_a_backend_that_takes_no_transactions_is_saved_with_a_warning(place, assent):
    with CorePeer(BLOCKS, blocks_only=True) as peer:
        facts, talk = assent("chain", "use", where(peer))
        assert "takes no transactions" in assent("doctor")[1]
    assert "takes no transactions" in facts["warnings"][0]
    assert "takes no transactions" in talk


def test_a_shorter_regtest_chain_works_once_the_named_file_is_deleted(place, assent):
    with CorePeer(a_long_chain([b"\x51"] * 20)) as old, CorePeer(BLOCKS) as new:
        assent("chain", "use", where(old))
        assert f"delete {place.headers_file}" in assent("chain", "use", where(new), code=9)[1]
        place.headers_file.unlink()
        assert assent("chain", "use", where(new))[0]["height"] == 3


def test_the_proxy_is_set_with_an_onion_backend(place, assent):
    name = "a" * 56 + ".onion"
    with CorePeer(BLOCKS) as peer, proxy({name: peer.place[1]}) as tor:
        assent("chain", "use", name, "--socks", tor.where)
        assert assent("chain", "test")[0]["height"] == 3
        assent("chain", "use", where(peer), "--socks", "none")
    assert read_config(place).socks == ""


def test_the_node_of_a_device_has_a_backend_of_its_own(tmp_path, assent):
    node = a_directory(tmp_path / "data", "node")
    client = a_directory(None, "client", node.beside("client"))
    with CorePeer(BLOCKS) as one, CorePeer(BLOCKS) as other:
        assent("chain", "use", where(one))
        assert read_config(node).chain == ()
        assert "--node" in assent("chain", "test", "--node", code=9)[1]
        assert "when it starts" in assent("chain", "use", where(other), "--node")[1]
    assert (read_config(client).chain, read_config(node).chain) == (
        (NodeBackend(where(one)),),
        (NodeBackend(where(other)),),
    )
    found = assent("doctor", code=3)[0]["found"]
    assert [problem["code"] for problem in found].count("chain-away") == 2


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["a b"], "HOST:PORT"),
        (["host:99999"], "HOST:PORT"),
        (["ftp://host:21"], "HOST:PORT"),
        (["ssl://host"], "ssl://HOST:PORT"),
        (["http://node.example:8332"], "expose the RPC password"),
        (["http://me:hunter2@127.0.0.1:8332"], "--password-file"),
        (["ssl://host:1", "--certificate", "ab"], "64 hex digits"),
        (["host:1", "--certificate", "ab" * 32], "ssl://"),
        (["host:1", "--cookie-file", "c"], "http://"),
        (["default", "host:1"], "cannot be combined"),
        (["host:1", "--socks", "tor"], "127.0.0.1:9050"),
        (["host:1", "--node"], "client's"),
    ],
)
def test_a_mistake_gets_one_line_and_changes_nothing(place, assent, words, says):
    _, talk = assent("chain", "use", *words, code=2)
    assert says in talk
    assert (talk.count("\n"), "hunter2" in talk, place.config_file.read_text()) == (1, False, HEAD)


def test_core_is_opened_with_the_cookie_of_its_network():
    [core] = backends_of(["http://127.0.0.1:38332/"], Network.SIGNET, Credentials())
    assert core.cookie_file.parts[-2:] == ("signet", ".cookie")


@pytest.mark.parametrize(
    "text",
    [
        f"{HEAD}# mine\nopen_requests: 7",
        f"{HEAD}chain: old:1  # old\n\n# mine\nopen_requests: 7\n",
        f"{HEAD}chain:\n- old:1\n# old\n- kind: electrum\n  url: tcp://old:2\n# mine\nopen_requests: 7\n",
        f"\ufeffchain: [old:1,\n  old:2]\n{HEAD}# mine\nopen_requests: 7\n".replace("\n", "\r\n"),
        "{version: 1, role: client, name: laptop, network: regtest, chain: 'old:1', open_requests: 7}",
    ],
)
def test_the_other_settings_and_comments_stay(place, text):
    place.config_file.write_bytes(text.encode())
    before = read_config(place)
    store_chain(place, BACKENDS, "")
    assert read_config(place) == replace(before, chain=BACKENDS)
    assert ("# mine" in place.config_file.read_text()) == ("# mine" in text)


def test_a_config_that_is_written_anew_keeps_its_backend():
    config = Config("node", "home", "regtest", chain=BACKENDS, open_requests=7, socks="127.0.0.1:9150")
    assert parse_config(write_config(config).decode(), "config.yaml") == config


def test_progress_has_an_estimate_and_a_short_sync_shows_none():
    lines, now_s = [], [0.0]
    progress = SyncProgress(lambda event: lines.append(event.describe()), lambda: now_s[0])
    for at_s, step, done in [
        (0.1, Step.HEADERS, 990_000),
        (0.2, Step.HEADERS, 991_000),
        (1, Step.BLOCKS, 961_000),
        (11, Step.BLOCKS, 962_000),
        (12, Step.BLOCKS, 963_000),
        (291, Step.BLOCKS, 990_000),
        (301, Step.BLOCKS, 991_000),
    ]:
        now_s[0] = at_s
        progress.progress(step, done, 991_000)
    assert lines == [
        "  scanning blocks: 962,000 of 991,000, about 5 minutes left",
        "  scanning blocks: 990,000 of 991,000, about 10 s left",
        "  scanning blocks: 991,000 of 991,000, done",
    ]
