# tier: all
"""`assent channel collect` against a real host and members, under the built-in policy."""

import os

import pytest
from money.test_channels_shown import SECRET
from money.test_renewing_channels import WAITS, Renewer
from worlds.btcd import MINER
from worlds.channel_client import lay_down_client
from worlds.channel_members import Nodes, made
from worlds.channel_savings import Unopened
from worlds.homely import PASS
from worlds.payees import SOLO
from worlds.two_channels import ManyChannels

import assent
from assent._client.moving.retiring import retire_wallet
from chain.source import ChainTx
from cluster.errors import ChainError, Refused, UsageError
from cluster.signer.node.owner_commands import Freeze

RESERVE_SATS, EARNED_SATS = 400_000, 600_000


class _WithSavings(Nodes):
    def adopt(self, name, text):
        super().adopt(name, SOLO)

    def make_channel_wallet(self):
        self.make_wallet(1)
        return super().make_channel_wallet()


class _BuiltIn(Unopened):
    def _made(self, t, n):
        return made(t, n, _WithSavings)


class Seller(Renewer):
    def collect(self, *options, fails=0):
        result = self.channel("collect", "--fee", "2sat/vB", "--wait", "0s", *options, fails=fails)
        return result | result.get("error", {})

    def bury(self):
        self.mine()
        self.skip(6)
        self.cluster.run(ms=6_000)


def seller_in(kind, root, patch, capsys):
    cluster = kind()
    if kind is Unopened:
        cluster.make_wallet(1)
    lay_down_client(cluster, cluster.user, root, patch)
    cluster.peer = ManyChannels(cluster.peer)
    seller = Seller(cluster, root, patch, capsys)
    seller.earn(cluster.wallet, RESERVE_SATS)
    cluster.upload(0)
    cluster.run(ms=6_000)
    cluster.connect()
    cluster.peer.open(1_000_000, 1000 * EARNED_SATS)
    cluster.wait(lambda: cluster.blocks.mempool)
    seller.old = seller.confirm()
    return seller


@pytest.fixture
def seller(tmp_path, monkeypatch, capsys):
    return seller_in(_BuiltIn, tmp_path, monkeypatch, capsys)


def see_close(seller):
    """Show the client's backend the close that the members have published, and return its txid."""
    [close] = seller.cluster.blocks.mempool.values()
    seller.sent[close.txid()], seller.node.pool[close.txid()] = close, ChainTx.read(close.to_bytes())
    return close.txid()[::-1].hex()


def test_it_moves_all_but_the_reserve_once_and_closes_no_channel(seller):
    nothing = seller.collect()
    assert (nothing["payment"], nothing["reserve_sats"]) == (None, RESERVE_SATS)
    seller.earn(seller.cluster.wallet, 30_000_000)
    first = seller.collect()
    assert (first["to"], first["in_channels_sats"]) == ("vault", EARNED_SATS)
    seller.earn(seller.cluster.wallet, 700_000)
    assert seller.collect()["payment"]["id"] == first["payment"]["id"]
    [sent] = seller.sent.values()
    assert 29_999_000 < sent.outputs[0].sats == first["payment"]["outputs"][0]["sats"]
    seller.mine()
    second = assent.Wallet.open("client", name="channels", passphrase=SECRET).collect(fee="2sat/vB")
    assert second.payment.outputs[0].address != first["payment"]["outputs"][0]["address"]
    seller.mine()
    text = seller.printed("channel", "collect", *PASS)
    assert "no confirmed coins" in text and f"--renew {seller.old[:12]}" in text
    assert len(seller.sent) == 2 and seller.phases() == ["open"]
    paid = seller("pay", seller.cluster.peer_invoice(40_000_000)[0], "--yes")
    assert paid["preimage"]


def test_a_close_says_what_it_costs_and_errors_name_the_next_step(seller):
    seller.collect()
    short = seller(
        "pay", MINER, "500000sat", "--wallet", "channels", "--fee", "2sat/vB", fails=ChainError.exit_code
    )
    assert "600_000sat is in channels" in short["error"]["text"]
    for options in (["--to", "channels"], ["--to", "nowhere"], ["--to", ""], ["--renew", seller.old]):
        seller.collect("--close", seller.old, *options, fails=UsageError.exit_code)
    assert seller.phases() == ["open"]
    seller.collect("--close", seller.old[:8], fails=WAITS)
    assert "nobody can then pay this wallet" in seller.said
    bump = seller("bump", see_close(seller)[:12], fails=UsageError.exit_code)
    assert f"assent channel close {seller.old[:12]} --wallet channels --fee" in bump["error"]["text"]
    seller.bury()
    done = seller.collect("--close", seller.old[:8])
    assert done["payment"]["outputs"][0]["sats"] > RESERVE_SATS + EARNED_SATS - 2_000
    assert (done["reserve_sats"], done["in_channels_sats"]) == (0, 0)


def test_a_renewal_keeps_the_coins_until_it_has_ended_and_a_repeat_leaves_the_successor_alone(seller):
    renew = "--renew", seller.old[:8]
    assert "openchannel" in seller.collect(*renew, fails=WAITS)["peer_command"]
    assert seller.collect(fails=UsageError.exit_code)["code"] == "channel-pending"
    seller.peer_opens(1_000_000)
    seller.confirm()
    seller.collect(*renew, fails=WAITS)
    see_close(seller)
    seller.bury()
    done = seller.collect(*renew)
    assert done["payment"]["outputs"][0]["sats"] > EARNED_SATS - 2_000
    assert done["reserve_sats"] == RESERVE_SATS
    seller.mine()
    assert seller.collect(*renew)["payment"] is None
    assert seller.phases()[-1] == "open"


def test_at_a_terminal_a_channel_closes_only_if_that_is_chosen(seller, monkeypatch):
    monkeypatch.setattr("assent.cli.channel.collecting.is_started_by_hand", lambda: True)
    words = "channel", "collect", "--fee", "2sat/vB", "--wait", "0s", *PASS
    monkeypatch.setattr("click.termui.visible_prompt_func", lambda prompt: "")
    seller.printed(*words)
    assert "the wallet can then receive 0sat" in seller.said and seller.phases() == ["open"]
    monkeypatch.setattr("click.termui.visible_prompt_func", lambda prompt: "close")
    seller.printed(*words, fails=WAITS)
    assert seller.phases() == ["closing"]


def test_it_asks_as_a_terminals_only_program_and_says_how_to_resume(seller, monkeypatch):
    def interrupt(*_, **__):
        raise KeyboardInterrupt

    monkeypatch.setattr("assent.cli.channel.collecting.has_person", lambda call: True)
    monkeypatch.setattr("os.getsid", lambda pid: os.getpid())
    monkeypatch.setattr("click.prompt", interrupt)
    seller.printed("channel", "collect", "--fee", "2sat/vB", *PASS, fails=130)
    assert "renew: take it out" in seller.said and "repeat this command to resume" in seller.said


def test_it_names_the_coin_that_frees_a_large_reserve(seller):
    least_sats = seller.collect()["least_reserve_sats"]
    text = seller.printed("channel", "collect", *PASS)
    assert f"`assent pay wallet:channels {least_sats}sat --wallet vault`" in text
    seller.earn(seller.cluster.wallet, least_sats)
    done = seller.collect()
    assert done["reserve_sats"] == least_sats
    assert done["payment"]["outputs"][0]["sats"] > RESERVE_SATS - 2_000
    assert len(seller.sent) == 1


def test_an_earlier_move_does_not_pass_for_that_of_a_channels_balance(tmp_path, monkeypatch, capsys):
    seller = seller_in(Unopened, tmp_path, monkeypatch, capsys)
    seller.earn(seller.cluster.wallet, 900_000)
    seller.collect(fails=WAITS)
    close = "--close", seller.old[:8]
    seller.collect(*close, fails=WAITS)
    see_close(seller)
    seller.bury()
    seller.approve()
    assert "an earlier move" in seller.collect(*close, fails=WAITS)["text"]


def test_a_cancelled_move_is_not_retried_into_a_wallet_that_was_moved(tmp_path, monkeypatch, capsys):
    seller = seller_in(Unopened, tmp_path, monkeypatch, capsys)
    seller.earn(seller.cluster.wallet, 900_000)
    seller("cancel", seller.collect(fails=WAITS)["payment"]["id"], "--wallet", "channels")
    retire_wallet(seller.datadir, "vault")
    assert seller.collect("--to", "vault", fails=UsageError.exit_code)["code"] == "invalid-payee"


def test_a_freeze_stops_it(seller):
    seller.earn(seller.cluster.wallet, 900_000)
    seller.cluster.answer("node0", Freeze(seller.cluster.wallet.wallet_id))
    seller.cluster.run(ms=6_000)
    seller.collect(fails=Refused.exit_code)
    assert not seller.sent


def test_an_earlier_policy_asks_the_owners(tmp_path, monkeypatch, capsys):
    seller = seller_in(Unopened, tmp_path, monkeypatch, capsys)
    seller.earn(seller.cluster.wallet, 900_000)
    waiting = seller.collect(fails=WAITS)["payment"]["id"]
    assert not seller.sent
    seller.approve()
    assert seller.collect()["payment"]["id"] == waiting
    assert len(seller.sent) == 1
