"""What a member keeps beside the log, and whether it can rely on its disk.

The bodies of a member's records are in `cluster.protocol.records.channel`.
"""
