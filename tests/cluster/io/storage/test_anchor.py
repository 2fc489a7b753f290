"""The anchor file: what it detects, what it does not, and its configuration."""

from __future__ import annotations

import hmac
import os
from pathlib import Path

import pytest
from worlds.older_disks import Unvouched, head_of, lived, put_back, quarantine

from cluster.errors import ConfigError, StorageFault
from cluster.io.settings.files import SettingsError
from cluster.io.storage.anchor import Anchor
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.committing import CommitPipeline
from cluster.process.settings.config import Config, read_config, write_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.log import NO_ANCHOR, Anchored, Head
from cluster.signer.node.owner_commands import QuarantineEnded
from cluster.signer.peers.heads import ANCHOR_SILENT

KEY = Seed(b"\x01" * 32).keys("regtest").anchor_key()
HEAD = Head(4_711, b"h" * 32)
NEXT = Head(4_712, b"n" * 32)
SLOT, SECOND = 91, 4096


def anchor(tmp_path: Path, key: bytes = KEY) -> Anchor:
    return Anchor(tmp_path / "anchor", key)


def flipped(data: bytes, *places: int) -> bytes:
    damaged = bytearray(data)
    for at in places:
        damaged[at] ^= 1
    return bytes(damaged)


class PowerCut(BaseException):
    pass


def cut_power(monkeypatch: pytest.MonkeyPatch, after_bytes: int, *, ruins_block: bool = False) -> None:
    """End the writes in place after so many bytes. The rest of that slot stays as it was, or its block is lost."""
    pwrite, left = os.pwrite, [after_bytes]

    def torn(descriptor: int, data: bytes, offset: int) -> int:
        if left[0] >= len(data):
            left[0] -= len(data)
            return pwrite(descriptor, data, offset)
        ruined = b"\xff" * (SLOT if offset else SECOND)
        pwrite(descriptor, ruined if ruins_block else data[: left[0]], offset)
        raise PowerCut

    monkeypatch.setattr(os, "pwrite", torn)


@pytest.fixture
def no_syncs(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("fsync", "fdatasync"):
        monkeypatch.setattr(os, name, lambda descriptor: None, raising=False)


def test_it_says_again_what_was_written(tmp_path: Path) -> None:
    anchor(tmp_path).write(HEAD, 3)
    assert anchor(tmp_path).read() == Anchored(HEAD, 3, "")
    anchor(tmp_path).write(Head(), 0)
    assert anchor(tmp_path).read() == Anchored(Head(), 0, "")
    assert [path.name for path in tmp_path.iterdir()] == ["anchor"], "nothing half-written stays"
    assert (tmp_path / "anchor").stat().st_mode & 0o777 == 0o644, "no secret, and nobody else writes it"


def test_missing_damaged_or_anothers_it_vouches_for_nothing(tmp_path: Path) -> None:
    assert anchor(tmp_path).read().fault.endswith("is missing")
    anchor(tmp_path).write(HEAD, 0)
    whole = (tmp_path / "anchor").read_bytes()
    other = Seed(b"\x02" * 32).keys("regtest").anchor_key()
    found = anchor(tmp_path, other).read()
    assert (found.head, "another node" in found.fault) == (None, True)
    for at in range(SLOT):
        for damaged in (whole[:at], whole[: SECOND + at], flipped(whole, at, SECOND + at)):
            (tmp_path / "anchor").write_bytes(damaged)
            found = anchor(tmp_path).read()
            assert found.head is None
            assert found.fault
    (tmp_path / "anchor").write_bytes(whole + b"\0" * 10_000)
    assert anchor(tmp_path).read().head is None
    (tmp_path / "anchor").unlink()
    (tmp_path / "anchor").mkdir()
    assert "not a regular file" in anchor(tmp_path).read().fault


@pytest.mark.usefixtures("no_syncs")
@pytest.mark.parametrize("ruins_block", [False, True])
def test_a_write_that_is_torn_at_any_byte_leaves_the_old_head_or_the_new(
    tmp_path: Path, ruins_block: bool
) -> None:
    """Each run starts on the file that the last one tore."""
    for at in range(2 * SLOT):
        running = anchor(tmp_path)
        with pytest.MonkeyPatch.context() as patch:
            cut_power(patch, at, ruins_block=ruins_block)
            running.write(HEAD, 3)
            with pytest.raises(PowerCut):
                running.write(NEXT, 3)
        assert anchor(tmp_path).read() == Anchored(HEAD if at < SLOT else NEXT, 3, "")
        anchor(tmp_path).check_file()


def test_damage_to_one_slot_never_brings_back_an_older_head(tmp_path: Path) -> None:
    running = anchor(tmp_path)
    running.write(HEAD, 3)
    older = running.path.read_bytes()
    running.write(NEXT, 3)
    newer = running.path.read_bytes()
    damaged = [flipped(newer, start + at) for start in (0, SECOND) for at in range(SLOT)]
    for content in (*damaged, older[:SECOND] + newer[SECOND:], newer[:SECOND] + older[SECOND:]):
        running.path.write_bytes(content)
        assert anchor(tmp_path).read() == Anchored(NEXT, 3, "")


def test_each_slot_is_synced_before_the_next_is_touched(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    running, calls = anchor(tmp_path), []
    running.create()
    monkeypatch.setattr(os, "pwrite", lambda _, data, offset: calls.append(offset) or len(data))
    monkeypatch.setattr(os, "fdatasync", lambda _: calls.append("sync"), raising=False)
    running.write(HEAD, 0)
    assert calls == [0, "sync", SECOND, "sync"]


@pytest.mark.usefixtures("no_syncs")
@pytest.mark.parametrize("after_bytes", [0, 40, SLOT, SLOT + 40])
def test_after_a_crash_between_commit_and_anchor_the_node_starts_alone_but_an_older_disk_does_not(
    tmp_path: Path, after_bytes: int
) -> None:
    world, _, disk = lived(1)
    running = anchor(tmp_path)
    with Store.create(tmp_path / "records") as store, pytest.MonkeyPatch.context() as patch:
        pipeline = CommitPipeline(store, print, anchored=lambda head: running.write(head, 0))
        pipeline.append(disk[:-2])
        pipeline.append(disk[-2:-1])
        patch.setattr(store._witness.__class__, "write", lambda *_: None)
        cut_power(patch, after_bytes)
        with pytest.raises(PowerCut):
            pipeline.append(disk[-1:])
        assert list(store.read()) == disk
    for name in ("node1", "node2"):
        world.stop(name)
    put_back(world, "node0", disk, anchor(tmp_path).read())
    assert world.run(lambda: world.node("node0").heads.settled, ms=5_000)
    put_back(world, "node0", disk[:-2], anchor(tmp_path).read())
    assert quarantine(world) is not None


@pytest.mark.parametrize("mishap", ["deleted", "shortened", "linked"])
def test_a_file_that_changes_under_a_running_node_is_written_anew(tmp_path: Path, mishap: str) -> None:
    running, other = anchor(tmp_path), tmp_path / "other"
    running.write(HEAD, 0)
    before = running.path.rename(other).read_bytes()
    if mishap == "shortened":
        running.path.write_bytes(before[:SLOT])
    elif mishap == "linked":
        running.path.symlink_to(other)
    running.write(NEXT, 0)
    assert anchor(tmp_path).read().head == NEXT and other.read_bytes() == before


def test_a_disk_that_is_pulled_from_a_running_node_ends_it(tmp_path: Path) -> None:
    (stick := tmp_path / "stick").mkdir()
    running = anchor(stick)
    running.create()
    stick.rename(tmp_path / "pulled")
    with pytest.raises(StorageFault, check=lambda error: error.code == "anchor-unwritable"):
        running.write(HEAD, 0)


def test_the_file_of_release_15_is_read_and_then_replaced(tmp_path: Path) -> None:
    body = b"assent/anchor/1" + (3).to_bytes(4) + HEAD.height.to_bytes(8) + HEAD.hash
    old, running = body + hmac.digest(KEY, body, "sha256"), anchor(tmp_path)
    running.path.write_bytes(flipped(old, 30))
    assert running.read().head is None
    running.path.write_bytes(old)
    running.check_file()
    assert running.read() == Anchored(HEAD, 3, "")
    running.write(NEXT, 3)
    assert anchor(tmp_path).read() == Anchored(NEXT, 3, "")
    assert running.path.stat().st_size > 4096, "release 15 refuses a larger file"


@pytest.mark.parametrize("found", [b"ASSENT-SEALED/1 and more", b"SQLite format 3\0" * 512, b"x" * 92, b"\n"])
def test_another_file_in_its_place_is_not_written_over(tmp_path: Path, found: bytes) -> None:
    """config.yaml might name the seed, the database or an unrelated document as the anchor."""
    (tmp_path / "anchor").write_bytes(found)
    with pytest.raises(ConfigError, check=lambda error: error.code == "not-an-anchor"):
        anchor(tmp_path).check_file()


def test_a_damaged_anchor_or_none_is_written_over(tmp_path: Path) -> None:
    anchor(tmp_path).check_file()
    anchor(tmp_path).write(HEAD, 0)
    whole = (tmp_path / "anchor").read_bytes()
    for at in (*range(SLOT), *range(SECOND, SECOND + SLOT)):
        for damaged in (whole[:at], flipped(whole, at), bytes(len(whole)), bytes(SLOT)):
            (tmp_path / "anchor").write_bytes(damaged)
            anchor(tmp_path).check_file()


def test_a_disk_that_is_gone_ends_the_process_with_what_to_do(tmp_path: Path) -> None:
    with pytest.raises(StorageFault, check=lambda error: error.code == "anchor-unwritable"):
        Anchor(tmp_path / "unplugged" / "anchor", KEY).write(HEAD, 0)


def test_its_key_serves_nothing_else() -> None:
    keys = Seed(b"\x01" * 32).keys("regtest")
    assert keys.anchor_key() != keys.sealing_key()
    assert keys.anchor_key() != Seed(b"\x01" * 32).keys("mainnet").anchor_key()


def test_the_config_names_it_by_its_full_path(tmp_path: Path) -> None:
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir()
    made = Config("node", "home", "regtest", anchor="/media/key/assent.anchor")
    text = write_config(made).decode()
    for wrong, right in (("", text), ("assent.anchor", ""), ("~/assent.anchor", "")):
        written = text.replace("/media/key/assent.anchor", wrong) if wrong else right
        datadir.config_file.write_text(written, encoding="utf-8")
        datadir.config_file.chmod(0o600)
        if wrong:
            with pytest.raises(SettingsError, match="write the full path of a file"):
                read_config(datadir)
        else:
            assert read_config(datadir) == made


@pytest.mark.parametrize(("found", "told"), [(Anchored(fault="x is damaged"), True), (NO_ANCHOR, False)])
def test_a_node_says_that_its_anchor_vouches_for_nothing(found: Anchored, told: bool) -> None:
    world, _, disk = lived(1)
    assert isinstance(world, Unvouched)
    world.seats["node0"].told.clear()
    put_back(world, "node0", disk, found)
    assert [notice.code for notice in world.seats["node0"].told] == [ANCHOR_SILENT] * told
    assert not world.node("node0").heads.settled
    assert world.run(lambda: world.node("node0").heads.settled, ms=5_000), "its peers do"


@pytest.mark.parametrize("lost", [True, False])
def test_an_anchor_of_before_its_owner_ended_a_quarantine_vouches_for_nothing(lost: bool) -> None:
    """The process died between the commit and the anchor update, or the file was rolled back. Records may be
    lost too.
    """
    world, _, disk = lived(3)
    put_back(world, "node0", disk[:-10])
    assert world.run(lambda: quarantine(world) is not None, ms=1_000)
    world.run(ms=1_000)
    world.answer("node0", QuarantineEnded())
    now = list(world.seats["node0"].disk)
    for name in ("node1", "node2"):
        world.stop(name)
    put_back(world, "node0", now, head_of(disk if lost else now[:-3]))
    world.run(ms=20_000)
    assert quarantine(world) is None, "what its owner ended is not found again"
    assert not world.node("node0").heads.settled
    written = Anchored(head_of(now).head, world.node("node0").heads.lineage, "")
    put_back(world, "node0", now, written)
    assert world.run(lambda: world.node("node0").heads.settled, ms=20_000), "as the newest one does"
