"""Closes channels from a client, also after the host or the members' records are lost.

Start with `closing`. A node owner's approval of a forced close is in `assent._device.channels`.
"""
