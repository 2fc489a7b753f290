# tier: all
"""Many peers pay with HTLCs that expire together, take the preimages and fall silent, while fees are high.

A coin pays for one transaction in a block, and each channel needs two before the expiry.
"""

import pytest
from worlds.bolt_peer import BoltPeer
from worlds.channel_members import HOST
from worlds.many_peers import Many
from worlds.nested import fresh

from assent._client.channels.status.health import health_of
from assent._client.channels.totals import totals_of
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.signer import judging
from cluster.protocol.messages.kinds import Request
from cluster.protocol.requests.subject import describe
from lightning.bolt3.commitment import is_marked
from lightning.bolt3.tx import Input, Output, Tx
from lightning.log.receiving import EXIT_BLOCKS
from lightning.onion.codes import Code
from taproot import Payment, WalletPath, build_psbt

LIFE_BLOCKS, COIN_SATS = 147, 10_000_000


class Crowd(Many):
    """`revealed` has the preimages that silent peers have got."""

    def __init__(self, channels, coins=1, sats=500_000):
        super().__init__(2, 3, books=channels)
        self.blocks.unspent.clear()
        coin = Output(COIN_SATS, self.wallet.public.script(WalletPath(0, 0)))
        self.blocks.offer(Tx((Input(fresh(), 0, 0),), (coin,) * coins))
        self.mine()
        self.peers, self.revealed = [BoltPeer(self.network) for _ in range(channels)], set()
        for count, peer in enumerate(self.peers, 1):
            self.use(peer)
            self.connect()
            peer.open(sats)
            self.wait(lambda count=count: len(self.blocks.mempool) == count)
        self.mine(6)
        for peer in self.peers:
            peer.confirm()
        self.wait(lambda: all(peer.is_ready for peer in self.peers))

    def pay_at_once(self, peers, amounts_sats=(100_000,), blocks=LIFE_BLOCKS):
        for peer, invoice in [(peer, self.invoice(1_000 * sats)) for peer in peers for sats in amounts_sats]:
            peer.pay(invoice.invoice, self.blocks.tip + blocks, sign=False)
        for peer in peers:
            peer.add()
        self.run(ms=5_000)

    def take_preimages(self, peers, *terms):
        for peer in peers:

            def fall_silent(fulfil, peer=peer):
                self.revealed.add(fulfil.preimage)
                peer.receive = lambda message: (
                    isinstance(message, type(fulfil)) and fall_silent(message, peer)
                )

            peer._on_UpdateFulfillHtlc = fall_silent
        self.pay_at_once(peers, *terms)

    def lost(self, also_closed=()):
        """Mine to the expiry, no commitment without its child, and count the HTLCs that are not claimed."""
        self.feerate, chain, unclaimed = 6_250, self.blocks, set(self.revealed)
        self.mine(LIFE_BLOCKS - EXIT_BLOCKS)
        for channel in also_closed:
            self.channel_id = channel.id
            self.close(force=True)
        self.run(ms=15_000)
        for _ in range(EXIT_BLOCKS):
            self.run(ms=2_000)
            spends = [spend for tx in chain.mempool.values() for spend in tx.inputs]
            if not (unclaimed := unclaimed.difference(*(spend.witness for spend in spends))):
                break
            parents = {spend.txid for spend in spends}
            chain.mempool = {
                key: tx for key, tx in chain.mempool.items() if key in parents or not is_marked(tx)
            }
            self.mine()
        return len(unclaimed)


@pytest.fixture(autouse=True)
def _many_openings(monkeypatch):
    monkeypatch.setattr(judging, "MAX_VERDICTS_AN_HOUR", 100)


def test_a_hostile_host_gets_only_the_preimages_that_can_be_claimed_in_time(monkeypatch):
    monkeypatch.setattr(Members, "exits_in_time", lambda _: 128)
    world = Crowd(20)
    world.take_preimages(world.peers)
    assert (len(world.revealed), world.lost()) == (8, 0)


def test_without_the_rule_htlcs_expire_while_they_wait_for_the_coin(monkeypatch):
    monkeypatch.setattr("policy.judging.lightning.exit_coins.EXITS_PER_COIN", 128)
    world = Crowd(20)
    world.take_preimages(world.peers)
    assert (len(world.revealed), world.lost()) == (20, 2)


def test_larger_htlcs_with_later_expiries_leave_the_coin_to_one_that_is_due():
    world = Crowd(19)
    for group in range(3):
        world.take_preimages(world.peers[1 + group :: 3], (200_000,), LIFE_BLOCKS + (1 + group) * EXIT_BLOCKS)
    assert len(world.revealed) == 18
    world.revealed.clear()
    world.take_preimages(world.peers[:1])
    assert (len(world.revealed), world.lost(also_closed=world.hosted().parts.records.state.channels[1:])) == (
        1,
        0,
    )


def test_htlcs_of_many_sizes_take_no_more_transactions_than_there_are_blocks():
    world = Crowd(8, sats=4_000_000)
    world.take_preimages(world.peers, (3_000_000, 350_000, 40_000, 4_900))
    assert (len(world.revealed), world.lost()) == (32, 0)


def against_spending_a_coin(world):
    coin = next(coin for coin in world.coins() if coin.amount_sats > COIN_SATS // 2)
    away = Payment(b"\x00\x14" + bytes(20), coin.amount_sats - 500)
    psbt = build_psbt(world.wallet.public, coins=[coin], payments=[away], fee_sats=500)
    subject = describe(world.wallet, Request(psbt, "", bytes(32)), bytes(32))
    return world.member("node0").judging.gate.check(subject).reasons


def test_a_second_coin_serves_more_channels_and_is_kept_for_them_until_the_expiry():
    world = Crowd(11, coins=2)
    world.take_preimages(world.peers[:10])
    [reason] = against_spending_a_coin(world)
    assert "10 channels are being paid" in reason.text
    assert (len(world.revealed), world.lost()) == (10, 0)
    world.mine(EXIT_BLOCKS)
    world.run(ms=2_000)
    assert not against_spending_a_coin(world)


def test_further_payments_wait_their_turn_and_silent_peers_hold_up_only_like_expiries():
    world = Crowd(9)
    *silent, honest = world.peers
    world.pay_at_once(world.peers)
    assert all(isinstance(peer.results[0], bytes) for peer in world.peers)
    world.take_preimages(silent)
    assert world.be_paid(world.invoice(100_000_000)) == [Code.MPP_TIMEOUT]
    assert "8 channels" in str(world.seats[HOST].told)
    world.mine(EXIT_BLOCKS)
    world.pay_at_once([honest])
    assert isinstance(honest.results[2], bytes)


def coin_findings(world):
    findings = health_of(world.wallet, world.roster, world.status(), None).findings
    return [f"{it.text}; {it.do}" for it in findings if it.code == "channel-exit-coins"]


@pytest.mark.parametrize("coins", [1, 2])
def test_the_owner_hears_of_too_few_coins_before_any_payment_waits(coins):
    world = Crowd(9, coins)
    warnings = [it.message for it in totals_of(world.status(), 3).warnings if it.code == "too-few-coins"]
    assert warnings == coin_findings(world)
    assert ["only 8 of 9 channels" in text for text in warnings] == [True] * (2 - coins)


def test_the_doctor_names_the_sum_that_receiving_lacks(monkeypatch):
    monkeypatch.setitem(globals(), "COIN_SATS", 200_000)
    world = Crowd(2)
    [text] = coin_findings(world)
    assert f"{world.status().missing_sats:_}sat more" in text
