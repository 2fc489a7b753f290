"""Workflows that set up, run and recover a device. They never print or prompt."""
