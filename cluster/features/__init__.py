"""Optional features. Nothing below this package imports it.

Each subpackage is one feature, mostly divided by who runs the code: a signer, a coordinator, a device or a process.
A feature plugs in as a part (`cluster.protocol.machine.parts`), and `cluster.main` lists those that are used.
"""
