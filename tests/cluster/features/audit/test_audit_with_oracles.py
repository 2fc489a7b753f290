"""An air-gapped signer judges by the higher of the oracles' tip and the locktime, and the audit knows that."""

import pytest
from msgspec.structs import replace
from worlds.air_gapped_oracles import SIGNER, SafeOracleWorld
from worlds.audited_worlds import audit_of, blamed
from worlds.spends import STRANGER

from cluster.protocol.messages.spending.offline import Outcome
from cluster.protocol.records.table import note, read
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt


@pytest.mark.parametrize("locktime", [0, 999, 1_001])
def test_the_audit_accepts_exactly_that_height(locktime):
    world = SafeOracleWorld()
    psbt = build_psbt(
        world.wallet.public,
        coins=[Coin(OutPoint(b"\x01" * 32, 0), 100_000, WalletPath(0, 0))],
        payments=[Payment(STRANGER, 20_000)],
        fee_sats=500,
        change=WalletPath(1, 0),
        locktime=locktime,
    )
    world.tell(psbt, height=1_000, more_sats=900_000)
    assert world.round_trip(world.asks(psbt)).outcome is Outcome.FINAL
    disk = world.seats[SIGNER].disk
    assert [read(record).height for record in disk if record.kind == "signed"] == [max(locktime, 1_000)]
    assert audit_of(world).findings == ()
    altered = [
        note(replace(read(record), height=1_002), record.wallet_id) if record.kind == "signed" else record
        for record in disk
    ]
    assert [party for party, _ in blamed(audit_of(world, **{SIGNER: altered}), "N4")] == [SIGNER]
