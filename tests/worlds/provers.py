"""A cluster of real processes that signs proofs, on btcd, and an auditor who is no member."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from btclib.script.witness import Witness
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from e2e.owners import Owners
from worlds.btcd import FAUCET, Btcd, program
from worlds.paper_money import POLICY
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR, Done

needs_btcd = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

POLICIES = dict.fromkeys("abc", POLICY.replace("leaves: [blocks]\n", ""))


@dataclass
class Provers:
    """Three nodes that sign any payment unasked, with the FROST wallet `main`."""

    cluster: Owners
    node: Btcd
    root: Path

    def client(self, *words: str, code: int = 0, wallet: str = "main") -> Done:
        needs_passphrase = words[0] in {"prove", "pay"}
        done = self.cluster.run(CLIENT, *words, "--wallet", wallet, passphrase=needs_passphrase)
        assert done.code == code, done
        return done

    def error(self, *words: str, code: int, wallet: str = "main") -> dict:
        return self.client(*words, code=code, wallet=wallet).facts["error"]

    def begin(self, *words: str, wallet: str = "main"):
        return self.cluster.begin(CLIENT, "prove", *words, "--wallet", wallet)

    def waiting(self, name: str = "a", count: int = 1) -> list[str]:
        """Wait until a node's owner is asked exactly `count` things, and return their ids."""
        listed: list[str] = []

        def is_there() -> bool:
            listed[:] = [str(entry["id"]) for entry in self.cluster.pending(name)]
            return len(listed) == count

        eventually(is_there, lambda: f"{name} has {self.cluster.pending(name)}")
        return listed

    def answer(self, names: str = "ab", count: int = 1, *, yes: bool = True) -> None:
        for name, ids in [(name, self.waiting(name, count)) for name in names]:
            for request_id in ids:
                self.cluster.say_yes(name, request_id, yes=yes)

    def prove(self, *words: str, by: str = "ab", count: int = 1, wallet: str = "main") -> Done:
        """Run `assent prove` while the owners `by` approve its `count` requests."""
        self.settle()
        process = self.begin(*words, wallet=wallet)
        eventually(lambda: process.poll() is not None or self.cluster.pending(by[0]))
        if process.poll() is None:
            self.answer(by, count)
        done = self.cluster.finish(process)
        assert done.code == 0, done
        return done

    def settle(self) -> None:
        """Wait until no owner is asked anything."""
        for name in self.cluster.nodes:
            if name in self.cluster.running:
                self.waiting(name, 0)

    def audit(self, file: Path, *backend: str) -> Done:
        done = self.cluster.run(
            "auditor", "prove", "--check", str(file), "--chain", *backend or [self.node.where]
        )
        assert not self.cluster.datadir("auditor").exists()
        return done

    def fund(self, addresses: Sequence[str], sats: int) -> None:
        """Pay each address in one transaction, and confirm it."""
        total_sats = (sats + 500) * len(addresses)
        coin = TxIn(OutPoint(self.node.give(FAUCET, total_sats), 0), script_witness=Witness([b"\x51"]))
        outputs = [TxOut.from_address(sats, address) for address in addresses]
        self.node("sendrawtransaction", Tx(2, 0, [coin], outputs).serialize(True).hex())
        self.node.mine(1)


@contextmanager
def provers(root: Path, kind=Owners, **options) -> Iterator[Provers]:
    with (
        kind(root / "c", POLICIES, kdf_memory_mib=19, approves_by_command=False, **options) as cluster,
        Btcd(root / "btcd", FAUCET) as node,
    ):
        cluster.create()
        cluster.accept_roster()
        node.mine(450)
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("main", 2)
        cluster.run(CLIENT, "chain", "use", node.where).need()
        yield Provers(cluster, node, root)
