"""The import path of `read_backup` that release 1 documented. The function lives in `cluster.wallets.backup`."""

from cluster.wallets.backup import read_backup

__all__ = ["read_backup"]
