"""The host of a channel with stock lnd holds no share, no secret nonce, and no secret of an unopened lock.

Its process is forked from a server that this test's memory never reaches.
"""

import os
import re
import struct
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from e2e import warm
from worlds.channel_cluster import AnchoredCluster, channel_cluster
from worlds.lnd import Lnd

from assent.demo.local_cluster import COORDINATOR, NETWORK
from curve import N, SecretScalar
from lightning.book import Purpose, lock_label

pytestmark = [
    pytest.mark.lnd,
    pytest.mark.skipif(
        sys.platform != "linux" or os.geteuid(), reason="only root may read the host's memory"
    ),
]

SATS, PUSH_SATS = 1_000_000, 300_000
LAUNCHER = Path(warm.__file__).with_name("secrets_launcher.py")


class TellingCluster(AnchoredCluster):
    """A cluster whose members and dealer write down their secrets. The host runs unchanged, with a transcript."""

    def program(self, name):
        telling = [sys.executable, str(LAUNCHER), str(self.root / "secrets")]
        return super().program(name) if name == COORDINATOR else telling

    def words(self, name, *words, passphrase=False):
        more = (
            ("--transcript", str(self.datadir(name) / "transcript")) if words == (COORDINATOR, "run") else ()
        )
        return super().words(name, *words, *more, passphrase=passphrase)


@pytest.fixture(scope="module")
def lnd(btcd, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("lnd"), btcd) as node:
        node.fund(10 * SATS)
        yield node


@pytest.fixture(scope="module")
def world(btcd, tmp_path_factory):
    with channel_cluster(tmp_path_factory.mktemp("telling"), btcd, kind=TellingCluster) as running:
        running.deal(1)
        yield running


def memory_of(pid):
    """Yield the parts of a process's writable memory."""
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for start, end in re.findall(r"(?m)^(\w+)-(\w+) rw", Path(f"/proc/{pid}/maps").read_text()):
            with suppress(OSError):  # it was unmapped meanwhile
                yield os.pread(memory.fileno(), int(end, 16) - int(start, 16), int(start, 16))


def files_of(directory):
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            yield path.read_bytes() if path.is_file() else b""


def forms_of(secret):
    """Yield a scalar and its negation as bytes, as libsecp256k1's limbs, as a Python integer's digits, and in hex."""
    for number in (int.from_bytes(secret), N - int.from_bytes(secret)):
        yield from (number.to_bytes(32), number.to_bytes(32, "little"), b"%064x" % number)
        yield struct.pack("=8I", *(number >> 30 * digit & 2**30 - 1 for digit in range(8)))


def search(secrets, parts):
    """Return the secrets that a part holds. Wherever one lies, 8 of its bytes fill an aligned word."""
    forms = [(form, secret) for secret in secrets for form in forms_of(secret)]
    words = {
        struct.unpack_from("Q", form[start:])[0]: (form, secret)
        for form, secret in forms
        for start in range(8)
    }
    found = set()
    for part in parts:
        hits = words.keys() & filter(None, memoryview(part)[: len(part) // 8 * 8].cast("Q"))
        found |= {secret for form, secret in map(words.get, hits) if form in part}
    return found


def written_down(world):
    """Return the secrets so far: the shares, the nonces, and those of the locks by label."""
    rows = [line.split(",") for line in (world.cluster.root / "secrets").read_text().splitlines()]
    shares, nonces = (
        {bytes.fromhex(row[1]) for row in rows if row[0] == kind} for kind in ("share", "nonce")
    )
    return shares, nonces, {bytes.fromhex(row[2]): bytes.fromhex(row[1]) for row in rows if row[0] == "lock"}


def held_by_host(world):
    """Return the secrets that are in the host's memory, on its disk, or in any message that it sent or received."""
    cluster = world.cluster
    parts = [*memory_of(cluster.running[COORDINATOR].pid), *files_of(cluster.datadir(COORDINATOR))]
    parts.append((cluster.root / f"{COORDINATOR}.log").read_bytes())
    shares, nonces, locks = written_down(world)
    return search({*shares, *nonces, *locks.values()}, parts)


def test_the_host_holds_no_share_no_nonce_and_no_secret_of_an_unopened_lock(world, lnd):
    cluster, listing = world.cluster, world.listing()
    key, book = (
        bytes.fromhex(listing["dealing_key"].partition(":")[2]),
        bytes.fromhex(listing["books"][0]["id"]),
    )
    locks = written_down(world)[2]
    assert len(locks) == 2 * 2**9

    channel = world.accept_from(lnd, SATS, PUSH_SATS)
    assert not held_by_host(world)
    world.fail_htlc(lnd, channel)
    opened = {locks[lock_label(key, Purpose.SECRET, book, number)] for number in (0, 1)}
    assert held_by_host(world) <= opened
    shares, nonces, _ = written_down(world)
    in_members = [search({*shares, *nonces}, memory_of(cluster.running[name].pid)) for name in cluster.nodes]
    world.close(channel, "--force")
    commitment = world.spender(channel["funding_txid"], channel["funding_vout"])
    world.btcd.mine(1 + channel["exit_delay_blocks"])
    world.spender(commitment, world.amounts_sats(commitment).index(PUSH_SATS))
    opened.add(locks[lock_label(key, Purpose.EXIT, book, 2)])
    assert held_by_host(world) <= opened

    # The same search does find secrets where they are.
    assert len(shares) == 3 and len(nonces) > 20
    signers = [secrets for secrets in in_members if secrets & nonces]  # the host picks the quickest two
    assert len(signers) >= 2 and all(len(secrets & shares) == 1 for secrets in signers)
    planted = locks[lock_label(key, Purpose.EXIT, book, 3)]
    file = cluster.datadir(COORDINATOR) / NETWORK / "planted"
    file.write_bytes(b"odd" + planted)
    assert held_by_host(world) - opened == {planted}
    point = SecretScalar.from_bytes(planted).point().to_bytes()
    assert any(point in part for part in files_of(cluster.datadir(COORDINATOR))), (
        "it is a secret of the host's book"
    )
