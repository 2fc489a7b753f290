"""A typed call accepts the replies of older and newer releases."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest
from msgspec import to_builtins

from assent.cli.commands import run
from assent.node import Coordinator
from cluster.admin.control.status_replies import Complaint, CoordinatorStatus
from cluster.errors import PeerError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import ControlServer, Reply

STATUS = CoordinatorStatus(
    "coordinator", "home", "regtest", 1, "00", (), (), {}, (Complaint("a", "b", 1),), ()
)


def answered(datadir: DataDir, reply: Reply) -> CoordinatorStatus:
    server, done = ControlServer(datadir.control_socket, lambda request: reply), threading.Event()

    def serve() -> None:
        while not done.wait(0.002):
            server.service()

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        return Coordinator(datadir).status()
    finally:
        done.set()
        thread.join()
        server.close()


def test_new_fields_are_passed_over_and_later_ones_may_be_missing(tmp_path: Path) -> None:
    (tmp_path / "pass").write_text("correct horse")
    (tmp_path / "pass").chmod(0o600)
    words = (
        "--datadir",
        str(tmp_path / "c"),
        "--kdf-memory",
        "19",
        "--passphrase-file",
        str(tmp_path / "pass"),
    )
    listen = ("--listen", "tcp://127.0.0.1:9")
    assert (
        run(["init", "--role", "coordinator", "--name", "home", "--network", "regtest", *listen, *words]) == 0
    )
    datadir = DataDir(tmp_path / "c", "regtest")
    assert answered(datadir, STATUS) == STATUS
    plain = to_builtins(STATUS)
    assert answered(datadir, {**plain, "tomorrow": [1]}) == STATUS
    assert answered(datadir, {name: value for name, value in plain.items() if name != "traffic"}) == STATUS
    with pytest.raises(PeerError, match="`records`", check=lambda error: error.code == "malformed-reply"):
        answered(datadir, {name: value for name, value in plain.items() if name != "records"})
