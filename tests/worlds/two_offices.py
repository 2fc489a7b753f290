"""A client with a node beside it and two coordinators, and a second client that makes its requests directly."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.btcd import MINER
from worlds.paper_money import POLICY, Pocket, a_home
from worlds.world import World

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payments.authority import Authority
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.programs.accepting import Submission, accept
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, synced_wallet
from assent.events import ignore
from chain.source import ChainTx
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.client.payments import PaymentKind
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt

PAID = address_to_script(MINER, Network.REGTEST)


class Offices:
    """The wallet has two coins. `pocket` runs the commands of `client`, and `home.running()` starts its node."""

    def __init__(
        self,
        root: Path,
        patch: pytest.MonkeyPatch,
        capsys,
        clients=("client", "laptop"),
        policy=POLICY,
        pocket=Pocket,
    ) -> None:
        patch.setattr(World, "clients", clients)
        self.home = a_home(root, policy=policy, coordinators=("coord", "relay"))
        self.world = self.home.world
        for name in clients[1:]:
            self.world.seats[name].disk += self.world.seats["client"].disk
            self.world.restart(name)
        self.pocket = pocket(self.home, patch, capsys)
        self.chain = self.pocket.node
        self.coins = []
        for index, sats in enumerate((100_000, 90_000)):
            deposit = self.chain.tx([], [(self.pocket.own(index), sats)])
            self.chain.confirm(deposit)
            self.coins.append(Coin(OutPoint(deposit.txid, 0), sats, WalletPath(0, index)))
        if pocket is Pocket:  # the others speak the real protocol
            patch.setattr(ClientSession, "line", lambda _: self._line())
        patch.setattr("assent._client.requests.node_activity.node_beside", lambda _: self.home.datadir)
        patch.setattr("assent._client.requests.node_activity._WAIT_S", 30)
        for clock in (
            "assent._client.requests.activity.system_clock",
            "assent._client.signing.closing.now",
            "assent._client.signing.forecasts.now",
        ):
            patch.setattr(clock, lambda: self.world.now)

    @contextmanager
    def _line(self) -> Iterator[SimpleNamespace]:
        world = self.world
        yield SimpleNamespace(
            client=world.client,
            send=lambda step: world.perform("client", step),
            wait=lambda until, timeout_s: world.run(until, ms=int(timeout_s * 1000)),
            may_answer=lambda key: world.seats[world._by_key[key]].machine is not None,
        )

    @contextmanager
    def opened(self) -> Iterator[tuple[ClientSession, SyncedWallet]]:
        datadir = DataDir(Path("client"), "regtest")
        with opened(datadir, "client") as party:
            book = wallets_of_client(party)
            with synced_wallet(ignore, datadir, KnownWallet.of(wallet_of(book, "")), party) as wallet:
                yield ClientSession(ignore, party, self.world.keys["client"], book), wallet

    def signed(
        self,
        coin: int,
        sats: int,
        by: str = "laptop",
        also: tuple[Payment, ...] = (),
        fee_sats: int = 400,
        names=(),
    ) -> ChainTx:
        """Have the nodes sign a payment that nobody broadcasts, and that our client's log lacks."""
        world, wallet = self.world, self.pocket.wallet
        machine = world.seats[by].machine
        psbt = build_psbt(
            wallet.public,
            coins=[self.coins[coin]],
            payments=[Payment(PAID, sats), *also] if sats else list(also),
            fee_sats=fee_sats,
            change=WalletPath(1, 1),
        )
        request_id, step = machine.request(
            wallet, psbt, "invoice 19", world.now, world.entropy(), names=names
        )
        world.perform(by, step)
        assert world.run(lambda: machine.signing[request_id].final is not None)
        world.run(ms=500)
        self.pocket.forget_requests()
        return ChainTx.read(machine.signing[request_id].final.tx)

    def queue(self, key: str, replaces: str | None = None, **more) -> bytes:
        """Queue a payment of 30,000 sat as the HTTP API does, and return its id."""
        order = Order(
            PaymentKind.PAY, (output_of(PAID, 30_000),), fee=Fee(2_000), key=key, replaces=replaces, **more
        )
        with self.opened() as (client, wallet):
            [accepted] = accept(wallet, Authority.of(client, wallet.ledger.wallet_id), [Submission(order)])
        return bytes.fromhex(accepted.payment.id)

    def silence(self, *coordinators: str) -> None:
        """Have these coordinators, and no others, list nothing."""
        self.world.hook = lambda e: [] if e.kind is Kind.ACTIVITY and e.sender in coordinators else [e]

    def spent(self) -> set[OutPoint]:
        return {point for tx in self.chain.pool.values() for point in tx.spends}
