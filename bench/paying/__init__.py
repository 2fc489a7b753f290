"""Benchmarks of a client's wallet, commands and state store."""
