"""A standby's old log keeps no wallet and no address out of a rescue, even while the store is down."""

import pytest
from worlds.ports import free_port
from worlds.standbys import PAYEE, Computers

from assent._client.rescue import beside
from assent._client.rescue.sweep import wallet_to_rescue
from assent._client.stored_log.role import read_role, write_role
from taproot import WalletPath


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    at = Computers(tmp_path, monkeypatch, capsys)
    at.home.lay_down()
    at.with_standby(at="node0")
    at.newer = at.home.world.make_wallet(1, "newer")
    at.faults.is_down = True
    with at.home.running():
        yield at


def rescue(at, wallet, *more, fails=""):
    coin = f"{'11' * 32}:0,{wallet.public.address(WalletPath(0, 0))},500_000sat"
    return at("node0", "rescue", "--coin", coin, "--to", PAYEE, "--fee-rate", "5sat/vB", *more, fails=fails)


def test_the_node_rescues_a_wallet_that_its_standby_lacks(at):
    result = rescue(at, at.newer, "--wallet", "newer", "--out", "sweep.psbt")
    assert (result["wallet"], result["coins"]) == ("newer", 1)
    rescue(at, at.newer, "--wallet", "newer", fails="unknown-wallet")


def test_a_standby_names_the_wallets_that_it_lacks(at):
    result = rescue(at, at.home.wallet, "--out", "sweep.psbt")
    assert [other["wallet"] for other in result["other_wallets"]] == ["newer"]
    assert "this is a standby" in at.said


def test_an_old_copy_that_takes_itself_for_the_writer_hides_no_wallet(at):
    write_role(at.client("node0"), read_role(at.client("client")))
    result = rescue(at, at.home.wallet, "--out", "old.psbt")
    assert [other["wallet"] for other in result["other_wallets"]] == ["newer"]
    assert rescue(at, at.newer, "--wallet", "newer", "--out", "newer.psbt")["coins"] == 1


def test_the_node_asks_without_the_standbys_log(at, monkeypatch):
    monkeypatch.setattr(beside, "wallets_beside", lambda _: {})  # as if the node were slow to answer
    at.client("node0").database.write_bytes(b"ruined")
    listen = "--listen", f"tcp://127.0.0.1:{free_port()}", "--timeout", "1s"
    rescue(at, at.home.wallet, "--wallet", "vault", "--node", *listen, fails="no-quorum")
    assert "node0=" in at.said


def test_the_node_prepares_a_newer_wallets_rescue_for_a_cosigner(at):
    rescue(at, at.newer, "--wallet", "newer", "--out", "sweep.psbt")
    at("node0", "psbt", "export", "sweep.psbt", "--wallet", "newer", passphrase=())


def test_a_standby_looks_for_coins_as_far_as_its_node_knows_addresses(at):
    at("node0", "address", "--used", "900", "--wallet", "vault")
    standby = at.client("node0")
    assert beside.wallets_beside(standby)["vault"].next_receive == 900
    assert wallet_to_rescue(standby, "vault", needs_address=False).wallet.next_receive == 900
