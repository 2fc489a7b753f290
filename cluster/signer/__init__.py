"""The signing node, its policy judge, and its checks of other nodes. It does no I/O."""
