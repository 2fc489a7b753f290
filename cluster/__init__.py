"""The protocol state machines of nodes, coordinators and approvers' devices, with their storage and transport.

The state machines and everything that they import do no I/O. I/O is confined to `main`, `process`, `io`, the
features' `process` parts and the phone. This module exports nothing.
"""
