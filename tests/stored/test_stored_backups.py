"""Backups from earlier releases can still be read, both as files and in printed form."""

from __future__ import annotations

import json
import tarfile
from pathlib import Path

import pytest
from stored.archives import releases

from cluster.protocol.wallets.backup import read_backup
from cluster.protocol.wallets.backup_paper import qr_parts


@pytest.mark.parametrize("archive", [*releases("release-{}.tar.gz"), *releases("devices-{}.tar.gz")])
def test_every_stored_backup_is_read(archive: Path) -> None:
    with tarfile.open(archive) as tar:
        files = {Path(one.name).name: tar.extractfile(one) for one in tar if one.name.endswith(".json")}
        texts = {name: file.read() for name, file in files.items() if file is not None}
    facts = json.loads(texts["facts.json"])
    known = facts.get("wallets") or {one["name"]: one for one in facts["said"]["wallets"]["wallets"]}
    backups = [text for text in texts.values() if b'"assent-backup"' in text]
    assert backups
    for text in backups:
        backup, wallet = read_backup(text)
        assert wallet.public.descriptor() == known[wallet.charter.name]["descriptor"]
        assert read_backup("\n".join(qr_parts(backup)).encode())[0] == backup
