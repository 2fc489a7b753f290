"""List the wallets of a data directory. Imports are late here, because `assent wallets` must start fast."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.admin.control.status_replies import WalletShown
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config

__all__ = ["list_wallets"]


def list_wallets(datadir: DataDir) -> Sequence[WalletShown]:
    """Return the wallets in a client's or approver's records, or those of a running node or coordinator."""
    role = read_config(datadir).role
    if role in {"client", "viewer", "person"}:
        return _stored_wallets(datadir, role)
    from assent.node import process_of

    return process_of(datadir).wallets()


def _stored_wallets(datadir: DataDir, role: str) -> list[WalletShown]:
    from assent._client.datadir.records import wallets_of_client
    from cluster.admin.wallet_facts import wallet_facts
    from cluster.process.party import opened

    with opened(datadir, role) as party:
        if role != "person":
            return [
                replace(wallet_facts(entry.wallet, entry.stage, is_moved=entry.refuses_deposits), name=name)
                for name, entry in wallets_of_client(party).wallets.items()
                if entry.wallet
            ]
        from cluster.devices.approver.approver_records import ApproverRecords

        return [
            wallet_facts(wallet, "complete") for wallet in ApproverRecords.of(party.standing).wallets.values()
        ]
