"""A thief with a client's key cannot put coins where a recovery does not look. The policies are the ready ones."""

import os
from contextlib import closing
from random import Random

import pytest
from worlds.pairings import READY
from worlds.paper_chain import PaperChain
from worlds.paper_money import Pocket, a_home
from worlds.spends import STRANGER
from worlds.started import NODES, StartedWorld

from chain.source import ChainTx
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import request_number
from cluster.protocol.wallets.backup import backup_of, read_backup
from cluster.protocol.wallets.backup_file import write_backup
from cluster.signer.node.owner_commands import Answer
from taproot import FURTHER, OWN_INDEXES, Coin, OutPoint, Payment, WalletPath, build_psbt

SATS = 2_000_000_000
SEEDS = range(int(os.environ.get("ASSENT_HOSTILE_CLIENTS", "1")))


def test_the_balance_survives_three_small_payments_that_ask_nobody(tmp_path, monkeypatch, capsys):
    """Two payments of invented coins move the change 999 indexes each, and the third spends the real coin."""
    home = a_home(tmp_path, policy=READY["solo"].partition("\ntests:\n")[0])
    pocket, world, wallet = Pocket(home, monkeypatch, capsys), home.world, home.wallet
    pocket.node.confirm(deposit := pocket.node.tx([], [(pocket.own(0), SATS)]))
    invented = [Coin(OutPoint(world.entropy(), 0), 100_000, WalletPath(0, 0)) for _ in range(2)]
    signed = []
    for step, coin in enumerate([*invented, Coin(OutPoint(deposit.txid, 0), SATS, WalletPath(0, 0))], 1):
        payments, change = [Payment(STRANGER, 1_000)], WalletPath(1, 999 * step)
        view = world.request(
            wallet, build_psbt(wallet.public, coins=[coin], payments=payments, fee_sats=200, change=change)
        )
        signed.append(world.run(lambda view=view: view.final is not None, ms=12_000))
        world.run(ms=12_000)
    assert (signed[0], signed[2]) == (True, False)
    pocket("rescan")
    assert pocket("balance")["available_sats"] == SATS


class Thief:
    """Holds the client's key, and mines each signed transaction whose coins exist."""

    def __init__(self, set_up, seed):
        self.random, self.chain = Random(f"{set_up} {seed}"), PaperChain(seed)
        self.world = StartedWorld(set_up, seed=seed + 1)
        self.wallet = self.world.make_wallet()
        acks = next(iter(self.world.client.keygen.values())).acks
        self.sheet = write_backup(
            backup_of(encode(self.world.roster), self.wallet, encode(self.wallet.charter), acks)
        )
        paths = [WalletPath(0, index) for index in range(4)]
        self.chain.mine(
            [deposit := self.chain.tx([], [(self.wallet.public.script(path), SATS) for path in paths])]
        )
        self.coins = [Coin(OutPoint(deposit.txid, path.index), SATS, path) for path in paths]
        self.owed_sats = 4 * SATS
        self.mined = 0

    def path(self):
        """Draw an address, most often at the edge of a range that some node knows."""
        branch, node = self.random.randrange(2), self.world.node(self.random.choice(self.world.node_names))
        end = node.keygen.wallets[self.wallet.wallet_id].next_indexes[branch] + OWN_INDEXES
        low, anywhere = self.random.randrange(OWN_INDEXES), self.random.randrange(2**31)
        edges = (
            low,
            low,
            OWN_INDEXES - 1,
            OWN_INDEXES,
            end - 1,
            end - 1,
            end - 1,
            end,
            end + FURTHER - 1,
            anywhere,
        )
        return WalletPath(branch, self.random.choice(edges))

    def psbt(self, coins):
        """Draw outputs to a stranger and to the wallet. Only the last one has a derivation path."""
        total_sats, public = sum(coin.amount_sats for coin in coins), self.wallet.public
        payments = [Payment(STRANGER, 1_000)] * self.random.randrange(2)
        payments += [
            Payment(public.script(self.path()), total_sats // 4)
            for _ in range(self.random.choice((0, 0, 1, 2)))
        ]
        return build_psbt(public, coins=coins, payments=payments, fee_sats=600, change=self.path())

    def ask(self):
        world, random = self.world, self.random
        real = random.sample(self.coins, min(len(self.coins), random.choice((0, 0, 1, 1, 2))))
        invented = [Coin(OutPoint(world.entropy(), 0), 20_000, self.path())] * (
            not real or random.random() < 0.1
        )
        view = world.request(self.wallet, self.psbt(real + invented), life_ms=60_000)
        request_id = view.subject.request_id
        world.run(lambda: view.final is not None, ms=2_500)
        if view.final is None and random.random() < 0.5:  # what owners approve must be counted too
            for name in world.node_names:
                if any(question.subject == request_id for question in world.node(name).questions(world.now)):
                    world.answer(name, Answer(request_id, True, request_number(request_id)))
            for name in list(world.people)[:2]:
                world.says(name, request_id, True)
        world.run(ms=12_000)
        if view.final is not None and not invented:
            self.mine(view, real)

    def mine(self, view, spent):
        records = (record for name in self.world.node_names for record in self.world.seats[name].disk)
        signed = (read(record) for record in records if record.kind == "signed")
        self.owed_sats -= min(it.leaving_sats for it in signed if it.request_id == view.subject.request_id)
        self.chain.mine([tx := ChainTx.read(view.final.tx)])
        self.coins = [coin for coin in self.coins if coin not in spent]
        self.coins += [
            Coin(OutPoint(tx.txid, it.index), it.amount_sats, it.path)
            for it in view.subject.spend.change_outputs
            if it.amount_sats > 10_000
        ]
        self.mined += 1

    def recovered_sats(self, file):
        """Scan as a device does that has only the first sheet, which names no used address."""
        _, wallet = read_backup(self.sheet)
        with closing(WalletDb(file, wallet.public)) as book:
            follow(book, self.chain, wallet.next_indexes, 0, lambda *_: None)
            return book.held_sats()


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("set_up", NODES)
def test_a_recovery_finds_every_sat_that_the_nodes_did_not_count_as_paid(set_up, seed, tmp_path):
    thief = Thief(set_up, seed)
    for step in range(100):
        before = thief.mined
        thief.ask()
        if thief.mined > before:  # nothing else changes the chain
            assert thief.recovered_sats(tmp_path / f"{step}.sqlite3") >= thief.owed_sats, f"step {step}"
        if thief.mined == 6 or not thief.coins:
            return
    pytest.fail("too few requests were signed to show anything")
