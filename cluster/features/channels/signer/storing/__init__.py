"""What a member keeps beside the log, and whether it can rely on its disk."""
