"""Reports coins that reach a wallet after its move."""

from __future__ import annotations

from assent._client.datadir.records import wallets_of_client
from assent._client.retrying import ServiceTrouble
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet

__all__ = ["LateDeposits", "late_deposit_advice"]

_LATE = """
SELECT 1 FROM tx CROSS JOIN coin c USING (txid)
WHERE height > (SELECT coalesce(max(t.height), -1) FROM spend s CROSS JOIN tx t ON t.txid = s.by)
    AND NOT EXISTS (SELECT 1 FROM spend WHERE txid = c.txid AND vout = c.vout) LIMIT 1
"""
"""Finds a UTXO that is newer than the wallet's last spend. The owner has chosen to leave the older ones."""


def late_deposit_advice(name: str) -> str:
    """Return what to do about a deposit to the moved wallet `name`."""
    return f"give the payer a new address, and run: assent wallet move --wallet {name}"


class LateDeposits:
    """Watches one wallet, which may be moved while the service runs."""

    def __init__(self, client: ClientSession, wallet: SyncedWallet) -> None:
        self._party, self._wallet, self._checked = client.party, wallet, ""

    def report(self) -> None:
        """Warn once for each new tip while a moved wallet holds a late deposit."""
        wallet = self._wallet
        if wallet.backend_and_tip in ("", self._checked):
            return
        self._checked = wallet.backend_and_tip
        with wallet.ledger.locked():
            entries = wallets_of_client(self._party).wallets
        for name, entry in entries.items():
            if (
                entry.is_moved
                and entry.charter.wallet_id == wallet.ledger.wallet_id
                and wallet.book.rows(_LATE)
            ):
                text = f"a deposit has arrived after the move; {late_deposit_advice(name)}"
                wallet.progress(ServiceTrouble(f"wallet {name}", "late-deposit", text))
