"""`assent backup` on a node and a client with several wallets: which backup it exports, and which copies it accepts."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from contextlib import chdir
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace
from worlds.homely import PASS, Home

from assent._client.backups import copies as backup_copies
from assent._device.checks.doctor import _check_backups
from assent._device.directory.anchors import anchor_beside
from assent.cli.commands import run
from assent.node import Node
from cluster.io.storage.datadir import DataDir
from cluster.process import backup_files
from cluster.process.backup_files import refresh_backups
from cluster.process.party import opened, unseal_seed
from cluster.process.settings.config import read_config
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.backup import Backup, OtherWallet, made_ms_in, read_backup, write_backup
from cluster.protocol.wallets.charter import Charter, LeafPlan

PARTIES = ("node0", "client")


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Home]:
    """Start a node and a client with the wallets `vault` and `savings`. A leaf of `savings` refers to `vault`."""
    root = tmp_path_factory.mktemp("home")
    with chdir(root):
        made = Home.make(root, "")
        key = made.wallet.public.key.key.public_key
        made.world.leaves = (LeafPlan("other", "frost", (), 0, 0, 900, made.wallet.wallet_id, key),)
        made.world.make_wallet(1, "savings")
        made.world.run(ms=2_000)
        with opened(DataDir(root / "client", "regtest")) as party:
            party.append_records(RosterRecord(made.world.now.wall_ms, encode(made.world.roster)))
            party.store.append(made.world.seats["client"].disk)
        with made.running():
            yield made


@pytest.fixture
def told(home: Home, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return a function that runs `assent backup` on a device and returns its JSON output."""
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 8 * 1024 * 1024)

    def tell(party: str, *words: str, code: int = 0) -> dict[str, Any]:
        capsys.readouterr()
        assert run(["backup", *words, "--datadir", party, "--json"]) == code
        out, err = capsys.readouterr()
        assert "Traceback" not in err
        found = json.loads(out)
        assert isinstance(found, dict)
        return found

    return tell


@pytest.mark.parametrize("party", PARTIES)
def test_which_of_several_wallets_is_asked_for_by_name(told: Any, party: str) -> None:
    error = told(party, "show", code=2)["error"]
    assert error["code"] == "ambiguous-wallet"
    assert "vault, savings" in error["text"]
    for name in ("vault", "savings"):
        assert told(party, "show", "--wallet", name)["wallet"] == name


def other_charter(exact: bytes) -> bytes:
    """Add a leaf to a charter, which keeps its keys but changes its addresses."""
    charter = decode(exact, Charter)
    return encode(replace(charter, leaves=(*charter.leaves, LeafPlan("late", "pk", (0,), 1, older=144))))


def other_roster(exact: bytes) -> bytes:
    """Change the coordinator's endpoint in a roster."""
    roster = decode(exact, Roster)
    return encode(
        replace(roster, coordinators=(replace(roster.coordinators[0], endpoint="tcp://10.0.0.9:9"),))
    )


def altered(part: str, backup: Backup) -> Backup:
    """Return a self-consistent backup in which one part was altered."""
    if part == "charter":
        return replace(backup, charter=other_charter(backup.charter))
    if part == "roster":
        return replace(backup, roster=other_roster(backup.roster))
    [vault] = backup.others
    return replace(backup, others=(OtherWallet(other_charter(vault.charter), vault.recovery_data),))


@pytest.mark.parametrize("party", PARTIES)
def test_a_copy_is_whole_only_with_all_that_is_kept(told: Any, tmp_path: Path, party: str) -> None:
    """A copy made during key generation, before any acknowledgements, is also accepted."""
    backup, _ = read_backup(told(party, "show", "--wallet", "savings")["backup"].encode())
    assert len(backup.acks) == 3
    early, copy = replace(backup, acks=()), tmp_path / "copy"
    for whole in (backup, early):
        copy.write_bytes(write_backup(whole))
        assert told(party, "check", str(copy))["whole"]
    for part in ("charter", "roster", "other wallet"):
        copy.write_bytes(write_backup(altered(part, early)))
        error = told(party, "check", str(copy), code=3)["error"]
        assert error["code"] == "backup-differs", part
    copy.write_bytes(write_backup(replace(backup, acks=backup.acks[::-1])))
    assert "the backup was altered" in told(party, "check", str(copy), code=3)["error"]["text"]


def test_a_node_comes_back_with_all_wallets_of_one_print(
    home: Home, told: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The printed backup of `savings` includes `vault`, because one of its leaves refers to it."""
    printed, seed_phrase = tmp_path / "printed.txt", tmp_path / "sheet"
    printed.write_text("\n".join(told("node0", "show", "--wallet", "savings", "--qr")["qr"]))
    seed_phrase.write_text(" ".join(unseal_seed(home.datadir, b"correct horse").words()))
    seed_phrase.chmod(0o600)
    words = ("--name", "node0", "--backup", str(printed), "--words-file", str(seed_phrase), "--yes")
    place = ("--datadir", str(tmp_path / "again"), "--kdf-memory", "19", *PASS)
    assert run(["recover", *words, *place, "--next-receive", "7", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["wallets"] == ["vault", "savings"]
    with opened(DataDir(tmp_path / "again", "regtest"), "node") as party:
        used = [one.wallet_id for one in party.records if one.kind == "used"]
        assert used == [one.wallet_id for one in party.records if one.kind == "wallet"]
        assert len(used) == 2


@pytest.mark.parametrize("form", ["file", "codes"])
def test_a_backup_stands_for_the_file_of_the_roster(
    home: Home, told: Any, capsys: pytest.CaptureFixture[str], form: str
) -> None:
    shown = told("node0", "show", "--wallet", "vault", "--qr")
    text = shown["backup"] if form == "file" else "\n".join(shown["qr"])
    for copy, code in ((text, 0), (text[: len(text) // 2], 3)):
        Path("copy").write_text(copy)
        assert run(["roster", "show", "copy", "--json"]) == code
        out = json.loads(capsys.readouterr().out)
        if code:
            assert out["error"]["text"].startswith("copy: ")
        else:
            assert [node["name"] for node in out["nodes"]] == list(home.world.node_names)


def test_a_recovery_trusts_no_day_in_the_file(
    home: Home, told: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A stolen device can write a late one, which hides coins."""
    shown = told("node0", "show", "--wallet", "vault")["backup"]
    [line] = [line for line in shown.splitlines() if '"made"' in line]
    day = line.split('"')[3]
    assert abs(made_ms_in(shown.encode()) - home.world.now.wall_ms) < 2 * 86_400_000
    older = json.dumps({name: value for name, value in json.loads(shown).items() if name != "made"})
    assert read_backup(older.encode())[0] == read_backup(shown.encode())[0]
    assert made_ms_in(older.encode()) == 0

    seed_phrase, born = tmp_path / "sheet", []
    seed_phrase.write_text(" ".join(unseal_seed(home.datadir, b"correct horse").words()))
    seed_phrase.chmod(0o600)
    for name, text in (("late", shown.replace(day, "2099-01-01")), ("old", older)):
        (tmp_path / f"{name}.json").write_text(text)
        words = (
            "--name",
            "node0",
            "--backup",
            str(tmp_path / f"{name}.json"),
            "--words-file",
            str(seed_phrase),
            "--yes",
        )
        assert (
            run(["recover", *words, "--datadir", str(tmp_path / name), "--kdf-memory", "19", *PASS, "--json"])
            == 0
        )
        with opened(DataDir(tmp_path / name, "regtest"), "node") as party:
            born.append([read(one) for one in party.records if one.kind == "wallet-born"])
    capsys.readouterr()
    assert born == [[], []]


def test_a_node_that_comes_back_without_an_anchor_says_what_to_type(
    home: Home, told: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    copy, seed_phrase, datadir = (
        tmp_path / "copy.json",
        tmp_path / "sheet",
        DataDir(tmp_path / "ann's #2", "regtest"),
    )
    copy.write_text(told("node0", "show", "--wallet", "vault")["backup"])
    seed_phrase.write_text(" ".join(unseal_seed(home.datadir, b"correct horse").words()))
    seed_phrase.chmod(0o600)
    datadir.root.mkdir(mode=0o700)
    (datadir.root / "regtest.anchor").write_text("of its earlier life")
    words = ("--name", "node0", "--backup", str(copy), "--words-file", str(seed_phrase), "--yes")
    assert run(["recover", *words, "--datadir", str(datadir.root), "--kdf-memory", "19", *PASS]) == 0
    assert not read_config(datadir).anchor
    [line] = [line for line in capsys.readouterr().err.splitlines() if "To keep a guard file" in line]
    command = line.partition("run: ")[2]
    subprocess.run(["/bin/sh", "-c", command], check=True)
    assert read_config(datadir).anchor == str(datadir.root / "regtest-2.anchor")
    datadir.root.chmod(0o770)
    assert not anchor_beside(datadir), "others could put an older one back"


def refreshed(home: Home) -> list[str]:
    """Let node0 update its backup files, and return what it tells its owner."""
    world, texts = home.world, []
    party = SimpleNamespace(datadir=home.datadir, roster_exact=encode(world.roster))
    refresh_backups(
        party, world.node("node0"), world.watch.judges["node0"].inner, lambda _, text: texts.append(text)
    )
    return texts


def test_a_node_rewrites_its_backup_only_if_it_is_incomplete_or_damaged(home: Home, told: Any) -> None:
    current, other = (
        told("node0", "show", "--wallet", name)["backup"].encode() for name in ("vault", "savings")
    )
    file = home.datadir.backup_file("vault")
    for outdated in (write_backup(replace(read_backup(current)[0], acks=())), current[:100]):
        file.write_bytes(outdated)
        [text] = refreshed(home)
        assert "copy it again" in text
        assert file.read_bytes() == current
    for kept in (current, other):
        file.write_bytes(kept)
        assert (refreshed(home), file.read_bytes()) == ([], kept)


@pytest.mark.parametrize("news", [{}, {"version": 4, "roster": None}, {"added": "field"}])
def test_a_backup_of_a_newer_release_is_left_as_it_is(home: Home, told: Any, news: dict[str, Any]) -> None:
    current = json.loads(told("node0", "show", "--wallet", "vault")["backup"])
    file, newer = (
        home.datadir.backup_file("vault"),
        json.dumps(current | news | {"release": RELEASE + 1}).encode(),
    )
    file.write_bytes(newer)
    [text] = refreshed(home)
    assert file.read_bytes() == newer
    assert "upgrade this machine" in text


def test_a_backup_that_cannot_be_read_back_does_not_replace_the_old_one(
    home: Home, told: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup, _ = read_backup(told("node0", "show", "--wallet", "vault")["backup"].encode())
    file, early = home.datadir.backup_file("vault"), write_backup(replace(backup, acks=()))
    file.write_bytes(early)
    monkeypatch.setattr(backup_files, "write_private", lambda path, data: path.write_bytes(data[:-9]))
    [text] = refreshed(home)
    assert "cannot update" in text
    assert file.read_bytes() == early


def test_the_check_and_the_doctor_say_that_a_copy_lacks_channels(
    home: Home, told: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    early = told("node0", "show", "--wallet", "vault")["backup"].encode() + b"\n\n"
    (tmp_path / "early.json").write_bytes(early)
    assert "lacks_channels" not in told("node0", "check", str(tmp_path / "early.json"))
    for module in ("assent._client.backups.backups", "assent._device.checks.doctor"):
        monkeypatch.setattr(f"{module}.channels_in", lambda file: ([] if file == early else [b"note"], 0))
    monkeypatch.setattr("assent._device.checks.doctor.has_copy_outside", lambda *_: False)
    assert told("node0", "check", str(tmp_path / "early.json"))["lacks_channels"]
    problems = _check_backups(
        home.datadir, SimpleNamespace(wallets=Node(home.datadir).wallets(), channels=[None])
    )
    assert "before a channel opened" in next(problems).text


def test_the_doctor_asks_for_a_new_copy_until_a_complete_one_is_verified(
    home: Home, told: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    on_stick = SimpleNamespace(stat=lambda path: SimpleNamespace(st_dev=path.name == "stick.json"))
    monkeypatch.setattr(backup_copies, "os", on_stick)
    backup, _ = read_backup(told("node0", "show", "--wallet", "vault")["backup"].encode())
    for copy, expected in ((replace(backup, acks=()), ["copy-outdated"]), (backup, [])):
        (tmp_path / "stick.json").write_bytes(write_backup(copy))
        told("node0", "check", str(tmp_path / "stick.json"))
        problems = _check_backups(
            home.datadir, SimpleNamespace(wallets=Node(home.datadir).wallets(), channels=())
        )
        assert [problem.code for problem in problems if "vault" in str(problem)] == expected
