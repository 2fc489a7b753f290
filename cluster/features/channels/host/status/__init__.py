"""What the host tells clients about channels and money. Clients verify only the certified state in it.

Start with `status`. The structs that clients get are in `cluster.features.channels.protocol.clients`.
"""
