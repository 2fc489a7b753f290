"""Runs the current program on a copy of an earlier release's data directories, with the clock set back to then."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from e2e.warm import Warm
from stored.archives import unpack
from stored.clock_launcher import shifted_program
from stored.port_lock import alone_at
from worlds.bitcoin_rules import core_accepts, prevouts

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK, LocalCluster
from cluster.devices.asked import ClientRequest, requests_spending
from cluster.devices.client_wallets import ClientWallets
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.reading import read_chain
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import read
from curve import tagged_hash


@dataclass(slots=True)
class StoredCluster(LocalCluster):
    """A local cluster that an earlier release created. `facts` describes its contents."""

    facts: dict[str, Any] = field(default_factory=dict)
    book: ClientWallets = field(default_factory=ClientWallets)
    asked: tuple[ClientRequest, ...] = ()
    shift_ns: int = 0

    def program(self, name: str) -> list[str]:
        """Return the command that runs `assent` at the archive's time."""
        del name
        return shifted_program(self.shift_ns)

    def told(self, name: str, *words: str, passphrase: bool = False) -> dict[str, Any]:
        """Run a party's command and return its result, or raise the error that it reported."""
        return dict(self.run(name, *words, passphrase=passphrase).need())

    def sign(self, psbt: bytes, wallet: str, note: str) -> dict[str, Any]:
        """Request signatures, and assert that Bitcoin Core's script interpreter accepts every input."""
        file = self.root / f"{tagged_hash('test/psbt', psbt).hex()}.psbt"
        file.write_bytes(psbt)
        words = ("--wallet", wallet, "--note", note, "--tx", "--timeout", "30s")
        signed = self.told(CLIENT, "sign", str(file), *words, passphrase=True)
        public = self.book.wallets[wallet].wallet.public
        assert core_accepts(bytes.fromhex(signed["transaction"]), prevouts(psbt, public))
        return signed


@contextmanager
def opened(archive: Path, root: Path) -> Iterator[StoredCluster]:
    """Unpack an archive below `root`, and start its coordinator and its nodes."""
    cluster = unpacked(archive, root)
    with alone_at(cluster.facts["endpoint"]), cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        yield cluster


def unpacked(archive: Path, root: Path) -> StoredCluster:
    """Unpack an archive below `root` and return its stopped cluster."""
    folder = unpack(archive, root)
    facts = json.loads((folder / "facts.json").read_text())
    parties = {path.stem for path in folder.glob("*.passphrase")}
    people = parties - {*facts["status"], COORDINATOR, CLIENT}
    of_client = records_of(folder, CLIENT)
    book = ClientWallets.of(of_client)
    cluster = StoredCluster(
        folder,
        popen=Warm,
        profiles=dict.fromkeys(facts["status"], ""),
        people=dict.fromkeys(people, ()),
        facts=facts,
        book=book,
        asked=tuple(
            asked
            for asked in requests_spending(of_client, book.by_id, b"").values()
            if asked.subject.proof is None
        ),
    )
    left_at_ms = max(read(record).at_ms for party in parties for record in records_of(folder, party))
    cluster.shift_ns = left_at_ms * 1_000_000 - time.time_ns()
    return cluster


def records_of(root: Path, party: str) -> list[Record]:
    """Return all records of a party."""
    return [row.record for row in read_chain(DataDir(root / party, NETWORK).database).rows]
