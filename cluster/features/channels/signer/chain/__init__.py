"""A member's view of its channels on the chain, and the claims that it signs by that view.

Start with `claiming`. What a view of the chain demands is worked out in `lightning.duties`, and the thread that
scans is in `cluster.features.channels.process.watch`.
"""
