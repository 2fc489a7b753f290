# tier: quick
"""Waiting for bundles in a folder on a drive that comes and goes."""

import os

import pytest

from assent.cli.drive.folder import Folder
from cluster.errors import UsageError
from cluster.features.airgap.device.envelope import ParticipantEnvelope, wrap

OLD, NEW = (wrap(ParticipantEnvelope(said)) for said in (b"old", b"new"))


def watched(path, *acts):
    """Return a folder and its printed lines. One act happens in each pause, and Ctrl-C after the last."""
    lines, left = [], list(acts)

    def pause(seconds):
        if not left:
            raise KeyboardInterrupt
        if act := left.pop(0):
            act()

    return Folder(path, lambda text, level: lines.append(text), pause), lines


def only_new(content):
    if content.said != b"new":
        raise UsageError("it is old")
    return content.said


def test_an_absent_drive_and_a_half_written_file_are_waited_for(tmp_path):
    file = tmp_path / "usb" / "from-cold.bundle"
    acts = None, file.parent.mkdir, lambda: file.write_bytes(NEW[:-3]), None, lambda: file.write_bytes(NEW)
    folder, lines = watched(file.parent, *acts)
    assert folder.wait("from-*.bundle", only_new) == b"new"
    assert lines == [f"waiting for the drive with {file.parent}"]


def test_each_bad_file_gets_one_line_and_is_kept(tmp_path):
    for name, data in {"old": OLD, "cut": NEW[:-1], "text": b"hello", "._hidden": b"x"}.items():
        (tmp_path / f"{name}.bundle").write_bytes(data)
    os.mkfifo(tmp_path / "pipe.bundle")
    folder, lines = watched(tmp_path, *[None] * 30)
    with pytest.raises(KeyboardInterrupt):
        folder.wait("*.bundle", only_new)
    assert len(lines) == 4 and len(list(tmp_path.iterdir())) == 5
    (tmp_path / "old.bundle").write_bytes(NEW)
    assert folder.poll("*.bundle", only_new) == b"new"
    assert folder.poll("*.bundle", only_new) is None


def test_nothing_is_written_below_the_mount_point_of_an_absent_drive(tmp_path, monkeypatch):
    mounts = {"/", str(tmp_path)}
    monkeypatch.setattr(os.path, "ismount", lambda path: str(path) in mounts)

    def mount():
        assert not list(tmp_path.iterdir())
        mounts.add(str(tmp_path))

    folder, lines = watched(tmp_path, None, mount)
    mounts.remove(str(tmp_path))
    assert folder.put("to-cold.bundle", NEW).read_bytes() == NEW
    assert len(lines) == 1


def test_an_unrelated_file_is_not_overwritten(tmp_path):
    file = tmp_path / "to-cold.bundle"
    file.write_text("mine")
    folder, lines = watched(tmp_path, None, lambda: file.rename(tmp_path / "kept"))
    folder.put(file.name, NEW)
    assert (tmp_path / "kept").read_text() == "mine" and len(lines) == 1
