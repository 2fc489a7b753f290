"""The coins of a wallet, and whether they have reached their owner's other wallet."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from btclib.tx import Tx
from worlds.bitcoin_rules import Prevout, core_accepts
from worlds.spends import scanned, sweep

from cluster.protocol.wallets.wallet import Wallet
from taproot import Network, OutPoint, address_to_script, read_spend
from taproot.build import REPLACEABLE


@dataclass(frozen=True)
class Coins:
    """What is to go to one script."""

    spent: dict[OutPoint, Prevout]
    script: bytes

    def reach_it(self, transaction: bytes) -> bool:
        """Whether this transaction takes all of them there, and Bitcoin Core's validation code accepts it."""
        parsed = Tx.parse(transaction)
        outpoints = [OutPoint(one.prev_out.tx_id[::-1], one.prev_out.vout) for one in parsed.vin]
        return (
            set(outpoints) == set(self.spent)
            and {one.script_pub_key.script for one in parsed.vout} == {self.script}
            and core_accepts(transaction, [self.spent[outpoint] for outpoint in outpoints])
        )


def write_coins(folder: Path, wallet: Wallet, address: str, *, leaf: str, label: str) -> Coins:
    """Two coins that are new to the wallet: a list of them, and a PSBT that sends them there, as any wallet makes one.

    By a leaf with a relative lock time they are as old as it asks.
    """
    locks = {one.name: one.older or REPLACEABLE for one in wallet.charter.leaves}
    script = address_to_script(address, Network.REGTEST)
    psbt = sweep(wallet, script, sequence=locks.get(leaf, REPLACEABLE), label=label)
    coins = read_spend(psbt, wallet.public).inputs
    (folder / "coins.json").write_text(
        scanned((one.outpoint, one.script_pubkey, one.amount_sats) for one in coins)
    )
    (folder / "rescue.psbt").write_bytes(psbt)
    return Coins({one.outpoint: (one.script_pubkey, one.amount_sats) for one in coins}, script)
