"""Exchanges a channel's updates and commitments with the peer (BOLT 2), and has the members sign them."""
