"""Closes a channel with the peer or by force, and says how far a close has come."""
