"""Replaces a channel by a successor with the same peer.

Start with `renewing`. What a client remembers of a started renewal is in `assent._client.channels.successors`.
"""
