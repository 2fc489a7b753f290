"""Benchmarks of nodes and coordinators, alone and as a cluster."""
