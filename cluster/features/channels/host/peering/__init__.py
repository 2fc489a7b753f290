"""What the host keeps at the members about peers and fellow members: aliases, addresses and notes.

The state of the connections to peers is in `cluster.features.channels.host.peers`.
"""
