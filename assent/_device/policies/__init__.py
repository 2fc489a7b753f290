"""A node's policy: reading, setting and upgrading it, and the built-in policies."""
