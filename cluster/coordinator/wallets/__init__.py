"""The coordinator's side of making a key, dealing it anew and testing it, and of recovering its wallets.

Start with `keygen`. The node's side is in `cluster.signer.node.wallets`.
"""
