"""Puts a device to use after it has joined a running cluster.

The joining itself is in `assent._device.members.entering`.
"""
