"""Both partners of a couple see the balance, receive and pay, with real processes on btcd."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from e2e.joined import FRIEND, Devices
from worlds.btcd import FAUCET, MINER, Btcd, program
from worlds.waiting import eventually

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

FEE = ("--fee", "2sat/vB")


class Couple:
    """Ann's computer is the first device. Ben's has only a node, and no chain backend."""

    def __init__(self, devices: Devices, btcd: Btcd) -> None:
        self.devices, self.btcd = devices, btcd
        for name in devices.names:
            (devices.root / f"{name}.pass").touch(0o600)
            (devices.root / f"{name}.pass").write_text(f"the passphrase of {name}")

    def __call__(self, name: str, *words: str, exits: int = 0) -> dict[str, Any]:
        if words[0] in {"pay", "cancel", "approve"}:
            words += ("--passphrase-file", str(self.devices.root / f"{name}.pass"))
        done = self.devices.run(name, *words, "--json")
        assert done.returncode == exits, done.stderr
        return dict(json.loads(done.stdout))

    def available_sats(self) -> int:
        ann, ben = self("ann", "balance"), self("ben", "balance")
        assert ann == ben
        return int(ben["available_sats"])


@pytest.fixture
def couple(tmp_path: Path) -> Iterator[Couple]:
    devices = Devices(tmp_path, names=("ann", "ben", "drawer"))
    with Btcd(tmp_path / "btcd", FAUCET) as btcd:
        try:
            btcd.mine(450)  # SegWit is active from block 432 on
            devices.all_the_way("--set-up", "couple")
            assert devices.run("drawer", "stop").returncode == 0
            made = Couple(devices, btcd)
            made("ann", "chain", "use", btcd.where)
            yield made
        finally:
            devices.close()


def test_both_partners_see_the_balance_receive_and_pay(couple: Couple) -> None:
    btcd = couple.btcd
    addresses = [couple(name, "receive")["address"] for name in ("ben", "ann", "ben")]
    assert len(set(addresses)) == 3
    for address in addresses:
        btcd.give(address, 2_000_000)
    btcd.mine(1)
    assert couple.available_sats() == 6_000_000

    # Small payments need no approval. The first device has the same key, so it does not pay Ben's again.
    small = [
        couple(name, "pay", FRIEND, "30_000sat", "--key", name, *FEE, "--wait", "0s")
        for name in ("ann", "ben")
    ]
    assert [result["outcome"] for result in small] == ["paid", "paid"]
    assert set(btcd("getrawmempool")) == {result["txid"] for result in small}
    assert (
        couple("ann", "pay", FRIEND, "30_000sat", "--key", "ben", "--wait", "0s")["outcome"] == "already_paid"
    )
    btcd.mine(1)

    # Ben reads the summary before his passphrase. He approves there, and Ann with the number that it shows.
    ben = couple.devices.begin("ben", "pay", MINER, "500_000sat", "--note", "car", *FEE)
    ben.see(rf"(?s)500,000 sat\) to {MINER}.*note: car")
    ben.answer("Passphrase: ", "the passphrase of ben")
    request_id, number = ben.see(r"(?s)request (\w+).*?number: (\d{6})").groups()
    ben.answer("Approve. Type yes: ", "yes")
    ben.see("You approved it on this device")
    couple("ann", "approve", request_id, "--number", number)
    ben.see("waiting for a miner")
    btcd.mine(1)
    txid = ben.see(r"(\w{64}) is confirmed")[1]
    assert ben.end() == 0
    assert couple("ann", "payments", txid)["payment"]["device"] == "ben"

    # Ben can withdraw his own payment, and not Ann's.
    before_sats = couple.available_sats()
    anns = couple("ann", "pay", MINER, "600_000sat", *FEE, "--wait", "0s", exits=5)["payment"]["id"]
    assert couple("ben", "cancel", anns, exits=4)["error"]["code"] == "not-own-payment"
    assert couple("ben", "pay", MINER, "700_000sat", *FEE, "--wait", "0s", exits=5)["outcome"] == "pending"
    for name, words in (("ben", ()), ("ann", (anns,))):
        assert couple(name, "cancel", *words)["payment"]["status"] == "withdrawn"
    assert couple.available_sats() == before_sats

    # A partner's refusal withdraws nothing. It is a vote, which the other node follows.
    refused = couple("ann", "pay", MINER, "650_000sat", *FEE, "--wait", "0s", exits=5)["payment"]
    passphrase = "--passphrase-file", str(couple.devices.root / "ann.pass")
    assert "withdrawn" not in couple("ann", "refuse", refused["request_id"], *passphrase)
    eventually(lambda: couple("ann", "payments", refused["id"])["payment"]["status"] == "failed")
