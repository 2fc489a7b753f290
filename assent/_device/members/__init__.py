"""Workflows that show and change the members of a cluster.

Start with `voters` for proposing and answering a change. `inviting` and `entering` are the two sides of an
invitation. The rules of a change are in `cluster.protocol.members`.
"""
