"""`assent passphrase` changes the passphrase of all of a device's parties, and never leaves one unreadable."""

from __future__ import annotations

import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from assent._device.joining.device import Device
from assent._device.keys import passphrase
from assent._device.keys.weak_passphrase import is_very_weak
from assent.cli.commands import run
from assent.cli.common.call import PassphraseSource
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.money import own_approval
from cluster.errors import WrongPassphrase
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import unseal_seed
from cluster.process.settings.config import COMPANION_ROLES
from cluster.protocol.keys.sealed import MINIMUM_COST
from cluster.protocol.keys.seed import Seed

OLD, NEW, SEED = b"old horse", b"new horse", bytes(range(32))
CHANGE = ("--datadir", "home", "--kdf-memory", "19", "--new-passphrase-file", "new")


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DataDir:
    """The node of a first device, with its coordinator and client below it."""
    monkeypatch.chdir(tmp_path)
    for name, text in {"old": OLD, "new": NEW, "bad": b"another horse"}.items():
        write_private(tmp_path / name, text + b"\n")
    datadir = DataDir(tmp_path / "home", "regtest")
    device = Device(datadir, "node", "home", Seed(SEED), OLD, MINIMUM_COST)
    datadir.create()
    device.make()
    device.make("coordinator", listen="tcp://127.0.0.1:9")
    device.make("client")
    return datadir


def changed(by: str = "old") -> int:
    return run(["passphrase", *CHANGE, "--passphrase-file", by])


def opened_by(datadir: DataDir) -> set[bytes]:
    """Return the passphrases, of the old and the new, that decrypt a party's seed."""
    found = set()
    for known in (OLD, NEW):
        try:
            seed = unseal_seed(datadir, known)
        except WrongPassphrase:
            continue
        root, role = datadir.root, datadir.root.name
        assert seed.expose() == (Seed(SEED).beside(role).expose() if role in COMPANION_ROLES else SEED), root
        found.add(known)
    return found


def parties(node: DataDir) -> list[DataDir]:
    return [node, *map(node.beside, COMPANION_ROLES)]


def test_the_new_one_opens_all_parties_and_the_old_one_none(node: DataDir) -> None:
    assert changed() == 0
    assert [opened_by(one) for one in parties(node)] == [{NEW}] * 3
    assert {one.seed_file.stat().st_mode & 0o777 for one in parties(node)} == {0o600}
    assert changed() == 7, "the old one is nobody's any more"


def test_a_wrong_old_one_or_the_same_again_changes_nothing(
    node: DataDir, capsys: pytest.CaptureFixture[str], last_error
) -> None:
    before = [one.seed_file.read_bytes() for one in parties(node)]
    assert changed("bad") == 7
    assert last_error() == "wrong-passphrase"
    write_private(Path("new"), OLD)
    assert changed() == 2
    assert last_error() == "same-passphrase"
    assert [one.seed_file.read_bytes() for one in parties(node)] == before


@pytest.mark.parametrize("after", [0, 1, 2])
def test_after_a_power_cut_in_the_middle_the_same_command_goes_on(
    node: DataDir, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], after: int
) -> None:
    written: list[Path] = []

    def cut(path: Path, data: bytes) -> None:
        if len(written) == after:
            raise KeyboardInterrupt
        written.append(path)
        write_private(path, data)

    with monkeypatch.context() as patched:
        patched.setattr(passphrase, "write_private", cut)
        assert changed() == 130
    found = [opened_by(one) for one in parties(node)]
    assert all(len(one) == 1 for one in found)
    assert found[0] == {OLD}, "the node's comes last"
    assert sum(one == {NEW} for one in found) == after
    if after:
        assert run(["run", "--datadir", "home", "--passphrase-file", "old"]) == 7
        assert "run `assent passphrase` again" in capsys.readouterr().err
    assert changed() == 0
    assert [opened_by(one) for one in parties(node)] == [{NEW}] * 3


@pytest.mark.parametrize(
    "weak", ["", "k9#Tz", "password1", "Summer2024!", "bitcoin123", "qwertyuiop", "a" * 4000], ids=len
)
def test_short_common_and_repetitive_passphrases_are_very_weak(weak: str) -> None:
    assert is_very_weak(weak.encode())
    assert not is_very_weak(f"tulip ocean grader mint fjörd {weak}".encode())


@pytest.mark.parametrize(
    ("new", "is_terminal", "warns"),
    [("hunter2", True, True), ("hunter2", False, False), ("tulip ocean grader mint", True, False)],
)
def test_a_very_weak_one_is_accepted_with_a_warning_that_reaches_no_log(
    node: DataDir,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    new: str,
    is_terminal: bool,
    warns: bool,
) -> None:
    write_private(Path("new"), new.encode())
    monkeypatch.setattr(sys.stderr, "isatty", lambda: is_terminal)
    assert changed() == 0
    out, err = capsys.readouterr()
    assert ("easy to guess" in err) == warns
    assert new not in out + err
    assert unseal_seed(node, new.encode()).expose() == SEED


@pytest.mark.parametrize("clock", ["monotonic", "time"])
def test_pay_asks_again_after_the_process_was_stopped_or_the_machine_slept(monkeypatch, clock):
    now_s = {"monotonic": 1.0, "time": 1.0}
    clocks = SimpleNamespace(monotonic=lambda: now_s["monotonic"], time=lambda: now_s["time"])
    monkeypatch.setattr(own_approval, "time", clocks)
    monkeypatch.setattr(own_approval, "unseal_seed", lambda *_: None)
    monkeypatch.setattr(own_approval, "signer_of", lambda *_: "by the kept passphrase")
    monkeypatch.setattr(own_approval, "owner_signer", lambda *_: "by a prompt")
    call = OnePassphrase(None, None, None, PassphraseSource(kept=[OLD]))
    question = own_approval._Question(call, SimpleNamespace(datadir=None), bool)
    assert question._signer(None, None) == "by the kept passphrase"
    now_s[clock] += own_approval.KEPT_S
    assert question._signer(None, None) == "by a prompt"
