"""What a node keeps for the recovery of itself, its peers and its coordinator.

`recovering` makes the first records of a restored node. The workflows are in `assent._device.recover`.
"""
