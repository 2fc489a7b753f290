"""Exchanges a channel's updates and commitments with the peer (BOLT 2), and has the members sign them.

`updates` takes the peer's messages, `sending` sends ours, and `signing` gets the members' signatures.
"""
