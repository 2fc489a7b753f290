"""The public channels that peers tell us of (BOLT 7). We announce and relay nothing.

Start with `graph`, and then `intake`. The messages are in `lightning.wire.gossip`.
"""
