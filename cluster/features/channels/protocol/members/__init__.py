"""What the host and the members of a channel wallet send each other, and how both read it.

Start with `orders`, which the host sends, and then `exchange`, which members send each other. A member's reports to
coordinators are in `cluster.features.channels.protocol.reports`.
"""
