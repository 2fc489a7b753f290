"""Setting up an oracle, and checking the oracles of a node.

A running oracle is in `cluster.features.oracles`.
"""
