"""The signing node, its policy judge, and its checks of other nodes. It does no I/O.

Start with `node.node`. `cluster.main.serving_node` runs it, and its optional parts are in `cluster.features`.
"""
