"""What the members, the host and the clients of a channel wallet share."""
