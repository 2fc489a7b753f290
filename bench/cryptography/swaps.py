"""CPU time for a node to verify a swap proof, against the bare C calls that it needs.

It takes 0.92 ms on a 2.6 GHz Xeon, which is 5.2 times those calls.
"""

from __future__ import annotations

from collections.abc import Iterator

from coincurve import PublicKeyXOnly
from worlds.swaps import PROVIDER, SHOP, invoice, locking, swap_for

from bench.measure import interleaved
from bench.table import Table
from curve import Point
from curve.musig import KeyAggregate
from taproot import Network, PublicWallet, read_spend
from taproot.framing import read_frame
from taproot.lightning.swap_fields import proven


def tables() -> Iterator[Table]:
    """Yield the swap table, which has one row."""
    key, tweak, signature = SHOP.public_key, b"t" * 32, SHOP.sign(b"invoice")
    wallet = PublicWallet.of_key(Network.REGTEST, key.format(), bytes(32))
    psbt = locking(wallet, swap_for(invoice(1_800_000_000)))
    output, fields = read_spend(psbt, wallet).outputs[0], read_frame(psbt).outputs[0]
    both = [Point.from_bytes(one.public_key.format()) for one in (PROVIDER, SHOP)]
    assert output.swap is not None

    def raw() -> None:
        key.verify(signature, b"invoice")
        key.add(tweak).add(tweak)
        PublicKeyXOnly(KeyAggregate.of(both).point.xonly()).tweak_add(tweak)

    took = interleaved(
        {"raw": lambda: raw, "ours": lambda: lambda: proven(output, fields, wallet, by_recovery=False)},
        turns=200,
    )
    yield Table(
        name="swaps",
        title="CPU of one swap's proof (medians, milliseconds)",
        columns=("what", "raw C", "ours", "ratio"),
        rows=(
            (
                "invoice, leaves and output",
                took["raw"] / 1000,
                took["ours"] / 1000,
                took["ours"] / took["raw"],
            ),
        ),
        notes=("Bar: below 5 ms.",),
    )
