"""Recovery of the only client, or of an approver, from its seed phrase after a disk failure."""

from __future__ import annotations

from pathlib import Path

import pytest

from assent.cli.commands import run
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, unseal_seed
from cluster.protocol.roster.public_part import read_public_part

PARTIES = {
    "home": ("node",),
    "phone": ("node",),
    "coord": ("coordinator", "--listen", "tcp://127.0.0.1:7999"),
    "laptop": ("client",),
    "ann": ("person", "--person-role", "treasurer"),
}
SEALED = ("--kdf-memory", "19", "--passphrase-file", "pass")


@pytest.mark.parametrize("lost", ["laptop", "ann"])
def test_a_devices_words_bring_it_back(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, lost: str) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 8 * 1024 * 1024)
    for name in ("pass", "words"):
        Path(name).touch(mode=0o600)
    Path("pass").write_text("correct horse\n")
    for name, role in PARTIES.items():
        assert run(["init", "--role", *role, "--name", name, "--datadir", name, *SEALED]) == 0
    parts = [f"{name}/regtest/public.json" for name in PARTIES]
    assert run(["roster", "build", "--out", "roster.json", *parts]) == 0
    seed = unseal_seed(DataDir(tmp_path / lost, "regtest"), b"correct horse")
    Path("words").write_text(" ".join(seed.words()))

    who = ("--role", PARTIES[lost][0], "--name", lost, "--roster", "roster.json", "--words-file", "words")
    assert run(["recover", *who, "--yes", "--datadir", "new", *SEALED]) == 0
    old, new = (read_public_part(Path(name, "regtest/public.json").read_bytes()) for name in (lost, "new"))
    assert new == old
    with opened(DataDir(tmp_path / "new", "regtest"), PARTIES[lost][0]) as party:
        assert party.roster is not None
