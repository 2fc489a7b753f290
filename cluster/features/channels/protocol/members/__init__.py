"""What the host and the members of a channel wallet send each other, and how both read it."""
