"""Access to a party's seed phrase, as its owner has it on paper."""

from __future__ import annotations

import os
from pathlib import Path

from assent.demo.local_cluster import NETWORK, LocalCluster
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed


def seed_phrase(cluster: LocalCluster, name: str) -> Path:
    """Write a party's seed phrase to a private file."""
    passphrase = (cluster.root / f"{name}.passphrase").read_bytes().strip()
    file = cluster.root / f"{name}.words"
    descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(descriptor, "w") as out:
        out.write(" ".join(unseal_seed(DataDir(cluster.datadir(name), NETWORK), passphrase).words()))
    return file
