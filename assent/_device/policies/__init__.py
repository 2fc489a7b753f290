"""A node's policy: reading, setting and upgrading it, and the built-in policies.

Start with `policies` and `setting`. The language and its engine are in `policy`, and a running node applies a
change in `cluster.signer.node.policies`.
"""
