"""A node's part in proofs.

The policy's rule for a proof is in `policy.judging.proofs`.
"""
