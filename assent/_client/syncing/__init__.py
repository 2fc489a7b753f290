"""Follows the chain for a wallet.

Start with `state`. The scan of the blocks is in `cluster.io.walletdb.sync`, and the backends are in `chain`.
"""
