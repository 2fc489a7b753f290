"""A node's part in proofs."""
