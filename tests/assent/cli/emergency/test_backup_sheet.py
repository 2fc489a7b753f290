"""`assent backup show --sheet` and `assent backup check --words`, around a change of nodes."""

import dataclasses
import json
import re
from hashlib import sha256

import pytest
from msgspec.structs import replace
from worlds.reshared import ResharedWorld
from worlds.seeded import datadir_in, recovered, seed_of

from assent._client.backups.backups import ExportedBackup
from assent._client.backups.copies import has_copy_outside
from assent._client.backups.leaving_files import leaving_files
from assent.cli.commands import run
from cluster.devices.backup_sheet import sheet_html
from cluster.protocol.members.copies import open_backup
from cluster.protocol.wallets.backup import write_backup
from cluster.protocol.wallets.backup_paper import qr_parts
from taproot import WalletPath


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    return ResharedWorld(tmp_path_factory.mktemp("world"))


@pytest.fixture(scope="module")
def client(world):
    recovered(world.folder, "client", "client", world.files["final"])
    return str(datadir_in(world.folder).root)


@pytest.fixture(scope="module")
def sheet(client, tmp_path_factory):
    path = tmp_path_factory.mktemp("stick") / "vault.html"
    assert show(client, path) == 0
    return path


def show(datadir, path):
    return run(["backup", "show", "--sheet", str(path), "--datadir", str(datadir)])


def check_words(backup, words, folder):
    file = folder / "words"
    file.touch(0o600)
    file.write_text(" ".join(words))
    return run(["backup", "check", str(backup), "--words-file", str(file), "--json"])


def test_the_sheet_names_the_wallet_and_has_every_code_and_the_script_beside_it(world, sheet):
    text, (backup, wallet) = sheet.read_text(), open_backup(world.files["final"].read_bytes())
    beside = {file.name: file.read_bytes() for file in sheet.parent.iterdir() if file != sheet}
    assert beside == leaving_files()
    for fact in (
        "“vault” (regtest)",
        wallet.public.address(WalletPath(0, 0)),
        "scan from January 2026",
        "3 of these 4 are needed: the seed phrases of node0, node1, node2, office.",
        "<td>2 (shares 2)",
        "If coins are missing, scan again with 20,000",
        "scan again at another resolution, or that code alone",
        sha256(beside["leave.py"]).hexdigest(),
    ):
        assert fact in text
    assert text.count("<svg") == len(qr_parts(backup))
    assert open_backup(text.encode())[0] == backup
    assert 'class="warning"' not in text


def test_a_sheet_says_what_it_lacks_and_shows_no_address_before_every_owner_has_a_backup(world):
    assert "does not serve a newcomer" in sheet_html(world.files["linked"].read_bytes(), "")
    early = sheet_html(write_backup(replace(open_backup(world.files["first"].read_bytes())[0], acks=())), "")
    assert "lacks the owners" in early and "bcrt1" not in early


def test_one_command_writes_both_the_sheet_and_the_file(client, tmp_path):
    sheet, file = tmp_path / "savings.html", tmp_path / "savings.json"
    assert run(["backup", "show", "--sheet", str(sheet), "--out", str(file), "--datadir", client]) == 0
    assert open_backup(sheet.read_bytes())[0] == open_backup(file.read_bytes())[0]


def test_a_sheet_shows_the_day_in_its_backup(world):
    file = world.files["final"].read_bytes()
    assert json.loads(file)["made"] in sheet_html(file, "")


def test_names_stay_text_on_the_sheet(world, monkeypatch):
    """No decoder lets such a name in today, so it is put in after decoding."""
    backup, wallet = open_backup(world.files["final"].read_bytes())
    hostile = dataclasses.replace(wallet, charter=replace(wallet.charter, name="<script>{x}"))
    monkeypatch.setattr("cluster.devices.backup_sheet.open_backup", lambda data: (backup, hostile))
    text = sheet_html(b"", "")
    assert "<script" not in text and "&lt;script&gt;{x}" in text


@pytest.mark.parametrize("name", ["vault.html", "SPEC.md"])
def test_no_other_file_is_overwritten_and_then_nothing_is_written(client, tmp_path, last_error, name):
    (tmp_path / name).write_text("mine")
    assert (show(client, tmp_path / "vault.html"), last_error()) == (3, "file-exists")
    assert {file.name: file.read_text() for file in tmp_path.iterdir()} == {name: "mine"}


def test_a_second_sheet_shares_the_folder_and_a_bad_path_is_named(client, sheet, tmp_path, last_error):
    for name, content in leaving_files().items():
        (tmp_path / name).write_bytes(content)
    assert show(client, tmp_path / "second.html") == 0
    assert (show(client, tmp_path / "vault.pdf"), last_error()) == (2, "invalid-path")
    assert (show(client, tmp_path / "missing" / "vault.html"), last_error()) == (3, "write-failed")


def test_a_newcomer_gets_no_sheet_before_it_has_its_share(world, tmp_path, monkeypatch, last_error):
    """The successor has its predecessor's name, so only its key tells that the backup lacks its share."""
    recovered(tmp_path, "node", "node1", world.files["final"], seat="new1")
    for step, exit_code in (("linked", 3), ("final", 0)):
        exported = ExportedBackup("vault", "complete", world.files[step].read_bytes())
        monkeypatch.setattr(
            "assent.cli.emergency.backup.export_backup", lambda *_, exported=exported: exported
        )
        assert show(tmp_path / "new", tmp_path / "vault.html") == exit_code
        assert (tmp_path / "vault.html").exists() or last_error() == "not-a-member"
        assert (tmp_path / "leave.py").exists() == (step == "final")


def test_an_air_gapped_signer_writes_its_own_sheet(world, tmp_path):
    recovered(tmp_path, "node", "office", world.files["final"])
    (tmp_path / "pass").touch(0o600)
    (tmp_path / "pass").write_text("horse")
    device = ("--datadir", str(tmp_path / "new"), "--passphrase-file", str(tmp_path / "pass"))
    assert run(["offline", "backup", "--sheet", str(tmp_path / "vault.html"), *device]) == 0
    assert open_backup((tmp_path / "vault.html").read_bytes())[0].sharing.epoch == 2
    assert (tmp_path / "leave.py").exists()


@pytest.mark.parametrize(
    ("seat", "name", "has_share"),
    [("node0", "node0", True), ("new1", "node1", True), ("client", "client", False)],
)
def test_the_newest_sheet_serves_old_and_new_phrases_and_the_check_stores_nothing(
    sheet, tmp_path, monkeypatch, capsys, seat, name, has_share
):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    assert check_words(sheet, seed_of(seat).words(), tmp_path) == 0
    out, err = capsys.readouterr()
    assert (json.loads(out)["name"], json.loads(out)["has_share"]) == (name, has_share)
    assert "only on its own device" in err
    assert [file.name for file in tmp_path.iterdir()] == ["words"]


@pytest.mark.parametrize(
    ("seat", "step", "code"),
    [
        ("node1", "final", "member-removed"),
        ("stranger", "final", "wrong-seed"),
        ("office", "first", "wrong-seed"),
        ("office", "linked", "not-a-member"),
    ],
)
def test_a_removed_foreign_or_too_new_phrase_fails_the_check(world, tmp_path, capsys, seat, step, code):
    words = seed_of(seat).words()
    assert check_words(world.files[step], words, tmp_path) == 3
    out, err = capsys.readouterr()
    assert json.loads(out)["error"]["code"] == code
    assert " ".join(words[:2]) not in out + err


def test_the_check_warns_and_reads_the_backup_before_it_asks_for_words(sheet, tmp_path, monkeypatch, capsys):
    screens = []

    def read_words(words_file):
        screens.append(capsys.readouterr().err)
        return seed_of("node2")

    monkeypatch.setattr("assent.cli.common.seed_phrase.read_words", read_words)
    assert run(["backup", "check", str(sheet), "--words"]) == 0
    (tmp_path / "scan.txt").write_text(re.sub("ASSENT1/2/", "", sheet.read_text()))
    assert run(["backup", "check", str(tmp_path / "scan.txt"), "--words"]) == 3
    assert len(screens) == 1 and "only on its own device" in screens[0]
    assert "missing: 2 of" in capsys.readouterr().err


def test_a_scan_serves_as_the_roster_of_a_coordinator(world, tmp_path):
    codes = "".join(f"QR-Code:{code}" for code in qr_parts(open_backup(world.files["final"].read_bytes())[0]))
    (tmp_path / "scan.txt").write_bytes("\r\n".join(re.findall(".{1,5}", codes)).encode("utf-8-sig"))
    assert recovered(tmp_path, "coordinator", "", tmp_path / "scan.txt", seat="coord").name == "coord"


def scan_of(world, folder, without="no series"):
    codes = qr_parts(open_backup(world.files["final"].read_bytes())[0])
    (folder / "scan.txt").write_text("\n".join(code for code in codes if without not in code))
    return folder / "scan.txt"


def test_a_scan_without_the_present_shares_is_not_whole_and_receive_still_warns(
    world, tmp_path, monkeypatch, capsys
):
    monkeypatch.setattr("assent.cli.money.receive.MAINNET", "regtest")
    recovered(tmp_path, "client", "client", world.files["final"])
    client = ("--datadir", str(datadir_in(tmp_path).root))
    for without, is_whole in (("/LINKS/", False), ("no series", True)):
        command = ["backup", "check", str(scan_of(world, tmp_path, without)), *client]
        assert run(command) == 0
        assert ("a whole copy" in capsys.readouterr().out) == is_whole
        assert run([*command, "--json"]) == 0
        assert json.loads(capsys.readouterr().out)["whole"] == is_whole
        assert run(["receive", "--no-sync", *client]) == 0
        assert ("lacks the present shares (share version 2)" in capsys.readouterr().err) != is_whole


@pytest.mark.parametrize(("without", "epoch"), [("/LINKS/", 1), ("no series", 2)])
def test_the_check_of_a_phrase_prints_the_share_epoch(world, tmp_path, capsys, without, epoch):
    assert check_words(scan_of(world, tmp_path, without), seed_of("node0").words(), tmp_path) == 0
    out, err = capsys.readouterr()
    assert f"share version {epoch}. Compare" in err
    assert json.loads(out)["share_epoch"] == epoch


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_sheet_that_a_browser_saved_again_is_no_paper_copy(world, sheet, tmp_path, encoding):
    recovered(tmp_path, "client", "client", world.files["final"])
    datadir, saved = datadir_in(tmp_path), tmp_path / "saved.html"
    saved.write_text(sheet.read_text().replace("<!doctype html>", "<!DOCTYPE html><!-- saved -->"), encoding)
    assert run(["backup", "check", str(saved), "--datadir", str(datadir.root)]) == 0
    assert not has_copy_outside(datadir, open_backup(sheet.read_bytes())[1].wallet_id.hex())
