"""A node's change to a new seed phrase."""
