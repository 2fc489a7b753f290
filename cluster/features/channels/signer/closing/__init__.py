"""A member's part in a forced close: when one is due, and its approval of it."""
