"""Setting up an oracle, and checking the oracles of a node."""
