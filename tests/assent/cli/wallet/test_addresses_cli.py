"""Addresses beyond the gap limit: the error names the command that helps, and clients, nodes and coordinators
follow it.
"""

from __future__ import annotations

import json
from contextlib import nullcontext
from pathlib import Path

import pytest
from btclib_wallet.psbt import Psbt
from worlds.homely import AT_NODE, PASS, Home
from worlds.spends import STRANGER

from assent._client.psbt.derivations import with_derivations
from assent.cli.commands import run
from assent.cli.common.call import Call
from assent.cli.common.output import Output
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.records.journal import AddressRecord
from cluster.signer.node.owner_commands import AddressesUsed
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt, read_spend, script_to_address

POLICY = """\
schema: 1
name: any
network: regtest
limits:
  fee: {max: 5_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: approve}
"""
AT_CLIENT = ("--datadir", "client")


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Home:
    monkeypatch.chdir(tmp_path)
    return Home.make(tmp_path, POLICY)


def address(capsys: pytest.CaptureFixture[str], *words: str) -> tuple[int, dict[str, object], str]:
    capsys.readouterr()
    code = run(["address", *words, "--json"])
    out, err = capsys.readouterr()
    return code, json.loads(out), err


def test_a_client_goes_on_after_a_thousand_addresses(
    home: Home, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home.lay_down_client()
    with opened(DataDir(tmp_path / "client", "regtest"), "client") as party:
        party.append_records(AddressRecord(1, 999), wallet_id=home.wallet.wallet_id)
    code, _, said = address(capsys, "--new", *AT_CLIENT)
    assert code == 2
    way = said.rpartition("assent ")[2].replace("`", "").split()
    assert way == ["address", "--used", "1000"]
    assert run([*way, *AT_CLIENT]) == 0
    code, found, _ = address(capsys, "--new", *AT_CLIENT)
    assert (code, found["index"]) == (0, 1000)
    assert found["address"] == home.wallet.public.address(WalletPath(0, 1000))
    code, _, said = address(capsys, "--used", "21001", *AT_CLIENT)
    assert (code, "at most 20_000 are added" in said) == (2, True)
    assert address(capsys, "--used", "5", *AT_CLIENT)[1]["looked_for"] == [2000, 1000]  # it never goes back
    # As after a recovery: addresses that were used elsewhere are not handed out again.
    assert address(capsys, "--used", "7000", "--used-change", "40", *AT_CLIENT)[1]["looked_for"] == [
        8000,
        1040,
    ]
    assert address(capsys, "--new", *AT_CLIENT)[1]["index"] == 7000


def test_the_first_device_marks_addresses_for_its_node_and_its_client(
    home: Home, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home.lay_down_client()
    (tmp_path / "client").rename(home.datadir.beside("client").root)
    with home.running():
        assert address(capsys, "--used", "1500", *AT_NODE, "--passphrase-file", "bad")[0] == 7
        assert address(capsys, "--index", "1500", *AT_NODE)[0] == 2
        assert address(capsys, "--used", "1500", *AT_NODE, *PASS)[0] == 0
        assert address(capsys, "--index", "1500", *AT_NODE)[0] == 0
    assert home.world.node("node0").keygen.wallets[home.wallet.wallet_id].next_indexes == (1500, 0)


def test_a_node_follows_its_owner_and_a_coordinator_as_many_nodes_as_sign(
    home: Home, capsys: pytest.CaptureFixture[str]
) -> None:
    world, wallet_id = home.world, home.wallet.wallet_id
    with home.running():
        assert address(capsys, "--used", "1500", *AT_NODE, "--passphrase-file", "bad")[0] == 7
        assert address(capsys, "--index", "1500", *AT_NODE)[0] == 2
        code, said, _ = address(capsys, "--used", "1500", *AT_NODE, *PASS)
        assert (code, said["next_receive"], said["looked_for"]) == (0, 1500, [2500, 1000])
        assert address(capsys, "--index", "1500", *AT_NODE)[0] == 0
        assert address(capsys, "--used", "21501", *AT_NODE, *PASS)[0] == 3
    world.restart("node0")
    assert world.node("node0").keygen.wallets[wallet_id].next_indexes == (1500, 0)
    world.run(ms=20_000)
    assert world.coordinator.keygen.wallets[wallet_id].next_indexes == (0, 0), "one node may lie"
    world.answer("node1", AddressesUsed(wallet_id, 1200, 0))
    assert world.run(lambda: world.coordinator.keygen.wallets[wallet_id].next_indexes == (1200, 0))


def test_a_coin_far_ahead_that_names_no_place_is_signed(
    home: Home, capsys: pytest.CaptureFixture[str]
) -> None:
    wallet, world = home.wallet, home.world
    coins = [Coin(OutPoint(bytes([n]) * 32, 0), 50_000, WalletPath(0, i)) for n, i in enumerate((7, 3000))]
    full = build_psbt(wallet.public, coins=coins, payments=[Payment(STRANGER, 97_000)], fee_sats=3_000)
    document = Psbt.parse(full)
    for one in document.inputs:
        one.taproot_hd_key_paths, one.taproot_internal_key = {}, b""
    bare = bytes(document.serialize())
    call = Call(Output(as_json=False), None, None)
    psbt = with_derivations(call.output.report, wallet, bare)
    assert "more addresses" in capsys.readouterr().err
    assert [coin.path for coin in read_spend(psbt, wallet.public).inputs] == [
        WalletPath(0, 7),
        WalletPath(0, 3000),
    ]
    assert with_derivations(call.output.report, wallet, psbt) == psbt
    assert with_derivations(call.output.report, wallet, full) == full
    assert with_derivations(call.output.report, wallet, b"psbt\xff") == b"psbt\xff"
    view = world.request(wallet, psbt)
    assert world.run(lambda: view.final is not None)


@pytest.mark.parametrize("device", ["client", "running node", "stopped node"])
def test_each_device_says_whether_an_address_is_its_own(
    home: Home, capsys: pytest.CaptureFixture[str], device: str
) -> None:
    public, where = home.wallet.public, AT_CLIENT if device == "client" else AT_NODE
    home.world.answer("node0", AddressesUsed(home.wallet.wallet_id, 10, 0))
    if device == "client":
        home.lay_down_client()
        assert address(capsys, "--used", "10", *where)[0] == 0
    elif device == "stopped node":
        home.lay_down()
        where += PASS
    with home.running() if device == "running node" else nullcontext():
        for path in (WalletPath(0, 1009), WalletPath(1, 3)):
            code, found, _ = address(capsys, public.address(path), *where)
            assert (code, found["branch"], found["index"], found["is_watched"]) == (
                0,
                path.branch,
                path.index,
                True,
            )
        far = public.address(WalletPath(0, 1010))
        for words in ([script_to_address(STRANGER, public.network), "--index", "3"], [far]):
            code, said, _ = address(capsys, *words, *where)
            assert (code, said["error"]["code"]) == (4, "foreign-address")
            assert said["searched_below"] == {home.wallet.charter.name: 1010}
        code, said, _ = address(capsys, far, "--index", "1010", *where)
        assert (code, said["error"]["code"]) == (4, "index-beyond-gap")
        assert address(capsys, far[:-1], *where)[0] == 2
        assert address(capsys, "", *where)[0] == 2
        assert address(capsys, far, "--wallet", "other", *where)[0] == 3


def test_receive_shows_the_index_and_the_check_hands_out_nothing(
    home: Home, capsys: pytest.CaptureFixture[str]
) -> None:
    home.lay_down_client()
    assert address(capsys, home.wallet.public.address(WalletPath(0, 7)), "--index", "7", *AT_CLIENT)[0] == 0
    assert run(["receive", "--no-sync", *AT_CLIENT]) == 0
    out, err = capsys.readouterr()
    assert out.strip() == home.wallet.public.address(WalletPath(0, 0))
    assert "index 0" in err
