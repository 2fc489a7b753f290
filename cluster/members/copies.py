"""An alias that keeps the documented import path of `open_backup` working."""

from cluster.protocol.members.copies import open_backup

__all__ = ["open_backup"]
