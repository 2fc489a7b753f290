# tier: quick
"""A service can read the files of its login to PostgreSQL, and the coordinator beside it cannot."""

from __future__ import annotations

from pathlib import Path

import pytest

from assent._device.processes import coordinator
from assent._device.system_services.needs import _files
from cluster.io.state_store.config import PostgresLocation
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config, write_config


def config(role: str, query: str) -> Config:
    return Config(role, "home", "regtest", state_store=PostgresLocation(f"postgresql://u@h/d?{query}"))


def test_a_unit_shows_the_named_and_the_default_files_but_not_the_home(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("HOME", "/home/al")
    files = set(_files(config("node", "sslrootcert=/home/al/tls/ca&sslkey=/home/al/key")))
    assert files == {Path("/home/al", name) for name in ("tls", "key", ".pgpass", ".postgresql")}


def test_the_coordinator_gives_up_the_logins(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node = DataDir(tmp_path, "regtest")
    for datadir, settings in {
        node: config("node", "passfile=/srv/node&sslkey=/etc/key&sslrootcert=/srv/ca"),
        node.beside("client"): config("client", "sslkey=/srv/key"),
    }.items():
        datadir.path.mkdir(parents=True, mode=0o700)
        datadir.config_file.touch(0o600)
        datadir.config_file.write_bytes(write_config(settings))
    hidden: set[Path] = set()
    monkeypatch.setattr(coordinator, "deny_reading", lambda *paths: hidden.update(paths) or "")
    monkeypatch.setattr(coordinator, "deny_writing", lambda *paths: "")
    assert coordinator.hide_device_secrets(node.beside("coordinator"), ["regtest", "signet"]) == ""
    assert hidden >= {node.path, Path("/srv/node"), Path("/srv/key"), Path.home() / ".pgpass"}
    assert hidden.isdisjoint({Path("/etc/key"), Path("/srv/ca")})
