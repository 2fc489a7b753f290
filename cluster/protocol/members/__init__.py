"""Roster epochs: proposals to change the members, votes on them, and the chain of links that results.

Start with `epoch` and `roster_store`, and with `attempt` for dealing a key to new holders. A node's own part is in
`cluster.signer.node.members`, and the cryptography is in `frost.reshare`.
"""
