"""The typed profile, which is one node's policy, and its value types. Start with `profile`."""
