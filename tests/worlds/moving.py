"""Runs a real client's commands against a simulated cluster and an in-memory chain, on the cluster's clock."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from worlds.homely import PASS
from worlds.nodes import NodeWorld
from worlds.paper_money import PaperNode
from worlds.started import NODES, StartedWorld

from assent.cli.commands import run
from cluster.admin.status.node_facts import backup_file_of
from cluster.devices.client import Client
from cluster.devices.client_wallets import ClientWallets
from cluster.features.pairing.protocol.plan import client_name
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party, opened, unseal_seed
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.machine.step import Step
from cluster.protocol.members.copies import open_backup
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.requests.subject import request_number
from cluster.protocol.roster.public_part import PublicPart
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer, BackupShown
from taproot import WalletPath


class MovingWorld(StartedWorld, NodeWorld):
    """A ready set-up whose first client has a data directory. Call it to run a command there and get the JSON.

    Attributes:
        said: the last command's stderr.
        agreeing: the nodes whose owners approve new wallets and confirm their backups while a command runs.
        approving: the nodes and approvers that approve each payment while a command runs.
        is_mining: a block is mined whenever a command sleeps.
    """

    def __init__(
        self,
        set_up: str,
        root: Path,
        patch: pytest.MonkeyPatch,
        capsys: pytest.CaptureFixture[str],
        **how: Any,
    ) -> None:
        patch.chdir(root)
        (root / "pass").write_text("correct horse\n")
        (root / "pass").chmod(0o600)
        name = client_name(NODES[set_up][0])
        assert (
            run(
                [
                    "init",
                    "--role",
                    "client",
                    "--name",
                    name,
                    "--datadir",
                    "client",
                    "--kdf-memory",
                    "19",
                    *PASS,
                ]
            )
            == 0
        )
        self.datadir, self._capsys = DataDir(root / "client", "regtest"), capsys
        self.agreeing, self.approving, self.is_mining = set(NODES[set_up]), set[str](), True
        self.bitcoin, self.said, self._answered = PaperNode(1), "", set()
        super().__init__(set_up, **how)
        self.stop("client")
        with opened(self.datadir, "client") as party:
            party.append_records(RosterRecord(self.now.wall_ms, encode(self.roster)))
        patch.setattr("assent._client.syncing.state.connect_backends", lambda *what: self.bitcoin)
        patch.setattr("assent._client.session.connect", self._connect)
        patch.setattr(
            "assent.cli.wallet.keygen.match_words", lambda purpose, exact: (purpose,) * 12
        )  # a second each

    def _part(self, seat: str, role: str, name: str) -> PublicPart:
        if seat != "client":
            return super()._part(seat, role, name)
        self.seats[seat].identity = unseal_seed(self.datadir, b"correct horse").keys("regtest").identity()
        with opened(self.datadir) as party:
            return party.part

    def __call__(self, *words: str, fails: int = 0) -> dict[str, Any]:
        self._capsys.readouterr()
        unlocks = words[0] in {"pay", "bump", "cancel", "status"} or words[1:2] in {("move",), ("create",)}
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("time.time_ns", lambda: self.now.wall_ms * 1_000_000)
            patch.setattr("time.time", lambda: self.now.wall_ms / 1000)
            patch.setattr("time.monotonic_ns", lambda: self.now.monotonic_ms * 1_000_000)
            patch.setattr("time.monotonic", lambda: self.now.monotonic_ms / 1000)
            patch.setattr("time.sleep", self._sleep)
            code = run([*words, "--datadir", "client", "--json", "--debug", *(PASS if unlocks else ())])
        out, self.said = self._capsys.readouterr()
        assert code == fails, (out, self.said)
        return json.loads(out)

    def create(self, *options: str, name: str = "savings", threshold: int = 0) -> Wallet:
        """Make a wallet with `assent wallet create`."""
        self("wallet", "create", "--name", name, "--threshold", str(threshold or self.t), *options)
        return self.wallets[name]

    @property
    def wallets(self) -> dict[str, Wallet]:
        """The client's finished wallets."""
        with opened(self.datadir, "client") as party:
            return {name: entry.wallet for name, entry in ClientWallets.of(party.standing).wallets.items()}

    def earn(self, *amounts: int, wallet: str = "savings") -> list[str]:
        """Confirm one transaction that pays the wallet each amount, and return the coins."""
        script = self.wallets[wallet].public.script(WalletPath(0, 0))
        deposit = self.bitcoin.tx([], [(script, sats) for sats in amounts])
        self.bitcoin.confirm(deposit)
        return [f"{deposit.txid[::-1].hex()}:{index}" for index in range(len(amounts))]

    def approve(self, request_id: bytes, *seats: str, yes: bool = True) -> None:
        """Make nodes' owners and approvers reply to a request."""
        for seat in seats:
            if seat in self.people:
                self.says(seat, request_id, yes)
            else:
                self.answer(seat, Answer(request_id, yes, request_number(request_id)))

    def _signs(self, name: str, request_id: bytes) -> bool:
        ticket = None if name in self.people else self.node(name).ticket(request_id)
        return ticket is not None and bool(ticket.signed)

    def attend(self) -> None:
        """Make the owners reply to what is new."""
        for name in sorted(self.agreeing):
            for subject in self.coordinator.keygen.makings if self.seats[name].machine else ():
                plan = self.node(name).plan(subject)
                if plan is not None and plan.stage == "proposed" and plan.expires_at_ms > self.now.wall_ms:
                    self.answer(name, Answer(subject, True))
                elif plan is not None and plan.stage == "made":
                    file = backup_file_of(
                        self.node(name), self.watch.judges[name].inner, encode(self.roster), plan
                    )
                    wallet = open_backup(file.file.encode())[1]
                    self.answer(name, BackupShown(wallet.wallet_id, wallet.acknowledgement))
        for request_id, view in list(self.client.signing.items()):
            if self.approving and view.open and view.nodes and request_id not in self._answered:
                self._answered.add(request_id)
                self.approve(
                    request_id, *(n for n in sorted(self.approving) if not self._signs(n, request_id))
                )

    def _sleep(self, seconds: float) -> None:
        self.run(ms=max(1, int(seconds * 1000)))
        if self.is_mining and self.bitcoin.pool:
            self.bitcoin.confirm()

    @contextmanager
    def _connect(self, party: Party, keys: ConnectionKeys, book: ClientWallets) -> Iterator[_Connection]:
        seat = self.seats["client"]
        seat.machine = Client(
            book=book,
            records=seat.disk,
            roster=party.need_roster_store().roster,
            roster_digest=party.roster_digest,
            identity=keys.identity(),
            boot_id=os.urandom(16),
            coordinators=[self.key("coord")],
            roster_store=party.need_roster_store(),
        )
        connection = _Connection(self, party)
        connection.send(seat.machine.start(self.now, self.entropy()))
        try:
            yield connection
        finally:
            self.stop("client")
            party.leave()


class _Connection:
    """What commands use of `ClientConnection`, with the simulated network instead of sockets."""

    silence = where = "the simulated coordinator"

    def __init__(self, world: MovingWorld, party: Party) -> None:
        self._world, self._party, self.client = world, party, world.client
        self._stored = len(world.seats["client"].disk)

    def coordinators(self) -> tuple[()]:
        return ()

    def may_answer(self, coordinator: bytes) -> bool:
        return True

    def send(self, step: Step) -> None:
        self._world.perform("client", step)
        self._store()

    def wait(self, until: Callable[[], bool], timeout_s: float) -> bool:
        def has_happened() -> bool:
            self._world.attend()
            self._store()
            return until()

        return self._world.run(has_happened, ms=int(timeout_s * 1000))

    def _store(self) -> None:
        if new := self._world.seats["client"].disk[self._stored :]:
            self._stored += len(new)
            self._party.append(new)
