"""Comparison of two profiles: what changed, and which is stricter."""
