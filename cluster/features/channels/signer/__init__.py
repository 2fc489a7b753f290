"""A node as a member of a channel wallet. Only nodes that have one load this package."""
