"""What a node's owner does about channels: checks, forced closes, the listening address and recovery."""
