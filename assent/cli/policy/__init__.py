"""The `assent policy` commands."""
