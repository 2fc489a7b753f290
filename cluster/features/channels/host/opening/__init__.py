"""Opens a channel that we fund, and the negotiation that an opening needs whichever side funds it.

Start with `opening`. A channel that the peer funds is in `cluster.features.channels.host.accepting`.
"""
