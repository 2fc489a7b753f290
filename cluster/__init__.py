"""Nodes, the coordinator, people's devices, and everything that touches the world.

The machines and all that they import are pure; `cli`, `demo`, `process`, `storage`, `transport`, `settings` and
parts of `state_store` are the edge. There is no front door here: the command is the front door.
"""
