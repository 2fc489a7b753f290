"""Starts a cluster by pairing its devices, and admits newcomers to it.

`protocol` has the state machines and `process` runs newcomers. The loose modules recognise, rebuild and upgrade the
policy with which a node starts. The workflows are in `assent._device.joining` and `assent._device.members`.
"""
