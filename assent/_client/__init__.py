"""Workflows of a client: paying, signing and watching. They never print or prompt.

Each subpackage is one subject. Start with `session`, the unlocked client, and then `payments`. The loose modules
are what several subjects share, and `paying`, which has the steps that the command line and the Python API both
take. Workflows that set up or run a device are in `assent._device`, and the client's state machine is in
`cluster.devices`.
"""
