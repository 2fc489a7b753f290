"""Packs what a recorder has left."""

import json
import tarfile
import time
from pathlib import Path

from stored.make_sample import packed


def pack(root, facts):
    """Write the folder `root` and its facts to an archive of the same name, beside this file."""
    for config in root.rglob("config.yaml"):
        config.write_text(config.read_text().replace(str(root), "@ROOT@"))
    facts = facts | {"left_at_ms": time.time_ns() // 1_000_000}
    (root / "facts.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")
    with tarfile.open(Path(__file__).with_name(f"{root.name}.tar.gz"), "w:gz") as tar:
        tar.add(root, root.name, filter=packed)
