"""What a node's owner does about channels: checks, forced closes, the listening address and recovery.

Opening channels and paying through them is a client's work, and is in `assent._client.channels`.
"""
