"""Starting, supervising and stopping a device's processes, and their logs.

Start with `supervisor`, which is behind `assent run`. What runs inside a node's or a coordinator's process is in
`cluster.main` and `cluster.process`.
"""
