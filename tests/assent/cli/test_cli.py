"""The `assent` command, run in process: its output, the files that it writes, and its errors."""

from __future__ import annotations

import json
import os
import stat
from io import StringIO
from pathlib import Path
from unittest.mock import patch

import pytest

from assent.cli.commands import run
from assent.cli.common.output import foreign
from cluster.errors import StateError, WrongPassphrase
from cluster.io.storage.anchor import Anchor
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, unseal_seed
from cluster.protocol.records.log import Anchored, Head
from cluster.protocol.roster.roster import match_words


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    for name, text in {"pass": "correct horse\n", "bad": "wrong\n"}.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o600)
    return tmp_path


PASS = ("--passphrase-file", "pass")
CLOSED = str(2**31 - 1)
"""A file descriptor that is never open, however many tests the process has run."""


def init(name: str, role: str = "node", *more: str) -> int:
    return run(
        ["init", "--role", role, "--name", name, "--datadir", name, "--kdf-memory", "19", *PASS, *more]
    )


def error_of(capsys: pytest.CaptureFixture[str]) -> str:
    """Return the one-line error message of the last command."""
    err = capsys.readouterr().err
    lines = [line for line in err.splitlines() if line.startswith("assent: ")]
    assert len(lines) == 1, err
    return lines[0]


def test_init_makes_a_private_directory_and_shows_the_words_once(
    home: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert init("home", "node", "--json") == 0
    out, err = capsys.readouterr()
    facts = json.loads(out)
    assert facts["role"] == "node"
    assert Path(facts["public_part"]).exists()
    datadir = DataDir(home / "home", "regtest")
    seed = unseal_seed(datadir, b"correct horse")
    words = seed.words()
    assert all(f"{at}. {word}" in err for at, word in enumerate(words, 1))
    assert "They restore nothing without the wallet's backup" in err
    assert not any(f" {word} " in out for word in words)
    for path in datadir.path.rglob("*"):
        if path.is_file():
            assert " ".join(words).encode() not in path.read_bytes()
            assert stat.S_IMODE(path.stat().st_mode) in {0o600, 0o644}
    with opened(datadir, "node") as party:
        assert party.config.name == "home"
        assert list(party.records) == []
        assert party.keys(seed).identity().public.hex() == facts["identity"]
    with pytest.raises(WrongPassphrase):
        unseal_seed(datadir, b"wrong")


def test_init_touches_nothing_that_is_there(
    home: Path, capsys: pytest.CaptureFixture[str], last_error
) -> None:
    assert init("home") == 0
    before = {path: path.read_bytes() for path in home.rglob("*") if path.is_file()}
    capsys.readouterr()
    assert init("home") == 3
    assert last_error() == "datadir-exists"
    assert error_of(capsys)
    assert {path: path.read_bytes() for path in home.rglob("*") if path.is_file()} == before


def test_an_anchor_is_made_with_the_node_and_stands_in_its_config(
    home: Path, capsys: pytest.CaptureFixture[str], last_error
) -> None:
    other = home / 'the "other" disk'
    other.mkdir(mode=0o755)
    file = other / "home.anchor"
    assert init("home", "node", "--anchor", str(file), "--json") == 0
    out, err = capsys.readouterr()
    assert json.loads(out)["anchor"] == str(file)
    assert "on the same disk as its data" in err
    datadir = DataDir(home / "home", "regtest")
    with opened(datadir, "node") as party:
        assert party.config.anchor == str(file)
        keys = party.keys(unseal_seed(datadir, b"correct horse"))
        assert Anchor(file, keys.anchor_key()).read() == Anchored(Head(), 0, "")
    assert init("phone", "node", "--anchor", str(file)) == 3  # another node's
    assert last_error() == "file-exists"
    assert "anchor" in error_of(capsys)
    assert not (home / "phone").exists()


def test_an_anchor_is_not_inside_its_node_and_goes_when_the_node_is_not_made(
    home: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, last_error
) -> None:
    assert init("home", "node", "--anchor", str(home / "home" / "regtest" / "a")) == 2
    assert last_error() == "invalid-anchor-path"
    assert error_of(capsys)
    (home / "other").mkdir(mode=0o700)

    def full(*_: object, **__: object) -> None:
        raise StateError("full")

    monkeypatch.setattr("assent._device.directory.new_party.make_datadir", full)
    assert init("home", "node", "--anchor", str(home / "other" / "a")) == 3
    assert "full" in error_of(capsys)
    assert list((home / "other").iterdir()) == []


def test_a_node_without_an_anchor_is_told_what_one_is(home: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert init("home") == 0
    assert "has no guard file" in capsys.readouterr().err
    assert init("laptop", "client") == 0
    assert "no guard file" not in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "exit_code", "code", "named"),
    [
        (["init", "--role", "node", "--name", "Home"], 2, "invalid-name", "'Home'"),
        (["init", "--role", "node", "--name", "n\x1b[2J"], 2, "invalid-name", "\\x1b[2J"),
        (["init", "--role", "king", "--name", "home"], 2, "usage", "--role"),
        (["init", "--role", "coordinator", "--name", "relay"], 2, "missing-option", "--listen"),
        (
            ["init", "--role", "coordinator", "--name", "relay", "--listen", "relay:1"],
            3,
            "invalid-endpoint",
            "tcp://",
        ),
        (
            ["init", "--role", "client", "--name", "c", "--listen", "tcp://127.0.0.1:1"],
            2,
            "conflicting-options",
            "--role coordinator",
        ),
        (["init", "--role", "client", "--name", "c", "--policy", "p"], 2, "conflicting-options", "--policy"),
        (
            ["init", "--role", "client", "--name", "c", "--quorum-role", "p"],
            2,
            "conflicting-options",
            "--quorum-role",
        ),
        (
            ["init", "--role", "person", "--name", "c", "--quorum-role", "p"],
            2,
            "conflicting-options",
            "--person-role",
        ),
        (
            ["init", "--role", "node", "--name", "c", "--person-role", "p"],
            2,
            "conflicting-options",
            "--role person",
        ),
        (["init", "--role", "person", "--name", "c", "--person-role", "P"], 2, "invalid-name", "'P'"),
        (
            ["init", "--role", "person", "--name", "c", *["--person-role", "p"] * 2],
            2,
            "invalid-roles",
            "--person-role",
        ),
        (
            ["init", "--role", "person", "--name", "c", "--person", "ann"],
            2,
            "conflicting-options",
            "--role client",
        ),
        (["init", "--role", "client", "--name", "c", "--person", "Ann"], 2, "invalid-name", "'Ann'"),
        (["init", "--role", "node", "--name", "c", "--kdf-memory", "18"], 2, "kdf-memory-out-of-range", "19"),
        (["init", "--role", "node", "--name", "c", "--policy", "missing.yaml"], 3, "config", "missing.yaml"),
        (["init", "--role", "node", "--name", "c"], 2, "passphrase-required", "--passphrase-file"),
        (["init", "--role", "node", "--name", "c", "--passphrase-file", "none"], 3, "file-not-found", "none"),
        (
            ["init", "--role", "node", "--name", "c", "--passphrase-fd", CLOSED],
            2,
            "usage",
            f"--passphrase-fd {CLOSED}",
        ),
        (
            ["init", "--role", "client", "--name", "c", "--anchor", "/a/b"],
            2,
            "conflicting-options",
            "--role node",
        ),
        (["init", "--role", "node", "--name", "c", "--anchor", "a/b"], 2, "invalid-anchor-path", "--anchor"),
        (
            ["init", "--role", "node", "--name", "c", "--anchor", "/a\n/b"],
            2,
            "invalid-anchor-path",
            "--anchor",
        ),
        (
            ["init", "--role", "node", "--name", "c", "--anchor", "/absent/c.anchor"],
            3,
            "file-not-found",
            "/absent",
        ),
        (
            ["init", "--role", "node", "--name", "c", "--anchor", "/dev/null/c.anchor"],
            3,
            "not-a-directory",
            "/dev/null",
        ),
        (["init", "--role", "node", "--name", "c", "--anchor", "/dev/null"], 3, "file-exists", "/dev/null"),
        (
            ["init", "--role", "node", "--name", "c", "--anchor", "/tmp/no-such.anchor"],
            3,
            "insecure-permissions",
            "chmod go-w",
        ),
        (
            ["init", "--role", "node", "--name", "c", "--anchor", "/proc/c.anchor", *PASS],
            3,
            "not-writable" if os.geteuid() else "write-failed",
            "/proc",
        ),
        (["frobnicate"], 2, "unknown-command", "frobnicate"),
        (["status"], 3, "no-datadir", "assent start"),
        (["status", "--frob"], 2, "usage", "--frob"),
        (["roster", "build", "--out", "r", "pass"], 3, "invalid-public-part", "pass"),
        (["roster", "show", "pass"], 3, "invalid-roster", "pass"),
        (["roster", "show", "absent"], 3, "file-not-found", "absent"),
        (["sign", "absent.psbt"], 2, "file-not-found", "absent.psbt"),
        (["sign", "pass"], 2, "invalid-psbt", "pass"),
        (["sign", "pass", "--timeout", "10"], 2, "invalid-duration", "--timeout"),
        (["sign", "pass", "--expires", "0h"], 2, "invalid-duration", "--expires"),
        (["recover", "--backup", "pass", "--name", "home"], 3, "invalid-backup", "pass"),
    ],
)
def test_bad_input_is_one_line_and_leaves_nothing(
    home: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    arguments: list[str],
    exit_code: int,
    code: str,
    named: str,
) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(home / "xdg"))
    monkeypatch.setattr("sys.stdin", open(os.devnull))  # noqa: SIM115
    before = sorted(home.rglob("*"))
    assert run(arguments) == exit_code
    assert named in error_of(capsys)
    assert sorted(home.rglob("*")) == before
    assert run([*arguments, "--json"]) == exit_code
    error = json.loads(capsys.readouterr().out)["error"]
    assert (error["exit_code"], error["code"]) == (exit_code, code)
    assert sorted(home.rglob("*")) == before


def three(home: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert init("one") == 0
    assert init("relay", "coordinator", "--listen", "tcp://127.0.0.1:1") == 0
    assert init("laptop", "client") == 0
    parts = [str(path) for path in sorted(home.glob("*/regtest/public.json"))]
    assert run(["roster", "build", "--out", "roster.json", *parts]) == 0
    capsys.readouterr()


def test_a_roster_is_built_shown_accepted_once_and_never_changed(
    home: Path, capsys: pytest.CaptureFixture[str], last_error
) -> None:
    three(home, capsys)
    assert run(["roster", "show", "roster.json", "--json"]) == 0
    shown = json.loads(capsys.readouterr().out)
    assert len(shown["words"]) == 12
    assert [node["name"] for node in shown["nodes"]] == ["one"]
    assert run(["roster", "accept", "roster.json", "--yes", "--datadir", "one", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["words"] == shown["words"]
    assert run(["roster", "accept", "roster.json", "--yes", "--datadir", "one"]) == 0
    with opened(DataDir(home / "one", "regtest")) as party:
        assert [record.kind for record in party.records] == ["roster"]
    parts = [str(path) for path in sorted(home.glob("*/regtest/public.json"))]
    assert run(["roster", "build", "--out", "other.json", *parts]) == 0
    capsys.readouterr()
    assert run(["roster", "accept", "other.json", "--yes", "--datadir", "one", "--json"]) == 3
    assert json.loads(capsys.readouterr().out)["error"]["code"] == "roster-already-accepted"
    assert run(["roster", "build", "--out", "roster.json", *parts]) == 3
    assert last_error() == "file-exists"
    assert "roster.json" in error_of(capsys)


@pytest.mark.parametrize(
    ("typed", "code"), [("yes", 0), ("y", 0), (" Y ", 0), ("", 3), ("no", 3), ("yeah", 3)]
)
def test_a_confirmation_may_be_short(
    home: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, typed: str, code: int
) -> None:
    three(home, capsys)
    monkeypatch.setattr("sys.stdin", StringIO(f"{typed}\n"))
    assert run(["roster", "accept", "roster.json", "--datadir", "one"]) == code


def test_accepting_a_roster_computes_its_slow_fingerprint_once(home: Path, capsys, monkeypatch) -> None:
    three(home, capsys)
    monkeypatch.setattr("sys.stdin", StringIO("yes\n"))
    with patch("assent._device.directory.roster.match_words", wraps=match_words) as computed:
        assert run(["roster", "accept", "roster.json", "--datadir", "one"]) == 0
    assert computed.call_count == 1


def test_a_roster_without_this_party_is_refused(
    home: Path, capsys: pytest.CaptureFixture[str], last_error
) -> None:
    three(home, capsys)
    assert init("stranger") == 0
    capsys.readouterr()
    assert run(["roster", "accept", "roster.json", "--yes", "--datadir", "stranger"]) == 3
    assert last_error() == "not-in-roster"
    assert "stranger" in error_of(capsys)


def test_what_needs_something_first_says_what(
    home: Path, capsys: pytest.CaptureFixture[str], last_error
) -> None:
    three(home, capsys)
    cases = [
        (["node", "run", "--datadir", "one", *PASS], 3, "no-roster", "assent roster accept"),
        (["node", "run", "--datadir", "laptop", *PASS], 3, "wrong-role", "client's"),
        (["coordinator", "run", "--datadir", "one", *PASS], 3, "wrong-role", "node's"),
        (["keygen", "--name", "w", "--threshold", "1", "--datadir", "one", *PASS], 3, "wrong-role", "client"),
        (
            ["keygen", "--name", "w", "--threshold", "1", "--datadir", "laptop", *PASS],
            3,
            "no-roster",
            "assent roster accept",
        ),
        (["pending", "--datadir", "one"], 3, "not-running", "`assent node run`"),
        (["approve", "0123456789", "--datadir", "one", *PASS], 3, "not-running", "`assent node run`"),
        (["refuse", "0123456789", "--datadir", "one"], 3, "not-running", "`assent node run`"),
        (["pending", "--datadir", "laptop"], 3, "no-roster", "roster accept"),
        (["address", "--datadir", "laptop"], 3, "no-wallet", "wallet"),
        (["descriptor", "--wallet", "w", "--datadir", "laptop"], 3, "unknown-wallet", "wallet w"),
        (["backup", "show", "--datadir", "laptop"], 3, "no-wallet", "wallet"),
        (["policy", "show", "--datadir", "one"], 3, "no-policy", "`assent policy set FILE`"),
    ]
    for arguments, exit_code, code, named in cases:
        assert (run(arguments), last_error()) == (exit_code, code), arguments
        assert named in error_of(capsys), arguments
    assert run(["roster", "accept", "roster.json", "--yes", "--datadir", "laptop"]) == 0
    capsys.readouterr()
    assert run(["status", "--datadir", "laptop", "--passphrase-file", "bad"]) == 7
    assert last_error() == "wrong-passphrase"
    assert error_of(capsys)


def test_a_directory_in_use_is_left_alone(
    home: Path, capsys: pytest.CaptureFixture[str], last_error, monkeypatch
) -> None:
    monkeypatch.setattr("cluster.process.party.UNSERVED_LOCK_TIMEOUT_S", 0)
    three(home, capsys)
    with DataDir(home / "one", "regtest").lock():
        assert run(["roster", "accept", "roster.json", "--yes", "--datadir", "one"]) == 3
    assert last_error() == "datadir-in-use"
    assert error_of(capsys)


def test_mainnet_waits_for_the_config(home: Path, capsys: pytest.CaptureFixture[str], last_error) -> None:
    assert init("home", "node", "--network", "mainnet") == 0
    capsys.readouterr()
    assert run(["policy", "show", "--datadir", "home"]) == 3
    assert last_error() == "mainnet-not-allowed"
    assert "allow_mainnet: true" in error_of(capsys)
    config = home / "home" / "mainnet" / "config.yaml"
    config.write_text(config.read_text().replace("allow_mainnet: false", "allow_mainnet: true"))
    assert run(["policy", "show", "--datadir", "home"]) == 3
    assert last_error() == "no-policy"
    assert "`assent policy set FILE`" in error_of(capsys)


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        (
            "version: 1",
            "version: 2",
            "config.yaml:2: version: unsupported version; this program reads version 1",
        ),
        ("role: node", "role: king", "role"),
        ("name: home", "name: HOME", "name"),
        ("network: regtest", "network: signet", "regtest"),
        ("network: regtest", "netwerk: regtest", "did you mean `network`"),
        ("name: home", "name: phone", "public.json"),
        ("name: home", "name: [home", "config.yaml"),
    ],
)
def test_a_damaged_config_is_named_with_its_line(
    home: Path, capsys: pytest.CaptureFixture[str], old: str, new: str, said: str
) -> None:
    assert init("home") == 0
    capsys.readouterr()
    config = home / "home" / "regtest" / "config.yaml"
    config.write_text(config.read_text().replace(old, new))
    assert run(["policy", "show", "--datadir", "home"]) == 3
    assert said in error_of(capsys)


def test_a_node_takes_a_policy_while_it_does_not_run(home: Path, capsys: pytest.CaptureFixture[str]) -> None:
    profile = Path(__file__).parents[3] / "configs" / "home.yaml"
    assert init("home", "node", "--policy", str(profile)) == 0
    capsys.readouterr()
    assert run(["policy", "show", "--datadir", "home", "--json"]) == 0
    shown = json.loads(capsys.readouterr().out)
    assert shown["text"] == profile.read_text()
    text = profile.read_text().replace("sent: unlimited", "sent: 0.5btc", 1)
    (home / "middle.yaml").write_text(text)
    (home / "strict.yaml").write_text(text.replace("sent: 0.5btc", "sent: 0.4btc", 1))
    assert run(["policy", "set", "strict.yaml", "--datadir", "home", "--passphrase-file", "bad"]) == 7
    capsys.readouterr()
    assert run(["policy", "set", "strict.yaml", "--datadir", "home", *PASS, "--json"]) == 0
    facts = json.loads(capsys.readouterr().out)
    assert facts["digest"] != shown["digest"]
    assert (facts["version"], facts["direction"], facts["in_force"]) == (2, "tighter", True)
    (home / "broken.yaml").write_text("schema: 1\nname: home\n")
    assert run(["policy", "set", "broken.yaml", "--datadir", "home", *PASS]) == 3
    assert "broken.yaml:" in error_of(capsys)


def test_a_bug_is_one_line(
    home: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken(*_: object) -> None:
        raise ZeroDivisionError("secret things")

    monkeypatch.setattr("assent.cli.by_hand.setup.read_history", broken)
    assert run(["roster", "show", "pass"]) == 1
    out, err = capsys.readouterr()
    assert err.count("\n") == 1
    assert "bug: ZeroDivisionError" in err
    assert "secret things" not in err + out
    assert run(["roster", "show", "pass", "--debug", "--json"]) == 1
    out, err = capsys.readouterr()
    assert "Traceback" in err
    assert json.loads(out)["error"]["kind"] == "bug"


def test_help_and_version_need_no_directory(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["--version"]) == 0
    assert capsys.readouterr().out.startswith("assent, version ")
    assert run(["help"]) == 0
    listed = capsys.readouterr().out
    assert run([]) == 2
    for name in ("init", "keygen", "sign", "recover"):
        assert name in listed
        assert run([name, "--help"]) == 0
        assert "--json" in capsys.readouterr().out


def test_a_foreign_string_repaints_nothing() -> None:
    shown = foreign("pay\x1b[1A\u202e 5 sat\nrefused\u2066")
    assert shown == "“pay\\x1b[1A\\u202e 5 sat\\nrefused\\u2066” (unverified)"
