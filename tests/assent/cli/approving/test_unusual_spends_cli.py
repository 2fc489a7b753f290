# tier: all
"""Every approval prompt points out a spend that replaces an earlier one or has a lock time."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from worlds.company import Company
from worlds.homely import AT_NODE, PASS, Home
from worlds.spends import STRANGER, payment

from assent.cli.commands import run
from cluster.devices.replaced import approved_before
from cluster.signer.node.owner_commands import Answer
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

POLICY = """\
schema: 1
name: asks
network: regtest
limits:
  fee: {max: 5_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: ask}
"""


def test_a_replacement_and_a_lock_are_told_to_client_and_owner(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, POLICY)
    world, wallet = home.world, home.wallet

    def psbt(fee_sats: int, locktime: int = 0) -> bytes:
        return build_psbt(
            wallet.public,
            coins=[Coin(OutPoint(bytes([n]) * 32, 0), 50_000, WalletPath(0, n)) for n in (fee_sats % 7, 9)],
            payments=[Payment(STRANGER, 40_000)],
            fee_sats=fee_sats,
            change=WalletPath(1, 0),
            locktime=locktime,
        )

    first = world.request(wallet, psbt(500))
    world.run(ms=2_000)
    for name in ("node0", "node1"):
        world.answer(name, Answer(first.subject.request_id, True))
    assert world.run(lambda: first.final is not None)
    home.lay_down_client()
    (tmp_path / "bump.psbt").write_bytes(psbt(900, locktime=3_000_000))
    txid = first.subject.spend.txid[::-1].hex()
    replaced = {"txid": txid, "leaving_sats": 40_500, "fee_sats": 500}
    capsys.readouterr()

    assert run(["psbt", "show", "bump.psbt", "--datadir", "client"]) == 0
    shown = capsys.readouterr().out
    assert f"REPLACES the earlier spend {txid}" in shown
    assert "locked until block 3_000_000" in shown
    assert run(["psbt", "show", "bump.psbt", "--datadir", "client", "--json"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert found["replaces"] == [replaced]
    assert found["locked"]["height"] == found["locktime"] == 3_000_000

    run(["sign", "bump.psbt", "--datadir", "client", "--timeout", "1s", *PASS])
    said = capsys.readouterr().err
    assert f"REPLACES the earlier spend {txid}" in said
    assert "locked until block 3_000_000" in said

    second = world.request(wallet, psbt(900, locktime=3_000_000))
    world.run(ms=2_000)
    with home.running():
        assert run(["pending", *AT_NODE, "--json"]) == 0
    [about] = json.loads(capsys.readouterr().out)["pending"]
    assert about["id"] == second.subject.request_id.hex()
    assert about["replaces"] == [{**replaced, "txid": None}]
    assert about["locked"]["height"] == 3_000_000
    assert sum("REPLACES" in line or "locked until" in line for line in about["lines"]) == 2


def test_a_person_is_told_of_what_they_approved_before() -> None:
    company = Company()
    world, first = company.world, company.view
    company.says("ann")
    company.says("ann")
    world.restart("ann")
    records = world.seats["ann"].disk
    assert [record.kind for record in records].count("request") == 1
    second = world.request(
        company.wallet, payment(company.wallet, script=STRANGER, fee_sats=900, amount_sats=50_000)
    )
    wallets = world.person("ann").wallets
    [found] = approved_before(records, wallets, second.subject.spend)
    assert (found.txid, found.leaving_sats) == (first.subject.spend.txid[::-1].hex(), 40_500)
    assert not approved_before(records, wallets, first.subject.spend)
    company.says("bob", yes=False)
    assert not approved_before(world.seats["bob"].disk, wallets, second.subject.spend)
