"""Takes a request to its signature: asks nodes and approvers, chooses the signers, and aggregates.

Start with `signing`, and with `job` for the state of one request. The node's side is in `cluster.signer.node`.
"""
