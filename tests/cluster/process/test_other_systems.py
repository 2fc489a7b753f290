# tier: quick
"""Calls that macOS lacks or refuses have a substitute, or cause only a warning. Its answers are imitated."""

import errno
import os
import resource
import socket
import stat
from pathlib import Path
from unittest.mock import Mock

import pytest

from cluster.errors import StateError
from cluster.io.storage.files import sync
from cluster.process import hardening
from cluster.process.unix_sockets import at_path, clear_stale, listen


@pytest.mark.parametrize("refusal", [ValueError("current limit exceeds maximum limit"), OSError(), None])
def test_a_limit_that_the_system_refuses_stops_no_start(monkeypatch, refusal):
    monkeypatch.setattr(resource, "getrlimit", lambda kind: (256, resource.RLIM_INFINITY))
    monkeypatch.setattr(resource, "setrlimit", Mock(side_effect=refusal))
    monkeypatch.setattr(hardening, "_libc", object)  # a C library without `mallopt`
    hardening.raise_descriptors()
    assert bool(hardening.bound_memory(hardening.MEMORY_BYTES)) == (refusal is not None)
    assert resource.setrlimit.call_count == 2


@pytest.fixture(params=["absolute", "relative"])
def long_path(request, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    folder = (tmp_path if request.param == "absolute" else Path()) / ("T" * 120)
    folder.mkdir()
    monkeypatch.setattr("cluster.process.unix_sockets.sys", Mock(platform="darwin"))
    return folder / "control.sock"


def test_a_long_socket_path_works_without_proc(long_path):
    with listen(long_path, 2) as listener, socket.socket(socket.AF_UNIX) as caller:
        at_path(long_path, caller.connect)
        listener.accept()[0].close()
        assert stat.S_IMODE(long_path.stat().st_mode) == 0o600
        assert not listener.getsockname().startswith("/proc")
        with pytest.raises(StateError) as refused:
            clear_stale(long_path)
        assert refused.value.code == "datadir-in-use"
    clear_stale(long_path)
    assert not long_path.exists()


def test_a_failed_connection_leaves_no_link_behind(long_path):
    with socket.socket(socket.AF_UNIX) as caller, pytest.raises(FileNotFoundError):
        at_path(long_path, connect := Mock(wraps=caller.connect))
    assert not os.path.lexists(Path(connect.call_args.args[0]).parent)


def test_fsync_replaces_a_full_sync_only_on_a_file_system_that_lacks_it(monkeypatch):
    answers = [0, OSError(errno.EIO, "lost"), OSError(errno.ENOTSUP, "unknown")]
    monkeypatch.setattr("cluster.io.storage.files.fcntl", Mock(fcntl=Mock(side_effect=answers)))
    monkeypatch.setattr(os, "fsync", Mock())
    sync(7)
    with pytest.raises(OSError, match="lost"):
        sync(7)
    os.fsync.assert_not_called()
    sync(7)
    os.fsync.assert_called_once_with(7)
