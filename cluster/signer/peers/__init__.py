"""Mutual checks between nodes: heartbeats, rollback and clone detection, and clock confirmation."""
