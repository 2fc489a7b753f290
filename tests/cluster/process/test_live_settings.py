# tier: quick
"""A running node takes up only the settings that its owner signed, and only those that it can use."""

import errno
import socket
from dataclasses import replace

import pytest
from worlds.controlled import code_of

from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.walletdb.backend_config import CoreBackend, NodeBackend
from cluster.process.live_settings import check_port, next_config, settings_digest
from cluster.process.settings.config import Config, write_config

RUNNING = Config("node", "home", "regtest", anchor="/media/key/anchor")
CHAIN = (NodeBackend("127.0.0.1:1"),)


@pytest.fixture
def take_up(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir()

    def take_up(signed=None, **changes):
        write_private(datadir.config_file, write_config(saved := replace(RUNNING, **changes)))
        return next_config(datadir, RUNNING, settings_digest(signed or saved))

    return take_up


def test_other_edits_wait_for_a_restart(take_up):
    assert take_up(chain=CHAIN, anchor="") == replace(RUNNING, chain=CHAIN)


def test_a_backend_that_the_owner_did_not_sign_is_refused(take_up):
    assert code_of(lambda: take_up(RUNNING, chain=CHAIN)) == "command-not-applicable"


def test_a_sandbox_that_hides_the_cookie_or_forbids_the_port_is_named(take_up, tmp_path, monkeypatch):
    def forbid(*_):
        raise OSError(errno.EPERM, "Operation not permitted")

    hidden = CoreBackend("http://127.0.0.1:1", cookie_file=tmp_path / "cookie")
    assert code_of(lambda: take_up(chain=(hidden,))) == "restart-needed"
    monkeypatch.setattr(socket.socket, "bind", forbid)
    assert code_of(lambda: take_up(member_listen="tcp://127.0.0.1:9000")) == "restart-needed"


def test_a_taken_port_is_refused_unless_the_node_has_it(take_up):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        assert code_of(lambda: take_up(member_listen=f"tcp://127.0.0.1:{port}")) == "cannot-listen"
        check_port(f"tcp://127.0.0.1:{port}", f"tcp://0.0.0.0:{port}")
