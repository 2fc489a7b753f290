"""A member's part in a forced close: when one is due, and its approval of it.

Start with `exits`. A mutual close is signed in `cluster.features.channels.signer.signing`.
"""
