"""Match a transaction that an air-gapped signer completed to the payment that this client started."""

from __future__ import annotations

from assent._client.records import wallets_of_client
from assent._client.state import KnownWallet, open_wallet
from assent.events import ignore
from cluster.process.config import read_config
from cluster.process.party import opened
from cluster.storage.datadir import DataDir

__all__ = ["find_payment"]


def find_payment(datadir: DataDir, wallet_id: bytes, txid: bytes) -> tuple[KnownWallet, bytes] | None:
    """Return the wallet and the id of the payment with this txid, or None if it was not started on this device."""
    if read_config(datadir).role != "client" or not datadir.coins_file(wallet_id).exists():
        return None
    with opened(datadir, "client") as party:
        wallets = [KnownWallet.of(entry) for entry in wallets_of_client(party).wallets.values()]
    known = next((known for known in wallets if known.wallet.wallet_id == wallet_id), None)
    if known is None:
        return None
    with open_wallet(ignore, datadir, known) as wallet:
        payment_id = wallet.ledger.index.owner(txid)
    return None if payment_id is None else (known, payment_id)
