"""The signing node's state machine: it holds a share, applies its policy, asks its owner and signs."""
