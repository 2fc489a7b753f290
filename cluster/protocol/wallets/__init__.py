"""Wallet definitions: charters, signature schemes, spend paths and backups.

Start with `charter` and `wallet`. `scheme` is the interface behind which FROST and MuSig2 sign. Addresses and PSBTs
are in `taproot`, and a wallet's coins are in `cluster.io.walletdb`.
"""
