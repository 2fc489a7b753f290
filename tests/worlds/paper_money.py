"""Runs a real client's payment commands against an in-memory chain and simulated nodes, without sockets."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from importlib import import_module
from itertools import count
from pathlib import Path

import pytest
from worlds.homely import PASS, Home
from worlds.mempool_limits import cluster_limits
from worlds.own_rounds import answer_requests
from worlds.paper_chain import PaperChain
from worlds.world import World

from assent._client.session import ClientSession
from assent._client.signing.verdicts import Verdicts
from assent.cli.commands import run
from chain.source import ChainFault, ChainTx, NoEvidence, NotTaken
from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import SigningView
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.records.client.own import LabelRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.charter import LeafPlan
from taproot import OutPoint, WalletPath

_SEEDS = count(1)
"""Each chain has its own coins, so that the payments of an earlier test do not count on it."""

POLICY = """\
schema: 1
name: any
network: regtest
leaves: [blocks]
limits:
  fee: {max: 10_000_000sat, max_share: unlimited, max_rate: 5000sat/vB}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: approve}
"""


class PaperNode(PaperChain):
    """An in-memory chain with a mempool. A transaction that spends existing UTXOs replaces those it conflicts
    with.

    With `lies` it reports a rejection but keeps the transaction. With `away` it is unreachable. `limits` are
    Bitcoin Core's on unconfirmed chains.
    """

    where = "paper"

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.pool: dict[bytes, ChainTx] = {}
        self.lies = self.away = False
        self.paid = 0.0
        self.limits = cluster_limits

    def follow(self):
        if self.away:
            raise ChainFault("paper: no answer")
        return super().follow()

    def height_at(self, time_s: int) -> int:
        """Scan from the first block. The blocks have fixed dates, but wallets are made on the day of the test."""
        return 0

    def send(self, raw: bytes) -> None:
        if self.away:
            raise ChainFault("paper: no answer")
        one = ChainTx.read(raw)
        if one.txid not in self.pool:
            self._accept(one)
        if self.lies:
            raise NotTaken("the network refuses the transaction: no reason")

    def _accept(self, new: ChainTx) -> None:
        others = [tx for tx in self.pool.values() if not set(tx.spends) & set(new.spends)]
        mempool = self._standing([*others, new])
        if reason := self.limits(mempool, new) if new in mempool else "already spent":
            raise NotTaken(f"the network refuses the transaction: {reason}")
        self._keep(mempool)

    def confirm(self, *seen: ChainTx) -> None:
        """Mine a block with these transactions, or with the whole mempool."""
        self.mine(list(seen or self.pool.values()))
        self._keep(self.pool.values())

    def _keep(self, seen: Iterable[ChainTx]) -> None:
        self.pool = {one.txid: one for one in self._standing(seen)}

    def _standing(self, seen: Iterable[ChainTx]) -> list[ChainTx]:
        """Return the transactions whose inputs are unspent, applying them in order on top of the chain."""
        mined = [one for _, block in self.made for one in block]
        there = {OutPoint(one.txid, n) for one in mined for n in range(len(one.pays))}
        there -= {point for one in mined for point in one.spends}
        found = []
        for one in seen:
            if set(one.spends) <= there:
                there |= {OutPoint(one.txid, n) for n in range(len(one.pays))}
                there -= set(one.spends)
                found.append(one)
        return found

    def rate(self) -> float:
        return self.paid


def a_home(
    root: Path, *leaves: LeafPlan, policy: str = POLICY, coordinators: tuple[str, ...] = ("coord",)
) -> Home:
    """Create a client with a wallet, and the simulated nodes that sign for it, with their clocks confirmed."""
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root)
        patch.setattr(World, "leaves", leaves)
        home = Home.make(root, policy, coordinators)
        judges = home.world.watch.judges.values()
        assert home.world.run(lambda: not any(judge.inner.clock_in_doubt for judge in judges))
        home.lay_down_client()
        return home


def _remove_labels() -> None:
    """Keep the labels of an earlier test from coming back from the record log."""
    with opened(DataDir(Path("client"), "regtest")) as party:
        labels = [(read(record), record.wallet_id) for record in party.records if record.kind == "label"]
        named = {(entry.kind, entry.ref, wallet_id) for entry, wallet_id in labels}
        party.append([note(LabelRecord(0, kind, ref, "", None), wallet_id) for kind, ref, wallet_id in named])


class Pocket:
    """A client on an in-memory chain. Call it to run a command and get the JSON result; `said` holds stderr."""

    def __init__(self, home: Home, patch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
        """Start on a new chain. `home` may be shared with earlier tests."""
        patch.chdir(home.datadir.root.parent)
        if any(Path("client/regtest").glob("has-labels-*")):
            _remove_labels()
        for known in [*Path("client/regtest").glob("coins-*"), *Path("client/regtest").glob("has-labels-*")]:
            known.unlink(missing_ok=True)  # closing a database deletes its -wal and -shm files
        self._laid_down = len(home.world.seats["client"].disk)
        self.home, self.wallet, self.node, self.capsys = home, home.wallet, PaperNode(next(_SEEDS)), capsys
        self.fault: Exception | None = None
        self.asked, self.said = 0, ""
        patch.setattr("assent._client.syncing.state.connect_backends", lambda *what: self.node)
        answer_requests(patch, self._ask)
        self._skip_coordinator(patch)
        patch.setattr("assent._client.lightning.payment._LOOK_EVERY_S", 0.05)
        patch.setattr("assent._client.payments.driving.waiting.LOOK_EVERY_S", 0.01)

    def _skip_coordinator(self, patch: pytest.MonkeyPatch) -> None:
        """Do not wait for the answers that come before a payment is stored, since no coordinator listens."""
        patch.setattr("assent._client.addresses.payee_names._LOOK_S", 0)
        patch.setattr("assent._client.signing.forbidden._refusals", lambda *_: {})
        patch.setattr("assent._client.payments.commands.missed_requests.ask_for_missed", lambda *_: True)
        # The importers first, or a first import would take the stand-in for the original, and keep it.
        patch.setattr("assent._client.tokens.receipts.exchange_stops", lambda *_: False)
        import_module("assent.service.stops")
        patch.setattr("assent._client.stops.sending.exchange_stops", lambda *_: False)

    def _ask(
        self,
        client: ClientSession,
        subject: Subject,
        earlier: ClientRequest | None,
        timeout_s: int,
        life_s: int,
        *,
        offline: bool = False,
        **more: object,
    ) -> tuple[SigningView, Verdicts]:
        """Request signatures through the simulated world instead of sockets."""
        assert not offline, "this world carries no bundles"
        self.asked += 1
        if self.fault is not None:
            raise self.fault
        view = self.home.world.request(self.wallet, subject.psbt, leaf=subject.route.name)
        assert self.home.world.run(lambda: view.final is not None)
        new = self.home.world.seats["client"].disk[self._laid_down :]
        self._laid_down += len(new)
        client.party.append(new)
        return view, Verdicts(client.party.need_roster())

    def forget_requests(self) -> None:
        """Keep the simulated world's requests so far, and their signatures, out of the client's records."""
        self._laid_down = len(self.home.world.seats["client"].disk)

    def own(self, index: int, branch: int = 0) -> bytes:
        return self.wallet.public.script(WalletPath(branch, index))

    def earn(self, *amounts: int) -> None:
        """Confirm one incoming payment for each amount, in a single block."""
        self.node.confirm(*(self.node.tx([], [(self.own(n), sats)]) for n, sats in enumerate(amounts)))

    def without_evidence(self, *words: str, passes_on: bool = False) -> None:
        """Run a command while the backend gives no evidence that it accepted the transaction."""
        send = self.node.send

        def silent(raw: bytes) -> None:
            if passes_on:
                send(raw)
            raise NoEvidence("paper did not have it in time")

        self.node.send = silent
        self(*words, fails=0 if words[0] == "history" else 9)
        self.node.send = send
        assert "broadcast" not in self.said
        assert "can still be mined" in self.said

    def __call__(self, *words: str, fails: int = 0) -> Mapping[str, object]:
        self.capsys.readouterr()
        asks = words[0] in {"pay", "bump", "cancel", "consolidate"} or words[:2] == ("swap", "refund")
        more = (*PASS, *(() if "--wait" in words else ("--wait", "1s"))) if asks else ()
        code = run([*words, "--datadir", "client", "--json", *more])
        out, self.said = self.capsys.readouterr()
        assert code == fails, (out, self.said)
        return json.loads(out) if out else {}
