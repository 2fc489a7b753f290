"""An alias that keeps the documented import path of `read_backup` working."""

from cluster.protocol.wallets.backup import read_backup

__all__ = ["read_backup"]
