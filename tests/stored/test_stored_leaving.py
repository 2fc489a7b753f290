"""`leave.py` gives the keys of the wallets that each release stored."""

import tarfile
from pathlib import Path

import pytest
from stored.archives import releases, unpack
from worlds.leaving import Kit, assert_spends, codes_in, wallet_in
from worlds.repeats import few

from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed


@pytest.mark.parametrize("archive", releases("devices-{}.tar.gz"))
def test_the_seed_phrases_of_stored_devices_give_their_key(archive, tmp_path):
    wanted = ("/home.words", "/offline.words", "/phone/.local/share/assent/regtest/backup/savings.json")
    with tarfile.open(archive) as tar:
        files = {
            Path(entry.name).name: tar.extractfile(entry).read()
            for entry in tar
            if entry.name.endswith(wanted)
        }
    typed = files["home.words"] + b"\n" + files["offline.words"]
    assert_spends(Kit.written(tmp_path).run(files["savings.json"], typed), files["savings.json"])


@pytest.mark.parametrize("archive", few(releases("release-{}.tar.gz"), 2))
def test_the_sealed_seeds_of_stored_clusters_give_the_key_of_each_backup(archive, tmp_path):
    root, kit = unpack(archive, tmp_path / "cluster"), Kit.written(tmp_path)
    typed = ""
    for node in ("home", "phone", "offline"):
        passphrase = (root / f"{node}.passphrase").read_bytes().strip()
        typed += " ".join(unseal_seed(DataDir(root / node, "regtest"), passphrase).words()) + "\n"
    files = [path.read_bytes() for path in (*root.glob("home.*.json"), *root.glob("epoch-*.json"))]
    assert {wallet_in(file).charter.scheme for file in files} == {"frost", "musig2"}
    for file in files:
        assert_spends(kit.run(file, typed), file)
        assert_spends(kit.run("\n".join(codes_in(file)), typed), file)
