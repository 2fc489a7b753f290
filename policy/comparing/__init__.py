"""Comparison of two profiles: what changed (start with `diff`), and which is stricter (`strictness`)."""
