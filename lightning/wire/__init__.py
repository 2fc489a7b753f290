"""The encrypted transport (BOLT 8) and the messages (BOLT 1 and 2) between Lightning peers.

Start with `session` and `messages`. The sockets are in `cluster.features.channels.process`.
"""
