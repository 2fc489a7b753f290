"""Closes channels from a client, also after the host or the members' records are lost."""
