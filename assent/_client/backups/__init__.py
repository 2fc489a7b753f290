"""Exporting a wallet's backup, and verifying and tracking its copies.

Start with `backups`. The format of a backup is in `cluster.protocol.wallets`, and restoring a device from one is in
`assent._device.recover`.
"""
