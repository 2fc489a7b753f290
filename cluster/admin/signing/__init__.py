"""Describes signing requests and drafts for whoever must approve them.

Start with `request_shown`. These modules only describe; a node decides in `cluster.signer.node.deciding`.
"""
