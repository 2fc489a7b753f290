"""The protocol state machines of nodes, coordinators and approvers' devices, with their storage and transport.

The state machines and everything that they import do no I/O. I/O is confined to `process`, `storage`,
`transport`, `settings` and parts of `state_store`. This module exports nothing.
"""
