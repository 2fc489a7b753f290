"""Benchmarks of channels, forwards and the paywall."""
