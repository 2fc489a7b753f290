"""An alias that keeps the documented import path of `cluster.wallets.backup.read_backup` working."""

from cluster.wallets.backup import read_backup

__all__ = ["read_backup"]
