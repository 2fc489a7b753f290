"""Benchmarks of signatures and proofs, against the bare calls of libsecp256k1."""
