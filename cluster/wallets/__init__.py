"""Holds only the alias `cluster.wallets.backup`. The code is in `cluster.protocol.wallets`."""
