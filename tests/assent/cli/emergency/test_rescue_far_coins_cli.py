# tier: all
"""A coin can be rescued from an address that `assent address` handed out after 900 payments."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.homely import PASS, Home
from worlds.spends import RESCUE, STRANGER

from assent.cli.commands import run
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import (
    CharterRecord,
    FinalRecord,
    RequestRecord,
    RosterRecord,
    WalletComplete,
    WalletRecord,
)
from cluster.signer.node.owner_commands import Answer
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

POLICY = """\
schema: 1
name: granted
network: regtest
limits:
  fee: {max: 5_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - name: rent
    when: {pays_only: anyone}
    then: ask
"""


def client_that_spent_at_900(root: Path) -> None:
    made = Home.make(root, POLICY)
    world, wallet, now_ms = made.world, made.wallet, made.world.now.wall_ms
    [view] = world.client.keygen.values()
    charter = encode(view.charter)
    coin = Coin(OutPoint(b"\x07" * 32, 0), 100_000, WalletPath(0, 900))
    psbt = build_psbt(
        wallet.public,
        coins=[coin],
        payments=[Payment(STRANGER, 40_000)],
        fee_sats=500,
        change=WalletPath(1, 0),
    )
    paid = world.request(wallet, psbt)
    world.run(ms=2_000)
    for name in ("node1", "node2"):
        world.answer(name, Answer(paid.subject.request_id, True))
    assert world.run(lambda: paid.signed is not None)
    assert paid.signed is not None
    assert paid.final is not None
    final = FinalRecord(
        now_ms,
        paid.subject.request_id,
        paid.signed.signatures,
        paid.signed.signers,
        paid.final.tx,
        *paid.subject.next_indexes,
    )
    with opened(DataDir(root / "client", "regtest")) as party:
        party.append_records(RosterRecord(now_ms, encode(world.roster)))
        party.append_records(
            CharterRecord(now_ms, view.request, charter), WalletRecord(now_ms, charter, wallet.recovery_data),
            WalletComplete(now_ms, view.acks), RequestRecord(now_ms, paid.request), final, wallet_id=wallet.wallet_id,
        )  # fmt: skip


@pytest.mark.parametrize("indexes", [(3,), (1_500,), (3, 1_500)], ids=str)
def test_a_coin_at_an_address_that_was_handed_out_can_be_rescued(
    indexes: tuple[int, ...],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    client_that_spent_at_900(tmp_path)
    assert run(["address", "--datadir", "client", "--used", "901"]) == 0  # this client has read no chain
    coins = []
    for i, index in enumerate(indexes):
        capsys.readouterr()
        assert run(["address", "--datadir", "client", "--index", str(index)]) == 0
        coins += ["--coin", f"{bytes([i + 1]).hex() * 32}:0,{capsys.readouterr().out.strip()},50_000sat"]
    to = ["--to", f"script:{RESCUE.hex()}", "--fee-rate", "2sat/vB", "--timeout", "1s"]
    code = run(["rescue", "--datadir", "client", *coins, *to, *PASS])
    said = capsys.readouterr().err
    assert code != 2, (
        said
    )  # exit code 2 would mean that the coin was rejected; the missing coordinator gives another code
