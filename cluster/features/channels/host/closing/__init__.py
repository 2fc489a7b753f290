"""Closes a channel with the peer or by force, and says how far a close has come.

Start with `closing` for a mutual close, and with `exits` for a forced one. The members' side of a forced close is
in `cluster.features.channels.signer.closing`.
"""
