"""Holds only the alias `cluster.members.copies`. The code is in `cluster.protocol.members`."""
