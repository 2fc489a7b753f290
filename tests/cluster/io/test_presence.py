# tier: quick
"""A file that cannot be examined is an error, never a missing file."""

import errno
import os
from contextlib import ExitStack
from unittest import mock

import pytest

from assent._client.payments.driving.unsent_claims import delete_unsent_notes
from assent._client.signing.phones import known_phones
from assent._client.stored_log.unsettled import read_acts
from assent._device.auditing.audit import _databases_in
from cluster.io.presence import exists, is_dir, is_file, is_symlink, paths_in
from cluster.io.storage.datadir import DataDir

QUESTIONS = (exists, is_file, is_dir, is_symlink)


def raises_with(code, *calls):
    """Make these functions of `os` fail, and expect that error."""
    error = OSError(code, os.strerror(code))
    stack = ExitStack()
    stack.enter_context(pytest.raises(OSError, match=error.strerror))
    for name in calls:
        stack.enter_context(mock.patch.object(os, name, side_effect=error))
    return stack


@pytest.mark.parametrize(
    "name", ["file", "folder", "link", "broken", "loop", "missing", "file/inside", "nul\0"]
)
def test_on_a_sound_disk_the_answers_are_those_of_pathlib(tmp_path, name):
    (tmp_path / "file").touch()
    (tmp_path / "folder").mkdir()
    for link, target in {"link": "file", "broken": "missing", "loop": "loop"}.items():
        (tmp_path / link).symlink_to(target)
    path = tmp_path / name
    assert [ask(path) for ask in QUESTIONS] == [getattr(path, ask.__name__)() for ask in QUESTIONS]
    assert paths_in(tmp_path, "[fl]*") == sorted(tmp_path.glob("[fl]*"))
    assert paths_in(path, "*") == []


@pytest.mark.parametrize("code", [errno.EIO, errno.EACCES])
@pytest.mark.parametrize("ask", QUESTIONS)
def test_a_fault_is_raised(tmp_path, ask, code):
    with raises_with(code, "stat"):
        ask(tmp_path)


def test_a_disk_fault_lifts_no_hold(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    with raises_with(errno.EIO, "stat"):
        read_acts(datadir)


def test_a_takeover_that_cannot_list_the_notes_of_unsent_claims_fails(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir(parents=True, exist_ok=True)
    with raises_with(errno.EMFILE, "listdir", "scandir"):
        delete_unsent_notes(datadir)


def test_a_folder_that_only_words_advice_stops_no_payment(tmp_path):
    device = DataDir(tmp_path, "regtest")
    for folder in (device.backup_dir, device.beside("coordinator").path):
        folder.mkdir(parents=True)
    with mock.patch.object(os, "listdir", side_effect=PermissionError) as listing:
        assert known_phones(device.beside("client")) == []
    assert listing.call_count == 2


def test_an_audit_of_a_stick_does_not_look_into_its_lost_and_found(tmp_path):
    home, lost = (DataDir(tmp_path / name, "regtest") for name in ("home", "lost+found"))
    for device in (home, lost):
        device.path.mkdir(parents=True)
        device.database.touch()
    assert _databases_in(tmp_path) == [home.database]
