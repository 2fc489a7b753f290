"""Wallets of every shape with their seed phrases, and `leave.py` on a Python that cannot import Assent."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import wallycore
from msgspec.structs import replace
from worlds import shared
from worlds.channel_keys import make_channel_wallet
from worlds.nodes import OPEN
from worlds.seeded import SeededNodeWorld, seed_of

from assent._client.backups.leaving_files import leaving_files
from cluster.protocol.members.copies import open_backup
from cluster.protocol.members.nodes import Exit
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.protocol.wallets.charter import LeafPlan, Outsider
from curve import tagged_hash
from taproot import same_wallet
from taproot.checksum import with_checksum

PYTHON = os.environ.get("ASSENT_LEAVE_PYTHON", sys.executable)
LOCK_BLOCKS = 5

_HARDENED = 2**31
_PRIVATE, _PUBLIC = wallycore.BIP32_FLAG_KEY_PRIVATE, wallycore.BIP32_FLAG_KEY_PUBLIC
_MASTER = wallycore.bip32_key_from_seed(tagged_hash("test/heir"), wallycore.BIP32_VER_TEST_PRIVATE, 0)
_ACCOUNT = wallycore.bip32_key_from_parent_path(_MASTER, [86 + _HARDENED, 1 + _HARDENED, 0], _PRIVATE)
HEIR_ORIGIN = f"[{bytes(wallycore.bip32_key_get_fingerprint(_MASTER)).hex().upper()}/86'/1h/0]"
HEIR_XPUB = wallycore.bip32_key_to_base58(_ACCOUNT, _PUBLIC)
XPRVS = {
    "heir": wallycore.bip32_key_to_base58(_ACCOUNT, _PRIVATE),
    "master": wallycore.bip32_key_to_base58(_MASTER, _PRIVATE),
}

SPENDERS = {
    "frost": {"node0 node1": 0, "node2 node0": 0},
    "one-of-two": {"node1": 0},
    "three-of-five": {"node4 node0 node2": 0},
    "index-20": {"node0 node2": 0},
    "channels": {"node1 node2": 0},
    "reshared": {"node0 new1": 0, "node0 node1": 0},
    "reshared-twice": {"node2 new1 office": 0, "node0 node2": 0},
    "made-after-resharing": {"new1 office node0": 0},
    "musig": {"node0 node1 node2": 0},
    "tree": {"node1 node2": 0, "node0 node1": 1, "node2 node0": 2},
    "cosigned": {"node0 node1": 0, "node0 heir": 1, "master node1": 2, "heir": 3},
    "leaves": {"node0 node1 node2": 0, "node2": 1, "node0 heir": 2, "node1 heir": 3, "node0 node1": 4},
}
"""For each shape, who can spend, and by which path."""

CASES = [(shape, signers) for shape, spenders in SPENDERS.items() for signers in spenders]


def secret_of(signer: str) -> str:
    return XPRVS.get(signer) or " ".join(seed_of(signer).words())


def secrets_of(signers: str) -> str:
    return "".join(f"{secret_of(signer)}\n" for signer in signers.split())


def _world(t, n, **charter):
    return type("Shaped", (SeededNodeWorld,), charter)(t, n)


def _heir(*, cosigns):
    return (Outsider("heir", HEIR_ORIGIN + HEIR_XPUB, cosigns),)


def _frost():
    world = _world(2, 3)
    world.make_wallet(20, "index-20")
    make_channel_wallet(world)
    world.settle(6_000)
    return {"frost": world.backup(), **{name: world.backup(wallet=name) for name in ("index-20", "channels")}}


def _reshared():
    world = SeededNodeWorld(seed=2)  # another key than that of `frost`
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(edits, OPEN, "node0", "node2")
    files = {"reshared": world.backup("node0")}
    world.change_nodes(
        world.node_edits("node0", world.new_node("office"), t=3), OPEN, "node0", "node2", "new1"
    )
    world.look_up("client")
    world.t = 3
    world.make_wallet(1, "later")
    world.settle(6_000)
    return files | {
        "reshared-twice": world.backup("node0"),
        "made-after-resharing": world.backup("node0", "later"),
    }


def _tree():
    def charter(world, *arguments):
        return replace(SeededNodeWorld.charter(world, *arguments), favourite=(1, 2))

    return {"tree": _world(2, 3, scheme="musig2", charter=charter).backup()}


def _cosigned():
    leaves = (LeafPlan("heir", "pk", (2,), 1, older=LOCK_BLOCKS),)
    return {"cosigned": _world(2, 2, scheme="musig2", outsiders=_heir(cosigns=True), leaves=leaves).backup()}


def _leaves():
    """A 3-of-3 with all four kinds of leaf. The last has the key of a 2-of-3."""
    world = _world(2, 3)
    other = {"wallet": world.wallet.wallet_id, "thresh_pk": world.wallet.public.key.key.public_key}
    world.t, world.outsiders = 3, _heir(cosigns=False)
    world.leaves = (
        LeafPlan("alone", "pk", (2,), 1, older=LOCK_BLOCKS),
        LeafPlan("both", "musig", (0, 3), 2, after=400),
        LeafPlan("two", "multi", (1, 2, 3), 2, older=LOCK_BLOCKS),
        LeafPlan("other", "frost", (), 2, older=LOCK_BLOCKS, **other),
    )
    world.make_wallet(1, "leaves")
    world.settle(6_000)
    return {"leaves": world.backup(wallet="leaves")}


_MAKERS = {
    **dict.fromkeys(("frost", "index-20", "channels"), _frost),
    **dict.fromkeys(("reshared", "reshared-twice", "made-after-resharing"), _reshared),
    "one-of-two": lambda: {"one-of-two": _world(1, 2).backup()},
    "three-of-five": lambda: {"three-of-five": _world(3, 5).backup()},
    "musig": lambda: {"musig": _world(3, 3, scheme="musig2").backup()},
    "tree": _tree,
    "cosigned": _cosigned,
    "leaves": _leaves,
}


@cache
def _made(maker):
    shapes = [shape for shape in _MAKERS if _MAKERS[shape] is maker]
    return shared.result(("leaving", shapes), maker)


def file_of(shape: str) -> bytes:
    """Return the backup file that today's nodes write for a shape."""
    return _made(_MAKERS[shape])[shape]


_opened = cache(open_backup)


def wallet_in(file: bytes):
    return _opened(file)[1]


def codes_in(file: bytes) -> tuple[str, ...]:
    return qr_parts(_opened(file)[0])


@dataclass
class Kit:
    """A folder with only the script, its specification and its word list."""

    folder: Path

    @classmethod
    def written(cls, folder: Path) -> Kit:
        for name, content in leaving_files().items():
            (folder / name).write_bytes(content)
        return cls(folder)

    def command(self, backup: bytes | str) -> list[str]:
        (self.folder / "backup").write_bytes(backup.encode() if isinstance(backup, str) else backup)
        return [PYTHON, "-I", "-S", str(self.folder / "leave.py"), str(self.folder / "backup")]

    def run(self, backup: bytes | str, typed: bytes | str, *options: str) -> subprocess.CompletedProcess[str]:
        typed = typed.encode() if isinstance(typed, str) else typed
        done = subprocess.run(
            [*self.command(backup), *options], input=typed, capture_output=True, check=False
        )
        return subprocess.CompletedProcess(
            done.args, done.returncode, done.stdout.decode(), done.stderr.decode()
        )


def neutered(descriptors: str) -> str:
    """Return the descriptors with each xprv replaced by its xpub, as libwally computes that."""

    def xpub(match):
        return wallycore.bip32_key_to_base58(wallycore.bip32_key_from_base58(match[0]), _PUBLIC)

    bodies = [line.partition("#")[0] for line in descriptors.splitlines()]
    assert list(map(with_checksum, bodies)) == descriptors.splitlines()
    return "".join(with_checksum(re.sub(r"[xt]prv\w+", xpub, body)) + "\n" for body in bodies)


def assert_spends(done: subprocess.CompletedProcess[str], file: bytes, path: int = 0) -> None:
    """Assert that the script printed this wallet's descriptors, with enough private keys for a path."""
    assert done.returncode == 0, done.stderr
    assert f"Spend by path {path}:" in done.stderr
    public = wallet_in(file).public
    assert same_wallet(public, neutered(done.stdout), 2) is None
    keys, needed = (
        (public.leaves[path - 1].keys, public.leaves[path - 1].needed) if path else ([public.key], 1)
    )
    for line in done.stdout.splitlines():
        private = map(wallycore.bip32_key_from_base58, re.findall(r"[xt]prv\w+", line.partition("#")[0]))
        points = {bytes(wallycore.bip32_key_get_pub_key(key)) for key in private}
        assert sum(key.key.public_key in points for key in keys) >= needed
