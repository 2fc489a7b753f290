"""UTXO oracles: running one, relaying what it signs, and following a wallet by it.

The loose modules plug `signer` and the relay into a process. What oracles sign is in `cluster.protocol.oracles`.
"""
